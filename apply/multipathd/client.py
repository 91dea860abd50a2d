"""The client of multipathd's local socket: open, ask, close.

The wire protocol is that of multipath-tools (libmpathcmd): a native size_t with the length, the terminating NUL included, then the text;
the answer has the same form. Only questions that follow each other at once share a connection, as those of `multipathd -k` do;
nothing stays open, so this client can never use up the daemon's connections.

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
import struct
from collections.abc import Callable
from pathlib import Path
from typing import ClassVar, Self

from apply.multipathd.connection import Connection
from apply.multipathd.socket_activation import Listener
from store.codes.entry import Code
from store.codes.host import COMMAND_FAILED, DAEMON_DOWN, DAEMON_GARBAGE, DAEMON_TIMEOUT, NOT_INSTALLED, PERMISSION
from store.errors import UnavailableError, UsageError

_LENGTH = struct.Struct("@N")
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
        with self.conversation(patient=True) as conversation:
            return await conversation.ask(command)

    def conversation(self, *, patient: bool = False) -> "Conversation":
        """For questions that follow each other at once.

        Unless it is `patient`, both tries of each share one `timeout`: a poll, which looks again in a moment, need not wait longer.
        """
        return Conversation(self, self._listener, self._answers, patient=patient)


class Conversation:
    """Questions, one after the other, on a connection that ends with the `with`, or with the first that goes wrong."""

    def __init__(self, client: MultipathdClient, listener: Listener, answers: dict[bytes, str], *, patient: bool) -> None:
        self._socket, self._program, self._timeout = client.socket, client.program, client.timeout
        self._listener = listener
        self._answers = answers
        self._patient = patient
        self._loop = asyncio.get_running_loop()
        self._connection: Connection | None = None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._hang_up()

    async def ask(self, command: str) -> str:
        """As `MultipathdClient.ask`."""
        request = command.encode()
        if len(request) > MAX_COMMAND_BYTES or b"\0" in request:
            raise UsageError(f"multipathd command is longer than {MAX_COMMAND_BYTES} bytes or has a NUL: {command[:60]!r}…")
        failure: MultipathdError
        deadline = self._loop.time() + self._timeout
        for _ in range(TRIES):
            try:
                return await self._once(command, request, deadline)
            except DaemonTimeout as error:
                failure = error.detached()
            except CommandFailed as error:
                if not command.startswith("show "):
                    raise
                failure = error.detached()
            except TimeoutError:
                failure = DaemonTimeout(f"multipathd did not answer `{command}` within {self._timeout:g} s ({self._socket})")
            except OSError:
                failure = DaemonGarbage(f"multipathd closed the connection inside its answer to `{command}` ({self._socket})")
            if self._patient:
                deadline = self._loop.time() + self._timeout
            elif self._loop.time() >= deadline:
                break
        raise failure.detached()

    async def _once(self, command: str, request: bytes, deadline: float) -> str:
        try:
            connection = self._connection or await self._connect(deadline)
            text = await _converse(connection, request, self._answers.get(request, ""), deadline)
            self._keep(request, text)
            return _checked(command, text)
        except BaseException:
            self._hang_up()  # a late answer must not be taken for that to the next question
            raise

    async def _connect(self, deadline: float) -> Connection:
        if self._listener.stopped():
            raise DaemonStopped("multipathd is stopped; it is not asked, for its socket unit would start it")
        try:
            self._connection = Connection(self._loop)
            await self._connection.connect(socket_address(self._socket), deadline)
        except PermissionError as error:
            raise PermissionDenied(f"{self._socket}: {error.strerror}") from error
        except TimeoutError:
            raise
        except OSError as error:
            raise self._refused(error) from error
        return self._connection

    def _hang_up(self) -> None:
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    def _keep(self, request: bytes, text: str) -> None:
        self._answers.pop(request, None)
        if len(text) > PIECE_BYTES and text.isascii():
            self._answers[request] = text
            if len(self._answers) > KEPT_ANSWERS:
                del self._answers[next(iter(self._answers))]

    def _refused(self, error: OSError) -> MultipathdError:
        if self._program.exists():
            return DaemonDown(f"multipathd is not running: {self._socket}: {error.strerror or error}")
        return NotInstalled(f"multipath-tools is not installed: {self._program} is absent and {self._socket} refuses")


async def _converse(connection: Connection, request: bytes, known: str, deadline: float) -> str:
    """The text before the answer's first NUL, as the tools' own client reads it: `known` itself, which is ASCII, if it is the same."""
    connection.send(_LENGTH.pack(len(request) + 1) + request + b"\0")
    (length,) = _LENGTH.unpack(await connection.receive(_LENGTH.size, deadline))
    if not 0 < length <= MAX_REPLY_BYTES:
        raise DaemonGarbage(f"multipathd announced an answer of {length} bytes")
    begun = b""
    if length == len(known) + 1:
        for at in range(0, length, PIECE_BYTES):
            piece = await connection.receive(min(PIECE_BYTES, length - at), deadline)
            text = piece.decode("latin-1")
            if not (known.startswith(text, at) if at + PIECE_BYTES < length else text == known[at:] + "\0"):
                begun = known[:at].encode() + piece
                break
        else:
            return known
    reply = await connection.receive(length, deadline, begun)
    end = reply.find(0)
    return str(memoryview(reply)[: end if end >= 0 else None], "utf-8", "replace")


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
