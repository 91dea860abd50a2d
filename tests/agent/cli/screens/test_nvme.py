"""Native NVMe in `status`, `lun ls`, `lun show` and `lun accept`, with a real agent that reads a fake sysfs tree."""

import json
import re
import shlex
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from agent.base.statedir.bootstrap import init_cluster
from agent.cli.screens.filters import NO_FILTER
from agent.cli.screens.status import status_screen
from agent.cli.terminal.console import Console
from apply.host.kernel.nvme_subsystems import NvmeSysfs
from scripts.cluster.nodes import wait_for
from tests.support.nodes import LiveNode, make_settings

NQN = "nqn.2001-05.com.example:shelf"
FIRST, SECOND = "eui.00000000000000a3", "eui.00000000000000a8"


class Shelf:
    """A node with one subsystem of two controllers. Its devices `nvme0n1` and `nvme0n2` are the namespaces 3 and 8."""

    def __init__(self, root: Path, run: Any) -> None:
        self.root = root
        self.directory = root / "class/nvme-subsystem/nvme-subsys0"
        self.node: Any = None
        self._run = run
        self.write({"subsysnqn": NQN, "model": "Example Shelf"})
        for number in (0, 1):
            address = f"traddr=10.0.{number}.9,trsvcid=4420,src_addr=10.0.{number}.2"
            self.write({f"nvme{number}/transport": "tcp", f"nvme{number}/address": address, f"nvme{number}/state": "live"})
        for device, nsid, wwid in ((1, 3, FIRST), (2, 8, SECOND)):
            self.write({f"nvme0n{device}/nsid": str(nsid), f"nvme0n{device}/wwid": wwid, f"nvme0n{device}/size": "2097152"})
            self.write({f"nvme{number}/nvme0c{number}n{device}/ana_state": "optimized" for number in (0, 1)})

    def write(self, files: dict[str, str]) -> None:
        for name, text in files.items():
            (self.directory / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / "new").write_text(text)
            (self.root / "new").replace(self.directory / name)  # The agent must never read an empty attribute.

    def remove(self, name: str) -> None:
        (self.directory / name).rename(self.root / "removed")  # The agent must never read a half-removed device.
        shutil.rmtree(self.root / "removed")

    def pathmesh(self, line: str) -> str:
        result = self._run("--socket", str(self.node.settings.api.socket), *shlex.split(line))
        assert result.exit_code == 0, result.stderr
        return str(result.stdout + result.stderr)

    def json(self, line: str) -> Any:
        return json.loads(self.pathmesh(f"{line} --json"))

    def wait_for_namespaces(self, *states: str) -> None:
        def reached() -> bool:
            subsystems = self.node.get("/v1/status")["subsystems"]
            settled = all((each["state"] == "healthy") == (set(states) == {"healthy"}) for each in subsystems)
            return settled and tuple(namespace["state"] for each in subsystems for namespace in each["namespaces"]) == states

        wait_for(f"the namespaces are {states}", reached, 30)

    def paste_hint(self, code: str, options: str = "") -> str:
        """Wait until the hint of this problem contains a command, and run it."""

        def commands() -> list[str]:
            hints = [finding["hint"] for finding in self.node.get("/v1/status")["findings"] if finding["code"] == code]
            return re.findall("`pathmesh ([^`]+)`", " ".join(hints))

        [command] = wait_for(f"the hint of {code} contains a command", commands, 30)
        return self.pathmesh(command + options)


@pytest.fixture
def shelf(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, run: Any) -> Iterator[Shelf]:
    shelf = Shelf(tmp_path / "sys", run)
    monkeypatch.setattr("agent.host.loops.NvmeSysfs", lambda _: NvmeSysfs(tmp_path / "sys"))
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")
    with LiveNode(settings, luns=("3624a9370e92ace0b12e941bf000cb4d5",)) as shelf.node:
        shelf.pathmesh("defaults set learn-window=0")
        shelf.wait_for_namespaces("healthy", "healthy")
        wait_for("the controllers are learned", lambda: shelf.node.get(f"/v1/luns/{NQN}")["nodes"]["n1"]["paths"]["expected"] == 2, 30)
        yield shelf


def test_every_screen_shows_subsystems_and_namespaces(shelf: Shelf) -> None:
    assert re.search(rf"healthy +{NQN} +Example Shelf\n +healthy +namespace 3 +{FIRST} +1", shelf.pathmesh("status -v"))
    assert "    healthy  namespaces 3, 8  on n1\n" in shelf.pathmesh("status")
    assert f"subsystem\t{NQN}\thealthy\t\nnamespace\t{FIRST}\thealthy\t\n" in shelf.pathmesh("-o tsv status")
    assert re.search(rf"{NQN} .*\n +{FIRST} +3 +healthy .*\n +{SECOND} +8 +healthy", shelf.pathmesh("lun ls"))
    assert NQN not in shelf.pathmesh("-o tsv lun ls") + shelf.pathmesh("lun ls --state failed") + shelf.pathmesh("status --state failed")
    listing = shelf.json("lun ls")
    assert (listing["wwids"], shelf.json("status")["luns"], [each["nqn"] for each in listing["subsystems"]]) == ([], [], [NQN])
    for name in (NQN, SECOND, f"/dev/disk/by-id/nvme-{SECOND}"):
        assert re.search(rf"8 +{SECOND} .* n1 +healthy +2 optimized", shelf.pathmesh(f"lun show {name}"))
    assert shelf.json(f"lun show {NQN}")["health"]["namespaces"][1]["nsid"] == 8
    assert f"namespace\tn1\t{SECOND}\thealthy" in shelf.pathmesh(f"-o tsv lun show {NQN}")


def test_lost_namespaces_are_named_and_accepted_one_by_one_or_with_the_hint(shelf: Shelf) -> None:
    for device in ("nvme0n1", "nvme0n2"):
        shelf.remove(device)
    shelf.wait_for_namespaces("failed", "failed")
    status = shelf.pathmesh("status")
    assert f"3 ({FIRST}), 8 ({SECOND})" in status and "missing on n1" in status and "cluster san  failed" in status
    assert SECOND in shelf.pathmesh(f"lun accept {NQN} --dry-run")
    assert "namespaces" not in shelf.node.ask("POST", f"/v1/luns/{NQN}/accept?dry_run=true", {"shown": shown_paths(shelf)}).json
    assert shelf.node.get("/v1/dump")["acks"] == {}
    assert f"no longer expected: namespace {FIRST}" in shelf.pathmesh(f"lun accept {FIRST}")
    shelf.wait_for_namespaces("failed")
    assert f"no longer expected: namespace {SECOND}" in shelf.paste_hint("namespace-lost")
    wait_for("the subsystem is healthy", lambda: shelf.node.get(f"/v1/luns/{NQN}")["state"] == "healthy", 30)


def shown_paths(shelf: Shelf) -> dict[str, list[str]]:
    return {"n1": [each["id"] for each in shelf.node.get(f"/v1/luns/{NQN}")["nodes"]["n1"]["controllers"]]}


def test_an_outage_reports_queued_io_and_a_missing_subsystem_can_be_accepted(shelf: Shelf) -> None:
    shelf.write({"nvme0/state": "connecting", "nvme1/state": "connecting"})
    shelf.wait_for_namespaces("failed", "failed")
    assert "I/O is waiting" in shelf.pathmesh("status")
    [problem] = shelf.json("status")["problems"]
    assert "I/O is queued because no controller is live" in shelf.pathmesh(f"status {problem['id']}")
    shown = shelf.pathmesh(f"lun show {FIRST}")
    assert "2 connecting" in shown and "optimized" not in shown and "multipathd" not in shown and "lun accept" not in shown
    shelf.remove(".")
    wait_for("both controllers are lost", lambda: len(shelf.node.get(f"/v1/luns/{NQN}")["nodes"]["n1"]["missing_paths"]) == 2, 30)
    shelf.paste_hint("controller-lost")
    shelf.wait_for_namespaces()


@pytest.mark.parametrize(("node_count", "expected"), [(4, "missing on all 4 nodes"), (5, "missing on n1, n2, n3 and 1 more")])
def test_the_status_says_when_all_nodes_miss_a_namespace(shelf, node_count, expected):
    status = shelf.json("status")
    names = [f"n{number + 1}" for number in range(node_count)]
    status["nodes"] = [status["nodes"][0] | {"node": name} for name in names]
    namespace = status["subsystems"][0]["namespaces"][0]
    namespace["nodes"] = dict.fromkeys(names[:4], namespace["nodes"]["n1"] | {"state": "missing"})
    assert expected in " ".join(" ".join(status_screen(Console(), NO_FILTER, status)).split())


def test_a_detached_path_of_a_namespace_is_accepted_with_the_hint_but_one_in_persistent_loss_is_not(shelf: Shelf, run: Any) -> None:
    def problems() -> list[Any]:
        return list(shelf.node.get("/v1/status")["problems"])

    shelf.write({"nvme1/nvme0c1n1/ana_state": "persistent-loss"})
    [problem] = wait_for("the problem is reported", problems, 30)
    result = run("--socket", str(shelf.node.settings.api.socket), "accept", problem["id"], "--reason", "x")
    assert result.exit_code == 1 and "still exists" in result.stderr
    shelf.remove("nvme1/nvme0c1n1")
    assert f"no longer expected: {FIRST} through" in shelf.paste_hint("ana-inaccessible", " -v")
    wait_for("the problem has ended", lambda: not problems(), 30)
    assert [item["kind"] for item in shelf.json("accept --list")["acceptances"]] == ["namespaces"]
