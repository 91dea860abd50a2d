"""Replacing a host adapter with a real agent, including the restart that this requires."""

from pathlib import Path
from typing import Any

import pytest

from agent.base.statedir.bootstrap import init_cluster
from scripts.cluster.nodes import wait_for
from store.health.cells import MULTIPATH_MAP
from tests.support.nodes import LiveNode, make_settings

A, B = "3624a9370e92ace0b12e941bf000cb4d5", "3624a9370e92ace0b12e941bf000cb4d6"


def luns(*ports: str) -> str:
    """Return the LUN file for A and B. Each argument lists one LUN's ports, one letter per port."""
    return "".join(
        f'[[lun]]\nwwid = "{wwid}"\nvendor = "LAB"\nproduct = "DISK"\nrev = "1"\nsize_bytes = 1048576\n'
        + "".join(f'[[lun.path]]\ndev = "sd{disk}{port}"\nhost_wwpn = "0x{port}"\ntarget_wwpn = "0x5{port}"\n' for port in letters)
        for wwid, disk, letters in zip((A, B), "ab", ports, strict=True)
    )


def wait_paths(node: Any, *wanted: tuple[int, int]) -> None:
    def counts() -> tuple[Any, ...]:
        cells = (cell for lun in node.get("/v1/status")["luns"] for cell in lun["nodes"].values() if cell["state"] != "pending")
        return tuple((cell["paths"]["usable"], cell["paths"]["expected"]) for cell in cells)

    wait_for(f"usable and expected paths are {wanted}", lambda: counts() == wanted, 20)


def test_adapter_replacement_from_path_loss_to_acceptance(tmp_path: Path, run: Any) -> None:
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")

    def pathmesh(line: str) -> Any:
        done = run("--socket", str(settings.api.socket), *line.split())
        assert done.exit_code == 0, done.stderr
        return done

    with LiveNode(settings, luns=luns("ab", "ab")) as node:
        for line in ("defaults set learn-window=0", f"lun add {A} --alias one", f"lun add {B} --alias two"):
            pathmesh(line)
        wait_paths(node, (2, 2), (2, 2))
        assert "n1 still has the ports of all its expected paths" in pathmesh("lun accept-adapter").stderr
        for dev in ("sdaa", "sdba"):
            node.ask_host(f"del path {dev}")
        wait_paths(node, (1, 2), (1, 2))
        since = node.node.view.matrix.state_since(MULTIPATH_MAP, B)
    with LiveNode(settings, luns=luns("bc", "b")) as node:
        wait_paths(node, (2, 3), (1, 2))
        assert node.node.view.matrix.state_since(MULTIPATH_MAP, B) == since and not since.before
        first, second = pathmesh("lun ls").stdout.splitlines()[1:3]
        assert first.startswith("two ") and "one path left on n1" in first and "one path" not in second
        assert pathmesh("lun ls -o tsv").stdout.count("\tdegraded\t") == 2
        dry = pathmesh("lun accept-adapter --dry-run")
        assert [A, "one", "fc:0xa>0x5a", "fc:0xc>0x5c"] in [line.split() for line in dry.stdout.splitlines()]
        assert "two is skipped: no new path replaces the lost paths" in dry.stderr
        assert node.ask("POST", "/v1/adapters/accept", {"shown": "other"}).json["code"] == "accept-changed"
        assert node.get("/v1/dump")["acks"] == {}
        pathmesh("lun accept-adapter")
        wait_paths(node, (2, 2), (1, 2))
        assert node.get("/v1/luns/one")["nodes"]["n1"]["acked"]["expires"] is None
        assert "nothing to change" in pathmesh("lun accept-adapter").stderr
        assert "warning: n1: only one usable path remains" in pathmesh("lun accept two").stderr


def test_a_lun_that_never_had_a_second_path_does_not_turn_healthy(tmp_path: Path, run: Any) -> None:
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")
    socket = ("--socket", str(settings.api.socket))
    with LiveNode(settings, luns=luns("a", "a")) as node:
        run(*socket, "defaults", "set", "learn-window=0")
        run(*socket, "lun", "add", A)
        wait_paths(node, (1, 1))
    with LiveNode(settings, luns=luns("c", "c")) as node:
        wait_paths(node, (1, 2))
        output = run(*socket, "lun", "accept-adapter").stderr
        assert node.get("/v1/dump")["acks"] == {} and "is skipped" in output and "single-path" in output


@pytest.mark.parametrize(("words", "where"), [("--node n2", "on n2"), ("one two --node n2", "on n2"), ("", "on the affected node")])
def test_accepting_all_or_several_luns_suggests_the_adapter_command(run: Any, words: str, where: str) -> None:
    done = run("lun", "accept", *words.split())
    assert done.exit_code == 2 and f"`pathmesh lun accept-adapter` {where}" in done.stderr
