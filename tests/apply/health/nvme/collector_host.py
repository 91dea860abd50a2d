"""A health collector on a host with one NVMe subsystem and no multipathd."""

from collections.abc import Mapping
from typing import Any

from apply.cells.node_facts import NodeFacts
from apply.config.model import Model, PathmeshDefaults
from apply.health.baseline import Acceptance
from apply.health.maps.inputs import PollContext
from apply.host.kernel.nvme_records import Controller, Namespace, NvmeScan, Subsystem
from apply.multipathd.client import NotInstalled
from scripts.memory_records import MemoryRecords
from store.health.cells import NODE_FACTS, NVME_SUBSYSTEM
from tests.support.stand_ins import make_collector

NQN = "nqn.2001-05.com.example:shelf"
ONE, TWO = Controller("nvme0", "nvme:tcp:a>b:4420", "tcp", "live"), Controller("nvme1", "nvme:tcp:c>d:4420", "tcp", "live")


class NoDaemon:
    async def ask(self, command: str) -> str:
        raise NotInstalled("no package")


class CollectorHost:
    """A collector on a host with one subsystem."""

    def __init__(self, nqn: str = NQN, learn_window: int = 0) -> None:
        self.nqn = nqn
        self.now = 1e9
        self.records = MemoryRecords()
        self.model = Model(settings=PathmeshDefaults(learn_window_seconds=learn_window, forget_after_days=1), empty=False)
        self.acceptances: dict[str, Acceptance] = {}
        self.subsystems: tuple[Subsystem, ...] = ()
        self.not_native: frozenset[str] = frozenset()
        self.restart()

    def restart(self) -> None:
        self.collector = make_collector(
            NoDaemon(),
            self.records,
            lambda: PollContext("n1", self.model, acceptances=self.acceptances),
            nvme=lambda: NvmeScan(self.subsystems, not_native=self.not_native),
            monotonic=lambda: self.now,
            wall=lambda: self.now,
        )

    async def sees(self, namespaces: Mapping[int, str] | None, through: tuple[Controller, ...] = (ONE, TWO)) -> Any:
        """Return the cell after two polls, which a recovery needs. `namespaces` are WWIDs by NSID, or None if the subsystem is gone."""
        ana = {each.name: "optimized" for each in through}
        heads = tuple(Namespace(nsid, wwid, 512, ana) for nsid, wwid in (namespaces or {}).items())
        self.subsystems = () if namespaces is None else (Subsystem(self.nqn, "M", "S", "1", "numa", (ONE, TWO), heads),)
        for _ in range(2):
            self.now += 1
            cells = await self.collector.poll()
        return next((cell for cell in cells if cell.kind == NVME_SUBSYSTEM), None)

    async def omits_maps(self) -> bool:
        [facts] = [cell.read(NodeFacts) for cell in await self.collector.poll() if cell.key == (NODE_FACTS, "node")]
        return facts.omits_maps

    def accept(self, *entries: str, seconds: int = 0) -> None:
        self.acceptances[f"lost-namespaces/{self.nqn}"] = Acceptance(f"n1/{self.now}", entries, self.now + seconds if seconds else 0.0)
