"""Generator of `docs/reference/api.md`, the HTTP API reference, from the table of operations."""

from collections.abc import Iterator
from typing import Any

import msgspec

from agent.api.app import OPERATIONS
from agent.api.errors import HTTP_STATUSES
from agent.api.routes import Access
from agent.events.kinds import EVENT_KINDS
from store.codes.entry import Code
from store.codes.table import CODE_TABLE

_HEAD = """\
# HTTP API

Every node serves the API on its Unix socket: `curl --unix-socket /run/pathmesh/pathmesh.sock http://localhost/v1/status`. Responses come
from the node's local state, without querying other nodes. `GET /v1/openapi.json` returns this reference in machine-readable form.

Any user who can connect can read: root and the members of the socket's group. **W** marks operations that are restricted to root, the
agent's user and the members of `pathmesh-admin`. Every such call is logged with its uid.

**D** marks writes that need `If-Match` with the digest of what they were made from: the `ETag` of a read, and of a write's answer.
`?dry_run=true` checks everything, answers with the difference, and writes nothing. Where `preview` is taken too, a dry run with
`preview=true` shows the resulting files on the nodes, for each release of multipath-tools that they run. A flag without a value
(`?dry_run`) is true.

`{wwid}`, `key` and `resource` name a LUN [in any way](operations.md#add-change-and-remove-luns), percent-encoded where it is a path:
`%2Fdev%2Fmapper%2Fvmpool-a`. Answers name it by its WWID.

The response to a configuration write lists the removed or changed LUNs in `luns`: `wwid`, `alias`, and `becomes`, which is
`removed`, `disabled` or `changed`. Use a dry run to see this list in advance.

`edit` identifies the resulting edit. A write that is too large for one edit is split into several, and all or none of them are committed.
`edits` lists them in order, and `edit` is the last one. Each leaves a valid configuration, and removals come last.

A text without a section empties nothing: a `PUT` of it is refused (`no-section`) unless there is nothing to lose. To empty the
configuration, say so: `PUT /v1/config` with `{"sections": []}`; the overrides: `DELETE /v1/overrides`.

If `web.listen` is set, the same operations are served on that loopback port to a browser with a session. `POST /v1/web/links` returns
a single-use link that opens a session. The session acts as the user who requested the link, and can write only while that user is in the
group. Every write is logged with that user and needs an `Origin` header that matches the page.

Bodies are JSON (`application/json`); **T** marks where text (`text/plain`) is taken or, if `Accept` asks for it, given. Unknown fields
and unknown query parameters are refused, and so are a parameter with two values and a body where a write takes none, but for the `reason`
of a `DELETE`. JSON is UTF-8; a text may be saved in any way that [files may](options.md). In the text of `GET /v1/config` comments stand in
`%` codes wherever they are not plain ASCII: that is the text behind the digest, the same on every node.

## Operations

| operation | | query | body | |
|--|--|--|--|--|
"""

_BODIES = """
## Bodies

| body | field | type | default |
|--|--|--|--|
"""

_MATRIX = """
## The matrix

The entity tag of `GET /v1/matrix` is its `version`: with `If-None-Match` an unchanged matrix costs no body (304). With `changed_since`, the
version of an earlier answer, `resources` holds only the rows that came or changed since then, and `gone` the `kind` and `id` of those that
are no more; if that is not known any longer (the agent was restarted, or it is long ago), `whole` is true and all rows come. `kind` alone
can be combined with it. `GET /v1/events?matrix=true` notifies you when the matrix changes.

With `brief=true` rows say what a table shows. A row has `since`, the time since which it reads as it does, and `since_before`, which
is true if it was found so then and may have begun earlier (LUNs of the status have both too). That of a LUN has `alias`,
`vendor`, `product`, `size_bytes`, `configured`, `storages` and `expected_nodes`. Instead of `nodes` it has `cells`, a list for each node:
state, usable paths, expected paths (null where there is none), then, if there is something to say, the reasons, the state that was known
last of a cell that is not known now (else null), and the flags, worst first.
"""

_FINDINGS = """
## Findings

`findings` in `GET /v1/status`, `/v1/doctor` and `/v1/luns/{wwid}` lists the problems that need action, worst first: `code` (see
[codes](codes.md)), `severity`, `message`, `hint`, `about` (`cluster`, `node`, `lun`, `storage` or `subsystem`), `ids` (the WWIDs, storages
or NQNs that it is about) and `nodes` (where it is so). [Situations](situations.md) has examples. `cluster_state` follows from the same.
`/v1/doctor` can also contain `recommendations`, which have the same fields and require no action.

`subsystems` in `GET /v1/status` lists the [native NVMe](nvme.md) subsystems, each with `nqn`, `state`, `nodes` and `namespaces`.
`GET /v1/luns/{wwid}` returns one of them if you give its NQN or the WWID of a namespace. The answer of `POST /v1/luns/{wwid}/accept` lists
accepted namespaces under `namespaces`. A request for a subsystem that contains `shown` accepts only controllers.

For an unreachable node, `daemon` and `apply.state` are `unknown`, and `last` contains their last known values.
"""

_EVENTS = """
## Events

`GET /v1/events` returns the newest `limit` events, or the events after the cursor `since`, oldest first. Continue from the cursor `next`.
`gap` indicates that events between `since` and the first returned event have been discarded.

With `Accept: text/event-stream` they come as they happen, as server-sent events: `id` is the cursor, `event` the kind, `data` the same JSON
object. Without `since` or the header `Last-Event-ID` the stream begins now. A comment comes every 5 seconds. The event `gap`, which has no
`id`, reports that the events between `since` and `next` have been discarded. A client that stops reading for too long is disconnected, and
can resume with `Last-Event-ID`. See [Limits](limits.md) for the maximum number of concurrent clients. With `matrix=true` the event
`matrix`, which has no `id`, reports the matrix's `version` at the start of the stream and whenever it changes.

Every event has `cursor`, `at` (wall time of this node), `kind`, and `message`, one line for people.

| kind | meaning, and what else it has |
|--|--|
"""

_ERRORS = """
## Errors

An error is an `application/problem+json` document (RFC 9457) with `status`, `title`, `detail` (a one-line description and location), `hint`
(what to do, may be empty) and `code`. Codes are stable. A rejected edit lists all of its errors in `problems`, each with `code`, `key`,
`option`, `message`, `hint` and `severity`. A code that is not in this table comes with 422 if the request is refused for what it asks,
503 if something that the node needs cannot be used now.

| code | status | meaning |
|--|--|--|
"""


def reference() -> str:
    """Return the text of `docs/reference/api.md`."""
    return "".join((_HEAD, *_operations(), _BODIES, *_bodies(), _MATRIX, _FINDINGS, _EVENTS, *_events(), _ERRORS, *_errors()))


def _operations() -> Iterator[str]:
    for operation in OPERATIONS:
        path = operation.path.replace(":path}", "}")
        marks = (("W", operation.access is Access.WRITE), ("D", operation.digest), ("T", operation.text))
        query = ", ".join(f"`{name}`" for name, _ in operation.query)
        body = f"`{operation.body.__name__}`" if operation.body is not None else ""
        yield f"| `{operation.method} {path}` | {' '.join(m for m, holds in marks if holds)} | {query} | {body} | {operation.summary} |\n"


def _bodies() -> Iterator[str]:
    _, components = msgspec.json.schema_components([o.body for o in OPERATIONS if o.body is not None], ref_template="{name}")
    for name in sorted(components):
        schema = components[name]
        for field, described in schema["properties"].items():
            default = "required" if field in schema.get("required", ()) else f"`{_literal(described.get('default'))}`"
            yield f"| `{name}` | `{field}` | {_type(described)} | {default if 'default' in described or default == 'required' else ''} |\n"


def _literal(value: Any) -> str:
    return msgspec.json.encode(value).decode()


def _type(schema: dict[str, Any]) -> str:
    if "$ref" in schema:
        return f"`{schema['$ref']}`"
    if "anyOf" in schema:
        return " or ".join(_type(alternative) for alternative in schema["anyOf"])
    if schema.get("type") == "array":
        return f"list of {_type(schema['items'])}"
    if schema.get("type") == "object":
        return f"name → {_type(schema['additionalProperties'])}"
    return str(schema["type"])


def _events() -> Iterator[str]:
    for name, kind in EVENT_KINDS.items():
        yield f"| `{name}` | {kind.about} |\n"


def _errors() -> Iterator[str]:
    for status, code in sorted((status, code) for code, status in HTTP_STATUSES.items()):
        yield f"| `{code}` | {status.value} | {CODE_TABLE[Code(code)].description} |\n"
