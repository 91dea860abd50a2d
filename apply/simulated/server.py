"""The simulated daemon's socket server: wire protocol, limits, and creation and cleanup of the socket and program files.

Requests and replies use the same framing: a native size_t with the length of the text, including its final NUL, followed by the
text. A connection can carry any number of commands. An invalid length closes the connection without a reply. An incomplete request
gets the reply `timeout` after four seconds.
"""

import asyncio
import errno
import logging
import os
import socket as sockets
import struct
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from pathlib import Path

from apply.simulated.commands import NO_REPLY, execute_command
from apply.simulated.multipathd import SimulatedDaemon
from apply.simulated.tree.host import HostTree
from store.codes.node_lifecycle import SIMULATED_PROGRAM, SIMULATED_SOCKET, SOCKET_IN_USE
from store.errors import UnavailableError

MAX_REQUEST_BYTES = 512
REQUEST_SECONDS = 4.0
"""The timeout for receiving a request after its first byte, and for the client to read a reply."""
RECONFIGURE_SECONDS = 0.005
"""The delay before a reconfigure pass. It lets rapid requests share one pass, and lets clients observe that the pass is asynchronous."""

PLACEHOLDER_PROGRAM = "#!/bin/sh\n# Stand-in for multipathd, made by `pathmesh simulate-host`; it is removed when that stops.\nexit 1\n"

_LENGTH = struct.Struct("@N")
_CREDENTIALS = struct.Struct("@3i")

log = logging.getLogger(__name__)

PeerUid = Callable[[sockets.socket], int]


def peer_uid(connection: sockets.socket) -> int:
    """Return the peer's user ID as the kernel reports it (unix(7), SO_PEERCRED)."""
    raw = connection.getsockopt(sockets.SOL_SOCKET, sockets.SO_PEERCRED, _CREDENTIALS.size)
    _, uid, _ = _CREDENTIALS.unpack(raw)
    return int(uid)


async def serve_simulated_host(
    socket: str,
    etc_dir: Path,
    luns: Path,
    program: Path | None,
    *,
    ready: Callable[[], None] | None = None,
    clock: Callable[[], float] | None = None,
    uid_of: PeerUid = peer_uid,
) -> None:
    """Run the simulated daemon until cancelled.

    `socket` is a path, or an abstract name with the prefix `@`. `program` is the file whose presence indicates that multipath-tools
    is installed. Like the socket file, it is created at startup and removed on a clean stop. `ready` is called once connections are
    accepted. `clock` returns seconds for countdowns and defaults to the event loop's clock.

    Raises `UsageError` for an invalid LUN file. Raises `UnavailableError` if the socket is in use, or if the directory or the
    program file is unusable.
    """
    loop = asyncio.get_running_loop()
    daemon = SimulatedDaemon(etc_dir, luns, clock or loop.time)
    listener = _listen(socket)
    try:
        _write_pid(socket)
        _make_program(program)
    except UnavailableError:
        _close(listener, socket)
        raise
    host = _Server(daemon, uid_of, None if socket.startswith("@") else socket)
    try:
        async with host.accepting(listener):
            if ready:
                ready()
            await loop.create_future()
    finally:
        _close(listener, socket)
        if program:
            program.unlink(missing_ok=True)


class _Server:
    """The connections of one daemon and its pending reconfigure pass."""

    def __init__(self, daemon: SimulatedDaemon, uid_of: PeerUid, socket_file: str | None) -> None:
        self._daemon = daemon
        self._tree = HostTree(Path(f"{socket_file}.host")) if socket_file else None
        self._uid_of = uid_of
        self._tasks: set[asyncio.Task[None]] = set()
        self._reconfigure_timer: asyncio.TimerHandle | None = None
        self._update_tree()

    @asynccontextmanager
    async def accepting(self, listener: sockets.socket) -> AsyncIterator[None]:
        server = await asyncio.start_unix_server(self._on_connect, sock=listener, limit=MAX_REQUEST_BYTES * 2)
        try:
            yield
        finally:
            server.close()
            if self._reconfigure_timer:
                self._reconfigure_timer.cancel()
            for task in self._tasks:
                task.cancel()
            await asyncio.gather(*self._tasks, return_exceptions=True)

    def _on_connect(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.ensure_future(self._handle_connection(reader, writer))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _handle_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            # The user that runs the simulator counts as root, so that demos and tests do not need real root privileges.
            root = self._uid_of(writer.get_extra_info("socket")) in (0, os.geteuid())
            while (command := await self._read_request(reader, writer)) is not None:
                reply = execute_command(self._daemon, command, root=root)
                self._update_tree()
                self._schedule_reconfigure()
                if reply != NO_REPLY:
                    await self._send_reply(writer, reply)
        except OSError:  # the peer has disconnected, or is not reading its reply
            writer.transport.abort()
        except asyncio.CancelledError:
            writer.transport.abort()
            raise
        finally:
            writer.close()
            with suppress(OSError):
                await writer.wait_closed()

    async def _read_request(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> str | None:
        """Read the next command. Return None at the end of the connection or after an invalid request."""
        first = await reader.read(1)
        if not first:
            return None
        try:
            async with asyncio.timeout(REQUEST_SECONDS):
                length = _LENGTH.unpack(first + await reader.readexactly(_LENGTH.size - 1))[0]
                if not 0 < length <= MAX_REQUEST_BYTES:
                    return None
                body = await reader.readexactly(length)
        except asyncio.IncompleteReadError:
            return None
        except TimeoutError:
            await self._send_reply(writer, "timeout\n")
            return None
        return body.split(b"\0", 1)[0].decode("utf-8", "surrogateescape")

    async def _send_reply(self, writer: asyncio.StreamWriter, text: str) -> None:
        body = text.encode("utf-8", "surrogateescape") + b"\0"
        writer.write(_LENGTH.pack(len(body)) + body)
        async with asyncio.timeout(REQUEST_SECONDS):
            await writer.drain()

    def _schedule_reconfigure(self) -> None:
        if self._daemon.reconfiguring and self._reconfigure_timer is None:
            self._reconfigure_timer = asyncio.get_running_loop().call_later(RECONFIGURE_SECONDS, self._configure)

    def _configure(self) -> None:
        self._reconfigure_timer = None
        try:
            self._daemon.configure()
        except OSError as error:
            log.error("reconfigure failed: %s", error)
        self._update_tree()

    def _update_tree(self) -> None:
        if self._tree is not None:
            self._tree.update(self._daemon)


def _listen(address: str) -> sockets.socket:
    """Return a listening socket. A stale socket file is replaced."""
    name = f"\0{address[1:]}" if address.startswith("@") else address
    listener = sockets.socket(sockets.AF_UNIX, sockets.SOCK_STREAM)
    try:
        if not address.startswith("@"):
            _clear_stale(address)
        listener.bind(name)
        if not address.startswith("@"):
            # Any user may connect, as with the real daemon's abstract socket. Permissions are checked per command.
            Path(address).chmod(0o666)
        listener.listen(128)
    except UnavailableError:
        listener.close()
        raise
    except OSError as error:
        listener.close()
        if error.errno == errno.EADDRINUSE:
            raise _in_use_error(address) from None
        raise UnavailableError(f"{address}: {error.strerror or error}", code=SIMULATED_SOCKET) from None
    listener.setblocking(False)
    return listener


def _clear_stale(address: str) -> None:
    path = Path(address)
    if not path.exists():
        return
    if not path.is_socket():
        raise UnavailableError(f"{address}: exists and is not a socket", code=SIMULATED_SOCKET)
    with sockets.socket(sockets.AF_UNIX, sockets.SOCK_STREAM) as probe:
        try:
            probe.connect(address)
        except ConnectionRefusedError:
            path.unlink()
            return
    raise _in_use_error(address)


def _in_use_error(address: str) -> UnavailableError:
    return UnavailableError(
        f"{address}: another daemon is listening on this socket", code=SOCKET_IN_USE, hint="Stop that daemon, or choose another --socket"
    )


def _close(listener: sockets.socket, address: str) -> None:
    listener.close()
    if not address.startswith("@"):
        Path(address).unlink(missing_ok=True)
        with suppress(OSError):
            Path(f"{address}.simulator").unlink()


def _write_pid(address: str) -> None:
    """Write the file by which an agent recognizes a simulator. Without it, the agent does not send the commands for SCSI disks."""
    if address.startswith("@"):
        return
    try:
        Path(f"{address}.simulator").write_text(f"{os.getpid()}\n")
    except OSError as error:
        raise UnavailableError(f"{error.filename}: {error.strerror}", code=SIMULATED_SOCKET) from None


def _make_program(program: Path | None) -> None:
    """Write the placeholder program. An existing file with other content is left unchanged and raises UnavailableError."""
    if program is None:
        return
    try:
        if program.exists() and program.read_text(errors="replace") != PLACEHOLDER_PROGRAM:
            raise UnavailableError(
                f"{program}: exists and is not a placeholder created by `pathmesh simulate-host`", code=SIMULATED_PROGRAM
            )
        program.write_text(PLACEHOLDER_PROGRAM)
        program.chmod(0o755)
    except OSError as error:
        raise UnavailableError(f"{program}: {error.strerror}", code=SIMULATED_PROGRAM) from None
