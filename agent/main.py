"""The entry point of the daemon, which wires all components together and runs them in one task group.

Startup order:

1. The state directory (see `agent.base.statedir.recovery`). The database is locked and the boot epoch is durable before anything is sent.
2. The local socket and the peer sockets, so that an occupied address aborts the start before the cluster notices the node.
3. The loops.

On SIGTERM or SIGINT the loops stop first, and the commit in flight finishes. The exact counters are then written to the watermark
file. The sockets and the database are closed last.
"""

import asyncio
import contextlib
import dataclasses
import gc
import random
import secrets
import signal
import socket
from collections.abc import AsyncIterator, Callable
from functools import partial
from typing import NamedTuple

import structlog
import uvloop

from agent.api.app import make_app
from agent.api.connections import make_local_protocol
from agent.api.server import LocalServer, make_server
from agent.base.access.logins import Logins
from agent.base.change_dispatcher import ChangeDispatcher
from agent.base.logs.setup import configure_logging
from agent.base.memory_lock import lock_memory, use_one_heap
from agent.base.settings.advertised import OwnAddress
from agent.base.settings.schema import Settings
from agent.base.statedir.applied_clock import AppliedClock
from agent.base.statedir.health_writeback import HealthWriteback
from agent.base.statedir.node_records import NodeRecords, open_records
from agent.base.statedir.recovery import OpenedState, open_state
from agent.base.statedir.watermark import WatermarkFile
from agent.base.statedir.watermarked_log import WatermarkedLog
from agent.base.systemd import forbid_core_dumps, notify
from agent.cluster.diagnosis.connections import explain_failures
from agent.cluster.diagnosis.last_outage import is_used_without_path
from agent.cluster.events.alarms import Alarms
from agent.cluster.events.log import EventLog
from agent.cluster.events.producer import EventProducer
from agent.cluster.problems.collector import Problems
from agent.cluster.problems.needed_names import needed_names
from agent.cluster.problems.sources import ProblemSource
from agent.cluster.view.clock_skew import ClockSkew
from agent.cluster.view.cluster_view import ClusterView
from agent.edits.history.log import EditHistory
from agent.edits.writer import EditWriter
from agent.features.audit.facts.table import SOURCES
from agent.features.audit.repairs.reader import READ_SECONDS, RepairReader
from agent.features.audit.report.double_mounts import DoubleMounts
from agent.features.audit.report.status_problems import AuditProblems, san_problems
from agent.features.incidents.archive import Archive
from agent.features.incidents.recorder import IncidentRecorder
from agent.features.membership.address import AddressUpdater
from agent.features.membership.feature_level import FeatureLevels
from agent.features.membership.key_rotation import KeyRotation
from agent.features.membership.leave import DEPARTED_META_KEY, Departure
from agent.features.membership.members import MemberAdmin
from agent.features.membership.removal import MemberRemoval
from agent.features.membership.restored_copy import announce_clone, copy_refusal, is_original_running
from agent.features.tasks.cleanup import TaskCleanup
from agent.features.tasks.events import TaskEvents
from agent.features.tasks.findings import task_problems
from agent.features.tasks.returned import ReturnedLuns
from agent.host.loops import Host
from agent.host.readers.source import Source
from agent.node import Node
from agent.reports.own_node.node_findings import own_findings
from agent.reports.used_names import refresh_names
from agent.web.listeners import Listeners
from agent.web.serving import MetricsService, PageService, PortService
from apply.cells.audit.repairs import RepairFacts
from apply.host.distribution import host_distribution
from apply.multipathd.socket_activation import ADDRESSES
from gossip.engine import Engine
from gossip.events import Publish
from gossip.join.server import JoinServer
from gossip.join.tokens import TokenStore
from gossip.recording.recorder import EngineOptions, Recording, initial_image, running_image
from gossip.runner import Runner, boottime_ms
from gossip.state import EngineIdentity
from gossip.wire.ed25519 import verify_signature
from gossip.wire.failures import LinkReport
from gossip.wire.keys import NodeKeys
from gossip.wire.sockets import check_file_limit
from gossip.wire.transport import Knocked, TransportEvent
from gossip.wire.zeromq import ZeroMQTransport
from store.codes.finding import Finding
from store.errors import PathmeshError
from store.health.cells import CellView
from store.health.storage_format import DELTA_ROW_SUFFIX, decode_stream
from store.health.streams import HealthStream
from store.kv import Records
from store.limits import limit
from store.replica.auth.members import MEMBER_PREFIX

MAX_QUERY_TIMEOUTS = 12
"""How many query timeouts may pass before a poll counts as late. A poll sends a handful of queries and tries each twice."""
GC_THRESHOLDS = (4_000, 0, 300)
"""Garbage collector thresholds, chosen to keep pauses short.

A collection blocks the event loop for up to a microsecond per object. The young generation is therefore kept small, and its
survivors are collected with the next run. A full collection happens only after some millions of allocations.
"""

log = structlog.get_logger("agent")


def run_daemon(settings: Settings) -> int:
    """Run the agent until SIGTERM or SIGINT and return the exit status. Raises PathmeshError if it cannot start."""
    use_one_heap()
    configure_logging(settings.log)
    forbid_core_dumps()
    host_distribution()  # fills its cache, so that the event loop need not read the file
    if settings.multipath.socket in ADDRESSES:
        lock_memory()
    gc.set_threshold(*GC_THRESHOLDS)
    uvloop.run(_main(settings))
    return 0


async def _main(settings: Settings) -> None:
    stopping = asyncio.Event()
    loop = asyncio.get_running_loop()
    for signum in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(signum, stopping.set)
    with contextlib.closing(Listeners(settings.api)) as listeners:
        while not stopping.is_set():
            await _serve(settings, listeners, stopping)
            gc.unfreeze()


async def _serve(settings: Settings, listeners: Listeners, stopping: asyncio.Event) -> None:
    """Run the agent until it must stop, or restart with new keys."""
    async with open_agent(settings, listeners) as (node, server, local_socket, page, health_writeback):
        ports = [service for service in (page, _metrics_service(node, listeners)) if service is not None]
        try:
            async with asyncio.TaskGroup() as group:
                tasks = [
                    group.create_task(node.runner.run(), name="gossip"),
                    group.create_task(node.host.run(), name="host"),
                    group.create_task(health_writeback.run(), name="health-keeper"),
                    group.create_task(node.departure.run(), name="departure"),
                    group.create_task(node.event_producer.run(), name="events"),
                    group.create_task(node.key_rotation.run(), name="keys"),
                    group.create_task(node.address.run(), name="address"),
                ]
                if node.alerts is not None:
                    tasks.append(group.create_task(node.alerts.run(), name="alerts"))
                serving = [group.create_task(server.serve(sockets=[local_socket]), name="api")]
                serving += [group.create_task(port.run(), name="web") for port in ports]
                gc.collect()
                gc.freeze()
                notify("READY=1")
                log.info("started", node=node.identity.name, cluster=node.identity.cluster_name, epoch=node.runner.engine.identity.epoch)
                stop_waiters = [group.create_task(event.wait()) for event in (stopping, node.key_rotation.restart_needed)]
                await asyncio.wait(stop_waiters, return_when=asyncio.FIRST_COMPLETED)
                if stopping.is_set():
                    notify("STOPPING=1")
                    listeners.close()
                log.info("stopping" if stopping.is_set() else "restarting with new keys")
                await announce_stop(node)
                node.dispatcher.flush()
                server.finish()
                for port in ports:
                    port.finish()
                for task in (*tasks, *stop_waiters):
                    task.cancel()
                await asyncio.wait(serving, timeout=3)
                for task in serving:
                    task.cancel()
        except* PathmeshError as errors:
            raise _first_error(errors) from None


async def announce_stop(node: Node) -> None:
    """Tell the peers about an orderly stop if they would take the silence for an error. Any other stop is not delayed."""
    name = node.identity.name
    luns: list[CellView] = [*node.view.maps(name).cells.values(), *node.view.namespaces(name).values()]
    if any(map(is_used_without_path, luns)):
        await node.host.publisher.announce_stop()


def _metrics_service(node: Node, listeners: Listeners) -> PortService | None:
    if node.settings.metrics.listen is None:
        return None
    return MetricsService(node.settings.metrics.listen, listeners.metrics, node)


class RunningAgent(NamedTuple):
    """The components of a running agent. `page` is None if no web page is served."""

    node: Node
    server: LocalServer
    local_socket: socket.socket
    page: PageService | None
    health_writeback: HealthWriteback


@contextlib.asynccontextmanager
async def open_agent(settings: Settings, listeners: Listeners | None = None) -> AsyncIterator[RunningAgent]:
    """Open all components in order, and close them in reverse order on exit. `listeners` that are passed in stay open."""
    async with contextlib.AsyncExitStack() as stack:
        state = await open_state(settings)
        stack.push_async_callback(state.database.close)
        await state.database.preallocate_wal()
        events = EventLog(state.database)
        await events.open()
        stack.push_async_callback(events.close)
        stop_event_stack = stack.enter_context(contextlib.ExitStack())  # an event after `agent-stopped` would look like a crash
        check_file_limit(len(state.watermark_file.watermark.members))

        records = await stack.enter_async_context(open_records(state.database))
        builder = _NodeBuilder(settings, state, records, stack)
        view = await builder.open_view()
        listeners = listeners or stack.enter_context(contextlib.closing(Listeners(settings.api)))
        local_socket = stack.enter_context(listeners.local())
        node = builder.build_node(view, events)
        health_writeback = HealthWriteback(state.database, node.runner.engine)
        _subscribe(node, health_writeback, state.watermark_file)
        if settings.alerts.enabled:
            node = await _with_alerts(node, records.deferred)
        else:
            node.event_producer.after_comparison.append(node.problems.watch)
            node.event_producer.is_listener_behind = node.problems.is_watch_behind
        server, page = _build_servers(node, listeners)

        node.event_producer.on_start()
        await events.save()
        stop_event_stack.callback(node.event_producer.on_stop)
        for notice in state.notices:
            node.event_producer.on_alarm(notice)
        await stack.enter_async_context(node.incidents.recording())
        state.database.is_in_service = True
        yield RunningAgent(node, server, local_socket, page, health_writeback)


class _NodeBuilder:
    """Builder of a `Node`, from the engine upwards. Each step registers its cleanup on `stack`, so the order of the steps matters.

    The recording and the transport call back into the runner, and the runner into the node, although those are built later. No
    callback can run too early, because `build_node` does not yield to the event loop.
    """

    _runner: Runner
    _node: Node

    def __init__(self, settings: Settings, state: OpenedState, records: NodeRecords, stack: contextlib.AsyncExitStack) -> None:
        self._settings = settings
        self._state = state
        self._stack = stack
        self._alarms = Alarms()
        for notice in state.notices:  # logged before any socket is bound: if that fails, the next start does not repeat them
            self._alarms.raise_alarm(notice)
        self._records = records
        self._applied_clock = AppliedClock(records.durable, state.watermark_file)
        self._engine, self._recording = _build_engine(settings, state, lambda: self._runner.writing_checkpoint)
        self._skew = ClockSkew(self._engine)
        watermark = state.watermark_file.watermark
        self._own_address = OwnAddress(settings.gossip, watermark.own_endpoint, has_peers=bool(watermark.others))
        # Registered early, so that it runs after the other cleanups, when nothing is written any more.
        stack.push_async_callback(lambda: state.watermark_file.close(self._own_counter()))

    async def open_view(self) -> ClusterView:
        """Create the cluster view and load its stored timers."""
        view = ClusterView(self._engine, self._skew.offsets)
        await self._stack.enter_async_context(view.expiry_timers.persisted(self._records.deferred))
        await self._stack.enter_async_context(view.matrix.state_times.persisted(self._records.deferred))
        await self._stack.enter_async_context(view.san_watch.persisted(self._records.deferred))
        return view

    def build_node(self, view: ClusterView, events: EventLog) -> Node:
        """Bind the peer sockets and create all other components."""
        settings, state, engine = self._settings, self._state, self._engine
        transport = self._open_transport()
        dispatcher = ChangeDispatcher(lambda key: engine.replica.registers.in_conflict(key), state.identity.name)
        self._stack.callback(dispatcher.flush)
        runner = self._runner = self._open_runner(transport, dispatcher)
        view.connection_failures = lambda: explain_failures(
            state.identity.name, runner.connection_failures.by_node, engine.failure_detector.status
        )
        writer = EditWriter(
            engine,
            runner,
            view,
            lambda: self._node.host.portals.cached(),
            lambda: refresh_names(self._node),
            state.database.pending.hang_error,
        )
        problems = Problems(view, writer.hosts, lambda: own_findings(self._node), problem_sources())
        repairs = RepairReader(problems, writer, engine, self._records.deferred, self._skew.offsets)
        host = Host(
            settings,
            events=events,
            records=self._records,
            applied_clock=self._applied_clock,
            view=view,
            runner=runner,
            clock_skew=self._skew,
            readers=(*SOURCES, Source(RepairFacts, lambda _: repairs, READ_SECONDS)),
        )
        host.tasks.cleanup = TaskCleanup(engine, view, writer).run
        departure = Departure(engine, runner, writer, host, state.database, done=DEPARTED_META_KEY in state.meta)
        removals = MemberRemoval(engine, writer)
        key_rotation = KeyRotation(engine, writer, removals, state.identity, state.keys, settings.node)
        self._restrict_writes(key_rotation)
        members = self._open_member_admin(writer, view)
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
            event_producer=EventProducer(engine, view, events, members.status_of, [TaskEvents(view)]),
            incidents=IncidentRecorder(problems, events, Archive(settings.node.state_dir), state.database.pending),
            logins=Logins(settings.web.listen, state.identity.actor.hex()[:8], public_url=settings.web.public_url),
            removals=removals,
            key_rotation=key_rotation,
            own_address=self._own_address,
            address=AddressUpdater(runner, writer, self._own_address),
            dispatcher=dispatcher,
        )
        return self._node

    def _open_transport(self) -> ZeroMQTransport:
        def on_event(event: TransportEvent) -> None:
            self._runner.dispatch(event)

        def on_refused(key: str) -> None:
            if self._engine.is_retired_key(key):
                on_event(Knocked(key))

        def on_failure(key: str, report: LinkReport) -> None:
            self._runner.connection_failures.record(key, report, boottime_ms())

        # A copy must not answer with the node's key. If it got the original's address, the original would take itself for the copy.
        keys = NodeKeys.generate() if self._state.is_copy else self._state.keys
        transport = ZeroMQTransport(
            keys, self._settings.gossip.listen, self._engine.allowed, on_event, on_refused=on_refused, on_failure=on_failure
        )
        self._stack.callback(transport.close)
        self._own_address.bound["gossip.listen"] = transport.endpoint
        return transport

    def _open_runner(self, transport: ZeroMQTransport, dispatcher: ChangeDispatcher) -> Runner:
        def on_alarm(alarm: Finding) -> None:
            dispatcher.flush()
            self._alarms.raise_alarm(alarm)
            self._node.event_producer.on_alarm(alarm)

        watermark = self._state.watermark_file
        runner = Runner(
            self._engine,
            transport,
            WatermarkedLog(self._state.database, watermark, self._applied_clock),
            published=dispatcher.publish,
            alarmed=on_alarm,
            recording=self._recording,
            reserved=lambda: watermark.watermark.ceiling > self._own_counter(),
        )
        self._stack.push_async_callback(runner.stop)
        return runner

    def _restrict_writes(self, key_rotation: KeyRotation) -> None:
        """Make a copy read-only and withdraw it from the cluster. Other nodes refuse writes only during a key rotation."""
        state, runner = self._state, self._runner
        runner.refusal = copy_refusal(self._settings, state) if state.is_copy else key_rotation.write_error
        if state.is_copy:
            runner.withdraw()
        if is_original_running(state):
            self._stack.callback(asyncio.create_task(announce_clone(self._engine, state.keys)).cancel)

    def _open_member_admin(self, writer: EditWriter, view: ClusterView) -> MemberAdmin:
        state, gossip = self._state, self._settings.gossip
        members = MemberAdmin(self._engine, writer, view, TokenStore(self._records.durable), state.identity, self._own_address)
        server = JoinServer(gossip.join_listen, state.keys, members.sponsor)
        self._stack.push_async_callback(server.close)
        self._own_address.bound["gossip.join_listen"] = server.endpoint
        members.join_key = state.keys.join_public
        return members

    def _own_counter(self) -> int:
        return self._engine.replica.registers.clock.get(self._state.identity.actor, 0)


def problem_sources() -> list[ProblemSource]:
    """Return the features' sources of problems for one agent. Every interface shows what they find."""
    return [AuditProblems(), DoubleMounts(), san_problems, task_problems, ReturnedLuns(), needed_names]


def _build_engine(settings: Settings, state: OpenedState, writing_checkpoint: Callable[[], bool]) -> tuple[Engine, Recording]:
    """Create the engine and the recording of its events. No image of the engine is taken while `writing_checkpoint()`."""
    rng, now_ms, streams = random.Random(secrets.randbits(64)), boottime_ms(), _decode_streams(state.streams)
    snapshot_within_ms = 2 * settings.multipath.poll_interval_ms + MAX_QUERY_TIMEOUTS * settings.multipath.query_timeout_ms
    options = EngineOptions(settings.gossip.pull_interval_ms, snapshot_within_ms)
    recording = Recording(limit("recording_bytes"), lambda at: None if writing_checkpoint() else running_image(engine, rng, at, options))
    own, sign, nonce = state.identity, recording.wrap_signer(state.keys.sign), secrets.token_bytes(16)
    identity = EngineIdentity(own.name, own.actor, state.epoch, nonce, sign, verify_signature, own.bootstrap, state.restored)
    recording.start_segment(initial_image(identity, state.replica, streams, rng, now_ms, options))
    engine = Engine(identity, state.replica, streams, rng, now_ms, pull_ms=options.pull_ms, snapshot_within_ms=snapshot_within_ms)
    return engine, recording


def _subscribe(node: Node, health_writeback: HealthWriteback, watermark: WatermarkFile) -> None:
    """Register the listeners for the engine's changes."""

    def update_watermark(change: Publish) -> None:
        replica = node.runner.engine.replica
        if change.settled:
            watermark.mark_caught_up(replica.registers.clock, replica.was_admitted)
        if change.settled or any(key.startswith(MEMBER_PREFIX) for key in change.keys):
            watermark.update_members(replica.registry.active)

    node.event_producer.after_comparison.append(node.host.publisher.follow_snapshot)
    node.event_producer.after_comparison.append(lambda: node.view.replication_lag.update(boottime_ms()))
    node.event_producer.after_comparison.append(node.incidents.observe)
    node.dispatcher.immediate += [node.view.on_change, lambda _: node.events.wake_followers()]
    listeners = (node.host, health_writeback, node.clock_skew, node.departure, node.address, node.event_producer)
    node.dispatcher.deferred += [*(listener.on_change for listener in listeners), update_watermark]


async def _with_alerts(node: Node, records: Records) -> Node:
    from agent.features.alerts.loop import Alerts  # imported lazily, because it loads mail and HTTP clients

    alerts = Alerts(
        node.settings.alerts,
        node.identity,
        problems=node.problems,
        engine=node.runner.engine,
        records=records,
        clock_offsets=node.clock_skew.offsets,
        publish=node.host.set_extra_health,
    )
    await alerts.open()
    node.dispatcher.deferred.append(alerts.on_change)
    return dataclasses.replace(node, alerts=alerts)


def _build_servers(node: Node, listeners: Listeners) -> tuple[LocalServer, PageService | None]:
    """Create the server of the API, and that of the web page if it is enabled."""
    api, logins = make_app(node), node.logins
    server = make_server(api, node.events.end_streams, protocol=make_local_protocol(node.settings.api.admin_group))
    if logins.listen is None:
        return server, None
    from agent.web.app import WebApp
    from agent.web.page import page_files

    return server, PageService(logins.listen, listeners.page, logins, WebApp(logins, api, page_files()), node.events.end_streams)


def _counters(engine: Engine, transport: ZeroMQTransport, events: EventLog) -> dict[str, int]:
    of_transport = {f"transport_{name}": value for name, value in dataclasses.asdict(transport.counters).items()}
    return {**engine.counters, **of_transport, "events_dropped": events.unsaved}


def _first_error(errors: BaseExceptionGroup[PathmeshError]) -> PathmeshError:
    """Return the first error of a possibly nested exception group."""
    error: BaseException = errors
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    assert isinstance(error, PathmeshError)
    return error


def _decode_streams(rows: dict[str, bytes]) -> dict[str, HealthStream]:
    """Decode the peer health that was stored at the last shutdown. Unreadable rows are dropped and later pulled again."""
    streams = {}
    for node in [name for name in rows if not name.endswith(DELTA_ROW_SUFFIX)]:
        try:
            streams[node] = decode_stream(rows[node], boottime_ms(), rows.get(node + DELTA_ROW_SUFFIX))
        except ValueError as error:
            log.warning("ignored an unreadable stored health report", node=node, why=str(error))
    return streams
