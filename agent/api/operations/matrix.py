"""The API operation that returns the matrix (each resource's health on each node), with filters, paging and incremental updates."""

import base64
import binascii
from typing import Any

import msgspec
from starlette.requests import Request
from starlette.responses import Response

from agent.api.requests import JsonResponse, etag_header, query_flag, query_int
from agent.api.routes import Operation, ParameterKind, QueryParam
from agent.cluster.view.matrix.rows import ROW_KINDS
from agent.cluster.view.queries.lun_names import lun_names
from agent.cluster.view.single_flight import join_json_array
from agent.node import Node
from agent.responses.cells import BriefMatrixJson, MatrixJson
from store.errors import UsageError
from store.health.matrix import CellState, RollUp
from store.limits import limit

_FILTERS = ("kind", "state", "node", "resource")


def matrix_version(node: Node) -> str:
    """Bring the matrix version up to date, and return it prefixed with this process's boot epoch."""
    node.view.matrix.follow_time()
    return f"{node.runner.engine.identity.epoch}.{node.view.matrix.version}"


async def get_matrix(node: Node, request: Request) -> JsonResponse[MatrixJson | BriefMatrixJson] | Response:
    """Return the matrix. Encoded rows are cached until they change. The entity tag is the version, so an unchanged matrix gets a 304."""
    view, query = node.view, request.query_params
    version = matrix_version(node)
    if request.headers.get("if-none-match") in (version, f'"{version}"'):
        return Response(status_code=304, headers=etag_header(version))
    await view.matrix.refresh_in_batches()
    node.problems.update_matrix()
    version, keys = matrix_version(node), view.matrix.row_keys()
    filters = {name: query[name] for name in _FILTERS if name in query}
    next_cursor = None
    changes: dict[str, Any] = {}
    if "changed_since" in query:
        keys, changes = _changed_rows(node, request, keys)
    if filters:
        keys = _filtered(node, keys, filters)
    if "limit" in query or "cursor" in query:
        keys, next_cursor = _page(keys, query_int(request, "limit", 1000, limit("luns_per_node")), query.get("cursor"))
    reporters = {
        name: {"state": freshness.value, "age_seconds": view.age_seconds(name)} for name, freshness in view.freshness_by_node().items()
    }
    head = msgspec.json.encode({"version": version, "kinds": list(ROW_KINDS), "next": next_cursor, "reporters": reporters, **changes})
    rows = view.json_cache.brief_rows(keys) if query_flag(request, "brief") else view.json_cache.encoded_rows(keys)
    body = await join_json_array(head[:-1] + b',"resources":[', rows, b"]}")
    return JsonResponse(body, 200, etag_header(version))


def _changed_rows(node: Node, request: Request, keys: list[tuple[str, str]]) -> tuple[list[tuple[str, str]], dict[str, Any]]:
    """Return the rows added or changed since a version, and those removed. Returns all rows if the changes are not known."""
    for name in ("state", "node", "resource", "limit", "cursor"):
        if name in request.query_params:
            raise UsageError(f"{name} cannot be combined with changed_since, which covers all rows", code="malformed")
    epoch, _, number = request.query_params["changed_since"].partition(".")
    if not all(part.isascii() and part.isdigit() and len(part) <= 16 for part in (epoch, number)):
        raise UsageError(
            f"changed_since: {request.query_params['changed_since'][:40]!r} is not the `version` of an earlier response", code="malformed"
        )
    changes = node.view.matrix.changes_since(int(number)) if int(epoch) == node.runner.engine.identity.epoch else None
    if changes is None:
        return keys, {"whole": True, "gone": []}
    removed = [{"kind": kind, "id": name} for kind, name in sorted(changes.removed)]
    return [key for key in keys if key in changes.changed], {"whole": False, "gone": removed}


_STATES = tuple(dict.fromkeys([state.value for state in (*CellState, *RollUp)]))


def _filtered(node: Node, keys: list[tuple[str, str]], filters: dict[str, str]) -> list[tuple[str, str]]:
    if (kind := filters.get("kind")) is not None:
        if kind not in ROW_KINDS:
            raise UsageError(f"unknown kind {kind[:40]!r} (available: {', '.join(ROW_KINDS)})", code="malformed")
        keys = [key for key in keys if key[0] == kind]
    if (resource := filters.get("resource")) is not None:
        resolved = resource if any(key[1] == resource for key in keys) else lun_names(node.view).resolve_existing(resource)
        keys = [key for key in keys if key[1] == resolved]
    name, state = filters.get("node"), filters.get("state")
    if name is not None and name not in node.view.freshness_by_node():
        raise UsageError(f"no node named {name[:80]!r}", code="malformed", hint="Run `pathmesh node ls` to list the nodes")
    if state is not None and state not in _STATES:
        raise UsageError(f"unknown state {state[:40]!r} (available: {', '.join(_STATES)})", code="malformed")
    if name is not None or state is not None:
        rows = {kind: node.view.matrix.rows(kind) for kind in ROW_KINDS}
        keys = [key for key in keys if _row_matches(rows[key[0]][key[1]], name, state)]
    return keys


def _row_matches(row: Any, name: str | None, state: str | None) -> bool:
    if name is not None and name not in row.nodes:
        return False
    if state is None:
        return True
    if name is not None:
        return bool(row.nodes[name].state.value == state)
    return row.state.value == state or any(cell.state.value == state for cell in row.nodes.values())


def _page(keys: list[tuple[str, str]], size: int, cursor: str | None) -> tuple[list[tuple[str, str]], str | None]:
    """Return one page and the next cursor. A cursor identifies the previous page's last row, so other rows cannot shift a page."""
    start = 0
    if cursor is not None:
        last = _cursor_key(cursor)
        start = sum(1 for key in keys if (ROW_KINDS.index(key[0]), key[1]) <= last)
    page = keys[start : start + size]
    more = start + size < len(keys)
    return page, base64.urlsafe_b64encode(" ".join(page[-1]).encode()).decode() if more else None


def _cursor_key(cursor: str) -> tuple[int, str]:
    """Return the sort key of the row that a cursor identifies."""
    try:
        kind, _, name = base64.b64decode(cursor.encode(), b"-_", validate=True).decode().partition(" ")
        return ROW_KINDS.index(kind), name
    except (binascii.Error, ValueError):
        raise UsageError(f"cursor: {cursor[:60]!r} is not a cursor from an earlier response", code="malformed") from None


OPERATIONS = (
    Operation(
        "GET",
        "/v1/matrix",
        get_matrix,
        "The status of every resource on every node",
        query=(
            *map(QueryParam, _FILTERS),
            QueryParam("limit", ParameterKind.NUMBER),
            QueryParam("cursor"),
            QueryParam("brief", ParameterKind.FLAG),
            QueryParam("changed_since"),
        ),
    ),
)
