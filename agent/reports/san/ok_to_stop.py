"""The report for `pathmesh san ok-to-stop`: the evidence from this node's view, and the new poll on all nodes that confirms a yes."""

import asyncio
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cache
from typing import NamedTuple

from agent.cluster.diagnosis.impact.collect import cell_guests_json
from agent.cluster.diagnosis.reasons.steps import reconnection_steps
from agent.cluster.san.caveats import WAIT, Caveat, caveat
from agent.cluster.san.checks.dependence import needs_end_of_maintenance
from agent.cluster.san.checks.ok_to_stop import check_stop
from agent.cluster.san.checks.question import DEFAULT_SETTLE_SECONDS, Question
from agent.cluster.san.checks.restart import RestartClaim, restart_doubt, restart_progress
from agent.cluster.san.graph import San
from agent.cluster.san.parts import Part
from agent.cluster.san.paths import Group, LunAccess
from agent.cluster.san.patterns import direct_pattern
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.agentless_nodes import agentless_nodes
from agent.cluster.view.queries.display_names import display_names
from agent.cluster.view.queries.guests import mounts_by_lun
from agent.cluster.view.queries.lun_names import resolve_lun
from agent.cluster.view.san.link_ages import node_ages
from agent.cluster.view.san.reasons import current_reasons
from agent.host.new_polls import CONFIRM_SECONDS, poll_all_nodes
from agent.node import Node
from agent.reports.san.stop_evidence import UPGRADE_HERE, gone_lun_doubts, report_doubts, reported_no_guests, unused_luns
from agent.responses.cells import GuestsJson
from agent.responses.ok_to_stop import LossJson, OkToStopJson, StopCauseJson
from apply.cells.audit.facts import read_facts
from apply.cells.audit.iscsid import IscsidFacts
from apply.cells.audit.paths import PathFacts
from apply.cells.connections import ConnectionFacts
from apply.cells.link_ages import Purpose
from store.codes.advice import steps_json
from store.document import SAN_PREFIX
from store.errors import UsageError, quote_for_message
from store.health.cells import AUDIT_FACTS, MULTIPATH_MAP
from store.replica.feature_level import MAX_LEVEL

SCOPE = "This answer covers only the hosts' paths. Hosts cannot see a takeover inside the array, so also run the array's own check."
Losses = Mapping[str, Sequence[Group]]


class StopRequest(NamedTuple):
    """The parts to stop, as the user named them, and the conditions.

    With `after`, the report describes the links of that part too, and a yes needs a `restart` that these links support. The part's
    maintenance then no longer counts. With `confirm`, the answer is based on polls that began after the request.
    """

    parts: Sequence[str]
    min_paths: int = 1
    settle: int = DEFAULT_SETTLE_SECONDS
    after: str = ""
    restart: RestartClaim = RestartClaim()
    confirm: bool = False
    ignore_luns: Sequence[str] = ()
    ignore_nodes: Sequence[str] = ()
    names: Sequence[str] = ()
    """The user's names of the parts, if `parts` has their IDs."""

    def command(self) -> list[str]:
        """Return the command that asks this question."""
        words = ["pathmesh", "san", "ok-to-stop", *(self.names or self.parts)]
        if self.min_paths != 1:
            words += ["--min-paths", str(self.min_paths)]
        if self.settle != DEFAULT_SETTLE_SECONDS:
            words += ["--settle", str(self.settle)]
        repeated = (("--after", filter(None, [self.after])), ("--ignore-lun", self.ignore_luns), ("--ignore-node", self.ignore_nodes))
        return words + [word for option, values in repeated for value in values for word in (option, value)]


async def ok_to_stop_json(node: Node, request: StopRequest) -> OkToStopJson:
    """Return the report. Raises UsageError for a part that is unknown or ambiguous."""
    view = node.view
    await view.matrix.refresh_in_batches()  # the names of LUNs are read from the rows
    body, losses = evaluate(view, await view.prepare_san(), request, None)
    if request.confirm:  # the first evaluation has rejected unknown parts
        confirmed_by = await poll_all_nodes(node.view, node.host, purpose=Purpose.STOP)
        body, losses = evaluate(view, await view.prepare_san(), request, confirmed_by)
    return body | {"would_lose": await _losses_json(view, losses)}


def evaluate(view: ClusterView, san: San, request: StopRequest, confirmed_by: Collection[str] | None) -> tuple[OkToStopJson, Losses]:
    """Return the report and the LUNs that would be lost. `confirmed_by` are the nodes that polled again, or None if none was asked."""
    question = _question(view, san, request, confirmed_by)
    after = san.resolve(request.after) if request.after else None
    if after is not None:
        if doubt := restart_doubt(san, after, question, request.restart):
            question = replace(question, general_doubts=[doubt, *question.general_doubts])
        else:
            returned = san.resolve_all(after.id)
            question = replace(question, maintenance=[part for part in question.maintenance if part not in returned])
    verdict = check_stop(san, question, display_names(view).short)
    body: OkToStopJson = {
        "answer": verdict.answer.value,
        "message": verdict.message,
        "parts": [part.id for part in question.parts],
        "reasons": list(verdict.reasons),
        "causes": [_cause_json(cause, request.command()) for cause in verdict.causes],
        "warnings": list(verdict.warnings),
        "left_out": list(verdict.left_out),
        "confirmed": confirmed_by is not None and all(name in confirmed_by or name in verdict.left_out for name in san.nodes),
        "scope": SCOPE,
        "not_checked": [{"topic": omission.topic, "message": omission.message} for omission in verdict.not_checked],
        "ignored_luns": sorted(question.ignored_luns),
        "would_lose": [],  # the caller lists them, which takes long in a large cluster
    }
    if steps := reconnection_steps(current_reasons(view, view.fresh_nodes())):
        body["steps"] = [step.text for step in steps]
        body["reconnections"] = [step.json() for step in steps]
    if confirmed_by is None:
        body["not_checked"].append(
            {"topic": "recent-changes", "message": "ALUA transitions, and paths and users that changed since the nodes' last scans"}
        )
    if after is not None:
        links = restart_progress(san, after, question)
        names = {state: [f"{link.node}/{link.host_port}>{link.array_port}" for link in links[state]] for state in links}
        maintenance = _maintenance_state(view, san, after)
        body["after"] = {
            "id": after.id,
            "name": after.title,
            "links_up": names["up"],
            "links_down": names["down"],
            "links_unknown": names["unknown"],
            "links_unsettled": names["unsettled"],
            "link_names": {name: san.by_id[f"link:{name}"].name for name in (*names["down"], *names["unknown"])},
            "ports_move": san.ports_move(after),
            "maintenance": maintenance,
        }
    return body, verdict.lost


def _cause_json(cause: Caveat, command: Sequence[str]) -> StopCauseJson:
    return {
        "code": cause.code,
        "message": cause.why,
        "parameters": dict(cause.parameters),
        "nodes": list(cause.nodes),
        "steps": steps_json(cause.advice(command)),
        "while_waiting": cause.text(is_waiting=True),
    }


def _question(view: ClusterView, san: San, request: StopRequest, confirmed_by: Collection[str] | None) -> Question:
    agentless = agentless_nodes(view, view.config.members, view.fresh_nodes())
    names = {*san.nodes, *(node.name for node in agentless.nodes)}
    if unknown := [name for name in request.ignore_nodes if name not in names]:
        raise UsageError(f"no node is named {quote_for_message(unknown[0])}", code="not-found", hint="Run `pathmesh node ls`")
    ignored_luns = _ignored_luns(view, san, request.ignore_luns)
    doubts = {name: [*report_doubts(view, name), *gone_lun_doubts(view, name, ignored_luns)] for name in san.nodes}
    for name in san.nodes:
        if name in agentless.unread and not doubts[name]:
            why = "does not know the nodes of Proxmox VE: {error}"
            doubts[name].append(caveat("report-incomplete", why, "Check /etc/pve on that node", error=agentless.unread[name]))
        if confirmed_by is not None and name not in confirmed_by and not doubts[name]:
            doubts[name].append(caveat("report-outdated", f"did not poll its paths again within {CONFIRM_SECONDS:g} s", WAIT))
    return Question(
        parts=list(dict.fromkeys(part for text in request.parts for part in san.resolve_all(text))),
        ages={name: ages for name in san.nodes if (ages := node_ages(view, name)) is not None},
        min_paths=request.min_paths,
        settle=request.settle,
        maintenance=[part for part_id in sorted(view.san_maintenance()) for part in san.find_all(part_id)],
        doubts=doubts,
        general_doubts=list(_general_doubts(view, san)),
        pathless={name: view.direct_disks(name).pathless for name in san.nodes},
        without_guests=[name for name, node in san.nodes.items() if not node.fresh and reported_no_guests(view, node)],
        unused_luns={name: unused_luns(view, node) for name, node in san.nodes.items() if not node.fresh},
        ignored_nodes=request.ignore_nodes,
        ignored_luns=ignored_luns,
        level=view.config.level,
        probes={name: read_facts(view.cell(name, AUDIT_FACTS, PathFacts.SUBJECT), PathFacts) for name in view.fresh_nodes()},
        iscsid={name: read_facts(view.cell(name, AUDIT_FACTS, IscsidFacts.SUBJECT), IscsidFacts) for name in view.fresh_nodes()},
        connections=dict(_connections(view)),
        agentless=agentless,
    )


def _connections(view: ClusterView) -> Iterator[tuple[str, ConnectionFacts]]:
    for name in view.fresh_nodes():
        if (facts := read_facts(view.cell(name, AUDIT_FACTS, ConnectionFacts.SUBJECT), ConnectionFacts).facts) is not None:
            yield name, facts


def _general_doubts(view: ClusterView, san: San) -> Iterator[Caveat]:
    if view.config.level > MAX_LEVEL:
        why = "the cluster is at feature level {level}, and this version supports only {supported}"
        yield caveat("other-version", why, UPGRADE_HERE, level=view.config.level, supported=MAX_LEVEL)
    for key in sorted(view.config.conflicts):
        if key.startswith(SAN_PREFIX):
            yield caveat("conflict", "{key} has conflicting changes", "Run `pathmesh conflicts`, and resolve them", key=key)
    for part_id in sorted(view.san_maintenance()):
        # A port that no longer exists has no paths, but those of a wider part may remain under another name.
        if part_id.startswith(("controller", "fabric", "adapter", "array")) and not san.find_all(part_id):
            why = "{part} is in maintenance, but no such part exists any more, so its paths are unknown"
            yield needs_end_of_maintenance(caveat("maintenance", why, part=part_id), part_id)


def _ignored_luns(view: ClusterView, san: San, names: Sequence[str]) -> frozenset[str]:
    """Return the WWIDs and the storages without paths that the names denote. Raises UsageError for an unknown or ambiguous name."""
    if not names:
        return frozenset()
    known = {lun for node in san.nodes.values() for group in (*node.groups, *node.detaching) for lun in group.luns}
    known |= {storage.name for node in san.nodes for storage in view.direct_disks(node).pathless}
    ignored = frozenset(name if name in known else resolve_lun(view, name, writing=True) for name in names)
    if unknown := ignored - known:
        raise UsageError(f"no node has a LUN named {quote_for_message(min(unknown))}", code="not-found", hint="Run `pathmesh status`")
    return ignored


def _maintenance_state(view: ClusterView, san: San, part: Part) -> str:
    """Return `on`, `expired` or `off`. Only an admin removes the entry of a maintenance that has expired."""
    entries = {part_id for part_id in view.config.san_maintenance if part_id == part.id or part in san.find_all(part_id)}
    if not entries:
        return "off"
    return "expired" if entries.isdisjoint(view.san_maintenance()) else "on"


async def _losses_json(view: ClusterView, losses: Losses) -> list[LossJson]:
    """Return the losses with running guests or mounts first, then sorted by node and name."""
    name_of = cache(display_names(view).short)
    with_guests: list[LossJson] = []
    others: list[LossJson] = []
    for node, groups in sorted(losses.items()):
        lost = _lost_guests(view, node, groups)
        mounts = mounts_by_lun(view, node, lost)
        for wwid in sorted(lost, key=name_of):
            guests = lost[wwid]
            entry: LossJson = {"lun": wwid, "name": name_of(wwid), "node": node, "guests": guests}
            if wwid in mounts:
                entry["mounts"] = sorted(mounts[wwid])
            (with_guests if wwid in mounts or (guests and guests["running"]) else others).append(entry)
        await asyncio.sleep(0)
    return with_guests + others


def _lost_guests(view: ClusterView, node: str, groups: Sequence[Group]) -> dict[str, GuestsJson | None]:
    """Return the guests that would lose each LUN. If only a path device beside the map is lost, the map's guests are not among them."""
    patterns = {group.pattern for group in groups}
    mapped = {wwid for group in groups if group.pattern.attachment is not LunAccess.DIRECT for wwid in group.luns}
    disks = defaultdict(list)
    for disk in view.direct_disks(node).disks:
        if direct_pattern(disk) in patterns:
            disks[disk.wwid or disk.dev].append(disk)
    guests, namespaces = {}, view.namespaces(node)
    for wwid in frozenset().union(*(group.luns for group in groups)):
        cell = namespaces.get(wwid) or view.cell(node, MULTIPATH_MAP, wwid)
        guests[wwid] = cell_guests_json(cell if wwid in mapped else None, disks.get(wwid, ()))
    return guests
