"""Which devices cannot carry I/O, and which udev has handled, on the recorded trees of real kernels."""

from unittest.mock import patch

import pytest

from apply.host.kernel import disks, fc
from apply.host.sysfs import Sysfs
from tests.apply.host.captures import write_capture


def recorded(root, transport, phase):
    """Return the host's `Sysfs` and its SCSI disks."""
    sysfs = Sysfs(write_capture(root, transport, phase) / "sys", root / "run/udev/data")
    return sysfs, set(sysfs.attached_disks())


@pytest.mark.parametrize(
    ("transport", "phase", "count"),
    [
        ("fc", "working", 0),
        ("fc", "blocked", 2),
        ("fc", "failed", 2),
        ("fc", "link-down", 4),
        ("fc", "removed", 0),
        ("iscsi", "working", 0),
        ("iscsi", "blocked", 2),
        ("iscsi", "failed", 2),
    ],
)
def test_the_state_of_the_endpoints_agrees_with_that_of_the_devices(tmp_path, transport, phase, count):
    sysfs, devices = recorded(tmp_path, transport, phase)
    states = {dev: disks.state(sysfs.root, dev) for dev in devices}
    assert sysfs.interrupted_disks() == {dev: state != "blocked" for dev, state in states.items() if state != "running"}
    assert len(sysfs.interrupted_disks()) == count


@pytest.mark.parametrize(("state", "count"), [("Marginal", 0), ("Offline", 8), ("A Later State", 8)])
def test_only_a_state_that_is_known_to_carry_io_counts(tmp_path, state, count):
    sysfs, _ = recorded(tmp_path, "fc", "working")
    for file in tmp_path.glob("sys/class/fc_remote_ports/*/port_state"):
        file.write_text(state)
    assert len(sysfs.interrupted_disks()) == count


def test_one_file_is_read_for_each_port_and_none_for_each_lun(tmp_path):
    sysfs, devices = recorded(tmp_path, "fc", "blocked")
    with patch.object(fc, "read_attribute", wraps=fc.read_attribute) as read:
        sysfs.interrupted_disks()
    assert (len(devices), read.call_count) == (8, 4)


@pytest.mark.parametrize(("phase", "waiting"), [("scanned", 2), ("udev-rules", 2), ("udev-programs", 2), ("handled", 0), ("in-map", 0)])
def test_udev_has_handled_a_device_only_after_its_programs_have_run(tmp_path, phase, waiting):
    sysfs, devices = recorded(tmp_path, "fc", phase)
    assert sum(sysfs.handled_at(dev) is None for dev in devices) == waiting
