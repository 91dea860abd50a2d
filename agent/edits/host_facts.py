"""What the nodes reported of their tools and of single LUNs, for judging an edit by it."""

from collections.abc import Collection, Mapping, Sequence
from itertools import islice

from agent.edits.local_multipathd import OwnDaemon
from agent.view.lun_names import seen_luns
from agent.view.reported_cells import Moment, Told
from apply.cells.multipath_map import MapDetail, MapMeasures
from apply.cells.storage import PROXMOX_PREFIX, ProxmoxStorages
from apply.config.host_facts import Array, Sighting
from apply.host.path_identity import parse
from apply.options.option import Version
from store.health.cells import MULTIPATH_MAP, PROXMOX_STORAGES, CellView
from store.health.detail import read

MAX_SIGHTINGS = 32
"""Nodes that are asked for one LUN: the others of a large cluster see it much the same."""
_NO_MAP = frozenset({"missing", "absent"})


class HostsSeen:
    """The answers of all members that are shown, as this node holds them; they may be old."""

    def __init__(self, picture: Told) -> None:
        self._picture = picture
        self._own = OwnDaemon(None)

    def at_present(self) -> "HostsSeen":
        """The same answers for who reads them beside the event loop: they stay as they are now."""
        still = HostsSeen(Moment(self._picture))
        still._own = self._daemon  # what was worked out of it stays known
        return still

    def oldest_tools(self) -> tuple[Version, str] | None:
        """The oldest release of multipath-tools that a node reported, and the first of the nodes that have it."""
        found = [
            (version, node)
            for node in self._picture.node_names()
            if (version := read_version(self._picture.node_facts(node).tools_version)) is not None
        ]
        return min(found, default=None)

    def sightings(self, wwid: str) -> Sequence[Sighting]:
        """How nodes see a LUN of which they reported a map, or paths that are in none."""
        return list(islice((found for node in self._picture.node_names() if (found := self._seen_by(node, wwid))), MAX_SIGHTINGS))

    def seen(self) -> Collection[str] | None:
        """The WWIDs of all LUNs that nodes see; None if no node's multipathd runs."""
        running = any(self._picture.node_facts(node).daemon in ("running", "busy") for node in self._picture.node_names())
        return seen_luns(self._picture) if running else None

    def maps_besides(self, wwids: Collection[str]) -> Mapping[str, Sequence[Sighting]]:
        """The maps of other LUNs than these that nodes reported, by WWID."""
        found: dict[str, list[Sighting]] = {}
        for node in self._picture.node_names():
            for wwid, cell in self._picture.cells_of(node, MULTIPATH_MAP).items():
                if wwid not in wwids and cell.state not in _NO_MAP and len(found.get(wwid, ())) < MAX_SIGHTINGS:
                    found.setdefault(wwid, []).append(_sighting(node, wwid, cell))
        return found

    def proxmox_storages(self) -> Mapping[str, Collection[str]]:
        """The storages that Proxmox VE has on LUNs of any node."""
        found: dict[str, set[str]] = {}
        for node in self._picture.node_names():
            for cell in self._picture.cells_of(node, PROXMOX_STORAGES).values():
                for name, storage in cell.whole().read(ProxmoxStorages).storages.items():
                    for wwid in storage.luns:
                        found.setdefault(wwid, set()).add(name.removeprefix(PROXMOX_PREFIX))
        return found

    def arrays(self) -> Sequence[Array]:
        """The kinds of arrays that this node has."""
        return self._daemon.arrays

    def array_of(self, wwid: str) -> Array | None:
        """The array of a LUN, which may be on other nodes only."""
        kind = self._daemon.kind_of(wwid) or next(((each.vendor, each.product) for each in self.sightings(wwid)), None)
        return next((array for array in self.arrays() if (array.vendor, array.product) == kind), None)

    def in_effect(self, wwid: str) -> Mapping[str, str] | None:
        """What the daemon of this node goes by for a LUN."""
        return self._daemon.in_effect(wwid)

    @property
    def _daemon(self) -> OwnDaemon:
        if self._own.live is not self._picture.multipathd:
            self._own = OwnDaemon(self._picture.multipathd)
        return self._own

    def _seen_by(self, node: str, wwid: str) -> Sighting | None:
        cell = self._picture.cell(node, MULTIPATH_MAP, wwid)
        if cell is not None:
            return _sighting(node, wwid, cell)
        visible = self._picture.visible_luns(node)  # of the paths of a LUN that nobody configured only their number is told
        return next((Sighting(node, lun.vendor, lun.product) for lun in visible if lun.wwid == wwid), None)


def _sighting(node: str, wwid: str, cell: CellView) -> Sighting:
    cell = cell.whole()
    detail, devices = cell.read(MapDetail), read(cell.measures, MapMeasures).devs
    return Sighting(
        node,
        detail.vendor,
        detail.product,
        tuple(sorted({name for name in devices.values() if name not in ("", "-")})),
        tuple(sorted({protocol for identity in devices if (protocol := parse(identity).protocol)})),
        (detail.alias or wwid) if "path_list" in cell.detail and cell.state not in _NO_MAP else "",
    )


def read_version(text: str | None) -> Version | None:
    """The release of multipath-tools that a node told; None if it told none, or nothing that is one."""
    parts = text.split(".") if text else []
    if not 2 <= len(parts) <= 3 or not all(part.isascii() and part.isdigit() and len(part) < 6 for part in parts):
        return None
    major, minor, patch = (int(part) for part in [*parts, "0"][:3])
    return major, minor, patch
