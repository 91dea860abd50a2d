"""The API operation that dumps the node's state as one document for support. Expensive sections are included only on request."""

import asyncio
import inspect
from collections.abc import Callable
from typing import Any

import msgspec
from starlette.requests import Request
from starlette.responses import Response

from agent import __version__
from agent.api.operations.cluster import maps_document
from agent.api.operations.membership import reach_of
from agent.api.requests import json_response
from agent.api.routes import Operation, Query
from agent.edits.history.rollout import newest, rollout
from agent.node import Node
from agent.reports.diagnose import judgement
from agent.reports.doctor import diagnose
from agent.reports.redact import without_keys
from agent.reports.status import status_body
from agent.reports.storages import storages_json
from apply.cells.multipath_map import MapDetail
from store.errors import UnavailableError, UsageError
from store.health.cells import MULTIPATH_MAP
from store.health.matrix import Reporter
from store.limits import limit

SCHEMA = 1


async def _status(node: Node) -> msgspec.Raw:
    return msgspec.Raw(await status_body(node))


async def _maps(node: Node) -> dict[str, Any]:
    """Return the maps of each node, starting with this one. Yields to the event loop between nodes."""
    view = node.picture
    nodes, left_out, size = [], [], 0
    for name in sorted(view.node_names(), key=lambda name: name != node.birth.name):
        await asyncio.sleep(0)
        await view.refreshed()
        if size >= limit("dump_maps_bytes") or name not in view.reporters():
            left_out.append(name)
            continue
        document = maps_document(node, name)
        for entry in document["maps"]:
            cell = view.cell(name, MULTIPATH_MAP, entry["wwid"]) if document["reporter"] == Reporter.FRESH.value else None
            users = cell.read(MapDetail).used_by if cell is not None else None
            entry["used_by"] = None if users is msgspec.UNSET else users
        text = msgspec.json.encode(document)
        nodes.append(msgspec.Raw(text))
        size += len(text)
    return {"nodes": nodes, "left_out": left_out}


async def _events(node: Node) -> list[msgspec.Raw]:
    events: list[msgspec.Raw] = []
    since, last = 0, node.events.newest
    while since < last:
        page = await node.events.read(since, limit("events_in_memory"))
        events += [msgspec.Raw(event.json()) for event in page.events]
        since = max(page.next, since + 1)
    return events


async def _history(node: Node) -> dict[str, Any]:
    page = await node.history.page(None, limit("dump_edits"))
    return {"edits": page["edits"], "next": page["next"]}


async def _rollout(node: Node) -> dict[str, Any] | None:
    try:
        edit = await newest(node.history)
    except UsageError:  # nothing was ever configured
        return None
    return rollout(node.runner.engine, node.picture, edit)


def _findings(node: Node) -> list[dict[str, Any]]:
    cluster = judgement(node).findings
    reported = {(finding.code, finding.message) for finding in cluster}
    return [finding.json() for finding in (*cluster, *(local for local in diagnose(node) if (local.code, local.message) not in reported))]


def _versions(node: Node) -> dict[str, Any]:
    nodes = []
    for name, level in sorted(node.levels.spoken().items()):
        facts = node.picture.node_facts(name)
        version = __version__ if name == node.birth.name else facts.version or None
        nodes.append({"node": name, "pathmesh": version, "multipath_tools": facts.tools_version or None, "level": level})
    return {"level": node.levels.present(), "nodes": nodes}


_QUICK: dict[str, Callable[[Node], Any]] = {
    "schema": lambda _: SCHEMA,
    "status": _status,  # the only one of these that awaits, so it comes first and all sections reflect the same moment
    "config": lambda node: node.picture.config.text,
    "overrides": lambda node: node.picture.config.overrides,
    "acks": lambda node: {key: dict(options) for key, (_, options) in node.picture.config.acks.items()},
    "members": lambda node: node.members.describe(),
    "conflicts": lambda node: list(node.picture.config.conflicts),
    "clock": lambda node: {actor.hex(): counter for actor, counter in sorted(node.runner.engine.replica.fold.clock.items())},
    "state_hash": lambda node: node.runner.engine.replica.fold.state_hash.hex(),
    "counters": lambda node: dict(sorted(node.counters().items())),
}
_SECTIONS: dict[str, Callable[[Node], Any]] = {
    **_QUICK,
    "versions": _versions,
    "findings": _findings,
    "reach": reach_of,
    "storages": storages_json,
    "maps": _maps,
    "rollout": _rollout,
    "history": _history,
    "events": _events,
}


def _chosen(text: str | None) -> list[str]:
    if text is None or text == "all":
        return list(_SECTIONS if text else _QUICK)
    names = text.split(",")
    for name in names:
        if name not in _SECTIONS:
            raise UsageError(f"no section {name[:40]!r} in the dump: it has {', '.join(sorted(_SECTIONS))}", code="not-found")
    return [name for name in _SECTIONS if name in names]


async def get_dump(node: Node, request: Request) -> Response:
    """Return the dump. A failing database omits only the sections that depend on it, because a dump is needed most in that case."""
    document: dict[str, Any] = {}
    for name in _chosen(request.query_params.get("sections")):
        try:
            section = _SECTIONS[name](node)
            document[name] = await section if inspect.isawaitable(section) else section
        except UnavailableError as error:
            document[name] = None
            document.setdefault("unavailable", {})[name] = error.message
    return Response(without_keys(bytes(json_response(document).body)), media_type="application/json")


OPERATIONS = (
    Operation(
        "GET",
        "/v1/dump",
        get_dump,
        "The state, for scripts and support; `sections` is `all`, or names with commas between",
        query=(Query("sections"),),
    ),
)
