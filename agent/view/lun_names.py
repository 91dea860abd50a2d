"""Construction of the LUN name resolver (`apply.config.lun_names`) from the cluster view."""

from agent.view.cluster_view import Picture
from agent.view.reported_cells import Told
from apply.cells.multipath_map import MapDetail, MapMeasures
from apply.config.lun_names import HostNames, LunNames
from store.document import Document
from store.health.cells import MULTIPATH_MAP, CellView
from store.health.detail import read

_NOT_SEEN = frozenset({"missing", "absent"})


def lun_names(picture: Picture, document: Document | None = None) -> LunNames:
    """Return the resolver for the current configuration, or for `document` if it is given."""
    config = picture.config
    aliases = {lun.alias: wwid for wwid, lun in config.model.luns.items() if lun.alias} if document is None else {}
    return LunNames(
        config.document if document is None else document, aliases, lambda: seen_luns(picture), lambda: _hosts(picture), picture.own_name
    )


def seen_luns(picture: Told) -> frozenset[str]:
    """Return the WWIDs for which any node has a map or paths."""
    nodes = picture.node_names()
    maps = {wwid for node in nodes for wwid, cell in picture.cells_of(node, MULTIPATH_MAP).items() if cell.state not in _NOT_SEEN}
    return frozenset(maps.union(lun.wwid for node in nodes for lun in picture.visible_luns(node)))


def _hosts(picture: Picture) -> HostNames:
    """Return each node's device names: the current ones for this node, and the last reported ones for its peers."""
    others = {node: _told_by(picture, node) for node in picture.node_names() if node != picture.own_name}
    return others | {picture.own_name: picture.device_names()}


def _told_by(picture: Picture, node: str) -> dict[str, str]:
    names: dict[str, str] = {}
    for lun in picture.visible_luns(node):
        names |= dict.fromkeys(lun.devs.split() if lun.devs else (), lun.wwid)
    for wwid, cell in picture.cells_of(node, MULTIPATH_MAP).items():
        if cell.state not in _NOT_SEEN and cell.state != "unknown":
            names |= dict.fromkeys(_of_map(cell, wwid), wwid)
    return names


def _of_map(cell: CellView, wwid: str) -> list[str]:
    cell = cell.whole()
    measures = read(cell.measures, MapMeasures)
    return [
        name for name in (*measures.devs.values(), measures.sysfs, cell.read(MapDetail).alias or wwid) if name not in ("", "-", "undef")
    ]
