"""The causes that name LUNs instead of parts: the paths are down although their links work."""

from collections import Counter, defaultdict
from collections.abc import Callable, Mapping, Sequence, Set

from agent.cluster.san.faults.causes import Cause, CauseKind
from agent.cluster.san.faults.link_states import LinkStates, link_states
from agent.cluster.san.faults.losses import Loss, find_losses, looks_unmapped, luns_by_node, paths_left_of
from agent.cluster.san.faults.silent_nodes import FaultAges, as_last_reported
from agent.cluster.san.graph import San
from agent.cluster.san.parts import Link
from store.errors import amount

MAX_LUN_CAUSES = 3
"""More LUNs than this that are down on working links share one cause."""
_MANY_LUNS = "luns"
"""The ID of that cause."""


def find_lun_causes(
    san: San, losses: Sequence[Loss], states: LinkStates, lun_name: Callable[[str], str], ages: FaultAges, of_parts: Sequence[Cause]
) -> list[Cause]:
    """Return the causes that name LUNs. `of_parts` are the causes that name parts of the SAN."""
    unmapped = [loss for loss in losses if looks_unmapped(loss, states.down)]
    causes = []
    for cause, silent_paths in _lun_causes(san, losses, states, lun_name, ages):
        if cause.paths + silent_paths > 1 or _clears_part(cause, of_parts, unmapped):
            causes.append(cause)
    return causes + _last_lun_causes(san, losses, states, lun_name, ages, causes)


def _clears_part(of_lun: Cause, of_parts: Sequence[Cause], unmapped: Sequence[Loss]) -> bool:
    """Return whether a cause with a single path is needed, because a failed part would otherwise get the error of a withdrawn namespace."""
    withdrawn = luns_by_node(loss for loss in unmapped if loss.group.pattern.is_withdrawn)
    for node, luns in of_lun.affected.items():
        if luns <= withdrawn.get(node, frozenset()) and any(luns <= part.affected.get(node, frozenset()) for part in of_parts):
            return True
    return False


def _lun_causes(
    san: San, losses: Sequence[Loss], states: LinkStates, lun_name: Callable[[str], str], ages: FaultAges
) -> list[tuple[Cause, int]]:
    """Return the causes for the LUNs that have no path left on a node, although links that they use are up.

    Each comes with the number of its down paths in the last reports of silent nodes.
    """
    dead = _dead_on_sound_links(losses, states)
    silent_paths = _last_dead_paths(san, [link for _, links in dead for link in links], ages)
    paths: dict[str, dict[str, int]] = defaultdict(dict)
    beside_others: set[str] = set()
    blamed = set(silent_paths).union(*(loss.group.luns for loss, links in dead if _blaming_links(loss, links, states)))
    for loss, links in dead:
        # A node with a failed port cannot tell, so it takes another node to blame the LUN.
        luns = loss.group.luns & blamed
        working = _blaming_links(loss, links, states) or links
        for lun in luns:
            paths[lun][loss.node] = len(working)
        patterns = (group.pattern for link in working for group in san.links[link].groups)
        if any(paths_left_of(pattern) and not pattern.is_stand_in for pattern in patterns):
            beside_others |= luns
    if paths and len(paths.keys() | silent_paths.keys()) > MAX_LUN_CAUSES:
        subject = f"{len(paths)} LUNs" if len(paths) > 1 else f"LUN {lun_name(min(paths))}"
        return [(_lun_cause(_MANY_LUNS, subject, paths, beside_others), silent_paths.total())]
    return [(_lun_cause(f"lun:{lun}", f"LUN {lun_name(lun)}", {lun: paths[lun]}, beside_others), silent_paths[lun]) for lun in paths]


def _blaming_links(loss: Loss, links: Sequence[Link], states: LinkStates) -> list[Link]:
    """Return those of the `links` that show that the LUNs are dead for a reason of their own."""
    return [link for link in links if link in states.good] if looks_unmapped(loss, states.down) else []


def _last_lun_causes(
    san: San, losses: Sequence[Loss], states: LinkStates, lun_name: Callable[[str], str], ages: FaultAges, current: Sequence[Cause]
) -> list[Cause]:
    """Return the causes for the LUNs that only silent nodes have blamed, and that have lost some of their paths on other nodes.

    Those paths belonged to the LUN's problem before the silence. `current` are the other causes that name LUNs.
    """
    if not ages.reports or any(cause.id == _MANY_LUNS for cause in current):
        return []
    degraded = [loss for loss in losses if paths_left_of(loss.group.pattern) and _sound_links(loss, states)]
    silent_paths = _last_dead_paths(san, [link for loss in degraded for link in _sound_links(loss, states)], ages)
    named = {lun for cause in current for luns in cause.affected.values() for lun in luns}
    last_dead = silent_paths.keys() - named
    if len(last_dead | named) > MAX_LUN_CAUSES:
        luns_by_id = {_MANY_LUNS: last_dead}
    else:
        luns_by_id = {f"lun:{lun}": {lun} for lun in last_dead if silent_paths[lun] > 1}
    causes = []
    for cause_id, luns in luns_by_id.items():
        own = [loss._replace(group=loss.group._replace(luns=common)) for loss in degraded if (common := loss.group.luns & luns)]
        if own:
            causes.append(_last_lun_cause(cause_id, own, states, lun_name))
    return causes


def _last_lun_cause(cause_id: str, losses: Sequence[Loss], states: LinkStates, lun_name: Callable[[str], str]) -> Cause:
    """Build one such cause. Its figures are those of the nodes that report."""
    affected = luns_by_node(losses)
    luns = frozenset().union(*affected.values())
    total = sum(len(loss.group.luns) * len(_sound_links(loss, states)) for loss in losses)
    subject = f"LUN {lun_name(min(luns))} has" if len(luns) == 1 else f"{len(luns)} LUNs have"
    where = min(affected) if len(affected) == 1 else amount(len(affected), "node")
    message = f"{subject} {amount(total, 'path')} down on {where}, and had no path left on a node that no longer reports."
    paths_left = min(paths_left_of(loss.group.pattern) for loss in losses)
    return Cause(cause_id, CauseKind.LUN, affected, total, len(luns), len(affected), paths_left, message)


def _sound_links(loss: Loss, states: LinkStates) -> list[Link]:
    """Return those links of the down paths that are up and not failing."""
    up = (link for link in loss.links if link in states.good or link in states.partly_down)
    return [link for link in up if link not in states.failing]


def _dead_on_sound_links(losses: Sequence[Loss], states: LinkStates) -> list[tuple[Loss, list[Link]]]:
    """Return the LUNs without a path, each with those links of its down paths that are up and not failing."""
    dead = []
    for loss in losses:
        if paths_left_of(loss.group.pattern) and not loss.group.pattern.is_unmapped:
            continue
        if links := _sound_links(loss, states):
            dead.append((loss, links))
    return dead


def _last_dead_paths(san: San, links: Sequence[Link], ages: FaultAges) -> Counter[str]:
    """Return the LUNs that silent nodes have last blamed, with their numbers of down paths.

    A report counts only if none of the `links` has changed since, because it says nothing about a later fault.
    """
    paths: Counter[str] = Counter()
    if not links:
        return paths
    newest = min(ages.links.get(link, 0.0) for link in links)
    silent = as_last_reported(san, [node for node, age in ages.reports.items() if age <= newest])
    losses = find_losses(silent)
    states = link_states(silent, losses)
    for loss in losses:
        # A link with a down path is good only if that LUN looks unmapped.
        if working := sum(link in states.good for link in loss.links):
            paths.update(dict.fromkeys(loss.group.luns, working))
    return paths


def _lun_cause(cause_id: str, subject: str, paths: Mapping[str, Mapping[str, int]], beside_others: Set[str]) -> Cause:
    """Build one cause from the number of down paths by LUN and node. Other LUNs work over links of the LUNs `beside_others`."""
    nodes = sorted({node for by_node in paths.values() for node in by_node})
    affected = {node: frozenset(lun for lun, by_node in paths.items() if node in by_node) for node in nodes}
    total = sum(sum(by_node.values()) for by_node in paths.values())
    where = nodes[0] if len(nodes) == 1 else amount(len(nodes), "node")
    verb = "has" if len(paths) == 1 else "have"
    others_work = paths.keys() <= beside_others
    evidence = "Other LUNs still work through the same ports" if others_work else "The connections through the same ports still work"
    message = f"{subject} {verb} no path left on {where} ({amount(total, 'path')} down). {evidence}."
    return Cause(cause_id, CauseKind.LUN, affected, total, len(paths), len(nodes), paths_left=0, message=message, others_work=others_work)
