"""The JSON form of the reasons of down paths, for the responses that list paths or links. This module does no I/O."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence, Set

from agent.cluster.diagnosis.reasons.lookup import ExplainedPaths, Reasons
from agent.cluster.san.faults.causes import Cause, CauseKind
from agent.cluster.san.faults.losses import dead_luns
from agent.cluster.san.graph import LinkState, San
from agent.cluster.san.parts import Link
from agent.cluster.san.ports import path_ends
from agent.responses.cells import PathReasonJson
from agent.responses.san import SanJson
from apply.cells.multipath_map import MapDetail

_DOWN_CLASSES = frozenset({"failed", "suspect"})


def distinct_reasons(paths: Iterable[ExplainedPaths]) -> list[PathReasonJson]:
    """Return each known reason of these paths once."""
    reasons: list[PathReasonJson] = []
    for item in paths:
        entry = item.entry
        reason: PathReasonJson = {"reason": entry.reason or None, "candidates": [] if entry.reason else list(entry.candidates)}
        if (entry.reason or entry.candidates) and reason not in reasons:
            reasons.append(reason)
    return reasons


def reasons_by_path(reasons: Reasons, node: str, lun: str, detail: MapDetail) -> dict[str, PathReasonJson]:
    """Return the known reasons of the down and flapping paths of a map or an NVMe subsystem, by path identity."""
    down = [path.id for path in detail.path_list if path.cls in _DOWN_CLASSES]
    by_path = {}
    for identity in (*down, *detail.missing_paths, *(detail.flapping_paths or ())):
        if known := distinct_reasons(reasons.of_link(Link(node, *path_ends(identity)), {lun})):
            by_path[identity] = known[0]
    return by_path


def add_reasons(document: SanJson, causes: Sequence[Cause], reasons: Reasons) -> None:
    """Add the reasons to the links and to the causes of dead LUNs. `document` is the result of `san_json` for the same snapshot."""
    if not reasons:
        return
    san = reasons.san

    def is_up(link: Link) -> bool:
        return link in san.links and san.links[link].state is LinkState.UP

    dead = _rows(san, dead_luns(san))
    by_link: dict[Link, list[ExplainedPaths]] = defaultdict(list)
    for item in (item for name in sorted(san.nodes) for item in reasons.of_node(name)):
        is_of_dead_luns = is_up(item.link) and item.luns <= dead.get(item.link.node, frozenset())
        if not is_of_dead_luns:
            by_link[item.link].append(item)
    for link, listed_link in zip(san.links, document["links"], strict=True):
        if known := distinct_reasons(by_link[link]):
            listed_link["reasons"] = known
    for cause, listed_cause in zip(causes, document["causes"], strict=True):
        if cause.kind is CauseKind.LUN:
            listed_cause["reasons"] = distinct_reasons(item for item in reasons.of_problem(_rows(san, cause.affected)) if is_up(item.link))


def _rows(san: San, luns: Mapping[str, Set[str]]) -> dict[str, Set[str]]:
    """Replace each NVMe namespace with its subsystem, for which its node reports the reasons."""
    rows = dict(luns)
    for node, wwids in luns.items():
        if subsystems := san.nodes[node].subsystems:
            rows[node] = {subsystems.get(wwid, wwid) for wwid in wwids}
    return rows
