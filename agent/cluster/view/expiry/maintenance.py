"""Maintenance windows. A node in maintenance is still shown, but does not count towards any resource's overall state.

A window is stored under `ack/maintenance/<name>`, which editors may write. Its times are by the author's clock.
`agent.cluster.view.expiry.timers` converts them to local times.
"""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from msgspec import UNSET, UnsetType

from agent.cluster.view.time_format import format_timestamp
from agent.responses.membership import MaintenanceJson
from store.document import Options

MAINTENANCE_PREFIX = "ack/maintenance/"
SAN_MAINTENANCE_PREFIX = "san/maintenance/"
"""The prefix of the windows of parts of the SAN. The part's ID follows."""
DEFAULT_SECONDS = 24 * 3600
"""The length of a window whose request names none, so that a forgotten one does not silence failures for ever."""
_REPEAT_SECONDS = 3600
"""A window is not rewritten to gain less than this, so that a repeated request changes nothing."""


class Maintenance(NamedTuple):
    """A maintenance window. Times are in Unix seconds. If `expires` is None, it lasts until an admin ends it."""

    reason: str
    since: float
    expires: float | None

    def is_active(self, now: float) -> bool:
        """Return whether the window has not expired yet."""
        return self.expires is None or now < self.expires

    def json(self) -> MaintenanceJson:
        """Return the form that the API shows."""
        expires = None if self.expires is None else format_timestamp(self.expires)
        return {"reason": self.reason, "since": format_timestamp(self.since), "expires": expires}


def maintenance_value(reason: str, since: float, expires: float | None) -> dict[str, str]:
    """Return the options to store under the maintenance key."""
    return {"reason": reason, "since": f"{since:.0f}", "expires": "" if expires is None else f"{expires:.0f}"}


def requested_value(active: Maintenance | None, reason: str, seconds: int | UnsetType | None, now: float) -> dict[str, str] | None:
    """Return the options that start a window or change the `active` one, or None if it is already as requested.

    With None for `seconds`, the window never ends. UNSET gives the default length, but never shortens an active window.
    """
    if seconds is not UNSET:
        expires = None if seconds is None else now + seconds
    elif active is not None and active.is_active(now + DEFAULT_SECONDS - _REPEAT_SECONDS):
        expires = active.expires
    else:
        expires = now + DEFAULT_SECONDS
    if active is not None and (active.reason, active.expires) == (reason, expires):
        return None
    return maintenance_value(reason, now, expires)


def maintenance_reason(name: str, *, on: bool) -> str:
    """Return the default reason for an edit that starts or ends maintenance."""
    return f"maintenance of {name} {'begins' if on else 'ends'}"


def read_maintenance(entries: Iterable[tuple[str, Options]], prefix: str = MAINTENANCE_PREFIX) -> Mapping[str, Maintenance]:
    """Return the windows under the prefix by node or part, including expired ones. Malformed entries are ignored."""
    windows = {}
    for key, options in entries:
        if key.startswith(prefix):
            since, expires = parse_timestamp(options.get("since", "")), parse_timestamp(options.get("expires", ""))
            if since is not None and (expires is not None or not options.get("expires")):
                windows[key.removeprefix(prefix)] = Maintenance(options.get("reason", ""), since, expires)
    return windows


def parse_timestamp(text: str) -> float | None:
    """Parse a timestamp from an `ack/` key. Return None if it is malformed."""
    return float(text) if text.isascii() and text.isdigit() and len(text) <= 12 else None
