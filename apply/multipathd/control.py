"""multipathd as a reconcile deals with it: read what is in effect, have it read its files again, wait until that is done."""

import asyncio
import re
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from typing import TypeVar

from apply.multipathd.client import CommandFailed, DaemonGarbage, DaemonTimeout
from apply.multipathd.facts import Asks, Version, read_version
from apply.multipathd.reply_cache import Readings
from apply.multipathd.snapshot import MAP_STATES_COMMAND, PATH_STATES_COMMAND, Snapshot, parse_snapshot
from apply.multipathd.topology import PATHS_COMMAND, Live
from apply.multipathd.topology import parse as parse_maps
from apply.syntax.incremental_reader import read_blocks
from apply.syntax.reader import Statement, read
from store.codes.host import RECONFIGURE_FAILED, RECONFIGURE_PENDING
from store.errors import UnavailableError

Result = TypeVar("Result")


@dataclass(frozen=True)
class Timing:
    """How long to wait for multipathd, in seconds."""

    reconfigure: float = 60.0
    """For being idle again: rediscovering thousands of paths takes long. After it the apply is pending, not failed."""
    settle: float = 10.0
    """For maps to appear and to be renamed once the daemon is idle, before what is wrong counts as wrong."""
    poll: float = 0.05
    """Before the second question; each wait doubles, up to 1 s."""


class ReconfigurePending(UnavailableError):
    """multipathd is still reading its files, or was too busy to be told."""

    def __init__(self, message: str) -> None:
        super().__init__(message, code=RECONFIGURE_PENDING)


class ReconfigureFailed(UnavailableError):
    """multipathd refused to read its files again, or did not do what they say."""

    def __init__(self, message: str) -> None:
        super().__init__(message, code=RECONFIGURE_FAILED)


class Daemon:
    """One multipathd."""

    def __init__(
        self,
        client: Asks,
        timing: Timing,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
        readings: Readings | None = None,
        conversation: Callable[[], AbstractContextManager[Asks]] | None = None,
    ) -> None:
        """`conversation()` gives whom to ask the questions of one reading; without one the client is asked."""
        self._readings = readings or Readings()
        self._client = client
        self._conversation = conversation or (lambda: nullcontext(client))
        self._timing = timing
        self._sleep = sleep
        self._answers: Sequence[object] = ()
        self.last: Live | None = None
        """What it said when it was read last."""
        self.told = False
        """Whether it was told to read its files since."""

    async def read(self) -> Live:
        """Everything that a reconcile needs to know. Raises MultipathdError; a list of maps that was cut is garbage."""
        with self._conversation() as daemon:
            pid = re.match(r"pid ([0-9]+)", await daemon.ask("show daemon"))
            if pid is None:
                raise DaemonGarbage("multipathd's answer to `show daemon` makes no sense")
            answers = (
                int(pid[1]),
                await daemon.ask("show config local"),
                await daemon.ask("show maps json"),
                await daemon.ask(PATHS_COMMAND),
            )
        if self.last is None or answers != self._answers:  # else what was worked out of it stays
            self.last, self._answers = await asyncio.to_thread(self._understood, *answers), answers
        self.told = False
        return self.last

    def _understood(self, pid: int, printed: str, maps: str, paths: str) -> Live:
        config = read_blocks(printed)
        if not any(config.sections()):
            raise DaemonGarbage("multipathd's answer to `show config local` makes no sense")
        topology = self._readings.maps.read(maps)
        if not topology.complete or topology.unreadable:
            raise DaemonGarbage(f"multipathd's list of maps cannot be read whole: {'; '.join(topology.issues[:3])}")
        live = Live(pid, config, topology, self._readings.paths.read(paths))
        return self.last if self.last is not None and self.last.config is config and self.last == live else live

    async def snapshot(self) -> Snapshot:
        """Return the present state of all maps and paths, with rounded sizes. Raises MultipathdError."""
        with self._conversation() as daemon:
            maps, paths = await daemon.ask(MAP_STATES_COMMAND), await daemon.ask(PATH_STATES_COMMAND)
        snapshot = await asyncio.to_thread(parse_snapshot, maps, paths)
        if not snapshot.maps and maps.strip() not in ("", "ok"):
            raise DaemonGarbage(f"multipathd's answer to `{MAP_STATES_COMMAND}` cannot be parsed")
        return snapshot

    async def config(self) -> Statement:
        """Return the effective configuration with all built-in device entries. Raises MultipathdError."""
        return await asyncio.to_thread(read, await self._client.ask("show config"))

    async def ask(self, question: str) -> str:
        """The answer to one question. Raises MultipathdError."""
        return await self._client.ask(question)

    async def tell(self) -> None:
        """Have it read its files again; it does so after its answer. Raises MultipathdError, ReconfigurePending or ReconfigureFailed."""
        self.told = True
        try:
            await self._client.ask("reconfigure")
        except DaemonTimeout as error:
            raise ReconfigurePending(f"multipathd could not be told to read its files: {error.message}") from error
        except CommandFailed as error:
            raise ReconfigureFailed(error.message) from error

    async def version(self) -> Version | None:
        """The release of its tools, None if it does not say. Raises MultipathdError."""
        return await read_version(self._client)

    async def load_map(self, name: str) -> bool:
        """Have it make the table of one map anew, from the configuration and the paths of this moment; False if it did not.

        Nothing is asked of a map without a path that serves I/O. Raises MultipathdError.
        """
        return await self._serves(name) and await self._done(f'reload map "{name}"')

    async def end_queueing(self, name: str) -> bool:
        """Have a map fail the I/O that finds no path, until `no_path_retry` is set again; False if it did not.

        The second command takes back that queueing counts as disabled by hand, not its effect. A map without a path that serves I/O is left
        alone: I/O may be waiting there, and would be lost. Raises MultipathdError.
        """
        if not await self._serves(name):
            return False
        ended = await self._done(f'disablequeueing map "{name}"')
        return await self._done(f'restorequeueing map "{name}"') and ended

    async def disable_queueing(self, name: str) -> bool:
        """Repeat an admin's `disablequeueing`; return False if multipathd refuses. Raises MultipathdError."""
        return await self._done(f'disablequeueing map "{name}"')

    async def add_map(self, wwid: str) -> None:
        """Ask multipathd to create the map of a LUN. Raises MultipathdError.

        Only a later reading shows the result: 0.9.4 answers `fail` for a map with an alias, although it creates the map.
        """
        await self._done(f'add map "{wwid}"')

    async def _serves(self, name: str) -> bool:
        """Whether a path of a map serves I/O at this moment; the daemon's count of paths has the standby ones in it."""
        try:
            told = parse_maps(await self._client.ask(f'show map "{name}" json'))
        except CommandFailed:
            return False
        return any(path.chk_st == "ready" for found in told.maps for _, path in found.paths())

    async def _done(self, command: str) -> bool:
        try:
            return (await self._client.ask(command)).strip() == "ok"
        except CommandFailed:
            return False

    async def idle(self) -> None:
        """Wait until it is idle. That may be the idleness before it began, so what counts is what is read back afterwards."""
        for pause in self._pauses(self._timing.reconfigure):
            try:
                answer = await self._client.ask("show daemon")
                if "idle" in answer and "pending" not in answer:
                    return
            except DaemonTimeout:
                pass
            await self._sleep(pause)
        raise ReconfigurePending(f"multipathd has been reading its files for more than {self._timing.reconfigure:g} s")

    async def settled(self, look: Callable[[Live], Result], right: Callable[[Result], bool], *, patience: float = 1.0) -> Result:
        """Read until `look` finds what is `right`, or the time to settle (times `patience`) is over; returns the last finding."""
        result = look(await self.read())
        for pause in self._pauses(self._timing.settle * patience):
            if right(result):
                break
            await self._sleep(pause)
            result = look(await self.read())
        return result

    def _pauses(self, seconds: float) -> Iterator[float]:
        clock = asyncio.get_running_loop().time
        deadline = clock() + seconds
        pause = self._timing.poll
        while (left := deadline - clock()) > 0:
            yield min(pause, left)
            pause = min(1.0, pause * 2)
