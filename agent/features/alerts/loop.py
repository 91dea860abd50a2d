"""The alert loop: checks the cluster after each change, sends the alerts that are due, and publishes the delivery state to peers."""

import asyncio
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

import msgspec
import structlog

from agent.base.debounce import Debouncer
from agent.base.settings.schema import AlertsSettings
from agent.base.statedir.node_identity import NodeIdentity
from agent.cluster.diagnosis.cluster import Evidence
from agent.cluster.diagnosis.grouped.listing import problem_list
from agent.cluster.diagnosis.impact.collect import impact_on_node
from agent.cluster.problems.causes import affected_by
from agent.cluster.problems.collector import Problems
from agent.cluster.problems.documents import problem_since
from agent.cluster.problems.history import Sighting
from agent.cluster.view.queries.display_names import display_names
from agent.features.alerts.delivery_error import DeliveryError
from agent.features.alerts.delivery_state import DESTINATION_KIND, DeliveryReport, SentAlert, decode_sent
from agent.features.alerts.destinations import Destination, Shortened, configured_destinations, keep_inputs_ready
from agent.features.alerts.findings_by_node import ProblemCollector
from agent.features.alerts.message import compose, compose_large_test
from agent.features.alerts.origin import Origin
from agent.features.alerts.problem_tracker import ProblemSnapshot, ProblemTracker
from agent.features.alerts.schedule import AlertKind, DueAlert, Schedule
from agent.responses.cells import ImpactJson
from agent.responses.problems import ClusterProblemJson
from agent.responses.service import DeliveryJson
from apply.cells.agent_findings import AGENT_CELL, AgentFindings
from gossip.engine import Engine
from gossip.events import Publish
from gossip.runner import boottime_ms
from store.codes.entry import Severity
from store.codes.finding import encode_note
from store.codes.host import ALERT_FAILED
from store.codes.node_lifecycle import CLONED
from store.codes.table import needs_action
from store.health.cells import Cell
from store.health.matrix import Freshness
from store.kv import Records
from store.limits import limit

COALESCE_SECONDS = 0.3
"""The delay between a change and the check, so that one cable fault that affects several nodes produces one alert."""
BUSY_SECONDS, IDLE_SECONDS = 0.7, 10.0
"""The time between checks when nothing changes: while an alert is pending, and otherwise."""
STARTUP_WAIT_SECONDS = 10.0
"""How long a starting agent waits for unreachable members, which may know of alerts that were sent while it was down."""
PAUSE_FACTOR, MAX_PAUSE_SECONDS = 10, 2.0
"""After a check, the loop pauses for this multiple of the check's duration, up to the maximum."""
_REACHABLE = (Freshness.FRESH, Freshness.SUSPECT)

log = structlog.get_logger("alerts")


@dataclass
class _Channel:
    """A destination with its schedule, its last delivery error and the last alert that was saved to the database."""

    destination: Destination
    schedule: Schedule
    error: str = ""
    sending: asyncio.Lock = field(default_factory=asyncio.Lock)
    saved: SentAlert = field(default_factory=SentAlert)


class Alerts:
    """The alert service of one node."""

    def __init__(
        self,
        settings: AlertsSettings,
        identity: NodeIdentity,
        *,
        problems: Problems,
        engine: Engine,
        records: Records,
        clock_offsets: Callable[[], Mapping[str, float]],
        publish: Callable[[Sequence[Cell], Sequence[str]], None],
    ) -> None:
        """Create the service. `publish` replaces the cells and the notes that it adds to this node's health."""
        self._debouncer = Debouncer(COALESCE_SECONDS)
        self._identity = identity
        self._problems = problems
        self._view = problems.view
        self._engine = engine
        self._records = records
        self._clock_offsets = clock_offsets
        self._publish_health = publish
        self._collector = ProblemCollector(problems, engine)
        self._tracker = ProblemTracker(settings.grace_seconds)
        self._channels = [
            _Channel(destination, Schedule(identity.name, settings.gather_seconds, settings.remind_seconds, settings.grace_seconds))
            for destination in configured_destinations(settings, identity.cluster_name, limit("alert_seconds"))
        ]
        self._programs = [channel.destination.program for channel in self._channels if channel.destination.program is not None]
        self._agent_findings = AgentFindings()
        self._quiet_until = time.monotonic() + STARTUP_WAIT_SECONDS
        self._obsolete_records: set[str] = set()
        """The record ids of destinations that have been removed from the settings."""

    async def open(self) -> None:
        """Load the last alert of each destination from the database."""
        stored = await self._records.load(DESTINATION_KIND)
        for channel in self._channels:
            channel.saved = decode_sent(stored.pop(channel.destination.id, b""))
            self._merge_sent(channel, channel.saved)
        self._obsolete_records = set(stored)
        for program in self._programs:
            await program.check()
        self._publish()

    def on_change(self, _: Publish) -> None:
        """Schedule a check."""
        self._debouncer.trigger()

    async def run(self) -> None:
        """Check for due alerts until cancelled."""
        idle_seconds = 0.0
        async with asyncio.TaskGroup() as group:
            group.create_task(keep_inputs_ready([channel.destination for channel in self._channels]))
            for program in self._programs:
                group.create_task(program.watch(self._publish))
            while True:
                if not await self._debouncer.wait(idle_seconds):
                    self._debouncer.trigger()  # a periodic check is delayed like any other
                    continue
                started, busy = time.perf_counter(), False
                try:
                    busy = await self._check(group)
                except Exception:  # the input comes from peers, and a failure here must not stop the rest of the agent
                    log.exception("failed to check for alerts")
                self._debouncer.pause(min(MAX_PAUSE_SECONDS, PAUSE_FACTOR * (time.perf_counter() - started)))
                idle_seconds = BUSY_SECONDS if busy else IDLE_SECONDS

    async def test(self, *, large: bool = False) -> list[DeliveryJson]:
        """Send a test alert to every destination and return the results.

        The test is sent even if another node is the elected sender. It counts as this node's last delivery attempt.
        """
        outcomes = await asyncio.gather(*(self._send(channel, DueAlert(AlertKind.TEST, {}), large=large) for channel in self._channels))
        return [
            {
                "destination": channel.destination.label,
                "sent": not isinstance(outcome, DeliveryError),
                "error": outcome.reason if isinstance(outcome, DeliveryError) else None,
                "note": outcome.reason if isinstance(outcome, Shortened) else "",
                "said": outcome.response if outcome else "",
            }
            for channel, outcome in zip(self._channels, outcomes, strict=True)
        ]

    async def _check(self, group: asyncio.TaskGroup) -> bool:
        """Start sending the alerts that are due. Return whether a change is still pending."""
        scan, now = await self._collector.collect(), time.monotonic()
        health = self._engine.health
        now_ms = boottime_ms()
        awaits_report = any(health.has_outdated_report(name, now_ms) for name in scan.epochs)
        snapshot = self._tracker.update(
            scan.problems,
            scan.epochs,
            now,
            healthy=scan.healthy and not awaits_report,
            maintenance=self._view.maintenance(),
            undecided=scan.undecided,
            maintenance_epochs=scan.maintenance_epochs,
            booting=[name for name in {problem.node for problem in scan.problems if problem.node} if self._view.node_facts(name).booting],
        )
        codes = {finding.code for finding in self._problems.own().persistent if finding.severity is not Severity.INFO}
        self._agent_findings = AgentFindings(sorted(codes))
        reachable = {name for name, freshness in self._view.freshness_by_node().items() if freshness in _REACHABLE}
        uninformed = {name for name in reachable - {self._identity.name} if health.receipts.lacks_own_report(name, now_ms)}
        may_send = self._may_send(now)
        for channel in self._channels:
            reports = self._peer_reports(channel)
            if not may_send or channel.sending.locked():
                continue
            if (due := channel.schedule.due(snapshot, reports, reachable, now, uninformed=uninformed)) is not None:
                group.create_task(self._send(channel, due))
        self._publish()
        await self._save()
        return any(_has_pending_change(channel, snapshot) for channel in self._channels)

    def _may_send(self, now: float) -> bool:
        """Return whether this node may send alerts.

        A node that has left, or is a clone of another, reaches no peers and would wrongly report a partition.
        """
        engine = self._engine
        if engine.member is None or not engine.member.active or engine.name_taken or CLONED in self._agent_findings.codes:
            return False
        if not self._unreachable():
            self._quiet_until = now
        return now >= self._quiet_until

    def _unreachable(self) -> list[str]:
        others = (item for item in self._view.freshness_by_node().items() if item[0] != self._identity.name)
        return [name for name, freshness in others if freshness not in (*_REACHABLE, Freshness.LEFT)]

    def _peer_reports(self, channel: _Channel) -> dict[str, DeliveryReport]:
        """Return the delivery reports of the peers that have this destination, and merge their last alerts into the schedule."""
        view, reports = self._view, {}
        for name in view.node_names():
            if name != view.own_name and (cell := view.cell(name, DESTINATION_KIND, channel.destination.id)) is not None:
                reports[name] = cell.read(DeliveryReport)
                self._merge_sent(channel, reports[name].sent)
        return reports

    def _merge_sent(self, channel: _Channel, sent: SentAlert) -> None:
        if sent != channel.schedule.report.sent:
            channel.schedule.merge_sent(sent, time.time() + self._clock_offsets().get(sent.by, 0.0) - sent.at, time.monotonic())

    async def _send(self, channel: _Channel, due: DueAlert, *, large: bool = False) -> DeliveryError | Shortened | None:
        label = channel.destination.label
        outcome: DeliveryError | Shortened | None
        async with channel.sending:
            evidence = await self._problems.current()
            origin = self._origin(evidence)
            message = compose_large_test(origin.cluster, origin.node, time.time()) if large else compose(due, origin, time.time())
            self._remember(evidence, [] if large else message["problems"])
            try:
                outcome = await channel.destination.send(message)
            except DeliveryError as error:
                log.warning("failed to send alert", destination=label, kind=due.kind.value, why=error.reason)
                channel.schedule.record_failure(time.monotonic(), refused=error.refused and due.kind is not AlertKind.TEST)
                channel.error, outcome = encode_note(ALERT_FAILED, f"an alert could not be sent: {label}: {error.reason}"), error
            else:
                log.info("alert sent", destination=label, kind=due.kind.value, **({"note": outcome.reason} if outcome else {}))
                channel.schedule.record_success(due, time.monotonic(), time.time(), message["subject"])
        self._publish()
        self._debouncer.trigger()
        await self._save()
        return outcome

    def _remember(self, evidence: Evidence, alerted: Sequence[ClusterProblemJson]) -> None:
        """Make sure that `pathmesh status ID` knows each ID of an alert, even if its problem ends a moment later."""
        recorder = self._problems.recorder
        recorder.record_history(problem_list(evidence), evidence.reporters)
        for problem in alerted:
            places = dict.fromkeys(problem["nodes"], problem["ids"])
            recorder.history.add_alerted(problem["id"], Sighting(problem["message"], problem["code"], problem["nodes"], places))

    def _origin(self, evidence: Evidence) -> Origin:
        identity, view = self._identity, self._view
        in_maintenance, names = sorted(view.maintenance()), display_names(view)
        return Origin(
            identity.cluster_name,
            identity.name,
            cut_off_from=[name for name in self._unreachable() if name not in in_maintenance],
            maintenance=in_maintenance,
            name_of=names.full,
            short_name_of=names.short,
            aliases=evidence.aliases,
            impact_of=partial(_impact_of, evidence),
            node_count=evidence.node_count,
            outages=evidence.outages,
            affected_by=partial(affected_by, view, evidence),
            label_paths=evidence.label_paths,
            problems=problem_list(evidence),
            since_of=lambda problem: problem_since(problem, self._problems).json(),
        )

    def _publish(self) -> None:
        cells = [
            Cell(DESTINATION_KIND, channel.destination.id, "healthy", detail=channel.schedule.report.to_plain())
            for channel in self._channels
        ]
        cells.append(Cell(*AGENT_CELL, "healthy", detail=self._agent_findings.to_plain()))
        notes = [channel.error for channel in self._channels if channel.schedule.failing]
        notes += [note for program in self._programs for note in program.notes()]
        self._publish_health(cells, notes)

    async def _save(self) -> None:
        """Save the last alert of each destination. If it never reaches the disk, it may be repeated after a restart."""
        changed = {}
        for channel in self._channels:
            if channel.saved != channel.schedule.report.sent:
                channel.saved = channel.schedule.report.sent
                changed[channel.destination.id] = msgspec.json.encode(channel.saved)
        if changed:
            await self._records.change(DESTINATION_KIND, changed, self._obsolete_records)


def _has_pending_change(channel: _Channel, snapshot: ProblemSnapshot) -> bool:
    last_marks = channel.schedule.report.sent.marks
    outdated = last_marks != snapshot.marks(last_marks, snapshot.problems)
    return channel.schedule.waiting or (bool(last_marks) and snapshot.settling) or outdated


def _impact_of(evidence: Evidence, wwid: str, node: str) -> ImpactJson:
    rows = evidence.luns.on_node(node, [wwid], lambda codes: any(map(needs_action, codes)))
    return impact_on_node(node, rows, evidence.storages_on)
