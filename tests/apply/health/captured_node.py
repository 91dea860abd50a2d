"""A health collector whose multipathd replies from the captures of a real one."""

from pathlib import Path
from typing import Any

from apply.config.expected_nodes import ExpectedNodes
from apply.config.model import Lun, Model, PathmeshDefaults
from apply.health.baseline import Baseline, decode_baseline
from apply.health.collect import BASELINES
from apply.health.maps.inputs import PollContext
from apply.host.path_facts import NoFacts
from apply.multipathd.client import MultipathdError
from apply.multipathd.topology import PATHS_COMMAND, SIZES_COMMAND
from scripts.memory_records import MemoryRecords
from store.health.cells import Cell
from tests.support.stand_ins import make_collector

CAPTURES = Path(__file__).parents[2] / "data" / "captures"
W, OTHER = "35000c500a0b00001", "35000c500a0b00002"


class FakeDaemon:
    """A fake multipathd that replies from one capture or raises a given error."""

    def __init__(self, capture: str) -> None:
        self.asked: list[str] = []
        self.error: MultipathdError | None = None
        self.pid = 801
        self.doing = "idle"
        self.fail: dict[str, MultipathdError] = {}
        self.capture = capture

    @property
    def capture(self) -> str:
        return self._capture

    @capture.setter
    def capture(self, name: str) -> None:
        self._capture = name
        folder = CAPTURES / name
        rows = [line.split("|") for line in (folder / "paths_raw_format.out").read_text().splitlines()]
        self.answers = {
            "show maps json": (folder / "maps.json.out").read_text(),
            PATHS_COMMAND: "".join(f"{r[0]}|{r[1]}|{r[2]}|{r[9]}|{r[12]}|{r[10]}|{r[8]}\n" for r in rows),
            SIZES_COMMAND: f"{W}|64M\n",
            "show config local": (folder / "config_local.out").read_text(),
            "show maps version": "show maps version: not found\nmultipath-tools v0.9.4 (12/19, 2022)\nCLI commands reference:\n",
        }

    async def ask(self, command: str) -> str:
        self.asked.append(command)
        if self.error is not None:
            raise self.error
        if command in self.fail:
            raise self.fail[command]
        return f"pid {self.pid} {self.doing}\n" if command == "show daemon" else self.answers[command]


class Node:
    """A collector with fakes for all its dependencies."""

    def __init__(self) -> None:
        self.script = FakeDaemon("03_healthy_2paths")
        self.records = MemoryRecords()
        self.now = 0.0
        model = Model(settings=PathmeshDefaults(learn_window_seconds=0), luns={W: Lun(W)}, empty=False)
        self.context: dict[str, Any] = {"node": "n1", "model": model, "expected": {W: ExpectedNodes(frozenset({"n1"}), "explicit")}}
        self.devices = NoFacts()
        self.restart()

    def restart(self) -> None:
        self.collector = make_collector(
            self.script,
            self.records,
            lambda: PollContext(**self.context),
            devices=self.devices,
            notes=lambda: ("module-missing",),
            monotonic=lambda: self.now,
            wall=lambda: 1e9 + self.now,
        )

    async def poll(self) -> dict[str, Cell]:
        self.now += 10.0
        return {cell.id: cell for cell in await self.collector.poll()}

    async def baselines(self) -> dict[str, Baseline]:
        return {wwid: found for wwid, data in (await self.records.load(BASELINES)).items() if (found := decode_baseline(data)) is not None}
