"""Alarms for background failures. Each alarm is logged, counted, and shown in the status while it is recent."""

import time
from collections import OrderedDict

import structlog

from store.codes.entry import Code
from store.codes.finding import Finding, finding

ALARM_VISIBLE_SECONDS = 3600
MAX_ALARM_CODES = 64


class Alarms:
    """The recent alarms by code, newest last. At most `MAX_ALARM_CODES` codes are kept."""

    def __init__(self) -> None:
        self._log = structlog.get_logger("alarm")
        self._recent: OrderedDict[Code, tuple[float, int, str, str]] = OrderedDict()

    def raise_alarm(self, code: Code, message: str, hint: str = "") -> None:
        """Record and log an alarm."""
        count = self._recent.pop(code, (0.0, 0, "", ""))[1] + 1
        self._recent[code] = (time.monotonic(), count, message, hint)
        while len(self._recent) > MAX_ALARM_CODES:
            self._recent.popitem(last=False)
        self._log.warning(message, code=code, count=count)

    def findings(self) -> list[Finding]:
        """Return the recent alarms as findings."""
        now = time.monotonic()
        return [
            finding(code, f"{message} ({count} times)" if count > 1 else message, hint)
            for code, (at, count, message, hint) in self._recent.items()
            if now - at < ALARM_VISIBLE_SECONDS
        ]
