"""What the nodes say of their hosts, as far as an edit is judged by it: the tools they have, and how they see a LUN."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Protocol

from apply.options.option import Version


@dataclass(frozen=True, slots=True)
class Sighting:
    """How one node sees a LUN. What it does not tell is empty."""

    node: str
    vendor: str = ""
    product: str = ""
    devnodes: tuple[str, ...] = ()
    """The paths' device names, such as sda."""
    protocols: tuple[str, ...] = ()
    """As multipathd calls them, such as scsi:fcp."""
    name: str = ""
    """What the LUN's map is called there; empty if it has none, or it is not told."""


@dataclass(frozen=True, slots=True)
class Array:
    """A kind of array as the daemon of this node knows it."""

    vendor: str
    product: str
    settings: Mapping[str, str]
    """What is set for it before `defaults`: by the table of multipath-tools, or by a file. Keyword to value."""
    alua: bool = False
    """It tells by itself which of its ports are the better ones."""

    @property
    def name(self) -> str:
        return " ".join(filter(None, (self.vendor, self.product)))


class Hosts(Protocol):
    """Where the answers come from."""

    def oldest_tools(self) -> tuple[Version, str] | None:
        """The oldest release of multipath-tools that a node has, and the node; None if no node told."""

    def sightings(self, wwid: str) -> Sequence[Sighting]:
        """How nodes see a LUN; nothing if none does."""

    def seen(self) -> Collection[str] | None:
        """The WWIDs of all LUNs that nodes see; None if no node tells."""

    def maps_besides(self, wwids: Collection[str]) -> Mapping[str, Sequence[Sighting]]:
        """The maps that nodes have of other LUNs than these, by WWID, and how they see them."""

    def proxmox_storages(self) -> Mapping[str, Collection[str]]:
        """The storages that Proxmox VE has on LUNs, by WWID; each by the name that it has there."""

    def arrays(self) -> Sequence[Array]:
        """The kinds of arrays that this node has, by name; nothing if its daemon has not told."""

    def array_of(self, wwid: str) -> Array | None:
        """The array of a LUN; None if no LUN of its kind is here."""

    def in_effect(self, wwid: str) -> Mapping[str, str] | None:
        """What the daemon of this node goes by for a LUN, keyword to value; None if the LUN is not here."""


class NoHosts:
    """Nobody has told anything."""

    def oldest_tools(self) -> tuple[Version, str] | None:
        return None

    def sightings(self, wwid: str) -> Sequence[Sighting]:
        return ()

    def seen(self) -> Collection[str] | None:
        return None

    def maps_besides(self, wwids: Collection[str]) -> Mapping[str, Sequence[Sighting]]:
        return {}

    def proxmox_storages(self) -> Mapping[str, Collection[str]]:
        return {}

    def arrays(self) -> Sequence[Array]:
        return ()

    def array_of(self, wwid: str) -> Array | None:
        return None

    def in_effect(self, wwid: str) -> Mapping[str, str] | None:
        return None


NOBODY = NoHosts()
