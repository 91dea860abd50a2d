"""The client of multipathd's local socket: open, ask one question, close.

The wire protocol is that of multipath-tools (libmpathcmd): a native size_t with the length, the terminating NUL included, then the text;
the answer has the same form. Nothing is kept open between questions, so this client can never use up the daemon's connections.

    MultipathdError             code, message and hint are ready to be shown as the node's error
    ├── NotInstalled            the socket refuses and the program is absent
    ├── DaemonDown              the socket refuses or is another user's, the program is there
    │   └── DaemonStopped       it would not refuse, but start the daemon
    ├── DaemonTimeout           no answer in time, or the daemon says that it was too busy
    ├── DaemonGarbage           an answer that breaks the protocol
    ├── PermissionDenied        the daemon answers root only
    └── CommandFailed           the daemon understood and answered `fail`
"""

import asyncio
import os
import socket as sockets
import struct
from collections.abc import Callable
from pathlib import Path
from typing import ClassVar

from apply.multipathd.listener import Listener
from store.codes.entry import Code
from store.codes.host import COMMAND_FAILED, DAEMON_DOWN, DAEMON_GARBAGE, DAEMON_TIMEOUT, NOT_INSTALLED, PERMISSION
from store.errors import UnavailableError, UsageError

_LENGTH = struct.Struct("@N")
_CREDENTIALS = struct.Struct("iII")
"""struct ucred: process, user, group (unix(7))."""
MAX_COMMAND_BYTES = 511
"""Without the NUL; multipathd closes the connection without a word on anything longer (MAX_CMD_LEN 512)."""
MAX_REPLY_BYTES = 32 * 1024 * 1024
"""multipathd's own limit (MAX_REPLY_LEN); 1,024 maps of 16 paths are about 10 MiB."""
ANSWER_SECONDS = 1.0
"""For the daemon's word that it is too busy to come through."""
_WORDS = 4096
"""No refusal has more characters."""
PIECE_BYTES = 64 * 1024
"""A longer answer is compared with the one before while it comes: fresh memory for megabytes costs more than reading them."""
KEPT_ANSWERS = 4
"""The maps, their sizes, the paths and the configuration; their readers hold these texts anyway."""
TRIES = 2
"""How often a question is asked that nobody answered in time."""

QUEUE_FULL_SECONDS = 0.05
"""Before connecting is tried again while the daemon's queue of connections is full."""


class MultipathdError(UnavailableError):
    """multipathd cannot be asked, or refused; `code` is the node's error code."""

    default_code: ClassVar[Code] = DAEMON_DOWN

    def __init__(self, message: str) -> None:
        super().__init__(message, code=self.default_code)


class NotInstalled(MultipathdError):
    """There is neither a daemon nor its program on this node."""

    default_code = NOT_INSTALLED


class DaemonDown(MultipathdError):
    """The program is there, but nobody answers on the socket."""

    default_code = DAEMON_DOWN


class DaemonStopped(DaemonDown):
    """The daemon does not run, and connecting would start it: that is left to whoever stopped it."""


class DaemonTimeout(MultipathdError):
    """The daemon did not answer in time."""

    default_code = DAEMON_TIMEOUT


class DaemonGarbage(MultipathdError):
    """The answer breaks the protocol."""

    default_code = DAEMON_GARBAGE


class PermissionDenied(MultipathdError):
    """The daemon, or the socket's file mode, refuses this user."""

    default_code = PERMISSION


class CommandFailed(MultipathdError):
    """The daemon understood the command and answered `fail`."""

    default_code = COMMAND_FAILED


class _Interrupted(Exception):
    """The daemon closed the connection inside its answer."""


def socket_address(socket: str) -> str:
    """The address that the kernel wants: a leading `@` names an abstract socket."""
    return "\0" + socket[1:] if socket.startswith("@") else socket


class MultipathdClient:
    """Asks one multipathd.

    `socket` is a path, or `@name` for an abstract socket. `program` tells an absent package from a stopped daemon.
    `timeout` is in seconds and covers one try of one question, from connecting to the last byte. `busy_for` gives the seconds after which
    the daemon itself says that it is too busy, 0 if nobody has set them: its word is waited for, however short `timeout` is.
    """

    def __init__(self, socket: str, program: Path, timeout: float = 5.0, *, busy_for: Callable[[], float] = lambda: 0.0) -> None:
        self.socket = socket
        self.program = program
        self._timeout = timeout
        self._busy_for = busy_for
        self._listener = Listener(socket)
        self._answers: dict[bytes, str] = {}

    @property
    def timeout(self) -> float:
        """How long one try may take now, in seconds."""
        busy = self._busy_for()
        return max(self._timeout, busy + ANSWER_SECONDS) if busy else self._timeout

    async def ask(self, command: str) -> str:
        """The daemon's answer to `command`, decoded with replacement characters where it is not UTF-8.

        Raises a MultipathdError. A question that times out or breaks off is asked once more; that is safe for `reconfigure` too, which
        only sets a flag. So is a refused list: the daemon answers one with `fail` when it finds that a map was removed behind its back. The
        help text, with which the daemon answers an unknown command, is an answer like any other.
        """
        request = command.encode()
        if len(request) > MAX_COMMAND_BYTES or b"\0" in request:
            raise UsageError(f"multipathd command is longer than {MAX_COMMAND_BYTES} bytes or has a NUL: {command[:60]!r}…")
        failure: MultipathdError
        for _ in range(TRIES):
            try:
                return _checked(command, await self._once(request))
            except DaemonTimeout as error:
                failure = error
            except CommandFailed as error:
                if not command.startswith("show "):
                    raise
                failure = error
            except TimeoutError:
                failure = DaemonTimeout(f"multipathd did not answer `{command}` within {self.timeout:g} s ({self.socket})")
            except _Interrupted:
                failure = DaemonGarbage(f"multipathd closed the connection inside its answer to `{command}` ({self.socket})")
        raise failure

    async def _once(self, request: bytes) -> str:
        if self._listener.stopped():
            raise DaemonStopped("multipathd is stopped; it is not asked, for its socket unit would start it")
        async with asyncio.timeout(self.timeout):
            try:
                connection = await _connected(socket_address(self.socket))
            except PermissionError as error:
                raise PermissionDenied(f"{self.socket}: {error.strerror}") from error
            except TimeoutError:
                raise
            except OSError as error:
                raise self._refused(error) from error
            try:
                return self._kept(request, await _converse(connection, request, self._answers.get(request, "")))
            except OSError as error:
                if isinstance(error, TimeoutError):
                    raise
                raise _Interrupted from error
            finally:
                connection.close()

    def _kept(self, request: bytes, text: str) -> str:
        self._answers.pop(request, None)
        if len(text) > PIECE_BYTES and text.isascii():
            self._answers = dict([*self._answers.items(), (request, text)][-KEPT_ANSWERS:])
        return text

    def _refused(self, error: OSError) -> MultipathdError:
        if self.program.exists():
            return DaemonDown(f"multipathd is not running: {self.socket}: {error.strerror or error}")
        return NotInstalled(f"multipath-tools is not installed: {self.program} is absent and {self.socket} refuses")


async def _connected(address: str) -> sockets.socket:
    """A connection to the daemon. It is made here and not by the event loop, for uvloop takes no abstract address.

    A unix socket connects at once or not at all; while the daemon's queue is full, it is tried again.
    """
    connection = sockets.socket(sockets.AF_UNIX, sockets.SOCK_STREAM | sockets.SOCK_CLOEXEC)
    try:
        connection.setblocking(False)
        while True:
            try:
                connection.connect(address)
                _check_listener(connection)
                return connection
            except BlockingIOError:
                await asyncio.sleep(QUEUE_FULL_SECONDS)
    except BaseException:
        connection.close()
        raise


def _check_listener(connection: sockets.socket) -> None:
    """Raise OSError unless root listens, or our own user as with a simulated host: anybody can take an abstract name that is free."""
    pid, uid, _ = _CREDENTIALS.unpack(connection.getsockopt(sockets.SOL_SOCKET, sockets.SO_PEERCRED, _CREDENTIALS.size))
    if uid not in (0, os.geteuid()):
        raise ConnectionRefusedError(f"process {pid} of user {uid} listens in its place, and is not believed; end it first")


async def _converse(connection: sockets.socket, request: bytes, known: str) -> str:
    """The text before the answer's first NUL, as the tools' own client reads it: `known` itself, which is ASCII, if it is the same."""
    connection.sendall(_LENGTH.pack(len(request) + 1) + request + b"\0")  # the buffer of a new connection has room for any command
    (length,) = _LENGTH.unpack(await _received(connection, _LENGTH.size))
    if not 0 < length <= MAX_REPLY_BYTES:
        raise DaemonGarbage(f"multipathd announced an answer of {length} bytes")
    begun = b""
    if length == len(known) + 1:
        for at in range(0, length, PIECE_BYTES):
            piece = await _received(connection, min(PIECE_BYTES, length - at))
            if piece != known[at : at + len(piece)].encode().ljust(len(piece), b"\0"):
                begun = known[:at].encode() + piece
                break
        else:
            return known
    reply = await _received(connection, length, begun)
    end = reply.find(0)
    return str(memoryview(reply)[: end if end >= 0 else None], "utf-8", "replace")


async def _received(connection: sockets.socket, length: int, begun: bytes = b"") -> bytearray:
    """Exactly so many bytes, with those that came already. A stream of asyncio would cost more than the question, and copy thrice."""
    data = bytearray(length)
    data[: len(begun)] = begun
    rest = memoryview(data)[len(begun) :]
    while rest:
        try:
            count = connection.recv_into(rest)
        except BlockingIOError:
            count = await asyncio.get_running_loop().sock_recv_into(connection, rest)
        if not count:
            raise _Interrupted
        rest = rest[count:]
    return data


def _checked(command: str, text: str) -> str:
    """The daemon's plain error words become errors."""
    word = text[:_WORDS].strip()
    if word in ("timeout", "fail\ntimeout"):
        raise DaemonTimeout(f"multipathd was too busy to answer `{command}`")
    if word.startswith("permission deny"):
        raise PermissionDenied(f"multipathd refuses `{command}`: {word}")
    if word == "fail":
        raise CommandFailed(f"multipathd answered `fail` to `{command}`")
    return text
