"""Native NVMe multipath against the kernel's own target, in a QEMU guest with Debian's kernel."""

import contextlib
import os
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab import qemu
from scripts.hostlab.lab import running
from scripts.hostlab.node import Node, begin
from scripts.hostlab.nvme.target import LAB, NQN, PORTS, NvmeTarget

pytestmark = pytest.mark.nightly

MOUNTED, OTHER = 2, 5
"""The NSIDs. Their devices are nvme0n1 and nvme0n2, so a number that is taken from a device name is wrong."""
WRITE = "dd if=/dev/zero of=/mnt/file bs=4k count=1 oflag=direct conv=fsync"


@pytest.fixture(autouse=True)
def real_host() -> None:
    """Skip without the QEMU image. The test does not need the lab's other images."""
    if reason := qemu.why_not():
        (pytest.fail if os.environ.get("PATHMESH_REQUIRE_LAB") else pytest.skip)(reason)


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Node]:
    with running(tmp_path / "lab", ["n1"], kind=qemu.QemuLab) as lab:
        node = qemu.QemuNode(lab.guests[0])
        try:
            yield node
        finally:
            node.hang_up()
            print(node.guest.console()[-3000:])
            with contextlib.suppress(OSError, AssertionError):
                print(node.log()[-3000:])


def wait_state(node: Node, state: str, *codes: str, seconds: float = 60) -> dict[str, Any]:
    """Wait until the subsystem has this state and at least these problems. Return its problems by code."""

    def reached() -> bool:
        subsystem = node.get(f"/v1/luns/{NQN}")
        return subsystem["state"] == state and {finding["code"] for finding in subsystem["findings"]} >= set(codes)

    try:
        wait_for(f"the subsystem is {state} {codes}", reached, seconds, 0.5)
        return {finding["code"]: finding for finding in node.get(f"/v1/luns/{NQN}")["findings"]}
    finally:
        print(node.run("lun", "show", NQN, check=False).out)


def paste(node: Node, finding: dict[str, Any]) -> None:
    [command] = re.findall("`(pathmesh [^`]+)`", finding["hint"])
    node.guest.run(command)


def start_write(node: Node) -> None:
    node.guest.run("rm -f /run/written")
    node.guest.start(["sh", "-c", f"{WRITE} && touch /run/written"], "/var/log/write.log")


def test_outages_and_lost_namespaces_on_a_real_target(node: Node) -> None:
    target = NvmeTarget(node.guest)
    target.create(MOUNTED, OTHER)
    target.connect()
    device = f"/dev/disk/by-id/nvme-{LAB.wwid(MOUNTED)}"
    node.guest.run(f"mkfs.ext4 -q {device} && mount {device} /mnt")
    begin([node])
    wait_state(node, "healthy")
    assert f"namespaces {MOUNTED}, {OTHER}" in node.run("status").out
    for command in (("status", "-v"), ("lun", "ls")):
        screen = node.run(*command).out
        print(screen)
        assert all(name in screen for name in (NQN, LAB.wwid(MOUNTED), LAB.wwid(OTHER)))
    assert [each["nsid"] for each in node.get(f"/v1/luns/{NQN}")["namespaces"]] == [MOUNTED, OTHER]

    # Both controllers reconnect. The bound is below the 30 seconds for which a single reconnecting controller is tolerated.
    for port in PORTS:
        target.set_port(port, up=False)
    assert "I/O is queued" in wait_state(node, "failed", "io-hangs", seconds=20)["io-hangs"]["message"]
    start_write(node)
    print(node.run("status").out)
    assert not node.guest.exists("/run/written")
    target.set_port(1, up=True)
    wait_state(node, "degraded", "controller-lost")
    wait_for("the write has finished", lambda: node.guest.exists("/run/written"), 60, 0.5)
    target.set_port(2, up=True)
    wait_state(node, "healthy")

    # The controllers are live, but the array serves the namespaces through neither of them.
    for port in PORTS:
        target.set_ana_state(port, "inaccessible")
    wait_state(node, "failed", "io-hangs", "ana-inaccessible")
    start_write(node)
    print(node.run("status").out)
    assert not node.guest.exists("/run/written")
    for port in PORTS:
        target.set_ana_state(port, "optimized")
    wait_for("the write has finished", lambda: node.guest.exists("/run/written"), 60, 0.5)
    wait_state(node, "healthy")

    # The array removes the mounted namespace.
    target.set_namespace(MOUNTED, enabled=False)
    wait_state(node, "failed", "namespace-lost")
    assert node.guest.run(WRITE, check=False).code != 0
    node.stop_agent()
    node.start_agent()
    finding = wait_state(node, "failed", "namespace-lost")["namespace-lost"]
    assert finding["message"].endswith(f": {MOUNTED} ({LAB.wwid(MOUNTED)})")
    paste(node, finding)
    wait_state(node, "healthy")

    # The whole subsystem vanishes while a namespace is mounted.
    other = f"/dev/disk/by-id/nvme-{LAB.wwid(OTHER)}"
    node.guest.run(f"umount -l /mnt; mkfs.ext4 -q {other} && mount {other} /mnt && nvme disconnect -n {NQN}")
    paste(node, wait_state(node, "failed", "controller-lost", "namespace-lost")["namespace-lost"])
    wait_for("the subsystem is no longer expected", lambda: not node.get("/v1/status")["subsystems"], 60, 0.5)
