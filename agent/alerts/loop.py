"""The alert loop: checks the cluster after each change, sends the alerts that are due, and publishes the delivery state to peers."""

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
"""The delay between a change and the check, so that one cable fault that affects several nodes produces one alert."""
BUSY_SECONDS, IDLE_SECONDS = 0.7, 10.0
"""The time between checks when nothing changes: while an alert is pending, and otherwise."""
START_SECONDS = 10.0
"""How long a starting agent waits for unreachable members, which may know of alerts that were sent while it was down."""
REST, MOST_REST_SECONDS = 10, 2.0
"""After a check, the loop pauses for this multiple of the check's duration, up to the maximum."""
_HEARD = (Reporter.FRESH, Reporter.SUSPECT)

log = structlog.get_logger("alerts")


@dataclass
class _Outlet:
    """A destination with its schedule, its last delivery error and the last alert that was saved to the database."""

    destination: Destination
    schedule: Schedule
    fault: str = ""
    sending: asyncio.Lock = field(default_factory=asyncio.Lock)
    kept: Sent = field(default_factory=Sent)


class Alerts:
    """The alert service of one node."""

    def __init__(self, node: Node, records: Records, changed: asyncio.Event) -> None:
        settings = node.settings.alerts
        self._wake = changed
        self._node = node
        self._records = records
        self._survey = Survey(node)
        self._watch = Watch(settings.grace_seconds)
        self._outlets = [
            _Outlet(destination, Schedule(node.birth.name, settings.gather_seconds, settings.remind_seconds, settings.grace_seconds))
            for destination in destinations(settings, node.birth.cluster_name, limit("alert_seconds"))
        ]
        self._own = OwnFindings()
        self._quiet_until = time.monotonic() + START_SECONDS
        self._former: set[str] = set()
        """The record ids of destinations that have been removed from the settings."""

    async def open(self) -> None:
        """Load the last alert of each destination from the database."""
        stored = await self._records.load(DESTINATION)
        for channel in self._outlets:
            channel.kept = decode_sent(stored.pop(channel.destination.id, b""))
            self._learn(channel, channel.kept)
        self._former = set(stored)
        self._tell()

    async def run(self) -> None:
        """Check for due alerts until cancelled."""
        async with asyncio.TaskGroup() as group:
            while True:
                await asyncio.sleep(SETTLE_SECONDS)
                self._wake.clear()
                started, busy = time.perf_counter(), False
                try:
                    busy = await self._look(group)
                except Exception:  # the input comes from peers, and a failure here must not stop the rest of the agent
                    log.exception("alerts not worked out")
                await asyncio.sleep(min(MOST_REST_SECONDS, REST * (time.perf_counter() - started)))
                await woken(self._wake, BUSY_SECONDS if busy else IDLE_SECONDS)

    async def test(self) -> list[dict[str, Any]]:
        """Send a test alert to every destination and return the results.

        The test is sent even if another node is the elected sender. It counts as this node's last delivery attempt.
        """
        errors = await asyncio.gather(*(self._send(channel, Due(Occasion.TEST, {})) for channel in self._outlets))
        return [
            {"destination": channel.destination.label, "sent": not error, "error": error and error.why, "said": error.said if error else ""}
            for channel, error in zip(self._outlets, errors, strict=True)
        ]

    async def _look(self, group: asyncio.TaskGroup) -> bool:
        """Start sending the alerts that are due. Return whether a change is still pending."""
        scan, now = await self._survey.take(), time.monotonic()
        snapshot = self._watch.look(scan.troubles, scan.lives, now, healthy=scan.healthy, maintenance=self._node.picture.maintenance())
        self._own = OwnFindings(sorted({finding.code for finding in standing(self._node) if finding.severity is not Severity.INFO}))
        reachable = {name for name, freshness in self._node.picture.reporters().items() if freshness in _HEARD}
        may_send = self._speaks(now)
        for channel in self._outlets:
            peer_reports = self._others(channel)
            if (
                may_send
                and not channel.sending.locked()
                and (due := channel.schedule.due(snapshot, peer_reports, reachable, now)) is not None
            ):
                group.create_task(self._send(channel, due))
        self._tell()
        await self._keep()
        return any(_waits(channel, snapshot) for channel in self._outlets)

    def _speaks(self, now: float) -> bool:
        """Return whether this node may send alerts.

        A node that has left, or is a clone of another, reaches no peers and would wrongly report a partition.
        """
        engine = self._node.runner.engine
        if engine.member is None or not engine.member.active or engine.name_taken or CLONED in self._own.codes:
            return False
        if not self._unheard():
            self._quiet_until = now
        return now >= self._quiet_until

    def _unheard(self) -> list[str]:
        others = (item for item in self._node.picture.reporters().items() if item[0] != self._node.birth.name)
        return [name for name, freshness in others if freshness not in (*_HEARD, Reporter.LEFT)]

    def _others(self, channel: _Outlet) -> dict[str, Report]:
        """Return the delivery reports of the peers that have this destination, and merge their last alerts into the schedule."""
        view, reports = self._node.picture, {}
        for name in view.node_names():
            if name != view.own_name and (cell := view.cell(name, DESTINATION, channel.destination.id)) is not None:
                reports[name] = cell.read(Report)
                self._learn(channel, reports[name].sent)
        return reports

    def _learn(self, channel: _Outlet, sent: Sent) -> None:
        if sent != channel.schedule.report.sent:
            channel.schedule.learn(sent, time.time() + self._node.skew.known().get(sent.by, 0.0) - sent.at, time.monotonic())

    async def _send(self, channel: _Outlet, due: Due) -> NotSent | None:
        identity, view, label = self._node.birth, self._node.picture, channel.destination.label
        in_maintenance = sorted(view.maintenance())
        cut_off = [name for name in self._unheard() if name not in in_maintenance]
        origin = Origin(identity.cluster_name, identity.name, cut_off, in_maintenance, view.config.model.name_of)
        failure = None
        async with channel.sending:
            try:
                await channel.destination.send(compose(due, origin, time.time()))
            except NotSent as error:
                log.warning("alert not sent", destination=label, kind=due.occasion.value, why=error.why)
                channel.schedule.failed(time.monotonic())
                channel.fault, failure = f"{ALERT_FAILED}: an alert could not be sent: {label}: {error.why}", error
            else:
                log.info("alert sent", destination=label, kind=due.occasion.value)
                channel.schedule.worked(due, time.monotonic(), time.time())
        self._tell()
        self._wake.set()
        await self._keep()
        return failure

    def _tell(self) -> None:
        cells = [Cell(DESTINATION, channel.destination.id, "healthy", detail=channel.schedule.report.told()) for channel in self._outlets]
        cells.append(Cell(*AGENT, "healthy", detail=self._own.told()))
        self._node.host.tell_also(cells, [channel.fault for channel in self._outlets if channel.schedule.failing])

    async def _keep(self) -> None:
        """Save the last alert of each destination. A database error does not block alerts: at worst, one is repeated after a restart."""
        changed = {}
        for channel in self._outlets:
            if channel.kept != channel.schedule.report.sent:
                channel.kept = channel.schedule.report.sent
                changed[channel.destination.id] = msgspec.json.encode(channel.kept)
        if changed:
            try:
                # Shielded, because the database skips a queued write whose caller was cancelled. An agent that stops right
                # after sending would forget the alert, and never report that the problem is resolved.
                await asyncio.shield(self._records.change(DESTINATION, changed, self._former))
            except PathmeshError as error:
                log.warning("sent alerts not noted", code=error.code, why=error.message)


def _waits(channel: _Outlet, snapshot: Situation) -> bool:
    last_marks = channel.schedule.report.sent.marks
    return (
        channel.schedule.waiting or (bool(last_marks) and snapshot.settling) or last_marks != snapshot.marks(last_marks, snapshot.troubles)
    )
