"""The findings of a LUN whose number the array has given to another disk. This module does no I/O."""

from collections.abc import Iterator, Mapping, Sequence

from agent.cluster.diagnosis.disks import DiskReport
from agent.cluster.diagnosis.rows.node_splits import set_apart
from store.codes.finding import Finding
from store.codes.maps import PATH_REASSIGNED, WRONG_DISK
from store.codes.table import RISKS_DATA
from store.errors import abbreviate_list

CHECK_MAPPING_FIRST = "Correct the LUN's mapping on the array first, because its number has been given to another disk"


def with_wrong_disk_advice(findings: Sequence[Finding], reports: Mapping[str, DiskReport]) -> Iterator[Finding]:
    """Yield a LUN's findings, with the devices that lead to another disk, and without other advice for the nodes that are affected.

    The usual hints restore, rescan or accept paths. That would send more writes to the other disk, or hide the cause.
    """
    wrong = {node for problem in findings if problem.code == WRONG_DISK for node in problem.nodes}
    affected = wrong.union(*(problem.nodes for problem in findings if problem.code == PATH_REASSIGNED))
    for problem in findings:
        if problem.code == WRONG_DISK:
            yield _with_devices(problem, reports)
            continue
        overruled = wrong if problem.code == PATH_REASSIGNED or problem.code in RISKS_DATA else affected
        yield from set_apart(problem, overruled, CHECK_MAPPING_FIRST)


def _with_devices(problem: Finding, reports: Mapping[str, DiskReport]) -> Finding:
    devices = [f"{dev} on {node}" for node in problem.nodes if node in reports for dev in reports[node].disk.wrong_devices]
    return problem.reworded("{message}, through {devices}", devices=abbreviate_list(devices, 4)) if devices else problem
