"""Sample evidence and findings, and the problems into which they are grouped."""

import msgspec

from agent.cluster.diagnosis.cluster import NO_ROWS, Evidence
from agent.cluster.diagnosis.grouped.listing import ProblemList
from agent.cluster.diagnosis.impact.collect import StoragesOn
from agent.cluster.diagnosis.rows.builder import DIAGNOSERS
from apply.cells.multipath_map import no_paths
from scripts.reference.situations import Situation, lun_cell
from store.codes.finding import Subject, finding
from store.health.matrix import Freshness


def evidence(*situations: Situation) -> Evidence:
    first, rows = situations[0], [each.row() for each in situations]
    reporters = {
        name: Freshness.OFFLINE if name in first.offline else Freshness.FRESH for name in ("n1", "n2") if name not in first.in_maintenance
    }
    return Evidence({kind: {row.id: row for row in rows if row.kind == kind} for kind in DIAGNOSERS}, reporters, conflicts=first.conflicts)


def degraded_lun(name: str, *usable: int, reason: str = "path-failed") -> Situation:
    cells = (lun_cell("degraded", reason, paths=no_paths() | {"usable": count, "expected": 8}) for count in usable)
    return Situation("", *(msgspec.structs.replace(cell, id=name) for cell in cells))


def of_lun(code, wwid="a", *nodes):
    return finding(code, about=Subject.LUN, ids=[wwid], nodes=nodes or ["n1"])


def of_storage(code, *nodes):
    return finding(code, about=Subject.STORAGE, ids=["vmdata"], nodes=nodes or ["n1"])


def grouped(*findings, **inputs):
    """Return the problems of these findings. The storage `vmdata` uses the LUNs a and b."""
    storages = StoragesOn(lambda wwid, _node: ["vmdata"] if wwid in "ab" else [])
    return ProblemList(Evidence(NO_ROWS, {}, contributed=findings, storages_on=storages, **inputs)).problems


def codes(problems):
    return [(problem.code, set(problem.codes)) for problem in problems]
