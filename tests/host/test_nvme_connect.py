"""An `nvmeof` storage on the real kernel: the agent connects from its sandbox, and the unit without the agent. One guest is both ends."""

import pytest

from apply.host.nvme_boot_file import NVME_BOOT_FILE
from apply.volumes.boot.nvme_unit import NVME_UNIT, nvme_unit_text
from scripts.hostlab import qemu
from scripts.hostlab.lab import running
from scripts.hostlab.node import begin
from scripts.hostlab.nvme.target import NQN, NvmeTarget
from tests.host.nvme_storage import controllers, wait_controllers, wait_status
from tests.host.requirements import skip_or_fail

A, B = "127.0.1.1", "127.0.2.1"
BOTH_LIVE = {A: "live", B: "live"}


@pytest.fixture(autouse=True)
def real_host():
    """Skip without the QEMU image. The test does not need the lab's other images."""
    skip_or_fail(qemu.why_not())


@pytest.fixture
def node(tmp_path):
    with running(tmp_path / "lab", ["n1"], kind=qemu.QemuLab, systemd=True) as lab:
        node = qemu.QemuNode(lab.guests[0])
        yield node
        node.hang_up()
        print(node.log()[-3000:])


def test_the_agent_connects_a_storage_and_the_unit_repeats_that(node):
    guest = node.guest
    NvmeTarget(guest).create(1)
    guest.run(f"nvme connect -t tcp -a {A} -s 4420 -n {NQN}")
    [first, *_] = controllers(node)[A]
    begin([node])
    node.run("storage", "add", "nvmeof", "san", f"subsysnqn={NQN}", f"portals={A},{B}", "connect=yes", "fast-io-fail-tmo=30")
    wait_controllers(node, BOTH_LIVE, seconds=30)
    assert controllers(node)[A][0] == first, "the admin's controller is kept"
    wait_status(node, "nvme-unit-missing")
    assert [line.split()[1] for line in guest.read(NVME_BOOT_FILE).splitlines() if line.startswith(NQN)] == [A, B]

    node.stop_agent()
    # This guest's systemd reads only the lab's directory.
    guest.write(f"/run/lab-units/{NVME_UNIT}", nvme_unit_text())
    guest.run(f"nvme disconnect -n {NQN} && systemctl daemon-reload && systemctl start {NVME_UNIT}", seconds=180)
    wait_controllers(node, BOTH_LIVE, seconds=30)
    before = controllers(node)
    guest.run(f"systemctl stop {NVME_UNIT}", seconds=180)
    assert controllers(node) == before
