"""The access of tasks to the host's NVMe controllers: reading them, asking them, and making them scan.

A question to a controller whose link was just cut hangs until the kernel notices, so each runs in a thread of its own.
"""

import asyncio
from collections.abc import Callable, Collection
from functools import partial
from pathlib import Path

from apply.host.kernel import nvme
from apply.host.kernel.nvme_records import Answers, ControllerAnswer, Namespace, NamespaceAnswer, Subsystem, controller_works
from apply.host.kernel.nvme_subsystems import NvmeSysfs
from apply.host.nvme_identify import ask_controller
from apply.host.scsi.blocking_calls import BlockingCalls
from store.codes.resize import NVME_FAILED
from store.errors import MonitorModeError, UnavailableError
from store.threads import run_in_thread

MAX_QUERY_THREADS = 32
QUERY_SECONDS = 10.0
SCAN_SECONDS = 5.0
"""How long a scan is awaited. The kernel only queues it, and does not report its end."""
_CHECK_SECONDS = 0.1

AskController = Callable[[Path, str, Collection[int]], ControllerAnswer]


class NvmeControllers:
    """The controllers of the host whose /sys and /dev are below `root`. Methods raise UnavailableError."""

    def __init__(self, root: Path, *, read_only: bool, ask: AskController = ask_controller) -> None:
        self._root = root
        self._read_only = read_only
        self._ask = ask
        self._queries = BlockingCalls("nvme-query", MAX_QUERY_THREADS)
        self._lock = asyncio.Lock()
        """`BlockingCalls` takes a second question to a controller for a hanging one, so the questions take turns."""

    async def subsystems(self) -> tuple[Subsystem, ...]:
        """Return the subsystems as the kernel has them cached, with or without native multipath."""
        scan = await run_in_thread(NvmeSysfs(self._root / "sys").read_subsystems)
        if scan.omitted:
            raise UnavailableError("cannot read all NVMe subsystems from sysfs", code=NVME_FAILED)
        return scan.subsystems

    async def is_native(self) -> bool:
        """Return whether the kernel combines the paths of a namespace."""
        return not await run_in_thread(nvme.is_multipath_off, self._root / "sys")

    async def find(self, wwid: str) -> list[tuple[Subsystem, Namespace]]:
        """Return each device of a namespace with its subsystem. Without native multipath, each controller has its own."""
        subsystems = await self.subsystems()
        return [(subsystem, item) for subsystem in subsystems for item in subsystem.namespaces if item.wwid == wwid]

    async def ask(self, subsystem: Subsystem, nsids: Collection[int]) -> Answers:
        """Ask all live controllers of a subsystem in parallel what they have under these NSIDs."""
        live = [controller.name for controller in subsystem.controllers if controller_works(controller.state)]
        async with self._lock:
            results = await self._queries.run({name: partial(self._ask_one, name, nsids) for name in live}, QUERY_SECONDS)
        return {name: result if isinstance(result, ControllerAnswer) else None for name, result in results.items()}

    async def rescan(self, controllers: Collection[str], is_finished: Callable[[tuple[Subsystem, ...]], bool]) -> bool:
        """Make the controllers scan all their namespaces, and return whether the subsystems reached the expected state in time.

        This can shrink a namespace. Only pass controllers that `apply.tasks.inspection.controllers` permits.
        """
        if self._read_only:
            raise MonitorModeError("rescan NVMe controllers")
        for name in controllers:
            try:
                await run_in_thread(self._request_scan, name)
            except OSError as error:
                raise UnavailableError(f"cannot rescan {name}: {error.strerror}", code=NVME_FAILED) from None
        for _ in range(round(SCAN_SECONDS / _CHECK_SECONDS)):
            if is_finished(await self.subsystems()):
                return True
            await asyncio.sleep(_CHECK_SECONDS)
        return False

    def _request_scan(self, controller: str) -> None:
        for attribute in self._root.glob(f"sys/class/nvme-subsystem/*/{controller}/rescan_controller"):
            attribute.write_text("1")

    def _ask_one(self, controller: str, nsids: Collection[int]) -> ControllerAnswer | None:
        try:
            return self._ask(self._root, controller, nsids)
        except PermissionError as error:
            raise UnavailableError(f"the agent may not send NVMe commands: {error}", code=NVME_FAILED) from None
        except OSError:
            return None


def ask_simulated(root: Path, controller: str, nsids: Collection[int]) -> ControllerAnswer:
    """Answer for a controller of a simulated host, whose array has what the files of its paths show."""
    answers = {}
    for subsystem in NvmeSysfs(root / "sys").read_subsystems().subsystems:
        for namespace in subsystem.namespaces:
            if controller in namespace.ana:
                size = namespace.path_sizes.get(controller, namespace.size_bytes or 0)
                answers[namespace.nsid] = NamespaceAnswer(size, frozenset({namespace.wwid}))
    return ControllerAnswer({nsid: answers.get(nsid, NamespaceAnswer(0)) for nsid in nsids}, frozenset(answers))
