"""A program restores a layer only if the boot starts it, and only a login that is awaited comes before the guests."""

import pytest

from agent.features.audit.layers import cluster_manager
from tests.agent.features.audit.boot_host import UNITS, WANTS
from tests.agent.features.audit.layers.layer_host import FSTAB_LINE, LOGIN_UNIT
from tests.agent.features.audit.layers.libvirt_guest import WAIT_FOR_MAP, add_guest

pytestmark = pytest.mark.anyio

NO_WAIT = {f"{UNITS}/open-iscsi.service": f"{LOGIN_UNIT} -W"}


async def assert_needs(host, unit):
    host.enable(unit)
    assert await host.faults() == ""
    host.change({f"{WANTS}/{unit}": None})
    assert await host.faults() == "service!"


@pytest.mark.parametrize(("daemon", "unit"), [("pacemakerd", "pacemaker.service"), ("pacemaker-remot", "pacemaker_remote.service")])
@pytest.mark.parametrize("resource", ['name="directory" value="/srv/data"', 'name="vgname" value="vg"'])
async def test_pacemaker_must_start_at_boot(host, monkeypatch, daemon, unit, resource):
    monkeypatch.setattr(cluster_manager.ClusterManager, "_daemon", daemon)
    host.change({"var/lib/pacemaker/cib/cib.xml": f"<nvpair {resource}/>", "etc/fstab": ""})
    if "vgname" in resource:
        host.add_group(vg_autoactivation="")
        host.use("", "")
        add_guest(host, "/dev/vg/lv", autostart=False)
    await assert_needs(host, unit)
    [warning] = [warning for check in (await host.report())["checks"] for warning in check["warnings"]]
    assert warning["cure"].index("accept") < warning["cure"].index(f"`systemctl enable -- {unit}`")


@pytest.mark.parametrize(
    ("place", "unit"), [("/var/lib/kubelet/plugins/kubernetes.io/csi/x", "k3s.service"), ("/var/lib/docker/volumes/x", "docker.service")]
)
async def test_a_runtime_must_start_at_boot(host, place, unit):
    host.change({"var/lib/kubelet/x": ""})
    host.use("dm-0", "", place)
    await assert_needs(host, unit)


async def test_a_platform_that_logs_in_must_start_at_boot(host):
    host.change({"var/lib/nova/x": ""})
    host.use("", "")
    await assert_needs(host, "nova-compute.service")


async def test_a_pool_that_activates_a_volume_needs_libvirt(host):
    host.add_group(vg_autoactivation="")
    add_guest(host, "/dev/vg/lv", autostart=False)
    host.change({"etc/libvirt/storage/autostart/p.xml": "<pool type='logical'><name>p</name><source><name>vg</name></source></pool>"})
    await assert_needs(host, "libvirtd.service")


async def test_the_ha_guests_of_proxmox_need_their_manager(host):
    host.use("", "")
    host.change(
        {"etc/pve/local/qemu-server/100.conf": "scsi0: /dev/mapper/data", "run/qemu-server/100.pid": "1", "etc/pve/storage.cfg": ""}
    )
    host.install({f"{UNITS}/pve-ha-lrm.service": "[Unit]"})
    assert await host.faults() == ""
    host.change({"run/watchdog-mux.active": ""})
    await assert_needs(host, "pve-ha-lrm.service")


@pytest.mark.parametrize("option", ["-W", "--no_wait"])
async def test_a_guest_can_overtake_a_login_that_is_not_awaited(host, option):
    add_guest(host, "/dev/mapper/data")
    host.install({f"{UNITS}/open-iscsi.service": f"{LOGIN_UNIT} {option}"})
    assert await host.faults() == "guest?"
    host.change(WAIT_FOR_MAP)
    assert await host.faults() == ""


async def test_a_mount_waits_for_its_device_whatever_the_login_does(host):
    add_guest(host, "/srv/data/db.img")
    host.change({"etc/libvirt/qemu/db.xml": "<domain><disk><source file='/srv/data/db.img'/></disk></domain>"})
    host.use("dm-0", FSTAB_LINE)
    host.install(NO_WAIT)
    assert await host.faults() == ""
