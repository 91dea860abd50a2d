"""The lines that events leave in the agent's log. Each kind of event declares its level in `EVENT_KINDS`."""

import logging
from collections.abc import Mapping
from typing import Any

import structlog

from agent.cluster.events.kinds import EVENT_KINDS

log = structlog.get_logger("events")


def log_event(kind: str, message: str, fields: Mapping[str, Any]) -> None:
    """Write the line for an event. `pathmesh events` has its other fields."""
    subject = {name: fields[name] for name in ("node", "key") if name in fields}
    log.log(_level(kind, fields), "cluster event", kind=kind, message=message, **subject)


def _level(kind: str, fields: Mapping[str, Any]) -> int:
    if kind == "more":
        return EVENT_KINDS[fields.get("of", kind)].log_level
    if kind == "node":
        if fields.get("after") == "offline":
            return logging.WARNING
        if {fields.get("before"), fields.get("after")} == {"online", "suspect"}:  # a few late heartbeats are no departure
            return logging.DEBUG
    return EVENT_KINDS[kind].log_level
