"""The entry point of the daemon, which wires all components together and runs them in one task group.

Startup order:

1. The state directory (see `agent.statedir.recovery`). The database is locked and the boot epoch is durable before anything is sent.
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
from collections.abc import AsyncIterator
from typing import NamedTuple

import structlog
import uvloop

from agent.access.logins import Logins
from agent.api.app import make_app
from agent.api.connections import make_local_protocol
from agent.api.server import LocalServer, make_server
from agent.change_dispatcher import ChangeDispatcher
from agent.edits.history.log import EditHistory
from agent.edits.writer import EditWriter
from agent.events.alarms import Alarms
from agent.events.log import EventLog
from agent.events.producer import EventProducer
from agent.listeners import Listeners
from agent.loops.host import Host
from agent.membership.address import AddressUpdater
from agent.membership.feature_level import FeatureLevels
from agent.membership.key_rotation import KeyRotation
from agent.membership.leave import DEPARTED_META_KEY, Departure
from agent.membership.members import MemberAdmin
from agent.membership.removal import MemberRemoval
from agent.membership.restored_copy import announce_clone, is_original_running, restored_copy_error
from agent.node import Node
from agent.settings.schema import Settings
from agent.statedir.applied_clock import AppliedClock
from agent.statedir.bootstrap import advertised_endpoint
from agent.statedir.health_writeback import HealthWriteback
from agent.statedir.recovery import open_state
from agent.statedir.watermarked_log import WatermarkedLog
from agent.systemd import configure_logging, forbid_core_dumps, notify
from agent.view.clock_skew import ClockSkew
from agent.view.cluster_view import ClusterView
from agent.web.serving import MetricsService, PageService, PortService
from gossip.engine import Engine
from gossip.events import Publish
from gossip.join.server import JoinServer
from gossip.join.tokens import TokenStore
from gossip.recording.recorder import EngineOptions, Recording, initial_image, running_image
from gossip.runner import Runner, boottime_ms
from gossip.state import EngineIdentity
from gossip.wire.ed25519 import verify_signature
from gossip.wire.sockets import check_file_limit
from gossip.wire.transport import Knocked, TransportEvent
from gossip.wire.zeromq import ZeroMQTransport
from store.codes.finding import Finding
from store.database.sqlite import DatabaseRecords
from store.errors import PathmeshError
from store.health.storage_format import DELTA_ROW_SUFFIX, decode_stream
from store.health.streams import HealthStream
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
    configure_logging(settings.log)
    forbid_core_dumps()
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
                log.info("stopping" if stopping.is_set() else "starting again with new keys")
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
        node_identity, keys, database, watermark = state.identity, state.keys, state.database, state.watermark_file
        stack.push_async_callback(database.close)
        await database.preallocate_wal()
        events = EventLog(database)
        await events.open()
        stack.push_async_callback(events.close)
        stop_event_stack = stack.enter_context(contextlib.ExitStack())  # an event after `agent-stopped` would look like a crash
        check_file_limit(len(watermark.watermark.members))

        rng, now_ms, streams = random.Random(secrets.randbits(64)), boottime_ms(), _decode_streams(state.streams)
        options = EngineOptions(
            settings.gossip.pull_interval_ms,
            2 * settings.multipath.poll_interval_ms + MAX_QUERY_TIMEOUTS * settings.multipath.query_timeout_ms,
        )
        recording = Recording(
            limit("recording_bytes"), lambda at_ms: None if runner.writing_checkpoint else running_image(engine, rng, at_ms, options)
        )
        sign, nonce = recording.wrap_signer(keys.sign), secrets.token_bytes(16)
        identity = EngineIdentity(
            node_identity.name, node_identity.actor, state.epoch, nonce, sign, verify_signature, node_identity.bootstrap, state.restored
        )
        recording.start_segment(initial_image(identity, state.replica, streams, rng, now_ms, options))
        engine = Engine(
            identity, state.replica, streams, rng, now_ms, pull_ms=options.pull_ms, snapshot_within_ms=options.snapshot_within_ms
        )
        # Registered early, so that it runs after the cleanups below, when nothing is written any more.
        stack.push_async_callback(lambda: watermark.close(engine.replica.registers.clock.get(node_identity.actor, 0)))
        alarms, skew = Alarms(), ClockSkew(engine)
        view = ClusterView(engine, skew.offsets)
        await stack.enter_async_context(view.expiry_timers.persisted(DatabaseRecords(database)))
        await stack.enter_async_context(view.state_times.persisted(DatabaseRecords(database)))
        for notice in state.notices:
            alarms.raise_alarm(notice)

        if listeners is None:
            listeners = stack.enter_context(contextlib.closing(Listeners(settings.api)))
        local_socket = stack.enter_context(listeners.local())

        def on_transport_event(event: TransportEvent) -> None:
            runner.dispatch(event)

        def on_knock(key: str) -> None:
            if engine.is_retired_key(key):
                runner.dispatch(Knocked(key))

        transport = ZeroMQTransport(keys, settings.gossip.listen, engine.allowed, on_transport_event, on_refused=on_knock)
        stack.callback(transport.close)
        records = DatabaseRecords(database)
        applied_clock = AppliedClock(records, watermark)
        host = Host(settings, node_identity.name, records, applied_clock, view, engine, skew.offsets)
        health_writeback = HealthWriteback(database, engine)
        changed = asyncio.Event()

        def notify_immediate(change: Publish) -> None:
            view.on_change(change)
            events.wake_followers()

        def notify_deferred(change: Publish) -> None:
            host.on_change(change)
            health_writeback.on_change(change)
            skew.on_change(change)
            departure.on_change(change)
            address.on_change(change)
            event_producer.on_change(change)
            changed.set()
            if change.settled:
                watermark.mark_caught_up(engine.replica.registers.clock, engine.replica.was_admitted)
            if change.settled or any(key.startswith(MEMBER_PREFIX) for key in change.keys):
                watermark.update_members(engine.replica.registry.active)

        dispatcher = ChangeDispatcher(
            notify_immediate, notify_deferred, lambda key: engine.replica.registers.in_conflict(key), node_identity.name
        )
        stack.callback(dispatcher.flush)

        def on_alarm(alarm: Finding) -> None:
            dispatcher.flush()
            alarms.raise_alarm(alarm)
            event_producer.on_alarm(alarm)

        def has_reserved_counter() -> bool:
            return watermark.watermark.ceiling > engine.replica.registers.clock.get(node_identity.actor, 0)

        watermarked_log = WatermarkedLog(database, watermark, applied_clock)
        runner = Runner(
            engine,
            transport,
            watermarked_log,
            published=dispatcher.publish,
            alarmed=on_alarm,
            recording=recording,
            reserved=has_reserved_counter,
        )
        stack.push_async_callback(runner.stop)
        host.attach(runner)
        writer = EditWriter(engine, runner, view, host.portals.cached)
        departure = Departure(engine, runner, writer, host, database, done=DEPARTED_META_KEY in state.meta)
        removals = MemberRemoval(engine, writer)
        key_rotation = KeyRotation(engine, writer, removals, node_identity, keys, settings.node)
        runner.refusal = (lambda: restored_copy_error(node_identity.name)) if state.is_copy else key_rotation.write_error
        if state.is_copy:
            runner.withdraw()
        if is_original_running(state):
            stack.callback(asyncio.create_task(announce_clone(engine, keys)).cancel)
        address = AddressUpdater(runner, writer, advertised_endpoint(settings.gossip.listen, settings.gossip.advertise))
        members = MemberAdmin(engine, writer, view, TokenStore(records), node_identity)
        join_server = JoinServer(settings.gossip.join_listen, keys, members.sponsor)
        stack.push_async_callback(join_server.close)
        members.join_endpoint = advertised_endpoint(settings.gossip.join_listen, settings.gossip.join_advertise)
        members.join_key = keys.join_public

        def counters() -> dict[str, int]:
            return {**engine.counters, **{f"transport_{name}": value for name, value in dataclasses.asdict(transport.counters).items()}}

        logins = Logins(settings.web.listen, node_identity.actor.hex()[:8])
        levels = FeatureLevels(engine, writer, view)
        history, event_producer = EditHistory(engine, view, writer, database), EventProducer(engine, view, events, members.status_of)
        components = (runner, view, writer, host, members, alarms, departure, levels, skew)
        node = Node(
            settings,
            node_identity,
            *components,
            counters,
            history,
            events,
            event_producer,
            logins,
            removals,
            key_rotation,
            address,
            dispatcher,
        )
        if settings.alerts.enabled:
            from agent.alerts.loop import Alerts  # imported lazily, because it loads mail and HTTP clients

            alerts = Alerts(node, records, changed)
            await alerts.open()
            node = dataclasses.replace(node, alerts=alerts)
        api = make_app(node)
        server = make_server(api, events.end_streams, protocol=make_local_protocol(settings.api.admin_group))
        page = None
        if logins.listen is not None:
            from agent.web.app import WebApp
            from agent.web.page import page_files

            page = PageService(logins.listen, listeners.page, logins, WebApp(logins, api, page_files()), events.end_streams)
        event_producer.on_start()
        await events.save()
        stop_event_stack.callback(event_producer.on_stop)
        for notice in state.notices:
            event_producer.on_alarm(notice)
        yield RunningAgent(node, server, local_socket, page, health_writeback)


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
            log.warning("health row dropped", node=node, why=str(error))
    return streams
