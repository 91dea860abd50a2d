"""The client for multipathd's local control socket.

The wire protocol is that of multipath-tools (libmpathcmd). A command is a native size_t with the length, including the terminating
NUL, followed by the text. A reply has the same form. Only back-to-back commands share a connection, as with `multipathd -k`. No
connection stays open, so this client cannot exhaust the daemon's connections.

    MultipathdError             code, message and hint can be shown as the node's error
    ├── NotInstalled            the connection is refused and the program is absent
    ├── DaemonDown              the program exists, but the connection is refused or another user listens
    │   └── DaemonStopped       connecting would start the daemon through socket activation
    ├── DaemonTimeout           no reply in time, or the daemon replies that it was too busy
    │   └── AgentOverloaded     this process was too slow to read the reply, or could not create a socket
    ├── MalformedReply          the reply violates the protocol
    ├── PermissionDenied        the daemon only serves root
    └── CommandFailed           the daemon understood the command and replied `fail`
"""

import asyncio
import errno
import os
import socket
import struct
from collections.abc import Callable
from pathlib import Path
from typing import ClassVar, Self

from apply.host.call_log import logged_call
from apply.host.distribution import host_distribution
from apply.multipathd.releases import VERSION_COMMAND, padded_listing, parse_version, without_header
from apply.multipathd.reply_reader import ReplyReader, time_left
from apply.multipathd.socket_activation import ActivationProbe
from store.codes.distributions import adapt_hint
from store.codes.entry import Code
from store.codes.host import AGENT_OVERLOADED, COMMAND_FAILED, DAEMON_DOWN, DAEMON_GARBAGE, DAEMON_TIMEOUT, NOT_INSTALLED, PERMISSION
from store.disk_read import DiskRead
from store.errors import MonitorModeError, UnavailableError, UsageError

_LENGTH = struct.Struct("@N")
_CREDENTIALS = struct.Struct("iII")
"""struct ucred: pid, uid, gid (unix(7))."""
QUEUE_FULL_SECONDS = 0.05
"""The delay between connection attempts while the daemon's listen backlog is full."""
MAX_COMMAND_BYTES = 511
"""The longest command, without the NUL. multipathd silently closes the connection on a longer one (MAX_CMD_LEN 512)."""
MAX_REPLY_BYTES = 32 * 1024 * 1024
"""multipathd's own limit (MAX_REPLY_LEN). 1,024 maps of 16 paths take about 10 MiB."""
BUSY_REPLY_SECONDS = 1.0
"""The extra time allowed for the daemon's own timeout reply to arrive."""
_MAX_ERROR_CHARS = 4096
"""The number of characters searched for an error reply. No error reply is longer."""
REPLY_CHUNK_BYTES = 64 * 1024
"""A long reply is compared with the previous one in chunks of this size, because allocating megabytes costs more than reading them.

This reduces the CPU time of an unchanged read-back of 1,000 LUNs from 8 to 5 ms.
"""
MAX_CACHED_REPLIES = 4
"""The number of long replies cached: maps, sizes, paths and configuration. Their parsers retain these texts anyway."""
MAX_TRIES = 2
"""The total number of attempts for a command that times out."""
_OWN_SHORTAGES = frozenset({errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.ENOBUFS})
"""The errors of a connection attempt that say nothing about the daemon."""
READ_COMMANDS = ("show ", "getprkey ", "getprstatus ")
"""The beginnings of the commands that a read-only client sends."""


class MultipathdError(UnavailableError):
    """multipathd is unreachable or refused a command. `code` is the node's error code."""

    default_code: ClassVar[Code] = DAEMON_DOWN

    def __init__(self, message: str) -> None:
        super().__init__(message, code=self.default_code)
        self.advice = adapt_hint(self.advice, host_distribution())


class NotInstalled(MultipathdError):
    """Neither the daemon nor its program exists on this node."""

    default_code = NOT_INSTALLED


class DaemonDown(MultipathdError):
    """The program is installed, but the daemon does not listen on the socket."""

    default_code = DAEMON_DOWN


class DaemonStopped(DaemonDown):
    """The daemon is stopped, and connecting would start it. Restarting it is left to the admin who stopped it."""


class DaemonTimeout(MultipathdError):
    """The daemon did not answer in time."""

    default_code = DAEMON_TIMEOUT


class AgentOverloaded(DaemonTimeout):
    """This process lacks the CPU time to read the daemon's reply, or the resources to connect. Asking again at once would add load."""

    default_code = AGENT_OVERLOADED


class MalformedReply(MultipathdError):
    """The reply violates the protocol."""

    default_code = DAEMON_GARBAGE


class PermissionDenied(MultipathdError):
    """The daemon, or the socket's file mode, refuses this user."""

    default_code = PERMISSION


class CommandFailed(MultipathdError):
    """The daemon understood the command and answered `fail`."""

    default_code = COMMAND_FAILED


def socket_address(name: str) -> str:
    """Convert a socket name to the kernel's address format. A leading `@` denotes an abstract socket."""
    return "\0" + name[1:] if name.startswith("@") else name


class MultipathdClient:
    """Sends commands to one multipathd.

    `socket` is a path, or `@name` for an abstract socket. `program` is used to distinguish a missing package from a stopped daemon.
    `timeout` is in seconds and covers one attempt of one command, from connecting to the last byte.

    `daemon_timeout` returns the seconds after which the daemon itself replies that it is too busy, or 0 if that is not configured.
    The client waits for this reply even if `timeout` is shorter.

    A `read_only` client raises MonitorModeError instead of sending any command but `READ_COMMANDS`. For `must_see_daemon`, see
    `ActivationProbe`.
    """

    def __init__(
        self,
        socket: str,
        program: Path,
        timeout: float = 5.0,
        *,
        daemon_timeout: Callable[[], float] = lambda: 0.0,
        read_only: bool = False,
        must_see_daemon: bool = False,
    ) -> None:
        self.read_only = read_only
        self.socket = socket
        self.program = program
        self.version: tuple[int, int, int] | None = None
        """The result of the last `VERSION_COMMAND`. Send that command before the first `raw format` listing, as a health poll does."""
        self._timeout = timeout
        self._daemon_timeout = daemon_timeout
        self._listener = ActivationProbe(socket, must_see_daemon=must_see_daemon)
        self._reply_cache: dict[bytes, str] = {}
        self._program_exists = DiskRead(program.exists)

    async def is_installed(self) -> bool:
        """Return whether multipathd's program exists. If that is unknown, return True, because a host without it needs no daemon."""
        try:
            return await self._program_exists.latest()
        except TimeoutError:
            return True

    @property
    def timeout(self) -> float:
        """The current time limit for one attempt, in seconds."""
        busy = self._daemon_timeout()
        return max(self._timeout, busy + BUSY_REPLY_SECONDS) if busy else self._timeout

    async def ask(self, command: str) -> str:
        """Send `command` and return the reply, with invalid UTF-8 replaced. Raises MultipathdError.

        A command that times out or loses its connection is retried once. This is also safe for `reconfigure`, which only sets a
        flag. A `show` command that is answered with `fail` is retried too, because the daemon replies so when it notices that a map
        was removed externally. The help text that the daemon returns for an unknown command is an ordinary reply.

        The fields of a `raw format` listing can have trailing blanks (see `apply.multipathd.releases`).
        """
        with self.conversation(patient=True) as conversation:
            return await conversation.ask(command)

    def conversation(self, *, patient: bool = False) -> "Conversation":
        """Return a context manager for sending several commands back to back.

        Both attempts of a command share one `timeout` unless `patient` is set. A poll is repeated soon, so it need not wait longer.
        """
        return Conversation(self, self._listener, self._reply_cache, patient=patient)


class Conversation:
    """A sequence of commands on one connection, which is closed when the `with` block ends or a command fails."""

    def __init__(self, client: MultipathdClient, listener: ActivationProbe, reply_cache: dict[bytes, str], *, patient: bool) -> None:
        self._socket, self._program, self._timeout = client.socket, client.program, client.timeout
        self._client = client
        self._listener = listener
        self._reply_cache = reply_cache
        self._patient = patient
        self._connection: socket.socket | None = None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._disconnect()

    async def ask(self, command: str) -> str:
        """Send a command and return the reply. See `MultipathdClient.ask`."""
        if padded := padded_listing(command, self._client.version):
            return without_header(await self._send(padded))
        reply = await self._send(command)
        if command == VERSION_COMMAND:
            self._client.version = parse_version(reply)
        return reply

    async def _send(self, command: str) -> str:
        if self._client.read_only and not command.startswith(READ_COMMANDS):
            raise MonitorModeError(f"send `{command[:60]}` to multipathd")
        request = command.encode()
        if len(request) > MAX_COMMAND_BYTES or b"\0" in request:
            raise UsageError(f"multipathd command is longer than {MAX_COMMAND_BYTES} bytes or contains a NUL character: {command[:60]!r}…")
        failure: MultipathdError
        clock = asyncio.get_running_loop().time
        started = clock()
        for _ in range(MAX_TRIES):
            try:
                with logged_call("multipathd command", command):
                    return await self._try_command(command, request, (clock() if self._patient else started) + self._timeout)
            except AgentOverloaded:
                raise
            except DaemonTimeout as error:
                failure = error.detached()
            except CommandFailed as error:
                if not command.startswith("show "):
                    raise
                failure = error.detached()
            except TimeoutError:
                failure = DaemonTimeout(f"multipathd did not answer `{command}` within {self._timeout:g} s ({self._socket})")
            except OSError:
                failure = MalformedReply(f"multipathd closed the connection while replying to `{command}` ({self._socket})")
            if not self._patient and clock() >= started + self._timeout:
                break
        raise failure.detached()

    async def _try_command(self, command: str, request: bytes, deadline: float) -> str:
        try:
            connection = self._connection or await self._connect(deadline)
            text = await _round_trip(connection, request, self._reply_cache.get(request, ""), deadline)
            self._cache_reply(request, text)
            return _check_reply(command, text)
        except BaseException:
            self._disconnect()  # a late reply must not be mistaken for the reply to the next command
            raise

    async def _connect(self, deadline: float) -> socket.socket:
        if self._listener.is_stopped():
            raise DaemonStopped("multipathd is stopped (Pathmesh does not query it, because its socket unit would start it)")
        try:
            self._connection = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_CLOEXEC | socket.SOCK_NONBLOCK)
            await _connect_to_daemon(self._connection, socket_address(self._socket), deadline)
        except PermissionError as error:
            raise PermissionDenied(f"{self._socket}: {error.strerror}") from error
        except TimeoutError:
            raise
        except OSError as error:
            raise await self._connect_error(error) from error
        return self._connection

    def _disconnect(self) -> None:
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    def _cache_reply(self, request: bytes, text: str) -> None:
        """Cache a long ASCII reply, evicting the least recently used one."""
        self._reply_cache.pop(request, None)
        if len(text) > REPLY_CHUNK_BYTES and text.isascii():
            self._reply_cache[request] = text
            if len(self._reply_cache) > MAX_CACHED_REPLIES:
                del self._reply_cache[next(iter(self._reply_cache))]

    async def _connect_error(self, error: OSError) -> MultipathdError:
        if error.errno in _OWN_SHORTAGES:
            return AgentOverloaded(f"the agent cannot open a connection to multipathd: {error.strerror}")
        if await self._client.is_installed():
            return DaemonDown(f"multipathd is not running: {self._socket}: {error.strerror or error}")
        return NotInstalled(f"multipath-tools is not installed: {self._program} does not exist and {self._socket} refuses connections")


async def _connect_to_daemon(connection: socket.socket, address: str, deadline: float) -> None:
    """Connect without the event loop, because uvloop rejects abstract addresses. A unix socket connects immediately or fails.

    Raises OSError unless the listener runs as root, or as this process's user (a simulated host). Any user can bind a free abstract name.
    """
    while True:
        try:
            connection.connect(address)
            break
        except BlockingIOError:
            await asyncio.sleep(min(QUEUE_FULL_SECONDS, time_left(deadline)))
    pid, uid, _ = _CREDENTIALS.unpack(connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size))
    if uid not in (0, os.geteuid()):
        raise ConnectionRefusedError(
            f"untrusted process {pid} of user {uid} is listening on the multipathd socket. Stop that process first"
        )


async def _round_trip(connection: socket.socket, request: bytes, cached: str, deadline: float) -> str:
    """Send a request and return the reply up to its first NUL, as libmpathcmd does.

    If the reply equals `cached`, which must be ASCII, that same object is returned.
    """
    reader = ReplyReader(connection, deadline)
    connection.sendall(_LENGTH.pack(len(request) + 1) + request + b"\0")  # never blocks: the buffer is empty and fits any command
    (length,) = _LENGTH.unpack(await reader.receive(_LENGTH.size))
    if not 0 < length <= MAX_REPLY_BYTES:
        raise MalformedReply(f"multipathd announced an invalid reply length of {length} bytes")
    try:
        return await _read_text(reader, length, cached)
    except OSError:  # a timeout, or the daemon has given up on this client
        if not reader.was_starved():
            raise
    raise AgentOverloaded(f"the agent was too slow to read multipathd's reply to `{request.decode()}` (delayed by {reader.delay():.0f} s)")


async def _read_text(reader: ReplyReader, length: int, cached: str) -> str:
    received = b""
    if length == len(cached) + 1:
        for offset in range(0, length, REPLY_CHUNK_BYTES):
            chunk = await reader.receive(min(REPLY_CHUNK_BYTES, length - offset))
            text = chunk.decode("latin-1")
            if not (cached.startswith(text, offset) if offset + REPLY_CHUNK_BYTES < length else text == cached[offset:] + "\0"):
                received = cached[:offset].encode() + chunk
                break
        else:
            return cached
    reply = await reader.receive(length, received)
    end = reply.find(0)
    return str(memoryview(reply)[: end if end >= 0 else None], "utf-8", "replace")


def _check_reply(command: str, text: str) -> str:
    """Return the reply, or raise the matching exception if it is one of the daemon's plain-text errors."""
    reply = text[:_MAX_ERROR_CHARS].strip()
    if reply in ("timeout", "fail\ntimeout"):
        raise DaemonTimeout(f"multipathd was too busy to answer `{command}`")
    if reply.startswith("permission deny"):
        raise PermissionDenied(f"multipathd rejected `{command}`: {reply}")
    if reply == "fail":
        raise CommandFailed(f"multipathd answered `fail` to `{command}`")
    return text
