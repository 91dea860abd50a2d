"""In-memory nodes on which tasks are planned."""

from dataclasses import replace
from typing import Any

import pytest

from agent.edits.write_errors import EditRejected
from agent.edits.writer import ExpectedDigests
from agent.features.tasks.plans import Plan
from agent.features.tasks.retirement import draft_retirement, plan_retirement
from apply.cells.tasks import LunInspection
from store.errors import PathmeshError
from store.health.cells import MULTIPATH_MAP, Cell
from tests.support.waiting import until

A, B = "3624a9370e92ace0b12e941bf000cb4d5", "3624a9370e92ace0b12e941bf000cb4d6"
ID = "0123abcd"
FREE = {"complete": True, "lvm_known": True, "map_name": "pool", "devices": ["sdb", "sdc"], "contents": {}}


def free(**facts: Any) -> LunInspection:
    return LunInspection(**FREE | facts)


def map_of(wwid: str, **detail: Any) -> Cell:
    return Cell(MULTIPATH_MAP, wwid, "healthy", (), detail)


class Site:
    """Two nodes with the LUNs A (`pool`) and B. Requests are made on n1."""

    def __init__(self, cluster: Any) -> None:
        self.cluster, self.view, self.writer = cluster, cluster["n1"].view, cluster["n1"].writer

    async def configure(self, changes: dict[str, Any]) -> None:
        await self.writer.change(changes, ExpectedDigests())

    async def report(self, node: str, *cells: Cell) -> None:
        def arrived() -> bool:
            for member in self.cluster.nodes.values():
                member.tick()
            seen = [self.view.cell(node, cell.kind, cell.id) for cell in cells]
            return node in self.view.fresh_nodes() and [cell and cell.state for cell in seen] == [cell.state for cell in cells]

        self.cluster[node].runner.observe(cells)
        await until("the report", arrived)

    def retire(self, second: LunInspection | str, lun: str = "pool", *, first: LunInspection | None = None, **request: Any) -> Plan:
        dry_run, dead, ignored = request.pop("dry_run", False), request.pop("dead", False), request.pop("ignore", ())
        task = replace(draft_retirement(self.view, ID, lun, dead=dead, ignore_nodes=ignored), **request)
        return plan_retirement(
            self.view, task, {"n1": first or free(unmapped=dead, usable_paths=[] if dead else ["sdb"]), "n2": second}, dry_run=dry_run
        )

    def refusal(self, second: LunInspection | str, lun: str = "pool", **request: Any) -> list[str]:
        with pytest.raises(PathmeshError) as error:
            self.retire(second, lun, **request)
        problems = error.value.problems if isinstance(error.value, EditRejected) else [error.value]
        return [f"{problem.code}: {problem.message}. {problem.hint}" for problem in problems]
