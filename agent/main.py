"""The entry point of the daemon, which opens all components and runs them in one task group. `agent.wiring` builds them.

Startup order:

1. The state directory (see `agent.base.statedir.recovery`). The database is locked and the boot epoch is durable before anything is sent.
2. The local socket and the peer sockets, so that an occupied address aborts the start before the cluster notices the node.
3. The loops.

On SIGTERM or SIGINT the loops stop first, and the commit in flight finishes. The exact counters are then written to the watermark
file. The sockets and the database are closed last.
"""

import asyncio
import contextlib
import encodings.cp1252
import encodings.utf_16  # noqa: F401  (these codecs and the library decode files, and an import after the start could hang)
import gc
import signal
import socket
from collections.abc import AsyncIterator
from typing import NamedTuple

import charset_normalizer  # noqa: F401
import structlog
import uvloop

from agent.api.app import make_app
from agent.api.connections import make_local_protocol
from agent.api.server import LocalServer, make_server
from agent.base.logs.setup import configure_logging
from agent.base.memory_lock import lock_memory, use_one_heap
from agent.base.runtime_files import unit_runtime_files
from agent.base.settings.schema import Settings
from agent.base.statedir.health_writeback import HealthWriteback
from agent.base.statedir.node_records import open_records
from agent.base.statedir.recovery import open_state
from agent.base.systemd import forbid_core_dumps, notify
from agent.cluster.diagnosis.last_outage import is_used_without_path
from agent.cluster.events.log import EventLog
from agent.node import Node
from agent.web.listeners import Listeners
from agent.web.serving import MetricsService, PageService, PortService
from agent.wiring.builder import NodeBuilder
from agent.wiring.subscriptions import subscribe, with_alerts
from apply.host.confinement.runner import remove_leftover_directories
from apply.host.distribution import host_distribution
from apply.multipathd.socket_activation import ADDRESSES
from gossip.wire.sockets import check_file_limit
from store.errors import PathmeshError
from store.health.cells import CellView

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
                node.crashes.record_stop()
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
        settings = settings.with_mode(state.mode)
        await state.database.preallocate_wal()
        events = EventLog(state.database)
        await events.open()
        stack.push_async_callback(events.close)
        stop_event_stack = stack.enter_context(contextlib.ExitStack())  # an event after `agent-stopped` would look like a crash
        check_file_limit(len(state.watermark_file.watermark.members))

        records = await stack.enter_async_context(open_records(state.database))
        runtime_files = unit_runtime_files()
        if runtime_files.directory is not None:
            remove_leftover_directories(runtime_files.directory)
        builder = NodeBuilder(settings, state, records, runtime_files, stack)
        view = await builder.open_view()
        listeners = listeners or stack.enter_context(contextlib.closing(Listeners(settings.api)))
        local_socket = stack.enter_context(listeners.local())
        node = builder.build_node(view, events)
        health_writeback = HealthWriteback(state.database, node.runner.engine)
        subscribe(node, health_writeback, state.watermark_file)
        if settings.alerts.enabled:
            node = await with_alerts(node, records.deferred)
        server, page = _build_servers(node, listeners)

        node.event_producer.on_start()
        await events.save()
        stop_event_stack.callback(node.event_producer.on_stop)
        for notice in state.notices:
            node.event_producer.on_alarm(notice)
        await stack.enter_async_context(node.incidents.recording())
        state.database.is_in_service = True
        node.crashes.record_start()
        yield RunningAgent(node, server, local_socket, page, health_writeback)


def _build_servers(node: Node, listeners: Listeners) -> tuple[LocalServer, PageService | None]:
    """Create the server of the API, and that of the web page if it is enabled."""
    api = make_app(node)
    logins = node.logins
    server = make_server(api, node.events.end_streams, protocol=make_local_protocol(node.settings.api.admin_group))
    if logins.listen is None:
        return server, None
    from agent.web.app import WebApp
    from agent.web.page import page_files

    app = WebApp(logins, api, page_files())
    return server, PageService(logins.listen, listeners.page, logins, app, node.events.end_streams, node.settings.api)


def _first_error(errors: BaseExceptionGroup[PathmeshError]) -> PathmeshError:
    """Return the first error of a possibly nested exception group."""
    error: BaseException = errors
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    assert isinstance(error, PathmeshError)
    return error
