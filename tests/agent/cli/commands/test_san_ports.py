"""Port facts, `san label` and `san forget` with a running agent on a simulated host."""

import json
import re
import shlex
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from agent.base.statedir.bootstrap import init_cluster
from scripts.cluster.nodes import wait_for
from tests.support.nodes import LiveNode, make_settings

A, B = "3624a9370e92ace0b12e941bf000cb4d5", "3624a9370e92ace0b12e941bf000cb4d6"
HOST, PORT = "fc:2100000e1e000101", "fc:524a937000bb0211"


def host_file(*endings: str, link: str = "up") -> str:
    """Return the file of a host with two LUNs in use, each with a path to the array ports whose WWPNs have these endings."""
    text = f'[[host_port]]\nwwpn = "0x{HOST[3:]}"\npci = "0000:3b:00.1"\nfabric_name = "0x100000051e000001"\nlink = "{link}"\n'
    for wwid, disk in ((A, "a"), (B, "b")):
        text += f'[[lun]]\nwwid = "{wwid}"\nvendor = "PURE"\nproduct = "FlashArray"\nsize_bytes = 1048576\nopen = true\n'
        for ending, letter in zip(endings, "abcd", strict=False):
            text += f'[[lun.path]]\ndev = "sd{disk}{letter}"\nhost_wwpn = "0x{HOST[3:]}"\ntarget_wwpn = "0x524a937000bb02{ending}"\n'
            text += f"port_group = {1000 + int(ending[0])}\n"
    return text


@pytest.fixture
def settings(tmp_path: Path) -> Any:
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")
    (settings.multipath.etc_dir / "conf.d").mkdir(parents=True, exist_ok=True)
    (settings.multipath.etc_dir / "wwids").write_text(f"/{B}/\n")  # B has a map although it is not configured
    return settings


@pytest.fixture
def pathmesh(settings: Any, run: Any) -> Callable[..., str]:
    def pathmesh(line: str, status: int = 0) -> str:
        done = run("--socket", str(settings.api.socket), *shlex.split(line))
        assert done.exit_code == status, done.stderr
        stdout = re.sub(r"(?m)^\d{4}-\d\d-\d\d .*\n", "", done.stdout)  # the agent runs in this process and logs to the same stream
        return stdout if "-o json" in line else stdout + str(done.stderr)

    return pathmesh


def wait_for_paths(node: Any, usable: int, expected: int) -> None:
    def counts() -> list[tuple[int, int]]:
        cells = node.call(lambda: node.node.view.cells_of("n1", "multipath.map")).values()
        return [(cell.detail["paths"]["usable"], len(cell.detail["baseline"])) for cell in cells if "paths" in cell.detail]

    wait_for(f"both LUNs have {usable} of {expected} paths", lambda: counts() == [(usable, expected)] * 2, 30)


def parts(node: Any) -> dict[str, Any]:
    return {part["id"]: part for part in node.get("/v1/san")["parts"]}


def test_a_lost_port_keeps_its_facts_until_it_is_forgotten(settings: Any, pathmesh: Any) -> None:
    with LiveNode(settings, luns=host_file("00", "10", "11")) as node:
        pathmesh("defaults set learn-window=0")
        pathmesh(f"lun add {A} --alias one")
        wait_for_paths(node, 3, 3)
        assert f"n1 still has a working path to {PORT}" in pathmesh(f"san forget {PORT}", 1)
        assert "is not an array port" in pathmesh(f"san forget {HOST}", 1)
    with LiveNode(settings, luns=host_file("00", "10", link="down")) as node:
        wait_for_paths(node, 2, 3)
        facts = node.call(lambda: node.node.view.port_facts("n1"))
        assert [(port.adapter, port.link, port.fabric_name) for port in facts.host_ports] == [("0000:3b:00", "down", "100000051e000001")]
        assert [list(port.port_groups) for port in facts.array_ports] == [[1000], [1001], [1001]]
        assert parts(node)[PORT]["controller_source"] == "rule" and "CT1" in parts(node)[PORT]["controller"]

        preview = pathmesh("san forget 52:4A:93:70:00:BB:02:11 --dry-run")
        assert preview.splitlines()[1].split()[:2] == ["n1", "2"] and "only 2 of 3 paths remain" in preview
        assert node.ask("POST", "/v1/san/forget", {"ports": [PORT], "shown": "other"}).json["code"] == "accept-changed"
        assert node.get("/v1/dump")["acks"] == {}
        assert [lun["wwid"] for lun in json.loads(pathmesh(f"san forget {PORT} -o json"))["accepted"]] == [A, B]
        wait_for_paths(node, 2, 2)
        wait_for("the LUN is healthy again", lambda: node.get("/v1/luns/one")["state"] == "healthy", 30)
        assert PORT not in parts(node)


def test_labels_have_a_history_and_survive_a_new_configuration(settings: Any, pathmesh: Any, tmp_path: Path) -> None:
    with LiveNode(settings, luns=host_file("00", "11")) as node:
        pathmesh("defaults set learn-window=0")
        pathmesh(f"lun add {A} --alias one")
        wait_for_paths(node, 2, 2)
        for line, status, message in (
            ("fc:5000000000000000 --name x", 1, "5000000000000000"),
            (f"{HOST} --controller x", 1, "is not an array port"),
            ("CT1 --name x", 1, "is not a port"),
            (f"{PORT} --name CT0", 1, "already used by"),
            (PORT, 2, "--name"),
        ):
            assert message in pathmesh(f"san label {line}", status)
        assert "dry run" in pathmesh(f"san label {PORT} --name x --dry-run") and not node.get("/v1/san/labels")["labels"]

        pathmesh("san label 52:4a:93:70:00:bb:02:11 --name 'right 1' --controller right")
        assert parts(node)[PORT]["name"] == "right 1" and parts(node)[PORT]["controller_source"] == "label"
        assert "nothing to change" in pathmesh("san label 'right 1' --controller right")
        edit = json.loads(pathmesh("san label 'right 1' --controller '' --fabric blue -o json"))["edit"]
        assert parts(node)[PORT]["controller_source"] == "rule"
        assert PORT in pathmesh(f"config history san/label/{PORT}")
        pathmesh(f"config revert {edit}")

        (tmp_path / "config").write_text(node.get("/v1/dump")["config"].replace("one", "two"))
        pathmesh(f"config apply {tmp_path / 'config'}")
        assert pathmesh("san label --export") == f"pathmesh san label {PORT} --name 'right 1' --controller right\n"
        assert node.get("/v1/dump")["san_keys"] == {f"san/label/{PORT}": {"name": "right 1", "controller": "right"}}
    with LiveNode(settings, luns=host_file("00")) as node:
        wait_for_paths(node, 1, 2)
        pathmesh(f"lun accept {A}")
        pathmesh(f"lun accept {B}")
        wait_for_paths(node, 1, 1)
        pathmesh("san label 'right 1' --fabric blue", 1)
        pathmesh("san label 'right 1' --name '' --controller ''")
        assert node.get("/v1/dump")["san_keys"] == {}
