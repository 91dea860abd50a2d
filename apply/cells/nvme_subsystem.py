"""The contents of a native NVMe subsystem's cell (its health on one node): the detail, and volatile measures.

The path fields have the same form as in `apply.cells.multipath_map`, and are read with the types of that module.
"""

from collections.abc import Mapping, Sequence
from typing import Annotated

import msgspec
from msgspec import UNSET, UnsetType

from apply.cells.guests import Guests
from apply.cells.multipath_map import PathCounts, ReportedAcceptance, no_paths
from store.codes.entry import Code
from store.health.detail import ALL_OR_NOTHING, Detail

FORMER_SUFFIX = "/former-device"
"""After a namespace's WWID, the name of a device that the kernel has removed, and that its users may still hold."""
STANDBY_STATE = "inaccessible"
"""The ANA state of the standby paths of an active/standby target."""
WRONG_SIZE = "wrong-size"
"""In place of an ANA state, the mark of a path that the kernel does not use because of its size. Older versions count it as unusable."""


class ListedController(Detail, frozen=True):
    """One controller: its path class and its raw state from the kernel."""

    id: str = ""
    cls: str = msgspec.field(name="class", default="")
    """The path class. It is sent as `class`."""
    group: int = 0
    state: str = ""
    dev_state: str | UnsetType = UNSET
    """`BLOCKED` while the controller is reconnecting, and still has a usable class."""


class ListedNamespace(Detail, frozen=True):
    """One namespace. `paths` maps the identity of each controller to the namespace's ANA state on it."""

    nsid: int = 0
    wwid: str = ""
    size_bytes: int | None = None
    state: str = ""
    paths: Mapping[str, str] = {}
    missing_paths: Sequence[str] | UnsetType = UNSET
    """The live controllers that used to present this namespace and no longer do."""
    grown_from: int | UnsetType = UNSET
    """As in `MapDetail`."""
    read_only: bool | UnsetType = UNSET


class LostNamespace(Detail, frozen=True):
    """A namespace that the node had and no longer has. `nsid` is the number that it had last."""

    nsid: int = 0
    wwid: str = ""
    is_withdrawn: bool | UnsetType = UNSET
    """True if a controller is live, unless the namespace is known to have had paths only through the other controllers."""


class NamespaceUsers(Detail, frozen=True):
    """The users and the running guests of a namespace's device, as in `MapDetail`."""

    used_by: Annotated[Sequence[str], ALL_OR_NOTHING] | UnsetType = UNSET
    guests: Guests | UnsetType = UNSET


class SubsystemDetail(Detail, frozen=True):
    """One subsystem. If it is gone, it has only `lost_namespaces`. The lists may be truncated, but the counts are complete."""

    alias: str | None = None
    vendor: str = ""
    product: str = ""
    serial: str = ""
    iopolicy: str = ""
    redundancy: str = "none"
    paths: PathCounts = msgspec.field(default_factory=no_paths)
    missing_paths: Sequence[str] = []
    flapping_paths: Sequence[str] | UnsetType = UNSET
    queueing: str = "none"
    flags: Sequence[Code] = []
    path_list: Sequence[ListedController] = []
    namespaces: Sequence[ListedNamespace] | UnsetType = UNSET
    namespace_count: int | UnsetType = UNSET
    baseline: Sequence[str] = []
    acked: ReportedAcceptance | None = None
    """The admin's acceptance of changed paths that is in force on this node, if any."""
    lost_namespaces: Sequence[LostNamespace] | UnsetType = UNSET
    lost_namespace_count: int | UnsetType = UNSET
    namespace_users: Mapping[str, NamespaceUsers] | UnsetType = UNSET
    """By WWID, with or without `FORMER_SUFFIX`. The users of any other device are unknown."""
    has_standby_paths: bool | UnsetType = UNSET
    """True if the node treats `STANDBY_STATE` as a standby path (see `apply.health.nvme.standby`)."""

    def is_standby(self, ana: str | None) -> bool:
        """Return whether a path with this ANA state is on standby, provided that its controller works."""
        return self.has_standby_paths is True and ana == STANDBY_STATE


class SubsystemMeasures(Detail, frozen=True):
    """Volatile values that do not affect health. `devs` has the device name of each controller."""

    firmware: str = ""
    devs: Mapping[str, str] = {}
