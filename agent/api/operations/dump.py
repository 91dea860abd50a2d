"""The API operation that dumps the node's state as one document for support, and the redaction of reservation keys in it.

Expensive sections are included only on request.
"""

import inspect
import re
from collections.abc import Callable
from typing import Any

import msgspec
from starlette.requests import Request

from agent import __version__
from agent.api.operations.cluster import encode_maps, map_entries
from agent.api.operations.membership import connectivity_json
from agent.api.operations.san.listing import san_document
from agent.api.requests import JsonResponse
from agent.api.routes import Operation, QueryParam
from agent.cluster.diagnosis.cluster import diagnose_cluster
from agent.cluster.diagnosis.grouped.listing import problem_list
from agent.cluster.problems.documents import problem_details_json
from agent.cluster.view.single_flight import let_requests_pass
from agent.edits.history.rollout import newest_config_edit, rollout_json
from agent.features.audit.checks.san_report import audit_json
from agent.features.audit.report.cluster import audit_report_json
from agent.features.incidents.query import Query, list_incidents
from agent.features.tasks.report import task_reports
from agent.node import Node
from agent.reports.own_node.doctor import doctor_findings
from agent.reports.own_node.file_checks import check_files
from agent.reports.status import status_body
from agent.reports.storages import storages_json
from agent.responses.audit import AuditReportJson
from agent.responses.dump import DumpJson, NodeVersionsJson, VersionsJson
from agent.responses.history import HistoryJson, RolloutJson
from agent.responses.incidents import IncidentsJson
from agent.responses.problems import ProblemDetailsJson
from store.codes.finding_json import FindingJson
from store.errors import UnavailableError, UsageError
from store.limits import limit

DUMP_SCHEMA_VERSION = 1
_OPTION_MENTION = re.compile(rb'reservation[-_]key(?:","before":(?:null|"[\w:]*"),"after":(?:null|"[\w:]*")|(?:[^"\\]|\\[^n])*)')
"""Matches a change of the option in the history, or the rest of a line that names the option in a file or a message."""
_KEY = re.compile(
    rb"""(?x)
    ( ^reservation.key (?:[ =]|\\t)+ | ["'] | \b(?=0[xX]) )
    (?:0[xX])? [0-9a-fA-F]{1,16} \b
    """
)
"""Matches hex digits that directly follow the option's name, are quoted, or start with 0x."""


def redact_reservation_keys(document: bytes) -> bytes:
    """Replace each key in compact JSON with `(hidden)`. The JSON is not parsed, because a dump is large and arrives as encoded pieces."""
    return _OPTION_MENTION.sub(lambda match: _KEY.sub(rb"\1(hidden)", match[0]), document)


async def _status(node: Node) -> msgspec.Raw:
    return msgspec.Raw(await status_body(node))


async def _maps(node: Node) -> dict[str, Any]:
    """Return the maps of each node, starting with this one."""
    view = node.view
    nodes, left_out, size = [], [], 0
    for name in sorted(view.node_names(), key=lambda name: name != node.identity.name):
        await view.matrix.refresh_in_batches()
        if size >= limit("dump_maps_bytes") or name not in view.freshness_by_node():
            left_out.append(name)
            continue
        text = await encode_maps(view, name, map_entries(node, name, with_users=True))
        nodes.append(msgspec.Raw(text))
        size += len(text)
    return {"nodes": nodes, "left_out": left_out}


async def _host_audit(node: Node) -> AuditReportJson:
    """Return the audit of the facts that the nodes last reported. A refresh would wait for other nodes."""
    return await audit_report_json(node.problems, node.host, node.identity.cluster_name, refresh=False)


async def _problems(node: Node) -> list[ProblemDetailsJson]:
    """Return each problem in full. Yields to the event loop between problems."""
    problems = []
    for problem in problem_list(await node.problems.copy()).problems:
        await let_requests_pass()
        await node.view.matrix.refresh_in_batches()
        problems.append(problem_details_json(problem, node.problems))
    return problems


async def _incidents(node: Node) -> IncidentsJson:
    return await list_incidents(node.incidents, Query(), limit("dump_incidents"))


async def _events(node: Node) -> list[msgspec.Raw]:
    events: list[msgspec.Raw] = []
    since, last = 0, node.events.newest
    while since < last:
        page = await node.events.read(since, limit("events_in_memory"))
        events += [msgspec.Raw(event.json()) for event in page.events]
        since = max(page.next, since + 1)
    return events


async def _history(node: Node) -> HistoryJson:
    page = await node.history.page(None, limit("dump_edits"))
    return {"edits": page["edits"], "next": page["next"]}


async def _rollout(node: Node) -> RolloutJson | None:
    try:
        edit = await newest_config_edit(node.history)
    except UsageError:  # nothing was ever configured
        return None
    return rollout_json(node.runner.engine, node.view, edit, effects=await node.history.effects_of(edit))


async def _findings(node: Node) -> list[FindingJson]:
    own = doctor_findings(node, (await check_files(node)).findings)
    cluster = diagnose_cluster(node.problems.snapshot()).findings
    reported = {(finding.code, finding.message) for finding in cluster}
    return [finding.json() for finding in (*cluster, *(local for local in own if (local.code, local.message) not in reported))]


def _versions(node: Node) -> VersionsJson:
    nodes: list[NodeVersionsJson] = []
    for name, level in sorted(node.feature_levels.supported_levels().items()):
        facts = node.view.node_facts(name)
        version = __version__ if name == node.identity.name else facts.version or None
        nodes.append({"node": name, "pathmesh": version, "multipath_tools": facts.tools_version or None, "level": level})
    return {"level": node.feature_levels.current(), "nodes": nodes}


_DEFAULT_SECTIONS: dict[str, Callable[[Node], Any]] = {
    "schema": lambda _: DUMP_SCHEMA_VERSION,
    "status": _status,  # the only one of these that awaits, so it comes first and all sections reflect the same moment
    "config": lambda node: node.view.config.text,
    "overrides": lambda node: node.view.config.overrides,
    "acks": lambda node: {key: dict(options) for key, (_, options) in node.view.config.acks.items()},
    "san_keys": lambda node: {key: dict(options) for key, options in node.view.config.san.items()},
    "members": lambda node: node.members.describe(),
    "conflicts": lambda node: list(node.view.config.conflicts),
    "clock": lambda node: {actor.hex(): counter for actor, counter in sorted(node.runner.engine.replica.registers.clock.items())},
    "state_hash": lambda node: node.runner.engine.replica.registers.state_hash.hex(),
    "counters": lambda node: dict(sorted(node.counters().items())),
}
_SECTIONS: dict[str, Callable[[Node], Any]] = {
    **_DEFAULT_SECTIONS,
    "versions": _versions,
    "findings": _findings,
    "reach": connectivity_json,
    "storages": storages_json,
    "tasks": lambda node: task_reports(node.view),
    "san": san_document,
    "audit": lambda node: audit_json(node.view),
    "host_audit": _host_audit,
    "problems": _problems,
    "incidents": _incidents,
    "maps": _maps,
    "rollout": _rollout,
    "history": _history,
    "events": _events,
}


def _requested_sections(text: str | None) -> list[str]:
    if text is None or text == "all":
        return list(_SECTIONS if text else _DEFAULT_SECTIONS)
    names = text.split(",")
    for name in names:
        if name not in _SECTIONS:
            raise UsageError(f"no section {name[:40]!r} in the dump (available: {', '.join(sorted(_SECTIONS))})", code="not-found")
    return [name for name in _SECTIONS if name in names]


async def get_dump(node: Node, request: Request) -> JsonResponse[DumpJson]:
    """Return the dump. A failing database omits only the sections that depend on it, because a dump is needed most in that case."""
    document: dict[str, Any] = {}
    for name in _requested_sections(request.query_params.get("sections")):
        if name not in _DEFAULT_SECTIONS:
            await let_requests_pass()
        try:
            section = _SECTIONS[name](node)
            document[name] = await section if inspect.isawaitable(section) else section
        except UnavailableError as error:
            document[name] = None
            document.setdefault("unavailable", {})[name] = error.message
    return JsonResponse(redact_reservation_keys(msgspec.json.encode(document)))


OPERATIONS = (
    Operation(
        "GET",
        "/v1/dump",
        get_dump,
        "The agent's state, for scripts and support; `sections` is `all` or a comma-separated list of names",
        query=(QueryParam("sections"),),
    ),
)
