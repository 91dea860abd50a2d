"""The host facts that validation uses: each node's release of multipath-tools, and how the nodes see each LUN."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Protocol

from apply.options.option import ToolsVersion


@dataclass(frozen=True, slots=True)
class ReportedLun:
    """A LUN as one node reports it. Fields that the node does not report are empty."""

    node: str
    vendor: str = ""
    product: str = ""
    devnodes: tuple[str, ...] = ()
    """The paths' device names, such as sda."""
    protocols: tuple[str, ...] = ()
    """The protocols in multipathd's notation, such as scsi:fcp."""
    name: str = ""
    """The name of the LUN's map on that node. Empty if there is no map or the name is not reported."""


@dataclass(frozen=True, slots=True)
class ArrayModel:
    """An array model as this node's multipathd knows it."""

    vendor: str
    product: str
    settings: Mapping[str, str]
    """The values, by keyword, that take precedence over `defaults`. They come from the built-in hardware table or from a file."""
    alua: bool = False
    """Whether the array reports its preferred ports through ALUA."""
    revision: str = ""
    """Empty if it is unknown, or if the LUNs differ in it."""
    loaded_defaults: Mapping[str, str] = field(default_factory=dict)
    loaded_overrides: Mapping[str, str] = field(default_factory=dict)
    """multipathd's sections `defaults` and `overrides`, which include the values of the host's own files."""

    @property
    def name(self) -> str:
        return " ".join(filter(None, (self.vendor, self.product)))


@dataclass(frozen=True, slots=True)
class NodeTools:
    """A node's multipath-tools: the release and the back-ported keywords. Each is None if the node has not reported it."""

    node: str
    version: ToolsVersion | None
    backports: frozenset[str] | None


class HostFacts(Protocol):
    """The source of host facts."""

    def oldest_tools(self) -> tuple[ToolsVersion, str] | None:
        """Return the oldest release of multipath-tools in the cluster and its node, or None if no node has reported one."""

    def node_tools(self) -> Sequence[NodeTools]:
        """Return the multipath-tools of all nodes, except those that report that the package is not installed."""

    def lun_reports(self, wwid: str) -> Sequence[ReportedLun]:
        """Return the reports of all nodes that see the LUN."""

    def visible_wwids(self) -> Collection[str] | None:
        """Return the WWIDs of all LUNs that any node sees, or None if no node has reported."""

    def maps_except(self, wwids: Collection[str]) -> Mapping[str, Sequence[ReportedLun]]:
        """Return the reports, by WWID, of existing maps whose LUN is not in `wwids`."""

    def proxmox_storages(self) -> Mapping[str, Collection[str]]:
        """Return the names of the Proxmox VE storages on each LUN, by WWID. An `iscsi` storage only logs in, and is left out."""

    def nodes_keeping_find_multipaths(self) -> Sequence[str]:
        """Return the nodes that leave `find_multipaths` to their host's own files."""

    def arrays(self) -> Sequence[ArrayModel]:
        """Return this node's array models, sorted by name. The result is empty until its multipathd has answered."""

    def visible_models(self) -> Collection[tuple[str, str]]:
        """Return the vendor and product of each LUN that has a map or several paths on any node."""

    def array_of(self, wwid: str) -> ArrayModel | None:
        """Return the array model of a LUN, or None if this node has no LUN of that model."""

    def in_effect(self, wwid: str) -> Mapping[str, str] | None:
        """Return the values that this node's multipathd applies to a LUN, by keyword, or None if this node does not see the LUN."""


class NoHostFacts:
    """An empty source of host facts."""

    def oldest_tools(self) -> tuple[ToolsVersion, str] | None:
        return None

    def node_tools(self) -> Sequence[NodeTools]:
        return ()

    def lun_reports(self, wwid: str) -> Sequence[ReportedLun]:
        return ()

    def visible_wwids(self) -> Collection[str] | None:
        return None

    def maps_except(self, wwids: Collection[str]) -> Mapping[str, Sequence[ReportedLun]]:
        return {}

    def proxmox_storages(self) -> Mapping[str, Collection[str]]:
        return {}

    def nodes_keeping_find_multipaths(self) -> Sequence[str]:
        return ()

    def arrays(self) -> Sequence[ArrayModel]:
        return ()

    def visible_models(self) -> Collection[tuple[str, str]]:
        return ()

    def array_of(self, wwid: str) -> ArrayModel | None:
        return None

    def in_effect(self, wwid: str) -> Mapping[str, str] | None:
        return None


NO_HOST_FACTS = NoHostFacts()
