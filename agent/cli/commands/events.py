"""The `pathmesh events` command, which prints or follows this node's event log."""

import json
import re
import time
from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime
from typing import TYPE_CHECKING, NamedTuple

import click

from agent.cli.base import CliUsageError, Command
from agent.cli.commands.incidents.options import selection_options, selection_query
from agent.cli.errors import AgentUnreachable, ApiError
from agent.cli.screens.layout import wrap_lines
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import format_records, printable, printable_line
from agent.cli.terminal.streams import flush_or_stop

if TYPE_CHECKING:
    from agent.responses.history import EventJson, EventsJson

EVENTS_ROUTE = "/v1/events"
SSE_MEDIA_TYPE = "text/event-stream"
IDLE_TIMEOUT_SECONDS = 45.0
"""A stream that is silent for longer than this (three heartbeats) is considered dead."""
MIN_RECONNECT_SECONDS, MAX_RECONNECT_SECONDS = 0.5, 5.0

_HEADER = ("cursor", "at", "kind", "node", "message")
_CURSOR_WIDTH, _KIND_WIDTH = 6, 17
_ALIGNED_COLUMNS = 120
"""In a narrower terminal, aligning the messages would leave them too little room."""
_CURSOR_DIGITS = 15
_MAX_PAGE = 1000
_RANGE_GAP = "warning: some events of this time are no longer stored, but `pathmesh incidents` may still list its outages"
_ROLES = {
    "alarm": "error",
    "conflict-opened": "warning",
    "conflict-changed": "warning",
    "late-edit": "warning",
    "node-flapping": "warning",
    "direct-use": "warning",
    "double-use": "error",
    "flapping": "warning",
    "cause-began": "warning",
    "cause-changed": "warning",
    "more": "dim",
    "agent-started": "dim",
    "agent-stopped": "dim",
    "log-collected": "dim",
}
_TASK_ROLES = {"failed": "error", "invalid": "error"} | dict.fromkeys(("waiting", "manual", "conflict", "expired"), "warning")


class ServerSentEvent(NamedTuple):
    """One server-sent event: its cursor (empty if it has none), its kind and its data."""

    id: str
    kind: str
    data: str


@click.command(cls=Command)
@click.option("--follow", "-f", is_flag=True, help="Show new events until you press Ctrl-C. If the agent stops, wait for it to restart.")
@click.option("--since", metavar="TIME|CURSOR", help="Start at this time, or after the event with this number (0: all stored events).")
@selection_options
@click.option(
    "--limit",
    type=click.IntRange(1, _MAX_PAGE),
    default=100,
    show_default=True,
    metavar="N",
    help="Show at most N events. Ignored with --follow.",
)
@click.pass_obj
def events(console: Console, /, follow: bool, since: str | None, limit: int, **selection: str | None) -> None:
    """Show recent events in the cluster.

    Events include configuration changes, conflicts, state changes of nodes and LUNs, apply results, tasks and problems.

    By default, the command shows the most recent events. With --follow, it shows new events as they occur. With --follow and --json, it
    prints one event per line. Times and filters are those of `pathmesh incidents`.

    If more than --limit events follow a time, the table shows the latest ones. After a cursor, and in JSON and TSV, the earliest ones are
    shown, so that you can read the log page by page.

    If a port or another part of the SAN fails, one event stands for the events of its LUNs. With --verbose, these are shown too.

    \b
    Examples:
      pathmesh events --since 1h --guest 102
      pathmesh events --follow
      pathmesh events --since 4711 --json
    """
    cursor = _cursor(since)
    filters = selection_query({"since": since if cursor is None else None, **selection})
    if "since" in filters:
        filters["from"] = filters.pop("since")
    if follow:
        if "until" in filters:
            raise CliUsageError("--follow cannot be combined with --until")
        _follow(console, cursor, filters)
        return
    query = {"since": None if cursor is None else str(cursor), "limit": str(limit), **filters}
    body: EventsJson = console.get(EVENTS_ROUTE, query)
    shows_latest = "from" in filters and console.output == "table"
    omission = ""
    if shows_latest:
        omission = _keep_latest(console, body, filters, limit)
    elif filters and since is not None and console.output == "table":
        _fill_page(console, body, filters, limit)
    if body["gap"] and cursor is None:
        console.info(_RANGE_GAP)
    elif body["gap"]:
        _warn_of_gap(console, foreign=cursor is not None and cursor > body["newest"])
    _print_page(console, body)
    if omission:
        console.info(omission)
    if filters and not shows_latest and len(body["events"]) >= limit and body["next"] < body["newest"]:
        console.info(f"more events follow: repeat the command with --since {body['next']}")


def _print_page(console: Console, body: "EventsJson") -> None:
    if console.output == "json":
        console.json(body)
    elif console.output == "tsv":
        console.table(_HEADER, [_tsv_record(event) for event in body["events"]])
    else:
        shown = [event for event in body["events"] if not _is_folded(console, event)]
        console.lines(line for event in shown for line in _event_lines(console, event))
        if folded := len(body["events"]) - len(shown):
            console.info(f"events of LUNs that an outage explains are not shown ({folded}): run `pathmesh events -v` to list them")
        if not body["events"]:
            console.info("no events")


def _fill_page(console: Console, body: "EventsJson", filters: Mapping[str, str | None], limit: int) -> None:
    """Extend the page until it shows `limit` events. Otherwise, the folded events of one outage would fill it."""
    missing = limit - sum(not _is_folded(console, event) for event in body["events"])
    if not missing or len(body["events"]) < limit:
        return
    for event in _events_after(console, body["next"], filters):
        body["events"].append(event)
        missing -= not _is_folded(console, event)
        if not missing:
            body["next"] = event["cursor"]
            return
    body["next"] = body["newest"]


def _keep_latest(console: Console, body: "EventsJson", filters: Mapping[str, str | None], limit: int) -> str:
    """Replace the first page of a range of time with its last `limit` shown events. Return a note if that omits any."""
    if len(body["events"]) == limit:
        body["events"].extend(_events_after(console, body["next"], filters))
    shown = [index for index, event in enumerate(body["events"]) if not _is_folded(console, event)]
    if len(shown) <= limit:
        return ""
    start = body["events"][0]["cursor"] - 1
    del body["events"][: shown[-limit]]
    return f"earlier events are not shown ({len(shown) - limit}): to read from the beginning, repeat the command with --since {start}"


def _events_after(console: Console, cursor: int, filters: Mapping[str, str | None]) -> "Iterator[EventJson]":
    while True:
        page: EventsJson = console.get(EVENTS_ROUTE, {"since": str(cursor), "limit": str(_MAX_PAGE), **filters})
        yield from page["events"]
        if len(page["events"]) < _MAX_PAGE:
            return
        cursor = page["next"]


def _cursor(text: str | None) -> int | None:
    """Return the cursor in `--since`, or None for a time. A plain number is always a cursor."""
    if text is None or not re.fullmatch(r"[-+]?\d*", text.strip()):
        return None
    text = text.strip()
    if not (text.isascii() and text.isdigit() and len(text) <= _CURSOR_DIGITS):
        raise CliUsageError(f"{text[:40]!r} is not a valid cursor: specify the number that `pathmesh events` shows before an event, or 0")
    return int(text)


def _follow(console: Console, since: int | None, filters: dict[str, str | None]) -> None:
    """Print events as they arrive. The first connection must succeed. Later ones are retried with backoff, from the last cursor."""
    client = console.client()
    if "from" in filters:
        first: EventsJson = client.get(EVENTS_ROUTE, {**filters, "limit": "1"})
        since = first["events"][0]["cursor"] - 1 if first["events"] else first["next"]
        if first["gap"]:
            console.info(_RANGE_GAP)
    position = str(client.get(EVENTS_ROUTE, {"limit": "1"})["newest"] if since is None else since)
    connected_once, wait = False, MIN_RECONNECT_SECONDS
    if console.output == "tsv":
        console.lines(format_records(_HEADER, [], csv=console.csv))
    try:
        while True:
            try:
                for message in parse_event_stream(
                    client.stream(
                        EVENTS_ROUTE, query=filters, accept=SSE_MEDIA_TYPE, last_event_id=position, idle_timeout=IDLE_TIMEOUT_SECONDS
                    )
                ):
                    if not message.kind:
                        connected_once, wait = True, MIN_RECONNECT_SECONDS
                        flush_or_stop()
                        continue
                    _show(console, message)
                    position = message.id or position
            except (AgentUnreachable, ApiError) as error:
                if not connected_once or (isinstance(error, ApiError) and error.status < 500):
                    raise
                console.info(f"{printable_line(error.message)}; trying again")
            flush_or_stop()
            time.sleep(wait)
            wait = min(2 * wait, MAX_RECONNECT_SECONDS)
    except KeyboardInterrupt:
        return


def parse_event_stream(lines: Iterable[bytes]) -> Iterator[ServerSentEvent]:
    """Parse a stream of server-sent events. An empty event is yielded for every keep-alive line.

    See the HTML Living Standard, 9.2.6. Fields other than `id`, `event` and `data` are ignored.
    """
    fields = {"id": "", "event": ""}
    data: list[str] = []
    for raw in lines:
        line = raw.decode(errors="replace").removesuffix("\r")
        name, _, value = line.partition(":")
        if name == "data":
            data.append(value.removeprefix(" "))
        elif name in fields:
            fields[name] = value.removeprefix(" ")
        elif not line:
            yield ServerSentEvent(fields["id"], fields["event"] or "message", "\n".join(data)) if data else ServerSentEvent("", "", "")
            fields, data = {"id": "", "event": ""}, []
        elif not name:
            yield ServerSentEvent("", "", "")


def _show(console: Console, message: ServerSentEvent) -> None:
    try:
        event = json.loads(message.data)
    except ValueError:
        return  # an agent of this version never sends invalid JSON
    if message.kind == "gap":
        since, following = event.get("since"), event.get("next")
        _warn_of_gap(console, foreign=isinstance(since, int) and isinstance(following, int) and since >= following)
        return
    if console.output == "json":
        click.echo(json.dumps(event, ensure_ascii=False))
    elif console.output == "tsv":
        console.lines(list(format_records(_HEADER, [_tsv_record(event)], csv=console.csv))[1:])
    elif not _is_folded(console, event):
        console.lines(_event_lines(console, event))
    flush_or_stop()


def _is_folded(console: Console, event: "EventJson") -> bool:
    """Return whether the events of a cause stand for this event."""
    return not console.verbose and bool(event.get("cause")) and not event["kind"].startswith("cause-")


def _warn_of_gap(console: Console, *, foreign: bool) -> None:
    """Warn about a gap in the log. `foreign` means that the cursor is beyond the newest event, so it belongs to another log."""
    if foreign:
        console.info("warning: the cursor is not in this node's event log, so the log is shown from the beginning")
    else:
        console.info("warning: some events after this cursor are no longer stored")


def _role_of(kind: str, event: "EventJson") -> str:
    """Return the role that selects the colour of an event's kind."""
    return _TASK_ROLES.get(str(event.get("state")), "") if kind.startswith("task-") else _ROLES.get(kind, "")


def _event_lines(console: Console, event: "EventJson") -> Iterator[str]:
    kind = printable(event["kind"])
    is_narrow = console.has_width and console.size.columns < _ALIGNED_COLUMNS
    padding = "" if is_narrow else " " * max(0, _KIND_WIDTH - len(kind))
    label = console.paint(kind, _role_of(kind, event)) + padding
    cursor = printable(str(event["cursor"])).rjust(_CURSOR_WIDTH)
    line = f"{cursor}  {_local_time(event['at'])}  {label}  {printable_line(event['message'])}"
    return wrap_lines(console, [line], indent=_CURSOR_WIDTH + 4)


def _local_time(timestamp: str) -> str:
    """Return a timestamp in the local time zone, in which `--since` and `--until` are read."""
    try:
        return datetime.fromisoformat(timestamp).astimezone().isoformat().replace("+00:00", "Z")
    except (ValueError, OverflowError):
        return printable(timestamp)


def _tsv_record(event: "EventJson") -> tuple[str, ...]:
    return tuple("" if value is None else str(value) for value in map(event.get, _HEADER))
