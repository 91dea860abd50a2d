"""A fake cluster view with cells of maps, as the input of the SAN's index."""

from collections.abc import Mapping, Sequence
from types import SimpleNamespace
from typing import Any

from agent.cluster.san.labels import PortLabel
from agent.cluster.view.reported_cells import ReportedCells
from store.health.cells import MULTIPATH_MAP, Cell, pack
from store.health.matrix import Freshness
from store.health.streams import StoredEntry

IDS = [f"fc:0x10000000c900000{host}>0x500143800000000{target}" for host, target in ((1, 1), (1, 2), (2, 3), (2, 4))]
UP, ONE_DOWN = ("active",) * 4, ("failed", "active", "active", "active")


def map_cell(wwid: str, classes: Sequence[str] = UP, ids: Sequence[str] = IDS, **detail: Any) -> Cell:
    """Return the cell of a map whose paths have these classes, or are `lost`."""
    paths = dict(zip(ids, classes, strict=True))
    listed = [{"id": path, "class": cls} for path, cls in paths.items() if cls != "lost"]
    detail = {"allowed": True, "path_list": listed, "missing_paths": [path for path, cls in paths.items() if cls == "lost"], **detail}
    healthy = set(classes) <= {"active", "standby"}
    measures = {"priorities": dict.fromkeys(ids, 50)}
    return Cell(MULTIPATH_MAP, wwid, "healthy" if healthy else "degraded", () if healthy else ("path-failed",), detail, measures)


class FakeView(ReportedCells):
    """The inputs of the index, with packed cells as peers have them."""

    def __init__(self) -> None:
        self.streams: dict[str, Mapping[tuple[str, str], StoredEntry]] = {}
        self.silent: set[str] = set()
        self.configure()

    def configure(self, default: int = 2, **min_paths: int) -> None:
        luns = {wwid: SimpleNamespace(min_paths=value) for wwid, value in min_paths.items()}
        model = SimpleNamespace(luns=luns, settings=SimpleNamespace(min_paths=default))
        self.config: Any = SimpleNamespace(model=model, port_labels={}, confirmations={}, command_name=str)

    def label(self, port: str, label: PortLabel) -> None:
        self.config = SimpleNamespace(**{**vars(self.config), "port_labels": {port: label}})

    def report(self, node: str, *cells: Cell) -> "FakeView":
        self.streams[node] = {**self.entries(node), **{cell.key: StoredEntry(0, pack(cell), b"", 0) for cell in cells}}
        return self

    def node_names(self) -> list[str]:
        return sorted(self.streams)

    def entries(self, node: str) -> Mapping[tuple[str, str], StoredEntry]:
        return self.streams.get(node, {})

    def freshness_by_node(self) -> dict[str, Freshness]:
        return {name: Freshness.OFFLINE if name in self.silent else Freshness.FRESH for name in self.node_names()}

    def maintenance(self) -> Mapping[str, Any]:
        return {}

    def excluded_nodes(self) -> frozenset[str]:
        return frozenset()
