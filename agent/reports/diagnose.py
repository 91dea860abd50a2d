"""Collection of this node's inputs for the cluster diagnosis, on which status, doctor and exit statuses are based."""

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
"""Maximum number of problems reported for each of two checks: LUN options that have no effect, and LUNs with a mistyped WWID."""


def judgement(node: Node, *, at_work: bool = False) -> Judgement:
    """Diagnose the cluster as this node sees it. With `include_self`, this node counts even if it is in maintenance."""
    return judge(evidence(node, at_work=at_work))


def evidence(node: Node, *, at_work: bool = False) -> Evidence:
    """Collect the inputs of the diagnosis. With `include_self`, this node counts even if it is in maintenance."""
    view, hosts = node.picture, node.writer.hosts
    config, excluded, own = view.config, set(view.maintenance()), standing(node)
    forced = at_work and node.birth.name in excluded
    if forced:
        excluded.remove(node.birth.name)
    reporters = {name: freshness for name, freshness in view.reporters().items() if name not in excluded and freshness is not Reporter.LEFT}
    fresh = [name for name, freshness in reporters.items() if freshness is Reporter.FRESH]
    return Evidence(
        rows=view.rows_counting(node.birth.name) if forced else {kind: view.rows(kind) for kind in KINDS},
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
        recent=recent(node, {item.code for item in own}),
        name_of=config.model.name_of,
    )


def _notes(node: Node, name: str) -> list[str]:
    """Return the notes that a node reports about itself. If it does not need multipath, only failed alerts are relevant."""
    notes = node.picture.node_facts(name).notes
    if _needs_nothing(node, name):
        return [note for note in notes if note.startswith(ALERT_FAILED)]
    return [*notes, *_set_back(node, name)]


def _set_back(node: Node, name: str) -> Iterator[str]:
    """Yield a note if the node does not support the cluster's feature level.

    Such a node follows older rules, and may wrongly believe that it matches the configuration.
    """
    level, supported = node.picture.config.level, node.picture.node_facts(name).level
    if supported is not UNSET and supported < level:
        yield f"{LEVEL_ABOVE}: the cluster is at level {level}, the version there speaks up to {supported}"


def _needs_nothing(node: Node, name: str) -> bool:
    """Return whether that host neither has nor needs multipath."""
    cell = node.picture.cell(name, MULTIPATH_APPLY, "config")
    return cell is not None and cell.read(ApplyDetail).state == ApplyState.NOT_APPLICABLE
