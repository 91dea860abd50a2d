"""The loop that looks at the cluster after news, sends what is due, and tells the other nodes of it."""

import asyncio
import time
from dataclasses import dataclass, field
from typing import Any

import msgspec
import structlog

from agent.alerts.delivery_state import AGENT, DESTINATION, OwnFindings, Report, Sent, decode_sent
from agent.alerts.destinations import Destination, NotSent, destinations
from agent.alerts.findings_by_node import Survey
from agent.alerts.message import Origin, compose
from agent.alerts.problem_tracker import Situation, Watch
from agent.alerts.schedule import Due, Occasion, Schedule
from agent.loops.debounce import woken
from agent.node import Node
from agent.reports.node_findings import standing
from store.codes.entry import Severity
from store.codes.files import CLONED
from store.codes.host import ALERT_FAILED
from store.errors import PathmeshError
from store.health.cells import Cell
from store.health.matrix import Reporter
from store.kv import Records
from store.limits import limit

SETTLE_SECONDS = 0.3
"""From news to the look at them: what one cable does to several nodes is one message."""
BUSY_SECONDS, IDLE_SECONDS = 0.7, 10.0
"""Between two looks without news: while something waits for its time, and else."""
START_SECONDS = 10.0
"""How long an agent that starts waits for members that it does not hear: they may know what was sent meanwhile."""
REST, MOST_REST_SECONDS = 10, 2.0
"""After a look the next waits so many times as long as it took, up to this."""
_HEARD = (Reporter.FRESH, Reporter.SUSPECT)

log = structlog.get_logger("alerts")


@dataclass
class _Outlet:
    destination: Destination
    schedule: Schedule
    fault: str = ""
    sending: asyncio.Lock = field(default_factory=asyncio.Lock)
    kept: Sent = field(default_factory=Sent)


class Alerts:
    """The alerts of one node."""

    def __init__(self, node: Node, records: Records, news: asyncio.Event) -> None:
        settings = node.settings.alerts
        self._wake = news
        self._node = node
        self._records = records
        self._survey = Survey(node)
        self._watch = Watch(settings.grace_seconds)
        self._outlets = [
            _Outlet(each, Schedule(node.birth.name, settings.gather_seconds, settings.remind_seconds, settings.grace_seconds))
            for each in destinations(settings, node.birth.cluster_name, limit("alert_seconds"))
        ]
        self._own = OwnFindings()
        self._quiet_until = time.monotonic() + START_SECONDS
        self._former: set[str] = set()
        """The records of destinations that the settings no longer name."""

    async def open(self) -> None:
        """Read what was sent before this start."""
        kept = await self._records.load(DESTINATION)
        for outlet in self._outlets:
            outlet.kept = decode_sent(kept.pop(outlet.destination.id, b""))
            self._learn(outlet, outlet.kept)
        self._former = set(kept)
        self._tell()

    async def run(self) -> None:
        """Until cancelled."""
        async with asyncio.TaskGroup() as group:
            while True:
                await asyncio.sleep(SETTLE_SECONDS)
                self._wake.clear()
                begun, busy = time.perf_counter(), False
                try:
                    busy = await self._look(group)
                except Exception:  # what peers tell is not in our hands, and the agent has more to do than this
                    log.exception("alerts not worked out")
                await asyncio.sleep(min(MOST_REST_SECONDS, REST * (time.perf_counter() - begun)))
                await woken(self._wake, BUSY_SECONDS if busy else IDLE_SECONDS)

    async def test(self) -> list[dict[str, Any]]:
        """Send a test to each destination, whoever's turn it is; it counts as this node's last try. Returns how each went."""
        faults = await asyncio.gather(*(self._send(outlet, Due(Occasion.TEST, {})) for outlet in self._outlets))
        return [
            {"destination": outlet.destination.label, "sent": not fault, "error": fault and fault.why, "said": fault.said if fault else ""}
            for outlet, fault in zip(self._outlets, faults, strict=True)
        ]

    async def _look(self, group: asyncio.TaskGroup) -> bool:
        """Begin to send what is due; whether something waits for its time."""
        seen, now = await self._survey.take(), time.monotonic()
        situation = self._watch.look(seen.troubles, seen.lives, now, healthy=seen.healthy, maintenance=self._node.picture.maintenance())
        self._own = OwnFindings(sorted({each.code for each in standing(self._node) if each.severity is not Severity.INFO}))
        heard = {name for name, reporter in self._node.picture.reporters().items() if reporter in _HEARD}
        speaks = self._speaks(now)
        for outlet in self._outlets:
            others = self._others(outlet)
            if speaks and not outlet.sending.locked() and (due := outlet.schedule.due(situation, others, heard, now)) is not None:
                group.create_task(self._send(outlet, due))
        self._tell()
        await self._keep()
        return any(_waits(outlet, situation) for outlet in self._outlets)

    def _speaks(self, now: float) -> bool:
        """One that has left, or is a copy of another, hears nobody and would call that a partition."""
        engine = self._node.runner.engine
        if engine.member is None or not engine.member.active or engine.name_taken or CLONED in self._own.codes:
            return False
        if not self._unheard():
            self._quiet_until = now
        return now >= self._quiet_until

    def _unheard(self) -> list[str]:
        others = (item for item in self._node.picture.reporters().items() if item[0] != self._node.birth.name)
        return [name for name, reporter in others if reporter not in (*_HEARD, Reporter.LEFT)]

    def _others(self, outlet: _Outlet) -> dict[str, Report]:
        """The reports of the other nodes with this destination; what they have sent is taken note of."""
        picture, reports = self._node.picture, {}
        for name in picture.node_names():
            if name != picture.own_name and (cell := picture.cell(name, DESTINATION, outlet.destination.id)) is not None:
                reports[name] = cell.read(Report)
                self._learn(outlet, reports[name].sent)
        return reports

    def _learn(self, outlet: _Outlet, sent: Sent) -> None:
        if sent != outlet.schedule.report.sent:
            outlet.schedule.learn(sent, time.time() + self._node.skew.known().get(sent.by, 0.0) - sent.at, time.monotonic())

    async def _send(self, outlet: _Outlet, due: Due) -> NotSent | None:
        birth, picture, label = self._node.birth, self._node.picture, outlet.destination.label
        maintained = sorted(picture.maintenance())
        cut_off = [name for name in self._unheard() if name not in maintained]
        origin = Origin(birth.cluster_name, birth.name, cut_off, maintained, picture.config.model.name_of)
        failure = None
        async with outlet.sending:
            try:
                await outlet.destination.send(compose(due, origin, time.time()))
            except NotSent as fault:
                log.warning("alert not sent", destination=label, kind=due.occasion.value, why=fault.why)
                outlet.schedule.failed(time.monotonic())
                outlet.fault, failure = f"{ALERT_FAILED}: an alert could not be sent: {label}: {fault.why}", fault
            else:
                log.info("alert sent", destination=label, kind=due.occasion.value)
                outlet.schedule.worked(due, time.monotonic(), time.time())
        self._tell()
        self._wake.set()
        await self._keep()
        return failure

    def _tell(self) -> None:
        cells = [Cell(DESTINATION, each.destination.id, "healthy", detail=each.schedule.report.told()) for each in self._outlets]
        cells.append(Cell(*AGENT, "healthy", detail=self._own.told()))
        self._node.host.tell_also(cells, [each.fault for each in self._outlets if each.schedule.failing])

    async def _keep(self) -> None:
        """A disk that takes nothing holds up no alert: at worst one is repeated after a restart."""
        changed = {}
        for outlet in self._outlets:
            if outlet.kept != outlet.schedule.report.sent:
                outlet.kept = outlet.schedule.report.sent
                changed[outlet.destination.id] = msgspec.json.encode(outlet.kept)
        if changed:
            try:
                # Shielded, because the database skips a queued write whose caller was cancelled. An agent that stops right
                # after sending would forget the alert, and never report that the problem is resolved.
                await asyncio.shield(self._records.change(DESTINATION, changed, self._former))
            except PathmeshError as fault:
                log.warning("sent alerts not noted", code=fault.code, why=fault.message)


def _waits(outlet: _Outlet, situation: Situation) -> bool:
    last_marks = outlet.schedule.report.sent.marks
    return (
        outlet.schedule.waiting
        or (bool(last_marks) and situation.settling)
        or last_marks != situation.marks(last_marks, situation.troubles)
    )
