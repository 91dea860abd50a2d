"""The multipathd operations that a reconcile needs: read the live state, reconfigure, wait for completion, and repair maps."""

import asyncio
import re
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from typing import TypeVar

from apply.multipathd.client import CommandFailed, DaemonTimeout, MalformedReply
from apply.multipathd.config_reply import read_config_reply, with_devices_by_precedence
from apply.multipathd.facts import CommandClient, DaemonVersion, read_version
from apply.multipathd.map_states import MAP_STATES_COMMAND, PATH_STATES_COMMAND, MapStates
from apply.multipathd.reply_cache import ReplyCache
from apply.multipathd.topology import PATHS_COMMAND, DaemonSnapshot, parse_topology
from apply.syntax.reader import EMPTY_CONF, Statement
from store.codes.host import RECONFIGURE_FAILED, RECONFIGURE_PENDING
from store.errors import UnavailableError
from store.threads import run_in_thread

_Result = TypeVar("_Result")


@dataclass(frozen=True)
class DaemonTiming:
    """How long to wait for multipathd, in seconds."""

    reconfigure: float = 60.0
    """The time to become idle again, since rediscovering thousands of paths is slow. After it the apply is pending, not failed."""
    settle: float = 10.0
    """The time for maps to appear and be renamed once the daemon is idle, before a mismatch counts as an error."""
    poll: float = 0.05
    """The initial polling interval. It doubles after each poll, up to 1 s."""


class ReconfigurePending(UnavailableError):
    """multipathd is still reconfiguring, or was too busy to accept the command."""

    def __init__(self, message: str) -> None:
        super().__init__(message, code=RECONFIGURE_PENDING)


class ReconfigureFailed(UnavailableError):
    """multipathd refused to reconfigure, or did not apply its configuration files."""

    def __init__(self, message: str) -> None:
        super().__init__(message, code=RECONFIGURE_FAILED)


class DaemonControl:
    """The control interface of one multipathd."""

    def __init__(
        self,
        client: CommandClient,
        timing: DaemonTiming,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
        reply_cache: ReplyCache | None = None,
        conversation: Callable[[], AbstractContextManager[CommandClient]] | None = None,
    ) -> None:
        """Create the interface. `conversation()` provides the client for the commands of one snapshot, and defaults to `client`."""
        self._reply_cache = reply_cache or ReplyCache()
        self._client = client
        self._conversation = conversation or (lambda: nullcontext(client))
        self._timing = timing
        self._sleep = sleep
        self._last_replies: Sequence[object] = ()
        self.last: DaemonSnapshot | None = None
        """The most recent daemon snapshot."""
        self.reconfigure_sent = False
        """Whether `reconfigure` was sent after `last` was read."""

    async def read(self) -> DaemonSnapshot:
        """Read the state that a reconcile needs. Raises MultipathdError, including `UnreadableConfig` and other `MalformedReply`."""
        with self._conversation() as daemon:
            pid = await _ask_pid(daemon)
            config = await read_local_config(daemon, run_in_thread)
            maps, paths = await daemon.ask("show maps json"), await daemon.ask(PATHS_COMMAND)
        replies = (pid, config, maps, paths)
        if self.last is None or replies != self._last_replies:  # otherwise keep the snapshot and everything derived from it
            self.last, self._last_replies = await run_in_thread(self._parse_replies, *replies), replies
        self.reconfigure_sent = False
        return self.last

    async def read_without_config(self) -> DaemonSnapshot:
        """Return a snapshot whose configuration is empty, for a caller that looks only at maps and paths. Raises MultipathdError."""
        with self._conversation() as daemon:
            replies = (await _ask_pid(daemon), EMPTY_CONF, await daemon.ask("show maps json"), await daemon.ask(PATHS_COMMAND))
        return await run_in_thread(self._parse_replies, *replies)

    def _parse_replies(self, pid: int, config: Statement, maps: str, paths: str) -> DaemonSnapshot:
        topology = self._reply_cache.read_maps(maps)
        if not topology.complete or topology.unreadable:
            raise MalformedReply(f"multipathd's list of maps cannot be read completely: {'; '.join(topology.issues[:3])}")
        snapshot = DaemonSnapshot(pid, config, topology, self._reply_cache.read_paths(paths))
        return self.last if self.last is not None and self.last == snapshot else snapshot

    async def read_map_states(self) -> MapStates:
        """Return the present state of all maps and paths, with rounded sizes. Raises MultipathdError."""
        with self._conversation() as daemon:
            maps, paths = await daemon.ask(MAP_STATES_COMMAND), await daemon.ask(PATH_STATES_COMMAND)
        cache = self._reply_cache
        snapshot = await run_in_thread(lambda: MapStates(cache.read_map_states(maps), cache.read_path_states(paths)))
        if not snapshot.maps and maps.strip() not in ("", "ok"):
            raise MalformedReply(f"multipathd's reply to `{MAP_STATES_COMMAND}` cannot be parsed")
        return snapshot

    async def config(self) -> Statement:
        """Return the effective configuration with all built-in device entries. Raises MultipathdError."""
        return await run_in_thread(read_config_reply, await self._client.ask("show config"))

    async def ask(self, command: str) -> str:
        """Send one command and return the reply. Raises MultipathdError."""
        return await self._client.ask(command)

    async def reconfigure(self) -> None:
        """Send `reconfigure`, which the daemon runs after replying. Raises MultipathdError, ReconfigurePending or ReconfigureFailed."""
        self.reconfigure_sent = True
        try:
            await self._client.ask("reconfigure")
        except DaemonTimeout as error:
            raise ReconfigurePending(f"the request to reconfigure could not be sent to multipathd: {error.message}") from error
        except CommandFailed as error:
            raise ReconfigureFailed(error.message) from error

    async def version(self) -> DaemonVersion | None:
        """Return the multipath-tools version, or None if the daemon does not report it. Raises MultipathdError."""
        return await read_version(self._client)

    async def reload_map(self, name: str) -> bool:
        """Reload a map's table from the current configuration and paths, and return whether that succeeded.

        A map without a path that serves I/O is skipped. Raises MultipathdError.
        """
        return await self._serves_io(name) and await self._try_command(f'reload map "{name}"')

    async def end_queueing(self, name: str) -> bool:
        """Make a map fail I/O that has no path until `no_path_retry` is set again, and return whether that succeeded.

        The second command clears the mark that queueing was disabled manually, but does not undo the effect. A map without a path
        that serves I/O is skipped, because its queued I/O would be lost. Raises MultipathdError.
        """
        if not await self._serves_io(name):
            return False
        ended = await self._try_command(f'disablequeueing map "{name}"')
        return await self._try_command(f'restorequeueing map "{name}"') and ended

    async def disable_queueing(self, name: str) -> bool:
        """Repeat an admin's `disablequeueing`; return False if multipathd refuses. Raises MultipathdError."""
        return await self._try_command(f'disablequeueing map "{name}"')

    async def add_map(self, wwid: str) -> None:
        """Ask multipathd to create the map of a LUN. Raises MultipathdError.

        Only a later reading shows the result: 0.9.4 answers `fail` for a map with an alias, although it creates the map.
        """
        await self._try_command(f'add map "{wwid}"')

    async def _serves_io(self, name: str) -> bool:
        """Return whether a path of the map serves I/O now. The daemon's own path count is unsuitable: it includes standby paths."""
        try:
            topology = parse_topology(await self._client.ask(f'show map "{name}" json'))
        except CommandFailed:
            return False
        return any(path.chk_st == "ready" for mpath in topology.maps for _, path in mpath.paths())

    async def _try_command(self, command: str) -> bool:
        try:
            return (await self._client.ask(command)).strip() == "ok"
        except CommandFailed:
            return False

    async def wait_idle(self) -> None:
        """Wait until the daemon is idle. It may not have started reconfiguring yet, so callers must verify by reading back."""
        for pause in self._poll_delays(self._timing.reconfigure):
            try:
                answer = await self._client.ask("show daemon")
                if "idle" in answer and "pending" not in answer:
                    return
            except DaemonTimeout:
                pass
            await self._sleep(pause)
        raise ReconfigurePending(f"multipathd has been reloading its configuration for more than {self._timing.reconfigure:g} s")

    async def poll_until(
        self,
        check: Callable[[DaemonSnapshot], _Result],
        acceptable: Callable[[_Result], bool],
        *,
        patience: float = 1.0,
        with_config: bool = True,
    ) -> _Result:
        """Poll until the result of `check` is `acceptable` or the settle time (times `patience`) ends. Return the last result."""
        read = self.read if with_config else self.read_without_config
        result = check(await read())
        for pause in self._poll_delays(self._timing.settle * patience):
            if acceptable(result):
                break
            await self._sleep(pause)
            result = check(await read())
        return result

    def _poll_delays(self, seconds: float) -> Iterator[float]:
        clock = asyncio.get_running_loop().time
        deadline = clock() + seconds
        pause = self._timing.poll
        while (left := deadline - clock()) > 0:
            yield min(pause, left)
            pause = min(1.0, pause * 2)


async def _ask_pid(daemon: CommandClient) -> int:
    pid = re.match(r"pid ([0-9]+)", await daemon.ask("show daemon"))
    if pid is None:
        raise MalformedReply("multipathd's reply to `show daemon` cannot be parsed")
    return int(pid[1])


async def read_local_config(daemon: CommandClient, in_thread: Callable[..., Awaitable[Statement]]) -> Statement:
    """Return the configuration that concerns this host's paths and maps. Raises MultipathdError, including `UnreadableConfig`."""
    config = await in_thread(read_config_reply, await daemon.ask("show config local"))
    if len(config.devices()) < 2:
        return config
    return await in_thread(with_devices_by_precedence, config, await daemon.ask("show config"))
