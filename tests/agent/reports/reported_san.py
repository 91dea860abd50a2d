"""Three in-memory nodes that report the paths of a Fibre Channel SAN."""

from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

from agent.cli.screens.filters import NO_FILTER
from agent.cli.screens.status import status_screen
from agent.cli.terminal.console import Console
from agent.cluster.diagnosis.impact.collect import impact_on_node, no_storages
from agent.cluster.view.san.path_labels import path_labeller
from agent.edits.san_maintenance import set_part_maintenance
from agent.features.alerts.message import AlertMessage, compose
from agent.features.alerts.origin import Origin
from agent.features.alerts.problem_tracker import ProblemTracker
from agent.features.alerts.schedule import Schedule
from agent.reports.check import check_document
from agent.reports.metrics import metrics_text
from apply.cells.multipath_map import no_paths
from store.codes.maps import ALL_PATHS_FAILED, PATH_FAILED, RECOVERING, SINGLE_PATH
from store.health.cells import MULTIPATH_MAP, Cell
from store.replica.feature_level import LEVEL_KEY, SAN_LEVEL, level_value
from tests.agent.problems_of import alert_collector
from tests.support.node_facts import node_facts_cell
from tests.support.waiting import until

NODES = ("n1", "n2", "n3")
LUNS = [f"3600a{number:02}" for number in range(12)]
A0, A1, B0, B1 = PORTS = [f"50014380242b0{fabric}0{controller}" for fabric in (1, 2) for controller in (0, 1)]
IsDown = Callable[[str, str, str], bool]


def path(node: str, port: str) -> str:
    return f"fc:0x2100000e1e000{node[1]}0{port[-3]}>0x{port}"


def lun_cell(node: str, wwid: str, is_down: IsDown, recovering: bool = False) -> Cell:
    listed = [{"id": path(node, port), "class": "failed" if is_down(node, wwid, port) else "active"} for port in PORTS]
    usable = sum(item["class"] == "active" for item in listed)
    state = "failed" if not usable else "degraded" if usable < 4 or recovering else "healthy"
    reasons = {0: (ALL_PATHS_FAILED,), 1: (PATH_FAILED, SINGLE_PATH), 4: (PATH_FAILED, RECOVERING) * recovering}.get(usable, (PATH_FAILED,))
    counts = {**no_paths(), "usable": usable, "active": usable, "failed": 4 - usable, "visible": 4, "expected": 4}
    guests = {"running": [{"type": "vm", "id": 100 + int(node[1]), "name": "db"}], "omitted": 0, "complete": True}
    detail = {"paths": counts, "path_list": listed, "baseline": sorted(item["id"] for item in listed), "used_by": ["vm"], "guests": guests}
    return Cell(MULTIPATH_MAP, wwid, state, reasons, detail)


def ports(*down: str) -> IsDown:
    return lambda _node, _wwid, port: port in down


class San:
    """Three nodes with twelve LUNs of four paths, as n1 sees them."""

    def __init__(self, cluster: Any) -> None:
        self._cluster = cluster
        self.n1 = cluster["n1"]
        self.extra: dict[str, list[Cell]] = {}
        """Further cells for the next reports, by node."""
        self._tracker, self._schedule, self._now = ProblemTracker(0), Schedule("n1", 5, 86_400), 0
        shown = self.n1.shown()
        self.problems, self._collector = shown.problems, alert_collector(shown)

    async def report(self, is_down: IsDown, recovering: bool = False) -> None:
        cells = {name: [lun_cell(name, wwid, is_down, recovering) for wwid in LUNS] + self.extra.get(name, []) for name in NODES}
        for name in NODES:
            self._cluster[name].runner.observe([*cells[name], node_facts_cell(daemon="running")])

        def arrived() -> bool:
            for node in self._cluster.nodes.values():
                node.tick()
            seen = [(cell, self.n1.view.cell(name, cell.kind, cell.id)) for name in NODES for cell in cells[name]]
            same = all(got and (got.state, got.detail.get("paths")) == (cell.state, cell.detail.get("paths")) for cell, got in seen)
            return same and len(self.n1.view.fresh_nodes()) == len(NODES)

        await until("n1 has all reports", arrived)

    async def maintain(self, part: str, on: bool = True, expires: int | None = None) -> None:
        await self.n1.writer.record({LEVEL_KEY: level_value(SAN_LEVEL)})
        await set_part_maintenance(self.n1.view, self.n1.writer, part, on=on, expires_seconds=expires)

    async def check(self) -> Any:
        return SimpleNamespace(**await check_document(self.n1.shown(), lun=None, on=None, storage=None, per_lun=False))

    async def metrics(self, name: str) -> list[str]:
        return [
            line
            for line in (await metrics_text(self.n1.shown(host=SimpleNamespace(path_io=dict)))).decode().splitlines()
            if line.startswith(f"pathmesh_{name}{{")
        ]

    def screen(self) -> str:
        return "\n".join(status_screen(Console(), NO_FILTER, self.n1.status()))

    async def alerts(self, seconds: int) -> list[AlertMessage]:
        """Let the time pass, and return the messages that are sent."""
        scan, sent = await self._collector.collect(), []
        for self._now in range(self._now + 1, self._now + seconds + 1):  # noqa: B020
            snapshot = self._tracker.update(scan.problems, scan.epochs, self._now, healthy=scan.healthy)
            if due := self._schedule.due(snapshot, {}, NODES, self._now):
                self._schedule.record_success(due, self._now, self._now)
                view = self.n1.view
                origin = Origin("san", "n1", outages=view.outages(), label_paths=path_labeller(view), impact_of=self._impact_of)
                sent.append(compose(due, origin._replace(problems=self.n1.shown().problems.snapshot().grouped), 0))
        return sent

    def _impact_of(self, wwid: str, node: str) -> Any:
        row = self.n1.view.matrix.rows(MULTIPATH_MAP).get(wwid)
        return impact_on_node(node, [row] if row else [], no_storages)
