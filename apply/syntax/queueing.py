"""How long a map queues I/O without a path, and the one comparison of such times. Hosts and editors share both.

multipathd queues for `no_path_retry` times the polling interval, which all maps share. `queue_if_no_path` in `features` means `queue`
unless `no_path_retry` is set. `flush_on_last_del` ends the queueing early, when the map's last path device is deleted.
"""

import math
from collections.abc import Mapping
from typing import NamedTuple

RETRIES = "no_path_retry"
FLUSH = "flush_on_last_del"
QUEUE_FEATURE = "queue_if_no_path"
DEFAULT_POLLING_INTERVAL = 5
_FLUSHING = ("yes", "1", "always")
_MAX_DIGITS = 9


class Queueing(NamedTuple):
    """The queueing of one map. `retries` is a count or infinite, and `interval` is in seconds, or 0 if its setting is invalid.

    If `is_known` is False, a value that multipathd does not show may decide, and the other fields only describe the visible ones.
    """

    retries: float = 0
    interval: int = DEFAULT_POLLING_INTERVAL
    flushes: bool = False
    is_known: bool = True

    @property
    def seconds(self) -> float:
        """The time for which I/O waits, which may be infinite."""
        return math.inf if self.retries == math.inf else self.retries * self.interval


def queueing_of(settings: Mapping[str, str]) -> Queueing:
    """Return the queueing that a map's effective settings give it. It is unknown if a deciding value is invalid."""
    interval = _interval(settings)
    retries = retry_count(settings.get(RETRIES) or ("queue" if QUEUE_FEATURE in settings.get("features", "") else "fail"))
    is_known = retries is not None and (interval > 0 or retries in (0, math.inf))
    return Queueing(retries or 0, interval, settings.get(FLUSH) in _FLUSHING, is_known)


def is_shorter(after: Queueing, before: Queueing) -> bool:
    """Return whether I/O may fail sooner than before. An unknown time counts as shorter, unless the map did not queue at all."""
    return before.seconds > (after.seconds if after.is_known else 0)


def retries_lasting(time: Queueing, interval: int) -> str:
    """Return the `no_path_retry` that lasts at least as long as `time` at this polling interval."""
    return "queue" if time.seconds == math.inf or not interval else str(math.ceil(time.seconds / interval))


def queueing_loss(before: str, after: str) -> str:
    """Describe a change of `no_path_retry` that ends unlimited queueing or all queueing. Return "" for any other change."""
    old = queueing_of({RETRIES: before})
    new = queueing_of({RETRIES: after})
    if not is_shorter(new, old):
        return ""
    if after and new.is_known and not new.retries:
        return "turns queueing off"
    return "ends unlimited queueing" if old.retries == math.inf else ""


def retry_count(value: str) -> float | None:
    """Return the number of retries that a value of `no_path_retry` means, or None if it is invalid."""
    return {"queue": math.inf, "fail": 0}.get(value, _number(value))


def _interval(settings: Mapping[str, str]) -> int:
    """Return the polling interval. multipathd limits it to the maximum, and derives it from that if it is not set."""
    given = {keyword: _number(settings[keyword]) or 0 for keyword in ("polling_interval", "max_polling_interval") if keyword in settings}
    if not given:
        return DEFAULT_POLLING_INTERVAL
    if "polling_interval" in given or not all(given.values()):
        return min(given.values())
    return max(given["max_polling_interval"] // 4, 1)


def _number(text: str) -> int | None:
    return int(text) if text.isascii() and text.isdecimal() and len(text) <= _MAX_DIGITS else None
