"""TCP relays between each node's advertised and listening ports, which let tests cut connections."""

import asyncio
import contextlib
import os
import threading
from collections.abc import Callable
from pathlib import Path

from scripts.cluster.patience import patient


def process_of_connection(source: int, target: int, pids: list[int]) -> int | None:
    """Return the process in `pids` that has connected from one loopback port to another. See net/tcp and fd in proc(5).

    The source alone is ambiguous, because the kernel may choose the same port for connections to different targets.
    """
    inode = None
    for line in Path("/proc/net/tcp").read_text().splitlines()[1:]:
        fields = line.split()
        if int(fields[1].rpartition(":")[2], 16) == source and int(fields[2].rpartition(":")[2], 16) == target:
            inode = fields[9]
            break
    if inode is None:
        return None
    for pid in pids:
        with contextlib.suppress(OSError), os.scandir(f"/proc/{pid}/fd") as descriptors:
            for fd in descriptors:
                with contextlib.suppress(OSError):
                    if Path(fd.path).readlink().name == f"socket:[{inode}]":
                        return pid
    return None


class Relays:
    """All relays of a cluster, running on one thread. `start` and `set_filter` may be called from any other thread."""

    def __init__(self) -> None:
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()
        self._servers: list[asyncio.Server] = []
        self._connections: dict[tuple[int, asyncio.Task[None]], int] = {}
        self._admits: Callable[[int, int], bool] = lambda _source, _target: True
        self.carried = 0
        """The number of bytes forwarded by all relays, in both directions."""

    def start(self, listen: int, target: int) -> None:
        """Relay from one loopback port to another."""
        asyncio.run_coroutine_threadsafe(self._listen(listen, target), self._loop).result(patient(5))

    def set_filter(self, admits: Callable[[int, int], bool]) -> None:
        """Allow only connections for which `admits(source port, listening port)` is true, and wait until the others are closed."""
        asyncio.run_coroutine_threadsafe(self._set_filter(admits), self._loop).result(patient(5))

    def stop(self) -> None:
        """Close all connections and stop the relay thread."""
        asyncio.run_coroutine_threadsafe(self._shutdown(), self._loop).result(patient(5))
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join(patient(5))
        self._loop.close()

    async def _shutdown(self) -> None:
        for server in self._servers:
            server.close()
        await self._set_filter(lambda _source, _target: False)

    async def _set_filter(self, admits: Callable[[int, int], bool]) -> None:
        self._admits = admits
        refused = [task for (listen, task), source in self._connections.items() if not admits(source, listen)]
        for task in refused:
            task.cancel()
        await asyncio.gather(*refused, return_exceptions=True)

    async def _listen(self, listen: int, target: int) -> None:
        async def relay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            source = writer.get_extra_info("peername")[1]
            task = asyncio.current_task()
            assert task is not None
            self._connections[(listen, task)] = source
            try:
                if self._admits(source, listen):
                    upstream_reader, upstream_writer = await asyncio.open_connection("127.0.0.1", target)
                    try:
                        async with asyncio.TaskGroup() as group:
                            group.create_task(self._pump(reader, upstream_writer))
                            group.create_task(self._pump(upstream_reader, writer))
                    finally:
                        upstream_writer.close()
            except (OSError, asyncio.CancelledError, ExceptionGroup):
                pass
            finally:
                del self._connections[(listen, task)]
                writer.close()

        self._servers.append(await asyncio.start_server(relay, "127.0.0.1", listen))

    async def _pump(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while data := await reader.read(65536):
            self.carried += len(data)
            writer.write(data)
            await writer.drain()
        raise ConnectionResetError("one side closed")
