"""The facts that nodes have reported about their multipath-tools and LUNs, as input for validating an edit."""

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
"""The maximum number of nodes consulted about one LUN. The remaining nodes of a large cluster see it much the same way."""
_NO_MAP = frozenset({"missing", "absent"})


class HostsSeen:
    """Host facts from this node's copy of the reports of all displayed members. The reports may be out of date."""

    def __init__(self, picture: Told) -> None:
        self._picture = picture
        self._own = OwnDaemon(None)

    def at_present(self) -> "HostsSeen":
        """Return a copy that is frozen at the current state, for use in a worker thread."""
        frozen = HostsSeen(Moment(self._picture))
        frozen._own = self._daemon  # share the properties that are already cached
        return frozen

    def oldest_tools(self) -> tuple[Version, str] | None:
        """Return the oldest reported multipath-tools version and the first node that has it."""
        versions = [
            (version, node)
            for node in self._picture.node_names()
            if (version := read_version(self._picture.node_facts(node).tools_version)) is not None
        ]
        return min(versions, default=None)

    def sightings(self, wwid: str) -> Sequence[Sighting]:
        """Return each node's report of a LUN, from the nodes that have a map for it or paths without a map."""
        return list(islice((report for node in self._picture.node_names() if (report := self._seen_by(node, wwid))), MAX_SIGHTINGS))

    def seen(self) -> Collection[str] | None:
        """Return the WWIDs of all LUNs that any node sees, or None if multipathd is not running on any node."""
        running = any(self._picture.node_facts(node).daemon in ("running", "busy") for node in self._picture.node_names())
        return seen_luns(self._picture) if running else None

    def maps_besides(self, wwids: Collection[str]) -> Mapping[str, Sequence[Sighting]]:
        """Return the reported maps of all LUNs except `wwids`, by WWID."""
        maps: dict[str, list[Sighting]] = {}
        for node in self._picture.node_names():
            for wwid, cell in self._picture.cells_of(node, MULTIPATH_MAP).items():
                if wwid not in wwids and cell.state not in _NO_MAP and len(maps.get(wwid, ())) < MAX_SIGHTINGS:
                    maps.setdefault(wwid, []).append(_sighting(node, wwid, cell))
        return maps

    def proxmox_storages(self) -> Mapping[str, Collection[str]]:
        """Return the names of the Proxmox VE storages on each LUN of any node, by WWID."""
        storages: dict[str, set[str]] = {}
        for node in self._picture.node_names():
            for cell in self._picture.cells_of(node, PROXMOX_STORAGES).values():
                for name, storage in cell.whole().read(ProxmoxStorages).storages.items():
                    for wwid in storage.luns:
                        storages.setdefault(wwid, set()).add(name.removeprefix(PROXMOX_PREFIX))
        return storages

    def arrays(self) -> Sequence[Array]:
        """Return the array models that are attached to this node."""
        return self._daemon.arrays

    def array_of(self, wwid: str) -> Array | None:
        """Return the array model of a LUN. The LUN itself may be visible only on other nodes."""
        model = self._daemon.kind_of(wwid) or next(((report.vendor, report.product) for report in self.sightings(wwid)), None)
        return next((array for array in self.arrays() if (array.vendor, array.product) == model), None)

    def in_effect(self, wwid: str) -> Mapping[str, str] | None:
        """Return the settings that this node's multipathd uses for a LUN."""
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
        visible = self._picture.visible_luns(node)  # for an unconfigured LUN, nodes report only the number of paths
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
    """Parse a reported multipath-tools version. Returns None if the text is missing or is not a version."""
    parts = text.split(".") if text else []
    if not 2 <= len(parts) <= 3 or not all(part.isascii() and part.isdigit() and len(part) < 6 for part in parts):
        return None
    major, minor, patch = (int(part) for part in [*parts, "0"][:3])
    return major, minor, patch
