"""A guest returns if its hypervisor starts, does so after its disks exist, and gives it the same disks."""

import os
import time
from pathlib import Path

import pytest

from agent.features.audit.facts import layers as layer_readers
from apply.tasks.inspection.boot_guests import running_guests
from apply.volumes.boot.last_boot import LastBoot
from store.health.cells import STORAGE, Cell
from tests.agent.features.audit.boot_host import UNITS, WANTS, WWID
from tests.agent.features.audit.layers.layer_host import FSTAB_LINE
from tests.agent.features.audit.layers.libvirt_guest import AFTER_MOUNTS, DROP_IN, WAIT_FOR_MAP, add_guest
from tests.agent.features.audit.reports import screen
from tests.apply.host.iscsi_tree import TARGET

pytestmark = pytest.mark.anyio

NO_TARGET = {f"{WANTS}/remote-fs.target": None}


@pytest.mark.parametrize("autostart", [True, False])
async def test_libvirt_activates_a_guests_volume_only_through_a_pool(host, autostart):
    host.add_group()
    add_guest(host, "/dev/vg/lv", autostart=autostart)
    assert await host.faults() == ""
    host.volumes[0]["vg_autoactivation"] = ""
    assert await host.faults() == "logical-volume!"
    host.change({"etc/libvirt/storage/autostart/p.xml": "<pool type='logical'><name>p</name><source><name>vg</name></source></pool>"})
    assert await host.faults() == ""
    host.groups = []
    assert await host.faults() == "volume-group!"


async def test_a_sound_volume_group_with_a_guest_adds_no_row_to_the_report(host):
    without = screen(await host.report())
    host.add_group()
    add_guest(host, "/dev/vg/lv")
    report = await host.report()
    assert {"volume-group", "logical-volume"} <= {layer["kind"] for stack in report["layers"] for layer in stack["layers"]}
    assert len(screen(report).splitlines()) <= len(without.splitlines()), screen(report)


async def test_a_guest_needs_its_hypervisor_and_its_disk(host):
    add_guest(host, "/dev/mapper/data")
    assert await host.faults() == ""
    host.change({f"{WANTS}/libvirtd.service": None})
    assert await host.faults() == "service!"
    add_guest(host, "/dev/disk/by-id/wwn-absent")
    assert await host.faults() == "device-name?"


def running_with(disk, kind="disk"):
    devices = f"<disk device='{kind}'><source dev='{disk}'/><backingStore><source dev='/dev/vg/lv'/></backingStore></disk>"
    return {"run/libvirt/qemu/db.xml": f"<domstatus><domain><devices>{devices}</devices></domain></domstatus>"}


@pytest.mark.parametrize(
    ("stored", "changes", "expected"),
    [
        ("/dev/mapper/data", running_with("/dev/mapper/data"), ""),
        ("/dev/mapper/data", running_with("/dev/dm-0"), ""),
        ("/dev/mapper/data", running_with("/dev/local/disk"), ""),
        ("/dev/local/disk", running_with("/dev/mapper/data", "cdrom"), ""),
        ("/dev/local/disk", running_with("/dev/mapper/data"), "guest!"),
        ("/dev/mapper/data", running_with("/dev/mapper/data") | {"etc/libvirt/qemu/db.xml": None}, "guest!"),
    ],
)
async def test_a_running_guest_must_get_its_disks_again(host, stored, changes, expected):
    host.add_group()
    add_guest(host, stored)
    host.change(changes)
    assert await host.faults() == expected


async def test_a_running_guest_is_named_as_virsh_does_and_called_a_guest_once(host):
    host.use("", "")
    definition = "<domain><disk><source dev='/dev/disk/by-id/wwn-absent'/></disk></domain>"
    host.change({"etc/libvirt/qemu/R&D.xml": definition, "run/libvirt/qemu/R&amp;D.pid": "7"})
    host.change({"run/libvirt/qemu/R&D.xml": running_with("/dev/mapper/data")["run/libvirt/qemu/db.xml"]})
    host.enable("libvirtd.service", AFTER_MOUNTS)
    evidence = [warning["evidence"] for check in (await host.report())["checks"] for warning in check["warnings"]]
    assert "libvirt guest R&D: it runs with the disk /dev/mapper/data, which its stored configuration lacks" in evidence
    assert running_guests(host.root) == {"libvirt guest R&D"}


async def test_a_transient_guest_needs_only_its_disks(host):
    host.add_group()
    host.use("", "")
    host.change({"etc/libvirt/qemu.conf": "", **running_with("/dev/vg/lv")})
    assert await host.faults() == ""
    host.volumes[0]["vg_autoactivation"] = ""
    assert await host.faults() == "logical-volume!"


@pytest.mark.parametrize(
    ("startup", "base", "expected"),
    [("automatic", "", ""), ("manual", f"\tbase san:0.0.1.scsi-{WWID}", ""), ("manual", "", "iscsi-session!")],
)
async def test_a_guest_of_proxmox_starts_after_the_login(host, startup, base, expected):
    host.use("", "")
    host.add_group(lv_autoactivation="")
    host.enable("pve-guests.service", AFTER_MOUNTS)
    for number in (1, 2):
        host.record(number, startup)
    storages = f"iscsi: san\n\tportal 10.0.1.10\n\ttarget {TARGET}\n\nlvm: vms\n\tvgname vg\n{base}"
    host.change({"etc/pve/storage.cfg": storages, "etc/pve/local/qemu-server/101.conf": "onboot: 1\nscsi0: vms:lv,size=1G"})
    assert await host.faults() == expected
    users = {(stack["kind"], name) for stack in (await host.report())["layers"] for name in stack["names"]}
    assert users == {("guest", "VM 101"), ("storage", "san"), ("storage", "vms")}
    host.install({f"{UNITS}/pvestatd.service": "[Unit]"})
    assert "service!" in await host.faults()


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({}, "service!"),
        ({"run/systemd/system": None}, ""),
        ({"run/systemd/system": None, "usr/sbin/libvirtd": "program"}, "service?"),
        ({"run/systemd/system": None, "run/libvirt/qemu/db.pid": ""}, "service?"),
    ],
)
async def test_a_guest_whose_hypervisor_has_no_unit(host, files, expected):
    add_guest(host, "/dev/mapper/data")
    if "run/systemd/system" in files:
        (host.root / "run/systemd").rename(host.root / "run/other-init")
    host.change({f"{UNITS}/libvirtd.service": None, **files})
    assert await host.faults() == expected


async def test_a_socket_starts_no_guest_but_a_modular_daemon_does(host):
    add_guest(host, "/dev/mapper/data")
    host.change({f"{WANTS}/libvirtd.service": None})
    host.enable("libvirtd.socket")
    assert await host.faults() == "service!"
    host.enable("virtqemud.service", AFTER_MOUNTS)
    assert await host.faults() == ""


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        (NO_TARGET, "guest!"),
        ({"etc/systemd/system/libvirtd.service": "[Unit]"}, "guest!"),
        (NO_TARGET | {DROP_IN: "[Unit]\nAfter=open-iscsi.service"}, ""),
        (NO_TARGET | {DROP_IN: "[Unit]\nAfter=iscsi.service", "etc/systemd/system/iscsi.service": Path(UNITS, "open-iscsi.service")}, ""),
        (NO_TARGET | WAIT_FOR_MAP, ""),
        (NO_TARGET | {DROP_IN: "[Unit]\nAfter=dev-mapper-data.device"}, "guest!"),
    ],
)
async def test_the_hypervisor_must_wait_for_the_login(host, files, expected):
    add_guest(host, "/dev/mapper/data")
    host.change(files)
    assert await host.faults() == expected


@pytest.mark.parametrize(
    ("options", "drop_in", "expected"),
    [
        ("_netdev", "", ""),
        ("_netdev,nofail", "", "guest!"),
        ("_netdev,nofail", "After=srv-data.mount", ""),
        ("_netdev,nofail", "RequiresMountsFor=/srv/data/images", ""),
        ("_netdev,nofail,x-systemd.before=libvirtd.service", "", ""),
        ("_netdev,nofail,x-systemd.automount", "", ""),
    ],
)
async def test_the_hypervisor_must_wait_for_the_mount_of_an_image(host, options, drop_in, expected):
    add_guest(host, "")
    host.use("dm-0", FSTAB_LINE.replace("_netdev", options))
    host.change(
        {"etc/libvirt/qemu/db.xml": "<domain><disk><source file='/srv/data/db.img'/></disk></domain>", DROP_IN: f"[Unit]\n{drop_in}"}
    )
    assert await host.faults() == expected


async def test_the_hypervisor_must_wait_for_an_encrypted_disk(host):
    add_guest(host, "/dev/mapper/vault")
    host.device(1, "vault", "CRYPT-LUKS2-1-vault", "dm-0")
    host.install({"etc/key": "a key", "etc/crypttab": "vault /dev/mapper/data /etc/key luks,_netdev"})
    host.enable("remote-cryptsetup.target")
    assert await host.faults() == "guest!"
    host.change({DROP_IN: "[Unit]\nAfter=remote-cryptsetup.target"})
    assert await host.faults() == ""


@pytest.mark.parametrize(
    ("boot_in", "appeared", "files", "expected"),
    [(60, 19, {}, ""), (60, 21, {}, "guest?"), (60, 21, WAIT_FOR_MAP, ""), (60, 9000, {}, ""), (-60, 21, {}, "")],
)
async def test_a_disk_that_the_last_boot_created_too_late_is_a_doubt(host, monkeypatch, boot_in, appeared, files, expected):
    """libvirt has started its guests at an uptime of 20 s. Only a boot in the future is later than the guest's definition."""
    last = LastBoot(host.root, time.time() + boot_in, 30, has_systemd=True)

    async def read_last_boot(root, tools):
        return last

    monkeypatch.setattr(layer_readers, "read_last_boot", read_last_boot)
    add_guest(host, "/dev/mapper/data")
    host.udev("253:0", f"I:{appeared}000000")
    host.change({"run/libvirt/qemu/autostarted": "", **files})
    os.utime(host.root / "run/libvirt/qemu/autostarted", (0, last.started + 20))
    assert await host.faults() == expected


async def test_a_mount_without_default_dependencies_has_no_place_in_the_order(host):
    add_guest(host, "")
    host.use("dm-0", "")
    host.change({"etc/libvirt/qemu/db.xml": "<domain><disk><source file='/srv/data/db.img'/></disk></domain>"})
    for line, expected in (("", ""), ("DefaultDependencies=no", "guest!")):
        host.enable("srv-data.mount", f"[Unit]\n{line}\n[Mount]\nWhat=/dev/mapper/data\nOptions=_netdev")
        assert await host.faults() == expected


async def test_an_automount_without_default_dependencies_has_no_place_in_the_order(host):
    add_guest(host, "")
    host.use("dm-0", FSTAB_LINE.replace("_netdev", "_netdev,nofail,x-systemd.automount"))
    host.change({"etc/libvirt/qemu/db.xml": "<domain><disk><source file='/srv/data/db.img'/></disk></domain>"})
    host.change({"etc/systemd/system/srv-data.automount.d/a.conf": "[Unit]\nDefaultDependencies=no"})
    assert await host.faults() == "guest!"


async def test_only_the_storages_on_luns_have_a_layer(host):
    host.use("", "")
    host.add_group()
    host.change({"etc/pve/storage.cfg": "lvm: vms\n\tvgname vg\n\nlvm: local\n\tvgname pve\n"})
    host.cells["n1"] += [Cell(STORAGE, name, "healthy", (), {"vg": group}) for name, group in (("same", "vg"), ("absent", "other"))]
    assert [name for stack in (await host.report())["layers"] for name in stack["names"]] == ["vms"]
