"""The answer to "is this node back?", which lets a rolling reboot continue. A yes needs a report that is newer than the question."""

from collections.abc import Iterator

from agent.cluster.diagnosis.cluster import RESOURCE_KINDS, Evidence
from agent.cluster.diagnosis.nagios import diagnose_current
from agent.cluster.diagnosis.redundancy import KINDS_WITH_PATHS, path_counts, usable_paths
from agent.cluster.diagnosis.scope import scope_to_node
from agent.cluster.problems.collector import stale_view_reason
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.absent_luns import awaited_luns
from agent.features.audit.report.refresh import await_facts
from agent.node import Node
from agent.responses.membership import ObstacleJson, ReadinessJson
from apply.cells.agent_findings import AGENT_CELL, AgentFindings
from apply.cells.apply_outcome import ApplyDetail, ApplyState
from apply.cells.situations import split_cell
from apply.health.classify import PathClass
from store.codes.advice import steps_json
from store.codes.entry import Severity
from store.errors import abbreviate_list
from store.health.cells import MULTIPATH_APPLY
from store.health.matrix import CellState, EffectiveCell, Freshness, Row
from store.shell import shell_command

_MAX_LISTED = 3


async def readiness_json(node: Node, name: str, request: int) -> ReadinessJson:
    """Return a node's obstacles. If it has none, request a new report, or keep waiting for the answer to an earlier `request`."""
    node.members.require_active(name)
    obstacles = await _obstacles(node, name)
    if not obstacles:
        request = request or node.host.request_polls()
        refresh = await await_facts(node.view, node.host, request, including=name)
        if name in refresh.late or name in refresh.waiting:
            waiting = _obstacle("no-new-report", "{node} has not sent a new report yet", node=name)
            return {"name": name, "ready": False, "waiting_for": [waiting], "request": request}
        obstacles = await _obstacles(node, name)
    return {"name": name, "ready": not obstacles, "waiting_for": obstacles, "request": None}


async def _obstacles(node: Node, name: str) -> list[ObstacleJson]:
    view = node.view
    whole = await node.problems.copy(including=name)
    if reason := stale_view_reason(whole):
        return [_obstacle("view-outdated", "{node} cannot tell: {reason}", node=view.own_name, reason=reason)]
    if len(view.config.members) > 1 and not node.runner.engine.caught_up:
        return [_obstacle("view-outdated", "{node} has not synchronized with another node since its start", node=view.own_name)]
    if whole.reporters.get(name) is not Freshness.FRESH:
        return [_obstacle("not-reporting", "{node} is offline, or has no current report", node=name)]
    evidence = scope_to_node(whole, name)
    obstacles = [
        *_problems(view, evidence, name),
        *_unsettled(evidence, name),
        *_last_paths(view, whole, name),
        *_absent(view, whole, name),
    ]
    if view.node_facts(name).awaits_disks:
        obstacles.append(_obstacle("unsettled", "an iSCSI session of {node} has no disk yet", node=name))
    if not _has_applied(view, name):
        obstacles.append(_obstacle("not-applied", "{node} has not applied the current configuration", node=name))
    return obstacles


def _problems(view: ClusterView, evidence: Evidence, name: str) -> Iterator[ObstacleJson]:
    """Yield the warnings and errors that would name the node without its maintenance."""
    for item in diagnose_current(evidence).findings:
        if item.severity is not Severity.INFO and name in item.nodes:
            found = item.json()
            yield {"code": item.code, "message": item.message, "hint": found["hint"], "steps": found["steps"]}
    if name != view.own_name and (cell := view.cell(name, *AGENT_CELL)) is not None:
        for code in cell.read(AgentFindings).codes:
            yield _obstacle(code, "the agent of {node} reports {problem}", f"Run `pathmesh doctor` on {name}", node=name, problem=code)


def _unsettled(evidence: Evidence, name: str) -> Iterator[ObstacleJson]:
    """Yield what may still become a problem. During a grace period, a missing path is no warning yet."""
    resources = []
    for kind in RESOURCE_KINDS:
        for row in evidence.rows[kind].values():
            if _is_unsettled(row.nodes[name]):
                resources.append(evidence.name_of(row.id))
    if resources:
        yield _obstacle(
            "unsettled", "pending or unknown on {node}: {names}", node=name, names=abbreviate_list(sorted(resources), _MAX_LISTED)
        )
    if name in evidence.undecided_nodes:
        yield _obstacle("unsettled", "{node} has not confirmed yet that its LUNs and mounts have returned", node=name)


def _is_unsettled(effective: EffectiveCell) -> bool:
    if effective.state in (CellState.PENDING, CellState.UNKNOWN):
        return True
    if effective.state is not CellState.HEALTHY or effective.cell is None or effective.cell.kind not in KINDS_WITH_PATHS:
        return False
    detail = split_cell(effective.cell).situation.detail
    return bool(detail.blocked_paths or detail.path_ids(PathClass.SUSPECT))


def _last_paths(view: ClusterView, whole: Evidence, name: str) -> Iterator[ObstacleJson]:
    """Yield the unconfigured LUNs that have returned with one path. No warning shows them, because a detach ends their expected paths."""
    configured = view.config.model.enabled_wwids
    ids = []
    for kind in KINDS_WITH_PATHS:
        ids += sorted(row.id for row in whole.rows[kind].values() if row.id not in configured and _lacks_second_path(row, name))
    if not ids:
        return
    luns = abbreviate_list([*map(whole.name_of, ids)], _MAX_LISTED)
    accept = shell_command("pathmesh", "lun", "accept", ids[0], "--node", name)
    hint = f"Restore the other paths. If {name} has one path by design, run `{accept}`"
    yield _obstacle("one-path-only", "only one path on {node}, but more on another node: {luns}", hint, node=name, luns=luns)


def _absent(view: ClusterView, whole: Evidence, name: str) -> Iterator[ObstacleJson]:
    """Yield the LUNs that have not returned. No warning shows them, because nothing on the node needs them yet."""
    ids = awaited_luns(view, name)
    if not ids:
        return
    luns = abbreviate_list([*map(whole.name_of, ids)], _MAX_LISTED)
    accept = shell_command("pathmesh", "lun", "accept", ids[0], "--node", name)
    hint = f"Check the sessions of {name}, the zoning and the array's mapping. If {name} no longer needs the LUN, run `{accept}`"
    yield _obstacle("lun-absent", "not back on {node}, but in use on another node: {luns}", hint, node=name, luns=luns)


def _lacks_second_path(row: Row, name: str) -> bool:
    """Return whether a node has one path where another has more, and no admin has accepted or specified that."""
    own = row.nodes.get(name)
    if own is None or own.state is not CellState.HEALTHY:
        return False
    counts = path_counts(own)
    if counts["usable"] != 1 or counts["expected_source"] not in ("learned", "peers", "none"):
        return False
    return any(_last_usable_paths(other) > 1 for other in row.nodes.values())


def _last_usable_paths(effective: EffectiveCell) -> int:
    """Return a node's number of usable paths. If that is unknown, return the last one that it knew."""
    usable = usable_paths(effective)
    if usable is not None or effective.cell is None or effective.state is not CellState.UNKNOWN:
        return usable or 0
    situation = split_cell(effective.cell).situation
    return (situation.last or situation.detail).paths["usable"]


def _has_applied(view: ClusterView, name: str) -> bool:
    """Return whether a node has applied the configuration that is meant for it, or has nothing to apply."""
    cell = view.cell(name, MULTIPATH_APPLY, "config")
    if cell is None:
        return False
    apply = cell.read(ApplyDetail)
    if apply.state in (ApplyState.MONITOR, ApplyState.NOT_APPLICABLE):
        return True
    return apply.state in (ApplyState.IN_SYNC, ApplyState.HELD) and apply.applied == view.config.for_node(name).apply_digest


def _obstacle(code: str, template: str, hint: str = "", **parameters: str | int) -> ObstacleJson:
    return {"code": code, "message": template.format_map(parameters), "parameters": parameters, "hint": hint, "steps": steps_json(hint)}
