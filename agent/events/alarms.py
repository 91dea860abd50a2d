"""Alarms for background failures. Each alarm is logged, counted, and shown in the status while it is recent."""

import time
from collections import OrderedDict

import structlog

from store.codes.entry import Code
from store.codes.finding import Finding, finding

SHOWN_SECONDS = 3600
KEPT = 64


class Alarms:
    """The recent alarms by code, newest last. At most `MAX_ALARM_CODES` codes are kept."""

    def __init__(self) -> None:
        self._log = structlog.get_logger("alarm")
        self._seen: OrderedDict[Code, tuple[float, int, str, str]] = OrderedDict()

    def raise_alarm(self, code: Code, message: str, hint: str = "") -> None:
        """Record and log an alarm."""
        count = self._seen.pop(code, (0.0, 0, "", ""))[1] + 1
        self._seen[code] = (time.monotonic(), count, message, hint)
        while len(self._seen) > KEPT:
            self._seen.popitem(last=False)
        self._log.warning(message, code=code, count=count)

    def findings(self) -> list[Finding]:
        """Return the recent alarms as findings."""
        now = time.monotonic()
        return [
            finding(code, f"{message} ({count} times)" if count > 1 else message, hint)
            for code, (at, count, message, hint) in self._seen.items()
            if now - at < SHOWN_SECONDS
        ]
