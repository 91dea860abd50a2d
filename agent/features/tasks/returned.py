"""The problems of retired LUNs that are back, because the array still presents them. They outlast the task of the retirement.

Paths alone are harmless, and any scan or Fibre Channel login brings them back. A map is not: it can queue I/O once the LUN is unmapped.
"""

from collections.abc import Iterator

from agent.cluster.problems.sources import Contribution, Scope
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.retired_luns import has_current_maps, has_map, is_wanted_again, retired_luns_on
from apply.cells.tasks import TASK_PROGRESS, TaskProgress
from store.codes.advice import Advice, Role, Step
from store.codes.entry import Severity
from store.codes.finding import Finding, Subject, finding
from store.codes.maps import NO_OPTIMIZED, SINGLE_FAILURE_DOMAIN
from store.codes.retire import RETIRE_DEVICES_KEPT, RETIRED_MAP_BACK, RETIRED_PATHS_BACK
from store.codes.table import FOLLOWS_PATH_LOSS
from store.health.cells import MULTIPATH_MAP
from store.health.matrix import CellState

_ABOUT_PATHS = FOLLOWS_PATH_LOSS | {NO_OPTIMIZED, SINGLE_FAILURE_DOMAIN}
_MAY_BE_UNMAPPED = Advice.of(
    Step("If you have unmapped the LUN, do not map it again, and run `pathmesh lun retire LUN --dead`", Role.LOSES_DATA)
)


class ReturnedLuns:
    """The source of these problems. It decodes a node's visible LUNs again only after a new report of that node."""

    def __init__(self) -> None:
        self._cache: dict[str, tuple[object, frozenset[str]]] = {}

    def __call__(self, scope: Scope) -> Contribution:
        view, previous = scope.view, self._cache
        self._cache = {}
        findings: list[Finding] = []
        for node in scope.nodes:
            entries, cached = view.entries(node), previous.get(node)
            retired = cached[1] if cached is not None and cached[0] is entries else retired_luns_on(view, node)
            self._cache[node] = (entries, retired)
            if retired and has_current_maps(view, node):
                findings += _findings_on(scope, node, retired)
        mapped = (item for item in findings if item.code == RETIRED_MAP_BACK)
        return Contribution(findings, hints={item.wwid: item.advice for item in mapped if _only_lacks_paths(scope, item.wwid)})


def _only_lacks_paths(scope: Scope, wwid: str) -> bool:
    """Return whether the LUN's own hints would only advise restoring paths, which a retired LUN does not need."""
    row = scope.rows[MULTIPATH_MAP].get(wwid)
    return row is not None and all(item.severity is not Severity.ERROR and item.code in _ABOUT_PATHS for item in row.findings)


def _findings_on(scope: Scope, node: str, retired: frozenset[str]) -> Iterator[Finding]:
    view, rows = scope.view, scope.rows[MULTIPATH_MAP]
    for wwid in sorted(retired):
        if is_wanted_again(view, wwid):
            continue
        if not has_map(view, node, wwid):
            if not _kept_devices(view, node, wwid):
                yield finding(RETIRED_PATHS_BACK, about=Subject.LUN, ids=(wwid,), nodes=(node,))
        elif wwid in rows and node in rows[wwid].nodes and rows[wwid].nodes[node].state is CellState.FAILED:
            message = "the LUN was retired, but it has a map again, without a working path"
            yield finding(RETIRED_MAP_BACK, message, _MAY_BE_UNMAPPED, about=Subject.LUN, ids=(wwid,), nodes=(node,))
        else:
            yield finding(RETIRED_MAP_BACK, about=Subject.LUN, ids=(wwid,), nodes=(node,))


def _kept_devices(view: ClusterView, node: str, wwid: str) -> bool:
    """Return whether a listed retirement has left the paths on purpose. Its report has the next steps."""
    for entry in view.config.tasks.values():
        if entry.task is not None and entry.task.wwid == wwid and not entry.lun_added_again:
            cell = view.cell(node, TASK_PROGRESS, entry.id)
            if cell is not None and cell.read(TaskProgress).code == RETIRE_DEVICES_KEPT:
                return True
    return False
