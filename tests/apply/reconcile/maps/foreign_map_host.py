"""A simulated host that has a foreign map beside two configured LUNs."""

import json
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

from apply.cells.apply_outcome import ApplyOutcome
from apply.config.model import Lun, Model
from apply.files.host_paths import HostPaths
from apply.files.render import render_drop_ins
from apply.multipathd.control import DaemonControl, DaemonTiming
from apply.reconcile.desired import DesiredState
from apply.reconcile.reconciler import Reconciler
from scripts.memory_records import MemoryRecords
from tests.apply.reconcile.hosts import SimulatedHost
from tests.support.stand_ins import make_reconcile_host

DATA, OTHER, FOREIGN = (f"3600000000000000{n}" for n in "abc")
DEVICES = {DATA: ("sdaa", "sdab"), OTHER: ("sdba", "sdbb"), FOREIGN: ("sdca", "sdcb")}
SIZE, LARGER, SMALLER = 64 << 20, 96 << 20, 32 << 20
TIMING = DaemonTiming(5.0, 0.05, 0.005)


class ForeignMapHost(SimulatedHost):
    """A host with two configured LUNs and one foreign map. Maps queue indefinitely unless their LUN overrides that."""

    def __init__(self, root: Path, release: str) -> None:
        super().__init__(root)
        self.release = release
        self.paths = HostPaths(self.etc, root / "state", root / "mapper", root / "sys", root / "host")
        self.paths.conf_dir.mkdir(parents=True)
        self.write_local('no_path_retry "queue"')
        self.paths.wwids.write_text(f"/{FOREIGN}/\n")
        self.records = MemoryRecords()
        self.now = 1e6
        self.fields: dict[str, dict[str, object]] = {}
        self.hooks: dict[str, Callable[[], None]] = {}
        self.extras: dict[str, Any] = {}
        self.change()

    def write_local(self, setting: str) -> None:
        (self.paths.conf_dir / "10-local.conf").write_text(f"defaults {{\n{setting}\n}}\n")

    def change(self, *devices: str, **fields: object) -> None:
        """Set fields of the given paths in the LUN file."""
        for device in devices:
            self.fields.setdefault(device, {}).update(fields)
        text = f'release = "{self.release}"\n'
        for number, (wwid, names) in enumerate(DEVICES.items()):
            text += (
                f'[[lun]]\nwwid = "{wwid}"\nvendor = "LAB"\nproduct = "SAN"\nsize_bytes = {SIZE}\nopen = {json.dumps(wwid in self.used)}\n'
            )
            for n, name in enumerate(names):
                text += f'[[lun.path]]\ndev = "{name}"\nhcil = "{n}:0:0:{number}"\n'
                text += "".join(f"{key} = {json.dumps(value)}\n" for key, value in self.fields.get(name, {}).items())
        self.luns.write_text(text)

    def use(self, wwid: str) -> None:
        self.used[wwid] = "mounted on /srv"
        self.change()

    def agent(self) -> Reconciler:
        def reach(point: str) -> None:
            self.hooks.pop(point, lambda: None)()

        return Reconciler(
            self.paths,
            DaemonControl(self, TIMING),
            self.records,
            lambda: self.now,
            failpoint=reach,
            host=make_reconcile_host(in_use=self, node="n1", **self.extras),
        )

    async def apply(self, *luns: Lun, now: bool = False, force: bool = False, overrides: str = "") -> ApplyOutcome:
        """Apply these LUNs in a newly started agent."""
        self.asked.clear()
        return await self.agent().converge(replace(desired(*luns, overrides=overrides), may_harm=force), force=now or force)

    async def show(self, name: str, form: str) -> str | None:
        rows = (await self.client.ask(f'show maps raw format "%n|{form}"')).splitlines()
        return next((row.partition("|")[2] for row in rows if row.startswith(f"{name}|")), None)

    @property
    def commands(self) -> list[str]:
        return [command for command in self.asked if not command.startswith("show ")]


def desired(*luns: Lun, overrides: str = "") -> DesiredState:
    model, digest = Model(luns={lun.wwid: lun for lun in luns}, overrides=overrides, empty=not luns), str((luns, overrides))
    return DesiredState(
        digest, render_drop_ins(model, digest=digest, tools_version=(0, 9, 4)), model.enabled_wwids, True, empty=model.empty
    )


def data(retry: str = "5") -> Lun:
    return Lun(DATA, "data", options={"no_path_retry": retry})


def other(retry: str = "12") -> Lun:
    return Lun(OTHER, "other", options={"no_path_retry": retry})
