"""The findings of a LUN whose number the array has given to another disk. This module does no I/O."""

from collections.abc import Collection, Iterator, Mapping, Sequence

from agent.cluster.diagnosis.disks import DiskReport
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
        if overruled.isdisjoint(problem.nodes):
            yield problem
            continue
        if others := set(problem.nodes) - overruled:
            yield _on_nodes(problem, others)
        yield _on_nodes(problem, overruled)._replace(advice=CHECK_MAPPING_FIRST)


def _with_devices(problem: Finding, reports: Mapping[str, DiskReport]) -> Finding:
    devices = [f"{dev} on {node}" for node in problem.nodes if node in reports for dev in reports[node].disk.wrong_devices]
    return problem._replace(message=f"{problem.message}, through {abbreviate_list(devices, 4)}") if devices else problem


def _on_nodes(problem: Finding, nodes: Collection[str]) -> Finding:
    arguments = tuple(argument for argument in problem.arguments if argument[0] in nodes)
    return problem._replace(nodes=tuple(node for node in problem.nodes if node in nodes), arguments=arguments)
