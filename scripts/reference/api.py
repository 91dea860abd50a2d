"""Generator of `docs/reference/api.md`, the HTTP API reference, from the table of operations."""

from collections.abc import Iterator
from typing import Any

import msgspec

from agent.api.app import OPERATIONS
from agent.api.errors import HTTP_STATUSES
from agent.api.openapi import response_types, schema_name
from agent.api.routes import Access
from agent.cluster.events.kinds import EVENT_KINDS

_HEAD = """\
# HTTP API

Every node serves the API on its Unix socket. Responses come from the node's local state, without querying other nodes. For example:

```sh
curl --unix-socket /run/pathmesh/pathmesh.sock http://localhost/v1/status
```

`GET /v1/openapi.json` returns this reference in machine-readable form, with the JSON Schema of each response in the table below. Later
versions may add fields to a response, and values to a state. For an introduction, see [Scripting](../how-to/scripting.md).

## Access

Operations marked **W** require [write access](security.md#access-on-a-host). If you set `web.listen`, the same operations are served on
that port to a browser with a [session](../how-to/web-page.md#sessions). There, a write request needs an `Origin` header that
matches the page.

## Requests

Bodies are JSON (`application/json`) in UTF-8, without a byte order mark. Operations marked **T** accept text (`text/plain`), or return text
if you request it in the `Accept` header. Text can use any [encoding that is accepted for files](options.md).

A query flag without a value, such as `?dry_run`, is true. A request is rejected if it contains:

- an unknown field or an unknown query parameter
- a parameter with two values
- a body for a write operation that expects none, except for the `reason` of a `DELETE`

In `{wwid}`, `key` and `resource`, you can specify a LUN in [any notation](../how-to/luns.md#lun-notations). Percent-encode a device
path, for example
`%2Fdev%2Fmapper%2Fvmpool-a`. Responses identify a LUN by its WWID.

## Changing the configuration

Operations marked **D** require an `If-Match` header with the configuration version on which your change is based. Use the `digest` or
the `ETag` of a read, or the `ETag` of the response to your previous change. The quotes are optional.
The version is a hash of the text that `GET /v1/config` returns. That text is identical
on every node, and non-ASCII characters in its comments are percent-encoded.

Add `?dry_run=true` to validate a change and get the difference without saving anything. If the operation supports `preview`, also add
`preview=true` to see the resulting files for each release of multipath-tools that the nodes run.

A node saves a change even if it reaches none of its peers. The response then has the header `Pathmesh-Unreplicated: true`.
A peer that hangs or is cut off counts as reachable for a few seconds, until it is shown as `offline`. To be sure that other nodes have a
change, run `pathmesh config rollout --wait`.

The response to a change contains these fields:

- `changed` lists the keys of all affected sections. `added` and `removed` list the new and the removed LUNs and storages among them.
- `aliases` maps the WWID of each added, changed or removed LUN to its alias, if it has one.
- `luns` lists the removed or changed LUNs, each with `wwid`, `alias` and `becomes` (`removed`, `disabled` or `changed`). Use a dry run to
  see this list in advance.
- `edit` is the change ID.
- `edits` lists the change IDs in order if the request was too large for one change and was [split](codes.md#rejected-changes).
  `edit` is then the last of them.

To prevent accidents, a `PUT` of a text without any section is rejected with `no-section`, unless there is nothing to delete. To clear the
configuration, send `PUT /v1/config` with `{"sections": []}`. To clear the overrides, send `DELETE /v1/overrides`.

## Operations

Query parameters in **bold** are required.

| operation | marks | query | body | response | description |
|--|--|--|--|--|--|
"""

_BODIES = """
## Bodies

Fields in **bold** are required. A field is a string unless another type is shown. If no default is shown, it is null where that is
allowed, and otherwise empty or false.

| body | fields |
|--|--|
"""

_MATRIX = """
## The matrix

`GET /v1/matrix` returns the status of each resource on each node. There are three ways to follow it efficiently:

- Send the matrix's `version`, which is also its `ETag`, in `If-None-Match`. If nothing has changed, you get status 304 without a body.
- Set `changed_since` to the `version` of an earlier response. `resources` then contains only new and changed rows, and `gone` lists the
  `kind` and `id` of removed rows. If the version is too old or the agent has restarted, `whole` is true and you get all rows. The only
  filter that you can combine with `changed_since` is `kind`.
- Use `GET /v1/events?matrix=true` to be notified when the matrix changes.

With `brief=true`, each row contains only the data for a table view:

- `since` is the time at which the row entered its current state. If `since_before` is true, the state was first observed at that time and
  may have begun earlier. The LUNs in `GET /v1/status` have these two fields too.
- The row of a LUN also has `alias`, `vendor`, `product`, `size_bytes`, `configured`, `storages` and `expected_nodes`.
- `cells` replaces `nodes`, and contains one list per node. The list starts with the state, the usable paths and the expected paths (null
  where there is no value). If there is more to report, three items follow: the codes that explain the state, the last known state (null
  unless the current state is unknown), and the codes that do not affect the state, most severe first.
"""

_FINDINGS = """
## Problems

In `GET /v1/status`, `/v1/doctor` and `/v1/luns/{wwid}`, `findings` has one entry for each code that needs action, most severe first.
The status also has them [grouped by cause](../how-to/problems.md#read-the-problems). `cluster_state` is derived from the same findings. See
[Situations](situations.md) for examples. Each finding has these fields:

| field | meaning |
|--|--|
| `code`, `severity` | The [problem code](codes.md) and its severity. |
| `message`, `hint` | What happened, and what to do. |
| `steps` | The steps of `hint`, each with its `role`, its `text`, its `commands` of Pathmesh as data, and the `nodes` to run them on. |
| `about` | The affected kind of object: `cluster`, `node`, `lun`, `storage` or `subsystem`. |
| `ids` | The affected WWIDs, storages or NQNs. |
| `nodes` | The nodes that have the problem. |

A step's role is `first`, `guess`, `details`, `accept`, `by-hand`, `loses-data`, or `quoted` for a hint with unknown steps. Never run a
step unasked whose role is `loses-data`, `quoted` or unknown to you.

`/v1/doctor` can also contain `recommendations`, which have the same fields and require no action.

For an unreachable node, `daemon` and `apply.state` are `unknown`, and `last` contains their last known values.

## Stopping a part of the SAN

`GET /v1/san/ok-to-stop` answers `yes`, `no` or `unknown` from the latest reports, which can be one poll interval old. Before you
[stop a part](../how-to/san.md), add `confirm=true`. All nodes then poll again within 10 seconds, and `confirmed` shows whether they did.
`PUT /v1/san/maintenance` makes this check itself, and has the answer in `check`, also when it refuses with `not-ok-to-stop`.

The request does not wait for a restart. With `after`, a yes needs `returned=true`, and all working links of that part must have changed
and settled. `since=SECONDS` limits the age of that change. If the part's ports move to its partner, also add `verified=true` once the array
has confirmed the return.

## NVMe subsystems

`subsystems` in `GET /v1/status` lists the [native NVMe](../how-to/nvme.md) subsystems, each with `nqn`, `state`, `nodes` and `namespaces`.
`GET /v1/luns/{wwid}` returns a subsystem if you specify its NQN or the WWID of a namespace. The response to `POST /v1/luns/{wwid}/accept`
lists accepted namespaces under `namespaces`. If a request for a subsystem contains `shown`, only controllers are accepted.
"""

_EVENTS = """
## Events

`GET /v1/events` returns the newest `limit` events, or the events after the cursor `since`, oldest first. Continue from the cursor `next`.
Cursors always increase, and skip ahead after a crash.
`gap` indicates that events between `since` and the first returned event have been discarded. `from` and `until` are
[times](commands.md#pathmesh-incidents), and so are `since` and `until` of the incidents.
A time without a zone is in the agent's local time.

To receive events as they happen, send `Accept: text/event-stream`. The response is a stream of server-sent events:

- `id` is the cursor, `event` is the kind, and `data` is the same JSON object as above.
- The stream starts with the next new event, unless you specify `since` or the header `Last-Event-ID`.
- The agent sends a comment every 5 seconds.
- The event `gap` reports that the events between `since` and `next` have been discarded. It has no `id`.
- With `matrix=true`, the event `matrix` reports the matrix's `version` at the start of the stream and whenever it changes. It has no `id`.

A client that stops reading for too long is disconnected, and can resume with `Last-Event-ID`. See [Limits](limits.md) for the maximum
number of concurrent clients.

Every event has `cursor`, `at` (this node's wall-clock time), `kind` and `message` (one human-readable line).

| kind | meaning and additional fields |
|--|--|
"""

_ERRORS = """
## Errors

An error is an `application/problem+json` document (RFC 9457) with `status`, `title`, `detail` (a one-line description and location), `hint`
(what to do, may be empty), its `steps`, and `code`. Codes are stable. A rejected change lists all of its errors in `problems`, each with
`code`, `key`, `option`, `message`, `hint`, `steps` and `severity`.

Some errors have `parameters`. `unknown` is `route`, `query` or `field` if the agent does not know that part of the request.
`unknown_lun` is a name that belongs to no configured or visible LUN.

For a code that is not in this table, the status is 422 if the requested action is rejected. It is 503 if a resource that the node needs is
currently unavailable.

| status | [codes](codes.md) |
|--|--|
"""


def reference() -> str:
    """Return the text of `docs/reference/api.md`."""
    return "".join((_HEAD, *_operations(), _BODIES, *_bodies(), _MATRIX, _FINDINGS, _EVENTS, *_events(), _ERRORS, *_errors()))


def _operations() -> Iterator[str]:
    for operation in OPERATIONS:
        path = operation.path.replace(":path}", "}")
        marks = (("W", operation.access is Access.WRITE), ("D", operation.digest), ("T", operation.text))
        query = ", ".join(f"**`{item.name}`**" if item.required else f"`{item.name}`" for item in operation.query)
        body = f"`{operation.body.__name__}`" if operation.body is not None else ""
        response = " or ".join(f"`{schema_name(kind)}`" for kind in response_types(operation))
        letters = " ".join(letter for letter, applies in marks if applies)
        yield f"| `{operation.method} {path}` | {letters} | {query} | {body} | {response} | {operation.summary} |\n"


def _bodies() -> Iterator[str]:
    _, components = msgspec.json.schema_components([o.body for o in OPERATIONS if o.body is not None], ref_template="{name}")
    for name in sorted(components):
        schema = components[name]
        required = schema.get("required", ())
        fields = (_field(field, described, required=field in required) for field, described in schema["properties"].items())
        yield f"| `{name}` | {', '.join(fields)} |\n"


def _field(name: str, schema: dict[str, Any], *, required: bool) -> str:
    kind = _type(schema)
    remarks = [] if kind == "string" else [kind]
    implied_defaults = ("null",) if kind.endswith("null") else ('""', "[]", "{}", "false")
    if "default" in schema:
        default = msgspec.json.encode(schema["default"]).decode()
        if default not in implied_defaults:
            remarks.append(f"default `{default}`")
    elif not required:
        remarks.append("no default")
    label = f"**`{name}`**" if required else f"`{name}`"
    return f"{label} ({'; '.join(remarks)})" if remarks else label


def _type(schema: dict[str, Any]) -> str:
    if "$ref" in schema:
        return f"`{schema['$ref']}`"
    if "enum" in schema:
        return " or ".join(f"`{value}`" for value in schema["enum"])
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
    for status in sorted(set(HTTP_STATUSES.values())):
        codes = ", ".join(f"`{code}`" for code in sorted(HTTP_STATUSES) if HTTP_STATUSES[code] == status)
        yield f"| {status.value} | {codes} |\n"
