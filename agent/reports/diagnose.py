"""The one judgement of the cluster, as this node can give it: status, doctor and exit statuses read it."""

from collections.abc import Iterator
from itertools import islice

from msgspec import UNSET

from agent.diagnosis.cluster import Evidence, Judgement, judge
from agent.node import Node
from agent.reports.node_findings import recent, standing
from agent.view.cluster_view import KINDS
from apply.cells.apply_outcome import ApplyState
from apply.cells.multipath_apply import ApplyDetail
from apply.config.checks.alua_autodetect import ignored
from apply.config.checks.shadowed_defaults import without_effect
from apply.config.checks.unseen_luns import mistyped
from store.codes.cluster import LEVEL_ABOVE
from store.codes.host import ALERT_FAILED
from store.health.cells import MULTIPATH_APPLY
from store.health.matrix import Reporter

_MOST = 20
"""Options of LUNs without effect that are named, and LUNs under what is no WWID."""


def judgement(node: Node, *, at_work: bool = False) -> Judgement:
    """Whether somebody must act, why, and what they should do. `at_work`: this node counts although it is in maintenance."""
    return judge(evidence(node, at_work=at_work))


def evidence(node: Node, *, at_work: bool = False) -> Evidence:
    """All that this judgement goes by."""
    picture, hosts = node.picture, node.writer.hosts
    config, maintained, own = picture.config, set(picture.maintenance()), standing(node)
    counts_here = at_work and node.birth.name in maintained
    if counts_here:
        maintained.remove(node.birth.name)
    reporters = {
        name: reporter for name, reporter in picture.reporters().items() if name not in maintained and reporter is not Reporter.LEFT
    }
    fresh = [name for name, reporter in reporters.items() if reporter is Reporter.FRESH]
    return Evidence(
        rows=picture.rows_counting(node.birth.name) if counts_here else {kind: picture.rows(kind) for kind in KINDS},
        reporters=reporters,
        notes={name: _notes(node, name) for name in fresh},
        problems=(
            *config.problems,
            *without_effect(config.model, hosts),
            *islice(ignored(config.model, hosts), _MOST),
            *islice(mistyped(config.model, hosts), _MOST),
        ),
        conflicts=config.conflicts,
        own=own,
        recent=recent(node, {each.code for each in own}),
        name_of=config.model.name_of,
    )


def _notes(node: Node, name: str) -> list[str]:
    """What the node tells of itself. One that needs no multipath lacks nothing of it, but may be the one that sends alerts."""
    notes = node.picture.node_facts(name).notes
    if _needs_nothing(node, name):
        return [note for note in notes if note.startswith(ALERT_FAILED)]
    return [*notes, *_set_back(node, name)]


def _set_back(node: Node, name: str) -> Iterator[str]:
    """That the node speaks less than the cluster's level: it goes by older rules, and may think that all is as configured."""
    level, spoken = node.picture.config.level, node.picture.node_facts(name).level
    if spoken is not UNSET and spoken < level:
        yield f"{LEVEL_ABOVE}: the cluster is at level {level}, the version there speaks up to {spoken}"


def _needs_nothing(node: Node, name: str) -> bool:
    """Whether that host has no multipath, and nothing there needs it."""
    cell = node.picture.cell(name, MULTIPATH_APPLY, "config")
    return cell is not None and cell.read(ApplyDetail).state == ApplyState.NOT_APPLICABLE
