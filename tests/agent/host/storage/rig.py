"""The storage loop on a fake host, which is a directory tree with stub programs."""

import json
from collections.abc import Mapping
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from agent.base.settings.schema import MultipathSettings
from agent.host.shared_state import HostState
from agent.host.storage import users
from apply.config.login_portals import PortalPolicy
from apply.config.model import build_model
from apply.host.run_command import HostProgramRunner
from apply.volumes.usage import scan_usage
from apply.volumes.vg_report import PVS_FIELDS
from store.health.cells import MULTIPATH_MAP, STORAGE, Cell
from store.health.matrix import Freshness
from tests.support.stand_ins import make_storage_loop
from tests.support.waiting import until

A, B = "3624a9370e92ace0b12e941bf000cb4d5", "3600a098038314353763f505349676e35"
IQN = "iqn.2001-05.com.example:a"


class Rig:
    """A fake host with its programs and configuration, and the storage loop that polls it."""

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch, mode: str = "manage", poll_interval_ms: int = 10) -> None:
        self.root, self.programs = directory / "root", directory / "programs"
        for name in ("sys/block", "sys/dev/block", "proc/self"):
            (self.root / name).mkdir(parents=True)
        (self.root / "proc/self/mountinfo").touch()
        self.programs.mkdir()
        self.members = frozenset({"n1", "n2"})
        self.elsewhere: dict[str, Cell] = {}
        self.view = SimpleNamespace(
            config=SimpleNamespace(members=self.members),
            host_config=SimpleNamespace(model=build_model({}, {}), members=self.members),
            freshness_by_node=lambda: dict.fromkeys(("n1", *self.elsewhere), Freshness.FRESH),
            cell=lambda node, kind, name: self.elsewhere.get(node) if kind == STORAGE else None,
        )
        self.scans = 0
        self.chap_file = directory / "chap.toml"
        self.state = HostState("n1", MultipathSettings(mode=mode, poll_interval_ms=poll_interval_ms, chap_file=self.chap_file))
        self.now = 0.0
        self.volumes: list[dict[str, str]] = []
        """The rows that `lvm lvs` returns."""
        self.tools = HostProgramRunner(f"{self.programs}:/usr/bin:/bin")
        self.allowed = PortalPolicy(networks=["10.0.0.0/8"])

        async def allowed() -> PortalPolicy:
            return self.allowed

        view: Any = self.view
        self.storage_cfg = self.root / "etc/pve/storage.cfg"
        self.loop = make_storage_loop(
            self.state,
            view,
            self.tools,
            allowed=allowed,
            root=self.root,
            storage_cfg=self.storage_cfg,
            monotonic=lambda: self.now,
            wall=lambda: 5.0,
        )

        def counted(*arguments: Any) -> Any:
            self.scans += 1
            return scan_usage(*arguments)

        monkeypatch.setattr(users, "scan_usage", counted)

    def configure(self, document: Mapping[str, Mapping[str, str]]) -> None:
        self.view.config = self.view.host_config = SimpleNamespace(model=build_model(document, {}), members=self.members)

    def program(self, name: str, script: str) -> None:
        """Install a stub program that appends each invocation to the file `calls`."""
        new = self.programs / f"{name}.new"
        new.write_text(f'#!/bin/sh\necho "{name} $*" >> {self.programs}/calls\n{script}\n')
        new.chmod(0o755)
        new.rename(self.programs / name)

    def calls(self, what: str = "") -> list[str]:
        file = self.programs / "calls"
        return [line for line in file.read_text().splitlines() if line.startswith(what)] if file.exists() else []

    def dm(self, number: int, uuid: str, name: str, *on: int) -> None:
        device = self.root / f"sys/block/dm-{number}"
        (device / "holders").mkdir(parents=True)
        (device / "dm").mkdir()
        (device / "dm/name").write_text(name)
        (device / "dev").write_text(f"253:{number}")
        (self.root / f"sys/dev/block/253:{number}").symlink_to(device)
        for below in on:
            (self.root / f"sys/block/dm-{below}/holders/dm-{number}").touch()
            (device / f"slaves/dm-{below}").mkdir(parents=True)
        (device / "dm/uuid").write_text(uuid)

    def reports(self, *rows: Mapping[str, str]) -> None:
        """Set the output of the `lvm` stub."""
        plain = dict.fromkeys(PVS_FIELDS, "") | {"pv_major": "253", "pv_minor": "0", "vg_size": "100", "vg_free": "50"}
        plain |= {"vg_missing_pv_count": "0", "lv_count": "1", "pv_uuid": "x", "pv_in_use": "used", "vg_name": "vg", "vg_uuid": "g"}
        file = self.programs / "report"
        file.write_text(json.dumps({"report": [{"pv": [{**plain, **row} for row in rows]}]}))
        volumes = json.dumps({"report": [{"lv": self.volumes}]})
        self.program("lvm", f"case $1 in pvs) cat {file};; version) echo LVM version: 2.03.16;; lvs) echo '{volumes}';; *) exit 5;; esac")

    def session(self, number: int, address: str) -> None:
        connection = self.root / f"sys/class/iscsi_connection/connection{number}:0"
        connection.mkdir(parents=True)
        (connection / "persistent_address").write_text(address)
        (connection / "persistent_port").write_text("3260")
        session = self.root / f"sys/class/iscsi_session/session{number}"
        session.mkdir(parents=True)
        (session / "targetname").write_text(IQN)
        (session / "state").write_text("LOGGED_IN")

    def cells(self) -> dict[str, Cell]:
        return {cell.id: cell for cell in self.loop.cells([])}

    def used_by(self, wwid: str = A) -> Any:
        [cell] = [c for c in self.loop.cells([Cell(MULTIPATH_MAP, wwid, "healthy", (), {"flags": []})]) if c.kind == MULTIPATH_MAP]
        return cell.detail.get("used_by")

    async def wait_for_scans(self, more: int = 2) -> None:
        """Wait until `more` further scans have started, so that at least `more - 1` have finished."""
        goal = self.scans + more
        await until("further scans have started", lambda: self.scans >= goal)
