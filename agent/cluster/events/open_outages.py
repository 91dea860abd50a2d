"""The outages that an earlier process of the agent has logged as begun, and not as ended.

They continue after a restart, so that each has one beginning and one end in the log. Events do not list the links of an outage, so it
can be resumed only once the nodes have reported their paths.
"""

from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

from agent.cluster.diagnosis.outages import Outage, Outages
from agent.cluster.events.cause_events import ENDED
from agent.cluster.san.graph import San

REPORT_WAIT_SECONDS = 30.0
"""How long the events of outages wait for the nodes' first reports. With some reports, a wide outage looks like a new, narrow one."""


class _Logged(msgspec.Struct):
    """The fields of an event of an outage."""

    cause: str
    name: str
    parts: tuple[str, ...]
    paths: int
    planned: bool
    previous: str = ""


class OpenOutages:
    """The outages that have yet to be resumed. Times are in monotonic seconds."""

    def __init__(self, history: Iterable[Mapping[str, Any]] = (), started: float = 0.0) -> None:
        """`history` has the recent events of outages, oldest first."""
        self._deadline = started + REPORT_WAIT_SECONDS
        self._open: dict[str, _Logged] = {}
        for event in history:
            try:
                logged = msgspec.convert(event, _Logged)
            except msgspec.ValidationError:
                continue
            self._open.pop(logged.previous, None)
            if event["kind"] == ENDED:
                self._open.pop(logged.cause, None)
            else:
                self._open[logged.cause] = logged

    def __bool__(self) -> bool:
        return bool(self._open)

    def is_early(self, now: float) -> bool:
        """Return whether a node that has not reported yet is still awaited."""
        return now < self._deadline

    def pop_known(self, outages: Outages, san: San, *, have_all_reported: bool) -> list[Outage]:
        """Return the outages whose links are known, whether or not they are still down. Forget those whose part is gone."""
        current = {outage.id: outage for outage in outages.causes}
        known = []
        for logged in list(self._open.values()):
            outage = current.get(logged.cause) or _of_part(logged, san)
            if outage is not None:
                known.append(outage)
            if outage is not None or have_all_reported:
                del self._open[logged.cause]
        return known


def _of_part(logged: _Logged, san: San) -> Outage | None:
    """Return a past outage with the present links of its part."""
    part = san.find(logged.parts[0]) if logged.parts else None
    if part is None:
        return None
    luns, nodes = tuple(san.luns_of(part)), tuple({link.node for link in part.links})
    return Outage(logged.cause, logged.name, "", logged.parts, logged.paths, 0, luns, nodes, frozenset(part.links), logged.planned)
