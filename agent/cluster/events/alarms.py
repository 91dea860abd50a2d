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
        self._recent: OrderedDict[Code, tuple[float, int, Finding]] = OrderedDict()
        """By code: the time of the latest alarm, the number of alarms, and the latest alarm."""

    def raise_alarm(self, alarm: Finding) -> None:
        """Record and log an alarm."""
        count = self._recent.pop(alarm.code)[1] + 1 if alarm.code in self._recent else 1
        self._recent[alarm.code] = (time.monotonic(), count, alarm)
        while len(self._recent) > MAX_ALARM_CODES:
            self._recent.popitem(last=False)
        self._log.warning(alarm.message, code=alarm.code, count=count)

    def findings(self) -> list[Finding]:
        """Return the recent alarms, with the severities and default hints from the code table."""
        now = time.monotonic()
        return [
            finding(alarm.code, hint=alarm.advice)._replace(
                message=f"{alarm.message} ({count} times)" if count > 1 else alarm.message, parameters=alarm.parameters
            )
            for at, count, alarm in self._recent.values()
            if now - at < ALARM_VISIBLE_SECONDS
        ]
