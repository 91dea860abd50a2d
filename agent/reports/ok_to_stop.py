"""The report for `pathmesh san ok-to-stop`: the evidence from this node's view, and the new poll on all nodes that confirms a yes."""

import asyncio
import time
from collections.abc import Collection, Iterator, Sequence
from itertools import groupby
from operator import itemgetter
from typing import Any, NamedTuple

from msgspec import UNSET

from agent.diagnosis.impact.collect import cell_guests_json
from agent.node import Node
from agent.san.checks.ok_to_stop import DEFAULT_SETTLE_SECONDS, NodeAges, Question, check_stop, restart_progress
from agent.san.graph import San
from agent.san.parts import Link, Part
from agent.view.cluster_view import ClusterView
from agent.view.display_names import display_names
from apply.cells.link_ages import LINK_AGES_CELL, MAX_CHANGED_LINKS, LinkAges
from gossip.runner import boottime_ms
from store.document import SAN_PREFIX
from store.health.cells import MULTIPATH_MAP, NODE_FACTS
from store.replica.feature_level import SAN_LEVEL

CONFIRM_SECONDS = 10.0
"""How long the nodes have to answer a request for a new poll."""
_CONFIRM_CHECK_SECONDS = 0.05
SCOPE = "This answer covers only the hosts' paths. Hosts cannot see a takeover inside the array, so also run the array's own check."


class StopRequest(NamedTuple):
    """The parts to stop, as the user named them, and the conditions.

    With `after`, the report describes the links of that part too. `returned` states that the caller has seen it go down and return, so
    that its maintenance no longer counts. With `confirm`, the answer is based on polls that began after the request.
    """

    parts: Sequence[str]
    min_paths: int = 1
    settle: int = DEFAULT_SETTLE_SECONDS
    after: str = ""
    returned: bool = False
    confirm: bool = False


async def ok_to_stop_json(node: Node, request: StopRequest) -> dict[str, Any]:
    """Return the report. Raises UsageError for a part that is unknown or ambiguous."""
    view = node.view
    await view.matrix.refresh_in_batches()  # the names of LUNs are read from the rows
    body, losses = evaluate(view, await view.prepare_san(), request, None)
    if request.confirm:  # the first evaluation has rejected unknown parts
        confirmed_by = await _poll_all_nodes(node)
        body, losses = evaluate(view, await view.prepare_san(), request, confirmed_by)
    return body | {"would_lose": await _losses_json(view, losses)}


def evaluate(
    view: ClusterView, san: San, request: StopRequest, confirmed_by: Collection[str] | None
) -> tuple[dict[str, Any], Sequence[tuple[str, str]]]:
    """Return the report and the LUNs that would be lost. `confirmed_by` are the nodes that polled again, or None if none was asked."""
    parts = list(dict.fromkeys(map(san.resolve, request.parts)))
    after = san.resolve(request.after) if request.after else None
    ages = {name: node_ages for name in san.nodes if (node_ages := _node_ages(view, name)) is not None}
    doubts = {name: list(_node_doubts(view, name, confirmed_by)) for name in san.nodes}
    maintenance, missing = _parts_in_maintenance(view, san)
    if request.returned and after in maintenance:
        maintenance.remove(after)
    general = [f"{key} has conflicting changes" for key in sorted(view.config.conflicts) if key.startswith(SAN_PREFIX)]
    general += [f"{part_id} is in maintenance, but no such part exists any more, so its paths are unknown" for part_id in missing]
    question = Question(parts, ages, request.min_paths, request.settle, maintenance, doubts, general)
    verdict = check_stop(san, question, display_names(view).short)
    body: dict[str, Any] = {
        "answer": verdict.answer.value,
        "message": verdict.message,
        "parts": [part.id for part in parts],
        "reasons": list(verdict.reasons),
        "warnings": list(verdict.warnings),
        "left_out": list(verdict.left_out),
        "confirmed": confirmed_by is not None and all(name in confirmed_by or name in verdict.left_out for name in san.nodes),
        "scope": SCOPE,
    }
    if after is not None:
        links = restart_progress(san, after, ages, request.settle)
        names = {f"links_{state}": [f"{link.node}/{link.host_port}>{link.array_port}" for link in links[state]] for state in links}
        body["after"] = {"id": after.id, "name": after.title, **names}
    return body, verdict.would_lose


def _parts_in_maintenance(view: ClusterView, san: San) -> tuple[list[Part], list[str]]:
    """Return the parts in maintenance, and the IDs of those that no longer exist although their paths may, as after a renaming."""
    ids = sorted(view.san_maintenance())
    missing = [part_id for part_id in ids if part_id not in san.by_id and part_id.startswith(("controller", "fabric", "adapter", "array"))]
    return [san.by_id[part_id] for part_id in ids if part_id in san.by_id], missing


def _node_ages(view: ClusterView, name: str) -> NodeAges | None:
    entry = view.entries(name).get(LINK_AGES_CELL)
    if entry is None or entry.cell.state != "healthy" or entry.cell.reasons:  # a truncated cell has a reason, and lacks its list
        return None
    report, elapsed = entry.cell.read(LinkAges), view.link_age_arrivals.elapsed(name, entry, boottime_ms() / 1000)
    if len(report.changed) > MAX_CHANGED_LINKS:
        return None
    changed = {Link(name, link.host_port, link.array_port): link.seconds + elapsed for link in report.changed}
    return NodeAges(report.others + elapsed, changed)


def _node_doubts(view: ClusterView, name: str, confirmed_by: Collection[str] | None) -> Iterator[str]:
    if view.cell(name, NODE_FACTS, "node") is None:
        return  # the snapshot has this gap
    facts = view.node_facts(name)
    if view.cell(name, *LINK_AGES_CELL) is None and (facts.level is UNSET or facts.level < SAN_LEVEL):
        yield "runs an older version of Pathmesh, which does not report for how long its paths have worked"
    elif facts.daemon == "busy":
        yield "has only earlier path states, because its multipathd is busy"
    elif confirmed_by is not None and name not in confirmed_by:
        yield f"did not poll its paths again within {CONFIRM_SECONDS:g} s"


async def _poll_all_nodes(node: Node) -> set[str]:
    """Ask all nodes for a new poll, and return those whose current report comes from such a poll."""
    view, deadline = node.view, time.monotonic() + CONFIRM_SECONDS
    first = node.host.request_polls()
    while True:
        cells = {name: cell for name in view.fresh_nodes() if (cell := view.cell(name, *LINK_AGES_CELL)) is not None}
        answers = {name: cell.read(LinkAges).answered.get(view.own_name, 0) for name, cell in cells.items()}
        confirmed = {name for name, number in answers.items() if first <= number <= node.host.last_poll_request}
        if len(confirmed) == len(cells) or time.monotonic() >= deadline:
            return confirmed
        await asyncio.sleep(_CONFIRM_CHECK_SECONDS)


async def _losses_json(view: ClusterView, losses: Sequence[tuple[str, str]]) -> list[dict[str, Any]]:
    """Return the losses with running guests first, then sorted by node and name. `losses` must be sorted by node."""
    names = display_names(view)
    name_of = {wwid: names.short(wwid) for wwid in {wwid for _, wwid in losses}}
    with_guests: list[dict[str, Any]] = []
    others: list[dict[str, Any]] = []
    for node, lost in groupby(losses, itemgetter(0)):
        for wwid in sorted(map(itemgetter(1), lost), key=name_of.__getitem__):
            guests = cell_guests_json(view.cell(node, MULTIPATH_MAP, wwid))
            entry = {"lun": wwid, "name": name_of[wwid], "node": node, "guests": guests}
            (with_guests if guests and guests["running"] else others).append(entry)
        await asyncio.sleep(0)
    return with_guests + others
