"""The construction of a `Node`, from the engine upwards.

Each part receives the parts that were built before it. In these cycles, a part calls a later one through a method of `NodeBuilder`:

    caller     later part      method                  why that part is built later
    recording  runner          _is_writing_checkpoint  it writes to the recording
    transport  runner          _dispatch               it sends through the transport
    runner     event producer  _on_alarm               it needs the members, which write through the runner
    runner     key rotation    _rotation_refusal       it writes through the runner
    view       host            _device_names,          it reads the view
                               _namespace_devices
    writer     host            _allowed_portals,       it deletes old tasks through the writer
                               _refresh_names,
                               _inspect_everywhere
    problems   node            _own_findings           several of its parts read the problems

No constructor may call these methods. No event or request can call them too early, because the peer sockets are bound in `build_node`,
which does not yield to the event loop.

Two parts are completed later. `OwnAddress` gets each endpoint when its socket is bound, and `agent.wiring.subscriptions` gives the
dispatcher its listeners.
"""

import asyncio
import contextlib
import dataclasses
from collections.abc import Callable, Collection, Mapping
from functools import partial

from agent.base.access.logins import Logins
from agent.base.change_dispatcher import ChangeDispatcher
from agent.base.crash_counter import CrashCounter
from agent.base.runtime_files import RuntimeFiles
from agent.base.settings.advertised import OwnAddress
from agent.base.settings.schema import Settings
from agent.base.statedir.applied_clock import AppliedClock
from agent.base.statedir.node_records import NodeRecords
from agent.base.statedir.recovery import OpenedState
from agent.base.statedir.watermarked_log import WatermarkedLog
from agent.cluster.diagnosis.connections import ExplainedFailure, explain_failures
from agent.cluster.events.alarms import Alarms
from agent.cluster.events.log import EventLog
from agent.cluster.events.producer import EventProducer
from agent.cluster.problems.collector import OwnFindings, Problems
from agent.cluster.problems.crash_loops import crash_loops
from agent.cluster.problems.needed_names import needed_names
from agent.cluster.problems.sources import ProblemSource
from agent.cluster.view.clock_skew import ClockSkew
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.last_snapshot import LastSnapshot
from agent.edits.history.log import EditHistory
from agent.edits.writer import EditWriter
from agent.features.audit.facts.table import SOURCES
from agent.features.audit.repairs.reader import READ_SECONDS, RepairReader
from agent.features.audit.report.double_mounts import DoubleMounts, DoubleUseEvents
from agent.features.audit.report.guest_states import GuestStates
from agent.features.audit.report.status_problems import AuditProblems, san_problems
from agent.features.incidents.archive import Archive
from agent.features.incidents.recorder import IncidentRecorder
from agent.features.membership.address import AddressUpdater
from agent.features.membership.feature_level import FeatureLevels
from agent.features.membership.key_rotation import KeyRotation
from agent.features.membership.leave import DEPARTED_META_KEY, Departure
from agent.features.membership.members import MemberAdmin
from agent.features.membership.removal import MemberRemoval
from agent.features.membership.restored_copy import announce_clone, copy_refusal
from agent.features.tasks.cleanup import TaskCleanup
from agent.features.tasks.events import TaskEvents
from agent.features.tasks.findings import task_problems
from agent.features.tasks.returned import ReturnedLuns
from agent.host.loops import Host
from agent.host.readers.source import Source
from agent.node import Node
from agent.reports.own_node.node_findings import own_findings
from agent.reports.used_names import refresh_names
from agent.wiring.engine import build_engine
from apply.cells.audit.repairs import RepairFacts
from apply.cells.tasks import Answers
from apply.config.login_portals import PortalPolicy
from gossip.connection_failures import ConnectionFailures
from gossip.engine import Engine
from gossip.join.server import JoinServer
from gossip.join.tokens import TokenStore
from gossip.runner import Runner, boottime_ms
from gossip.wire.failures import LinkReport
from gossip.wire.keys import NodeKeys
from gossip.wire.transport import Knocked, TransportEvent
from gossip.wire.zeromq import ZeroMQTransport
from store.codes.finding import Finding
from store.errors import PathmeshError


class NodeBuilder:
    """Builder of a `Node`, from the engine upwards. Each step registers its cleanup on `stack`, so the order of the steps matters."""

    _runner: Runner
    _node: Node

    def __init__(
        self, settings: Settings, state: OpenedState, records: NodeRecords, runtime_files: RuntimeFiles, stack: contextlib.AsyncExitStack
    ) -> None:
        self._settings = settings
        self._state = state
        self._stack = stack
        self._alarms = Alarms()
        for notice in state.notices:  # logged before any socket is bound: if that fails, the next start does not repeat them
            self._alarms.raise_alarm(notice)
        self._records = records
        self._runtime_files = runtime_files
        self._crashes = CrashCounter(runtime_files)
        self._applied_clock = AppliedClock(records.durable, state.watermark_file)
        self._engine, self._recording = build_engine(settings, state, self._is_writing_checkpoint)
        self._connection_failures = ConnectionFailures()
        self._skew = ClockSkew(self._engine)
        self._last_snapshot = LastSnapshot()
        watermark = state.watermark_file.watermark
        self._own_address = OwnAddress(settings.gossip, watermark.own_endpoint, has_peers=bool(watermark.others))
        # Registered early, so that it runs after the other cleanups, when nothing is written any more.
        stack.push_async_callback(lambda: state.watermark_file.close(self._own_counter()))

    async def open_view(self) -> ClusterView:
        """Create the cluster view and load its stored timers."""
        view = ClusterView(
            self._engine,
            clock_offsets=self._skew.offsets,
            last_snapshot=self._last_snapshot,
            connection_failures=self._explained_failures,
            device_names=self._device_names,
            namespace_devices=self._namespace_devices,
        )
        await self._stack.enter_async_context(view.expiry_timers.persisted(self._records.deferred))
        await self._stack.enter_async_context(view.matrix.state_times.persisted(self._records.deferred))
        await self._stack.enter_async_context(view.san_watch.persisted(self._records.deferred))
        await self._stack.enter_async_context(view.report_times.persisted(self._records.deferred))
        return view

    def build_node(self, view: ClusterView, events: EventLog) -> Node:
        """Bind the peer sockets and create all other components."""
        settings = self._settings
        state = self._state
        engine = self._engine
        transport = self._open_transport()
        dispatcher = ChangeDispatcher(lambda key: engine.replica.registers.in_conflict(key), state.identity.name)
        self._stack.callback(dispatcher.flush)
        runner = self._open_runner(transport, dispatcher)
        self._runner = runner
        writer = EditWriter(
            engine,
            runner,
            view,
            portals=self._allowed_portals,
            refresh_names=self._refresh_names,
            inspect=self._inspect_everywhere,
            hang_error=state.database.pending.hang_error,
        )
        problems = Problems(view, writer.hosts, self._own_findings, problem_sources())
        host = self._create_host(view, events, writer, problems)
        departure = Departure(engine, runner, writer, host, state.database, done=DEPARTED_META_KEY in state.meta)
        removals = MemberRemoval(engine, writer)
        key_rotation = KeyRotation(engine, writer, removals, state.identity, state.keys, settings.node)
        self._withdraw_if_copy()
        members = self._open_member_admin(writer, view)
        incidents = IncidentRecorder(problems, events, Archive(settings.node.state_dir), state.database.pending)
        self._node = Node(
            settings=settings,
            identity=state.identity,
            runner=runner,
            view=view,
            problems=problems,
            writer=writer,
            host=host,
            members=members,
            alarms=self._alarms,
            departure=departure,
            feature_levels=FeatureLevels(engine, writer, view),
            clock_skew=self._skew,
            counters=partial(_counters, engine, transport, events),
            history=EditHistory(engine, view, writer, state.database),
            events=events,
            event_producer=self._create_event_producer(events, problems, host, members, incidents),
            incidents=incidents,
            logins=Logins(settings.web.listen, state.identity.actor.hex()[:8], public_url=settings.web.public_url),
            removals=removals,
            key_rotation=key_rotation,
            own_address=self._own_address,
            address=AddressUpdater(runner, writer, self._own_address),
            dispatcher=dispatcher,
            crashes=self._crashes,
            disk_calls=state.database.pending,
        )
        return self._node

    def _open_transport(self) -> ZeroMQTransport:
        def on_refused(key: str) -> None:
            if self._engine.is_retired_key(key):
                self._dispatch(Knocked(key))

        def on_failure(key: str, report: LinkReport) -> None:
            self._connection_failures.record(key, report, boottime_ms())

        # A copy must not answer with the node's key. If it got the original's address, the original would take itself for the copy.
        keys = NodeKeys.generate() if self._state.is_copy else self._state.keys
        transport = ZeroMQTransport(
            keys, self._settings.gossip.listen, self._engine.allowed, self._dispatch, on_refused=on_refused, on_failure=on_failure
        )
        self._stack.callback(transport.close)
        self._own_address.bound["gossip.listen"] = transport.endpoint
        return transport

    def _open_runner(self, transport: ZeroMQTransport, dispatcher: ChangeDispatcher) -> Runner:
        watermark = self._state.watermark_file
        # A copy is read-only. Other nodes refuse writes only during a key rotation.
        refusal = copy_refusal(self._settings, self._state) if self._state.is_copy else self._rotation_refusal
        runner = Runner(
            self._engine,
            transport,
            WatermarkedLog(self._state.database, watermark, self._applied_clock),
            published=dispatcher.publish,
            alarmed=self._on_alarm,
            recording=self._recording,
            reserved=lambda: watermark.watermark.ceiling > self._own_counter(),
            refusal=refusal,
            connection_failures=self._connection_failures,
        )
        self._stack.push_async_callback(runner.stop)
        return runner

    def _create_host(self, view: ClusterView, events: EventLog, writer: EditWriter, problems: Problems) -> Host:
        repairs = RepairReader(problems, writer, self._engine, self._records.deferred, self._skew.offsets)
        return Host(
            self._settings,
            events=events,
            records=self._records,
            runtime_files=self._runtime_files,
            crashes_in_loop=self._crashes.crashes_in_loop,
            applied_clock=self._applied_clock,
            view=view,
            last_snapshot=self._last_snapshot,
            runner=self._runner,
            clock_skew=self._skew,
            readers=(*SOURCES, Source(RepairFacts, lambda _: repairs, READ_SECONDS)),
            clean_up_tasks=TaskCleanup(self._engine, view, writer).run,
        )

    def _create_event_producer(
        self, events: EventLog, problems: Problems, host: Host, members: MemberAdmin, incidents: IncidentRecorder
    ) -> EventProducer:
        view = problems.view
        listeners: list[Callable[[], None]] = [
            host.publisher.follow_snapshot,
            lambda: view.replication_lag.update(boottime_ms()),
            incidents.observe,
        ]
        if not self._settings.alerts.enabled:
            listeners.append(problems.watch)
        return EventProducer(
            self._engine,
            view,
            events,
            members.status_of,
            [TaskEvents(view), DoubleUseEvents(view)],
            after_comparison=listeners,
            is_listener_behind=problems.is_watch_behind,
        )

    def _withdraw_if_copy(self) -> None:
        """Withdraw a copy from the cluster, and announce it."""
        state = self._state
        if state.is_copy:
            self._runner.withdraw()
            self._stack.callback(asyncio.create_task(announce_clone(self._engine, state.keys)).cancel)

    def _open_member_admin(self, writer: EditWriter, view: ClusterView) -> MemberAdmin:
        state = self._state
        tokens = TokenStore(self._records.durable)
        members = MemberAdmin(self._engine, writer, view, tokens, state.identity, self._own_address, state.keys.join_public)
        server = JoinServer(self._settings.gossip.join_listen, state.keys, members.sponsor)
        self._stack.push_async_callback(server.close)
        self._own_address.bound["gossip.join_listen"] = server.endpoint
        return members

    def _own_counter(self) -> int:
        return self._engine.replica.registers.clock.get(self._state.identity.actor, 0)

    def _explained_failures(self) -> Mapping[str, ExplainedFailure]:
        return explain_failures(self._state.identity.name, self._connection_failures.by_node, self._engine.failure_detector.status)

    # -- the cycles (see the module's docstring) -----------------------------------------------------------------------

    def _is_writing_checkpoint(self) -> bool:
        return self._runner.writing_checkpoint

    def _dispatch(self, event: TransportEvent) -> None:
        self._runner.dispatch(event)

    def _on_alarm(self, alarm: Finding) -> None:
        self._node.dispatcher.flush()
        self._alarms.raise_alarm(alarm)
        self._node.event_producer.on_alarm(alarm)

    def _rotation_refusal(self) -> PathmeshError | None:
        return self._node.key_rotation.write_error()

    def _device_names(self) -> Mapping[str, str]:
        return self._node.host.device_names()

    def _namespace_devices(self) -> Mapping[str, tuple[str, str]]:
        return self._node.host.namespace_devices()

    def _allowed_portals(self) -> PortalPolicy | None:
        return self._node.host.portals.cached()

    async def _refresh_names(self) -> Collection[str]:
        return await refresh_names(self._node)

    async def _inspect_everywhere(self, wwid: str, seconds: float) -> Answers:
        return await self._node.host.tasks.inspect_everywhere(wwid, seconds)

    def _own_findings(self) -> OwnFindings:
        return own_findings(self._node)


def problem_sources() -> list[ProblemSource]:
    """Return the features' sources of problems for one agent. Every interface shows what they find."""
    return [AuditProblems(), DoubleMounts(), GuestStates(), san_problems, task_problems, ReturnedLuns(), crash_loops, needed_names]


def _counters(engine: Engine, transport: ZeroMQTransport, events: EventLog) -> dict[str, int]:
    of_transport = {f"transport_{name}": value for name, value in dataclasses.asdict(transport.counters).items()}
    return {**engine.counters, **of_transport, "events_dropped": events.unsaved}
