"""The tree of the simulated host, as the readers of a real host see it."""

import asyncio
import os
from pathlib import Path

import pytest

from agent.demo.san import PHASES
from agent.demo.setups.catalogue import SETUPS
from apply.host.kernel import disks, fc, iscsi
from apply.host.kernel.attachment import attachment_of
from apply.host.path_facts import Bus, IscsiPortal
from apply.host.run_command import HostProgramRunner
from apply.host.sysfs import Sysfs
from apply.simulated.multipathd import SimulatedDaemon
from apply.simulated.tree.host import HostTree
from apply.tasks.inspection.guest_disks import read_guest_disks
from apply.volumes.names.guests import GuestDisk
from tests.apply.simulated.tree.san_host import SanHost

READY = "active ready running"
STATES = {
    "blocked": ("Blocked", "FAILED", "blocked", True, READY),
    "failed": ("Blocked", "FREE", "transport-offline", True, "failed faulty offline"),
    "removed": ("Not Present", "", "", False, ""),
    "scanned": ("Online", "LOGGED_IN", "running", False, ""),
    "handled": ("Online", "LOGGED_IN", "running", True, ""),
    "mapped": ("Online", "LOGGED_IN", "running", True, READY),
}
"""By phase: the states of the remote port, the session and the device, whether udev has a record, and multipathd's listing."""


@pytest.mark.parametrize("setup", ["pure-fc", "me5-iscsi"])
def test_a_path_passes_all_phases(tmp_path: Path, setup: str) -> None:
    host = SanHost(tmp_path, setup)
    attachment, other = attachment_of(host.sysfs, host.dev), attachment_of(host.sysfs, "sdb")
    read_state = fc.port_state if attachment.bus is Bus.FC else iscsi.session_state
    for phase in (*PHASES, "mapped"):
        host.enter(phase)
        port, session, device, has_record, listed = STATES[phase]
        assert read_state(host.sysfs, attachment.endpoint) == (port if setup == "pure-fc" else session), phase
        assert (disks.state(host.sysfs, host.dev), host.listed()) == (device, listed), phase
        assert (host.root / "run/udev/data/b8:0").exists() == has_record, phase
        assert any(host.sysfs.glob("block/sda/holders/dm-*")) == any(host.sysfs.glob("block/dm-*/slaves/sda")) == bool(listed), phase
        assert read_state(host.sysfs, other.endpoint) in ("Online", "LOGGED_IN")
    assert attachment_of(host.sysfs, host.dev) == attachment


@pytest.mark.parametrize("phase", ["scanned", "handled"])
def test_a_held_device_is_new_and_joins_its_map_by_no_command(tmp_path: Path, phase: str) -> None:
    host = SanHost(tmp_path, "pure-fc")
    inode = disks.inodes(host.sysfs)["sda"]
    host.enter(phase)
    assert disks.inodes(host.sysfs)["sda"] != inode
    assert host.ask("add path sda") == "fail\n"
    host.daemon.configure()
    assert not host.listed()


@pytest.mark.parametrize(("setup", "returns"), [("pure-fc", True), ("me5-iscsi", False)])
def test_the_login_of_a_remote_port_brings_deleted_devices_back(tmp_path: Path, setup: str, returns: bool) -> None:
    host = SanHost(tmp_path, setup)
    host.ask(f"scsi delete sda {host.daemon.scsi.instance('sda')}")
    host.enter("blocked")
    assert not os.path.lexists(host.sysfs / "block/sda")
    host.enter("mapped")
    assert (host.sysfs / "block/sda").exists() == bool(host.listed()) == returns


@pytest.mark.parametrize("setup", [name for name in SETUPS if name != "nvme-tcp"])
def test_multipathd_and_sysfs_agree_about_each_path(tmp_path: Path, setup: str) -> None:
    host = SanHost(tmp_path, setup)
    sysfs = Sysfs(host.sysfs)
    for path in host.daemon.paths.values():
        spec, attachment = path.spec, attachment_of(host.sysfs, path.spec.dev)
        assert attachment.location.endswith("/" + ":".join(map(str, spec.hcil))) and attachment.scsi_host == f"host{spec.hcil[0]}"
        assert disks.wwid(host.sysfs, spec.dev) == path.lun.wwid
        if spec.portal:
            assert sysfs.iscsi_portal(spec.dev) == IscsiPortal(spec.portal.partition(":")[0], 3260, 1)
            assert (host.sysfs / "class/iscsi_session" / attachment.endpoint / "targetname").read_text().strip() == spec.target_wwnn
        elif spec.protocol == "scsi:fcp":
            names = [fc.port_name(host.sysfs, port) for port in (attachment.scsi_host, attachment.endpoint)]
            assert names == [spec.host_wwpn, spec.target_wwpn]
    assert all(session.disks for session in sysfs.sessions())


class FileHost:
    """A host with one LUN, whose paths a test describes."""

    def __init__(self, directory: Path) -> None:
        self.directory, self.root, self.sysfs = directory, directory / "host", directory / "host/sys"
        (directory / "wwids").write_text("/3a/\n")
        (directory / "luns.toml").touch()
        self.daemon, self.tree = SimulatedDaemon(directory, directory / "luns.toml", lambda: 0.0), HostTree(self.root)

    def describe(self, *paths: str, lun: str = "") -> None:
        text = f'[[lun]]\nwwid = "3a"\nvendor = "V"\nproduct = "P"\nsize_bytes = 512\n{lun}\n'
        (self.directory / "luns.toml").write_text(text + "path = [" + ", ".join("{" + path + "}" for path in paths) + "]")
        self.daemon.refresh()
        self.tree.update(self.daemon)


def fc_path(dev: str, host: int, target: int, more: str = "") -> str:
    return f'dev = "{dev}", host_wwpn = "0x{host}", target_wwpn = "0xa{target}"' + (f", {more}" if more else "")


def test_default_addresses_get_one_host_for_each_port_and_keep_it(tmp_path: Path) -> None:
    host, paths = FileHost(tmp_path), [fc_path("sda", 1, 1), fc_path("sdb", 1, 2), fc_path("sdc", 2, 1)]
    host.describe(*paths)
    assert [path.spec.hcil for path in host.daemon.paths.values()] == [(0, 0, 0, 1), (0, 0, 1, 1), (2, 0, 0, 1)]
    host.describe(*paths[1:])
    assert [path.spec.hcil for path in host.daemon.paths.values()] == [(0, 0, 1, 1), (2, 0, 0, 1)]
    assert [(port.name, port.port_name) for port in fc.remote_ports(host.sysfs)] == [("rport-0:0-1", "0xa2"), ("rport-2:0-0", "0xa1")]


def test_a_session_to_another_portal_has_new_devices(tmp_path: Path) -> None:
    host = FileHost(tmp_path)
    sysfs = Sysfs(host.sysfs)
    for address in ("10.0.0.1", "10.0.0.2"):
        host.describe(f'dev = "sda", target_wwnn = "iqn.x", portal = "{address}:3260"')
        assert sysfs.iscsi_portal("sda") == IscsiPortal(address, 3260, 1)


@pytest.mark.parametrize(("fields", "state"), [('state = "failed"', "Online"), ('state = "failed", fault = "unreachable"', "Blocked")])
def test_a_file_without_phases_blocks_a_port_only_by_a_fault(tmp_path: Path, fields: str, state: str) -> None:
    host = FileHost(tmp_path)
    host.describe(fc_path("sda", 1, 1, fields))
    assert fc.port_state(host.sysfs, "rport-0:0-0") == state


def test_devices_appear_only_when_needed_and_users_only_when_described(tmp_path: Path) -> None:
    host, counts = FileHost(tmp_path), tmp_path / "host/run/open-counts"
    host.describe(fc_path("sda", 1, 1, 'phase = "failed"'), fc_path("sdb", 2, 1))
    assert not (host.sysfs / "block").exists() and [port.state for port in fc.remote_ports(host.sysfs)] == ["Blocked", "Online"]
    for fields in ('phase = "blocked"', ""):
        host.describe(fc_path("sda", 1, 1, fields), fc_path("sdb", 2, 1))
        assert disks.inodes(host.sysfs).keys() == {"sda", "sdb", "dm-0"} and not counts.exists()
    host.describe(fc_path("sda", 1, 1), lun="open = false")
    assert counts.read_text() == "253 0 0\n"


def test_showing_the_devices_changes_the_identity_of_no_path(tmp_path: Path) -> None:
    host = FileHost(tmp_path)
    host.describe('dev = "sda"', lun="open = true")
    assert disks.wwid(host.sysfs, "sda") == "3a" and Sysfs(host.sysfs).ancestry("sda") is None


@pytest.mark.parametrize("restarts", [False, True])
def test_the_files_of_a_test_stay_until_the_simulated_value_changes(tmp_path: Path, restarts: bool) -> None:
    early = tmp_path / "early"
    (early / "proc/self").mkdir(parents=True)
    (early / "proc/self/mountinfo").write_text("mine")
    host = SanHost(tmp_path, "pure-fc")
    HostTree(early).update(host.daemon)
    assert (early / "proc/self/mountinfo").read_text() == "mine"

    added, left, stays = (host.sysfs / name for name in ("block/sdb/ro", "block/sda/device/state", "block/sdb/device/state"))
    for file in (added, left, stays):
        file.write_text("mine")
    inode = disks.inodes(host.sysfs)["sdb"]
    if restarts:
        host.start()
    host.enter("blocked")
    assert [file.read_text() for file in (added, left, stays)] == ["mine", "blocked\n", "mine"]
    assert disks.inodes(host.sysfs)["sdb"] == inode


def test_a_restarted_simulator_removes_the_devices_that_have_gone(tmp_path: Path) -> None:
    host = SanHost(tmp_path, "pure-fc")
    host.san.hold("removed", "CT0")
    host.san.write()
    host.start()
    assert not os.path.lexists(host.sysfs / "block/sda") and not any(host.sysfs.glob("devices/*/host0/rport-0:0-0/target*"))


def test_the_check_before_a_rename_finds_the_disks_of_guests(tmp_path: Path) -> None:
    host = SanHost(tmp_path, "pure-fc")
    host.san.guests = True
    host.enter("mapped")
    [configuration] = host.root.glob("etc/pve/nodes/*/qemu-server/101.conf")
    configuration.write_text("scsi2: /dev/mapper/vm-01,size=32G\n")
    found = asyncio.run(read_guest_disks(host.root, HostProgramRunner(), host.root / "etc/pve"))
    assert (list(found.disks), found.unknown) == ([GuestDisk("VM 101", "/dev/mapper/vm-01")], "")
