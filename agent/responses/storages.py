"""Responses about storages and their volumes."""

from collections.abc import Sequence
from typing import NotRequired, TypedDict, final

from agent.responses.writes import RecordedJson
from store.codes.finding_json import FindingJson, MessageJson, NoticeJson, ProblemJson


class StorageLunJson(TypedDict):
    """A LUN that a storage uses."""

    wwid: str
    state: str


class VolumeGroupJson(TypedDict):
    """A volume group as one node sees it."""

    name: str
    size_bytes: int | None
    free_bytes: int | None
    active: bool
    missing_pvs: int
    on: Sequence[str]
    volumes: int
    active_volumes: int
    active_names: Sequence[str]


class IscsiSessionsJson(TypedDict):
    """The iSCSI sessions or the live NVMe controllers of a storage on one node.

    `wait_seconds` is how long I/O waits without a path to an NVMe subsystem, according to its controllers. -1 means forever.
    """

    there: int
    expected: int
    missing: Sequence[str]
    errors: list[MessageJson]
    wait_seconds: NotRequired[int]


class StorageDetailsJson(TypedDict):
    """The fields that depend on the type of a storage."""

    vg: NotRequired[VolumeGroupJson]
    sessions: NotRequired[IscsiSessionsJson]


class StorageStatusJson(StorageDetailsJson):
    """The status of a storage on one node."""

    state: str
    reasons: list[str]
    age_seconds: float | None


class StorageJson(TypedDict):
    """A storage. `nodes` is null if it is enabled on all nodes."""

    id: str
    type: str
    owner: str
    enabled: bool
    nodes: list[str] | None
    base: str | None
    state: str
    luns: list[StorageLunJson]
    status: dict[str, StorageStatusJson]
    findings: list[FindingJson]
    problems: list[ProblemJson]


class StoragesJson(TypedDict):
    """All storages, including those that Proxmox VE manages."""

    digest: str
    node: str
    storages: list[StorageJson]


class VolumeUseJson(TypedDict):
    """The state and the users of a volume on one node."""

    state: str
    used_by: Sequence[str]


class VolumeDeviceJson(TypedDict):
    """A volume that is a multipath map."""

    volid: str
    wwid: str
    path: str


class VolumeJson(VolumeDeviceJson, VolumeUseJson):
    """A volume on the selected node, and its use on all nodes."""

    alias: str | None
    size_bytes: int | None
    format: str
    nodes: dict[str, VolumeUseJson]


class VolumesJson(TypedDict):
    """The volumes of a storage on one node."""

    storage: str
    node: str
    volumes: list[VolumeJson]


@final
class ActivatedMapsJson(TypedDict):
    """The maps of a storage that are ready for use."""

    storage: str
    node: str
    volumes: list[VolumeDeviceJson]
    dry_run: bool


class LogicalVolumesJson(TypedDict):
    """The state of logical volumes on this node. An empty list stands for the whole group."""

    storage: str
    node: str
    vg: str
    volumes: list[str]
    active: bool


class RemoteVolumesJson(TypedDict):
    """The volumes that are active on another node. `heard` is true if its report is current."""

    node: str
    volumes: list[str]
    heard: bool


@final
class ActivatedGroupJson(LogicalVolumesJson):
    """The result of activating logical volumes."""

    elsewhere: list[RemoteVolumesJson]
    dry_run: bool


class CreatedGroupJson(TypedDict):
    """The result of creating a volume group."""

    storage: str
    node: str
    vg: str
    wwid: str
    path: str
    dry_run: bool
    autoactivation: bool
    warnings: list[NoticeJson]


class AllowedPortalsJson(RecordedJson):
    """The result of allowing or forbidding logins to portals."""

    portals: list[str]
    allowed: bool
    warnings: list[NoticeJson]
