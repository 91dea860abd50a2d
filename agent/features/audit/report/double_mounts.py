"""The problems of the file systems that several nodes have mounted now. They are no warnings of a check, so nobody can accept them."""

from agent.cluster.problems.sources import Contribution, Scope
from agent.features.audit.model.rival_mounts import DoubleMount, MountReports, double_mounts
from store.codes.finding import Finding, Subject, finding
from store.codes.mounts import MOUNTED_BESIDE_WRITER, MOUNTED_TWICE
from store.errors import abbreviate_list

_MAX_LISTED = 6


class DoubleMounts:
    """The `ProblemSource`. A problem names an offline node or one in maintenance too, because its mount harms the others."""

    def __init__(self) -> None:
        self._reports = MountReports()

    def __call__(self, scope: Scope) -> Contribution:
        reports = self._reports.read(scope.view)
        rivals = {rival.node for report in reports.values() for mount in report.with_rivals for rival in mount.rivals}
        if not rivals:
            return Contribution()
        watched = {*scope.nodes, *scope.silent}
        findings = [_finding(mount) for mount in double_mounts(reports, scope.view.fresh_nodes())]
        starting = [node for node in scope.nodes if node in rivals and reports[node].facts is None]
        return Contribution([item for item in findings if not watched.isdisjoint(item.nodes)], undecided_nodes=starting)


def _finding(mount: DoubleMount) -> Finding:
    writers = [f"on {side.node} at {side.target}" for side in mount.mounters if not side.read_only]
    readers = [f"on {side.node} at {side.target}" for side in mount.mounters if side.read_only]
    message = f"one file system is mounted for writing {abbreviate_list(writers, _MAX_LISTED)}"
    if readers:
        message += f", and read-only {abbreviate_list(readers, _MAX_LISTED)}"
    nodes = [side.node for side in mount.mounters]
    if len(writers) > 1:
        return finding(MOUNTED_TWICE, f"data at risk: {message}", about=Subject.LUN, ids=[mount.lun], nodes=nodes)
    return finding(MOUNTED_BESIDE_WRITER, message, about=Subject.LUN, ids=[mount.lun], nodes=nodes)
