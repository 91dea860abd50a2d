"""The agent's process: opens everything, runs it in one task group, closes it in order.

Order of a start: what is on the disk (see `agent.statedir.recovery`: the database is locked, the boot epoch durable before
anything is sent),
the local socket and the peer sockets (so that an occupied one stops the start before the cluster hears of it), then the loops. SIGTERM and
SIGINT end the loops, then the commit in flight, then the guard file gets its exact numbers, then the sockets and the database are closed.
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
from agent.api.connections import local_protocol
from agent.api.server import LocalServer, make_server
from agent.change_dispatcher import News
from agent.edits.history.log import History
from agent.edits.writer import Writer
from agent.events.alarms import Alarms
from agent.events.log import EventLog
from agent.events.producer import EventSources
from agent.listeners import Listeners
from agent.loops.host import Host
from agent.membership.address import OwnAddress
from agent.membership.feature_level import Levels
from agent.membership.key_rotation import Rekeying
from agent.membership.leave import META, Departure
from agent.membership.members import Members
from agent.membership.removal import Endings
from agent.membership.restored_copy import announce, copy_refusal, original_runs
from agent.node import Node
from agent.settings.file import Settings
from agent.statedir.applied_clock import AppliedClock
from agent.statedir.bootstrap import advertised
from agent.statedir.health_writeback import HealthKeeper
from agent.statedir.recovery import open_state
from agent.statedir.watermarked_log import GuardedLog
from agent.systemd import configure, forbid_core_dumps, notify
from agent.view.clock_skew import ClockSkew
from agent.view.cluster_view import Picture
from agent.web.serving import PageService, PortService
from gossip.engine import Engine
from gossip.events import Alarm, Publish
from gossip.join.server import JoinServer
from gossip.join.tokens import TokenBook
from gossip.recording.recorder import Options, Recording, image_of, take_image
from gossip.runner import Runner, boottime_ms
from gossip.state import Identity
from gossip.wire.keys import verify
from gossip.wire.sockets import check_file_limit
from gossip.wire.transport import Knocked, TransportEvent
from gossip.wire.zeromq import ZeroMQTransport
from store.database.sqlite import DatabaseRecords
from store.errors import PathmeshError
from store.health.storage_format import SINCE, decode_stream
from store.health.streams import HealthStream
from store.limits import limit
from store.replica.auth.members import MEMBER_PREFIX

UNANSWERED_QUESTIONS = 12
"""A poll asks a handful of questions, each twice: so many time-outs may pass before it is late."""
COLLECTOR = (4_000, 0, 300)
"""Its thresholds. The loop stands still while it looks, up to a microsecond for each object: so it looks at few young ones at a time,
at what that leaves with the next of them, and at all only after some millions were made.
"""

log = structlog.get_logger("agent")


def run(settings: Settings) -> int:
    """Run the agent until SIGTERM or SIGINT; returns the exit status. PathmeshError for what keeps it from starting."""
    configure(settings.log)
    forbid_core_dumps()
    gc.set_threshold(*COLLECTOR)
    uvloop.run(_main(settings))
    return 0


async def _main(settings: Settings) -> None:
    stopping = asyncio.Event()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stopping.set)
    with contextlib.closing(Listeners(settings.api)) as listeners:
        while not stopping.is_set():
            await _serve(settings, listeners, stopping)
            gc.unfreeze()


async def _serve(settings: Settings, listeners: Listeners, stopping: asyncio.Event) -> None:
    """Until the agent is to stop, or to go on with new keys."""
    async with opened(settings, listeners) as (node, server, local_socket, page, keeper):
        ports = [each for each in (page, _metrics(node, listeners)) if each is not None]
        try:
            async with asyncio.TaskGroup() as group:
                tasks = [
                    group.create_task(node.runner.run(), name="gossip"),
                    group.create_task(node.host.run(), name="host"),
                    group.create_task(keeper.run(), name="health-keeper"),
                    group.create_task(node.departure.run(), name="departure"),
                    group.create_task(node.sources.run(), name="events"),
                    group.create_task(node.keys.run(), name="keys"),
                    group.create_task(node.address.run(), name="address"),
                ]
                if node.alerts is not None:
                    tasks.append(group.create_task(node.alerts.run(), name="alerts"))
                serving = [group.create_task(server.serve(sockets=[local_socket]), name="api")]
                serving += [group.create_task(port.run(), name="web") for port in ports]
                gc.collect()
                gc.freeze()
                notify("READY=1")
                log.info("started", node=node.birth.name, cluster=node.birth.cluster_name, epoch=node.runner.engine.identity.epoch)
                ends = [group.create_task(event.wait()) for event in (stopping, node.keys.renewed)]
                await asyncio.wait(ends, return_when=asyncio.FIRST_COMPLETED)
                if stopping.is_set():
                    notify("STOPPING=1")
                    listeners.close()
                log.info("stopping" if stopping.is_set() else "starting again with new keys")
                node.news.tell()
                server.finish()
                for port in ports:
                    port.finish()
                for task in (*tasks, *ends):
                    task.cancel()
                await asyncio.wait(serving, timeout=3)
                for task in serving:
                    task.cancel()
        except* PathmeshError as faults:
            raise _first(faults) from None


def _metrics(node: Node, listeners: Listeners) -> PortService | None:
    if node.settings.metrics.listen is None:
        return None
    from agent.web.metrics_port import MetricsService

    return MetricsService(node.settings.metrics.listen, listeners.metrics, node)


class RunningAgent(NamedTuple):
    """What runs in the agent's process. `page` is None where no web page is served."""

    node: Node
    server: LocalServer
    local_socket: socket.socket
    page: PageService | None
    keeper: HealthKeeper


@contextlib.asynccontextmanager
async def opened(settings: Settings, listeners: Listeners | None = None) -> AsyncIterator[RunningAgent]:
    """Everything open, in order; closed in the opposite order. `listeners` that are given stay open."""
    async with contextlib.AsyncExitStack() as stack:
        state = await open_state(settings)
        birth, keys, database, guard = state.birth, state.keys, state.database, state.keeper
        stack.push_async_callback(database.close)
        await database.make_room()
        events = EventLog(database)
        await events.open()
        stack.push_async_callback(events.close)
        last_words = stack.enter_context(contextlib.ExitStack())  # an event after `agent-stopped` would read as a crash
        check_file_limit(len(guard.guard.members))

        chance, now_ms, streams = random.Random(secrets.randbits(64)), boottime_ms(), _streams(state.streams)
        options = Options(
            settings.gossip.pull_interval_ms,
            2 * settings.multipath.poll_interval_ms + UNANSWERED_QUESTIONS * settings.multipath.query_timeout_ms,
        )
        recording = Recording(limit("recording_bytes"), lambda at_ms: None if runner.rebasing else image_of(engine, chance, at_ms, options))
        sign, nonce = recording.signing(keys.sign), secrets.token_bytes(16)
        identity = Identity(birth.name, birth.actor, state.epoch, nonce, sign, verify, birth.bootstrap, state.restored)
        recording.begin(take_image(identity, state.replica, streams, chance, now_ms, options))
        engine = Engine(
            identity, state.replica, streams, chance, now_ms, pull_ms=options.pull_ms, snapshot_within_ms=options.snapshot_within_ms
        )
        # Pushed first, so done last of what follows: once nothing is written any more.
        stack.push_async_callback(lambda: guard.close(engine.replica.fold.clock.get(birth.actor, 0)))
        alarms, skew = Alarms(), ClockSkew(engine)
        picture = Picture(engine, skew.known)
        await stack.enter_async_context(picture.terms.kept(DatabaseRecords(database)))
        await stack.enter_async_context(picture.times.kept(DatabaseRecords(database)))
        for notice in state.notices:
            alarms.raise_alarm(*notice)

        if listeners is None:
            listeners = stack.enter_context(contextlib.closing(Listeners(settings.api)))
        local_socket = stack.enter_context(listeners.local())

        def received(event: TransportEvent) -> None:
            runner.dispatch(event)

        def knocked(key: str) -> None:
            if engine.concerns(key):
                runner.dispatch(Knocked(key))

        transport = ZeroMQTransport(keys, settings.gossip.listen, engine.allowed, received, knocked=knocked)
        stack.callback(transport.close)
        records = DatabaseRecords(database)
        applied_clock = AppliedClock(records, guard)
        host = Host(settings, birth.name, records, applied_clock, picture, engine, skew.known)
        keeper = HealthKeeper(database, engine)
        news = asyncio.Event()

        def shown(change: Publish) -> None:
            picture.news(change)
            events.stir()

        def followed(change: Publish) -> None:
            host.news(change)
            keeper.news(change)
            skew.news(change)
            departure.news(change)
            address.news(change)
            sources.news(change)
            news.set()
            if change.settled:
                guard.settled(engine.replica.fold.clock, engine.replica.knows)
            if change.settled or any(key.startswith(MEMBER_PREFIX) for key in change.keys):
                guard.follow(engine.replica.registry.active)

        told = News(shown, followed, lambda key: engine.replica.fold.in_conflict(key), birth.name)
        stack.callback(told.tell)

        def alarmed(alarm: Alarm) -> None:
            told.tell()
            alarms.raise_alarm(alarm.code, alarm.message, alarm.hint)
            sources.alarmed(alarm)

        def reserved() -> bool:
            return guard.guard.ceiling > engine.replica.fold.clock.get(birth.actor, 0)

        guarded = GuardedLog(database, guard, applied_clock)
        runner = Runner(engine, transport, guarded, published=told.publish, alarmed=alarmed, recording=recording, reserved=reserved)
        stack.push_async_callback(runner.stop)
        host.attach(runner)
        writer = Writer(engine, runner, picture, host.portals.known)
        departure = Departure(engine, runner, writer, host, database, done=META in state.meta)
        endings = Endings(engine, writer)
        rekeying = Rekeying(engine, writer, endings, birth, keys, settings.node)
        runner.refusal = (lambda: copy_refusal(birth.name)) if state.copy else rekeying.refusal
        if state.copy:
            runner.withdraw()
        if original_runs(state):
            stack.callback(asyncio.create_task(announce(engine, keys)).cancel)
        address = OwnAddress(runner, writer, advertised(settings.gossip.listen, settings.gossip.advertise))
        members = Members(engine, writer, picture, TokenBook(records), birth)
        join_server = JoinServer(settings.gossip.join_listen, keys, members.sponsor)
        stack.push_async_callback(join_server.close)
        members.join_endpoint = advertised(settings.gossip.join_listen, settings.gossip.join_advertise)
        members.join_key = keys.join_public

        def counters() -> dict[str, int]:
            return {**engine.counters, **{f"transport_{name}": value for name, value in dataclasses.asdict(transport.counters).items()}}

        logins = Logins(settings.web.listen, birth.actor.hex()[:8])
        levels = Levels(engine, writer, picture)
        history, sources = History(engine, picture, writer, database), EventSources(engine, picture, events, members.standing)
        acting = (runner, picture, writer, host, members, alarms, departure, levels, skew)
        node = Node(settings, birth, *acting, counters, history, events, sources, logins, endings, rekeying, address, told)
        if settings.alerts.wanted:
            from agent.alerts.loop import Alerts  # with mail and HTTP clients, which other agents do without

            alerts = Alerts(node, records, news)
            await alerts.open()
            node = dataclasses.replace(node, alerts=alerts)
        api = make_app(node)
        server = make_server(api, events.end_streams, protocol=local_protocol(settings.api.admin_group))
        page = None
        if logins.listen is not None:
            from agent.web.app import WebApp
            from agent.web.page import page_files

            page = PageService(logins.listen, listeners.page, logins, WebApp(logins, api, page_files()), events.end_streams)
        sources.started()
        await events.save()
        last_words.callback(sources.stopped)
        for notice in state.notices:
            sources.alarmed(Alarm(notice.code, notice.message))
        yield RunningAgent(node, server, local_socket, page, keeper)


def _first(faults: BaseExceptionGroup[PathmeshError]) -> PathmeshError:
    """One of the errors of a group, which may hold further groups."""
    found: BaseException = faults
    while isinstance(found, BaseExceptionGroup):
        found = found.exceptions[0]
    assert isinstance(found, PathmeshError)
    return found


def _streams(rows: dict[str, bytes]) -> dict[str, HealthStream]:
    """The health of other nodes as it was when this one stopped; what cannot be read is asked for again."""
    streams = {}
    for node in [name for name in rows if not name.endswith(SINCE)]:
        try:
            streams[node] = decode_stream(rows[node], boottime_ms(), rows.get(node + SINCE))
        except ValueError as fault:
            log.warning("health row dropped", node=node, why=str(fault))
    return streams
