"""Trials on three guests with I/O running. n1 runs the commands, n2 is the canary, and n3 reboots while it is held."""

from typing import Any

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.image import image
from scripts.hostlab.node import CONF_DIR, WWIDS, Node, begin, each, wait_cells, wait_in_sync
from scripts.hostlab.san import lun

BUSY, IDLE = lun(1), lun(2)
TRIAL_SECONDS = 400
WRITER = "while dd if=/dev/zero of=/dev/mapper/busy bs=4k count=8 oflag=direct status=none; do echo written; sleep 1; done; echo failed"
WRONG_CHECKER = "overrides {\n\tdetect_checker no\n\tpath_checker emc_clariion\n}\n"
"""Another vendor's path checker, for which every path of this array is down."""
NO_ALUA = "overrides {\n\tdetect_prio no\n\tprio const\n\tpath_grouping_policy multibus\n}\n"
"""Settings that apply without an error, but spoil the maps."""


def files(node: Node) -> str:
    return node.guest.run(f"stat -c '%n %y' {CONF_DIR}/*; cat {CONF_DIR}/* {WWIDS}").out


def host_state(node: Node) -> str:
    """Return the files, the tables and the event counters of the maps."""
    return files(node) + node.guest.run("dmsetup table; dmsetup info -c -o name,events; multipathd show maps stats").out


def table(node: Node) -> str:
    return node.guest.run("dmsetup table busy").out


def start_io(node: Node) -> None:
    node.disk(BUSY, "busy")
    node.guest.start(["sh", "-c", f"exec 3</dev/mapper/busy 4<{node.disk(IDLE, 'idle')}; {WRITER}"], "/tmp/io.log")


def assert_io_continues(node: Node) -> None:
    before = node.guest.read("/tmp/io.log")
    wait_for(f"{node.name} writes", lambda: node.guest.read("/tmp/io.log") != before, 60, 0.5)
    assert set(node.guest.read("/tmp/io.log").split()) == {"written"}


def try_a_good_change(nodes: list[Node]) -> None:
    result = nodes[0].run("defaults", "set", "path-selector=round-robin", "--canary", "n2", "--soak", "15", seconds=TRIAL_SECONDS)
    print(result.err)
    assert all("round-robin" in table(node) for node in nodes)
    assert "were idle on the canaries: idle\n" in result.err


def try_a_harmful_change(n1: Node, n3: Node, overrides: str, code: str) -> None:
    before = host_state(n1), host_state(n3)
    result = n1.run("overrides", "set", "-", "--canary", "n2", stdin=overrides, check=False, seconds=TRIAL_SECONDS)
    print(result.err)
    assert result.code == 1 and code in result.err and "the change was reverted; n2 recovered" in result.err
    n1.run("config", "rollout", "--wait", seconds=TRIAL_SECONDS)
    assert (host_state(n1), host_state(n3)) == before


def reboot_a_held_node(n1: Node, n2: Node, n3: Node, release: str) -> None:
    before = files(n3)
    command = n1.guest.start(["pathmesh", "defaults", "set", "path-selector=service-time", "--canary", "n2"], "/tmp/trial.log")
    wait_for("only the canary applies", lambda: "service-time" in table(n2) and n3.apply()["state"] == "held", 90, 0.5)
    n1.guest.run(f"kill -KILL {command}")
    n3.hang_up()
    n3.guest.shutdown()
    n3.guest.boot(image(release))
    n3.guest.wait()
    n3.san.up(2)
    n3.start_agent()
    n3.disk(BUSY, "busy")
    n3.run("apply", "--now")
    assert n3.apply()["state"] == "held" and files(n3) == before and "round-robin" in table(n3)
    n3.run("config", "rollout", "--continue", "--wait", "120", seconds=TRIAL_SECONDS)
    assert all("service-time" in table(node) for node in (n1, n2, n3))


@pytest.mark.nightly  # tests/agent/features/trials covers the same rules on simulated hosts.
def test_trials(guests: Any, release: str) -> None:
    with guests("n1", "n2", "n3") as nodes:
        n1, n2, n3 = nodes
        each(nodes, lambda node: node.san.up(2))
        additions = ("lun", "add", BUSY, "--alias", "busy"), ("lun", "add", IDLE, "--alias", "idle")
        begin(nodes, ("defaults", "set", "no-path-retry=queue"), *additions, poll_interval_ms=3000)
        wait_cells([n1], BUSY, "healthy", {node.name: "healthy" for node in nodes})
        each(nodes, start_io)
        try_a_good_change(nodes)
        try_a_harmful_change(n1, n3, WRONG_CHECKER, "checker-rejected")
        try_a_harmful_change(n1, n3, NO_ALUA, "alua-ignored")
        wait_in_sync(nodes)
        each(nodes, assert_io_continues)
        reboot_a_held_node(n1, n2, n3, release)
        each([n1, n2], assert_io_continues)
