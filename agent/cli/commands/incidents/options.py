"""The options that select a range of local time, and a LUN, a node, a guest or a part."""

import time
from collections.abc import Callable, Mapping
from typing import Any, TypeVar

import click

from agent.base.times.parse import parse_time
from agent.cli.base import CliUsageError

_Command = TypeVar("_Command", bound=Callable[..., Any])
_FILTERS = {
    "lun": "Show only this LUN (name or WWID).",
    "node": "Show only this node.",
    "guest": "Show only this guest (ID or name).",
    "part": "Show only this port, adapter, controller, fabric or array.",
}


def selection_options(command: _Command) -> _Command:
    """Add `--until` and the filters. Each command has its own `--since`."""
    for name, text in reversed(_FILTERS.items()):
        command = click.option(f"--{name}", metavar=name.upper(), help=text)(command)
    return click.option("--until", metavar="TIME", help="End at this time. A day without a time is included.")(command)


def selection_query(options: Mapping[str, str | None]) -> dict[str, str | None]:
    """Return the query parameters for `--since`, `--until` and the filters that were given."""
    now, query, moments = time.time(), {}, {}
    for name, text in options.items():
        if text is None:
            continue
        if not text.strip():
            raise CliUsageError(f"--{name} is empty")
        if name in _FILTERS:
            query[name] = text
            continue
        try:
            moments[name] = max(0.0, parse_time(text, now, is_end=name == "until"))
        except ValueError as error:
            raise CliUsageError(f"--{name} {text[:40]!r}: {error}") from None
    if moments.get("since", 0) > now:
        raise CliUsageError(f"--since {options['since']!r} is in the future")
    if moments.get("since", 0) > moments.get("until", now):
        since, until = (time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(moments[name])) for name in ("since", "until"))
        raise CliUsageError(f"--since ({since}) is later than --until ({until})")
    return {**query, **{name: time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(moment)) for name, moment in moments.items()}}
