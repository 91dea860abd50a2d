"""Two guests that boot like real hosts: a cluster from the package, a cut link, an unmapped LUN, and a boot into emergency mode."""

import pytest

from scripts.hostlab.booting.host import Boot
from scripts.hostlab.image import RELEASES
from scripts.hostlab.network import Net
from scripts.hostlab.node import begin, each, wait_cells, wait_online
from tests.host.steps import log_in


@pytest.mark.nightly
@pytest.mark.parametrize("release", RELEASES)
def test_a_cluster_of_two_hosts_survives_their_faults_and_reboots(booting):
    with booting("n1", "n2") as lab:
        n1, n2 = hosts = lab.hosts
        target = lab.array.add_target("shared")
        wwid = target.wwid()
        each(hosts, log_in)
        begin(hosts, ("lun", "add", wwid, "--alias", "shared"))
        wait_cells(hosts, wwid, "healthy", seconds=90)
        assert n1.guest.run("dpkg --search $(command -v pathmesh)").out.startswith("pathmesh: ")

        n2.cut(Net.SAN_B)
        wait_cells(hosts, wwid, "degraded", {"n1": "healthy", "n2": "degraded"}, seconds=90)
        n2.guest.run("echo '/dev/mapper/missing /mnt ext4 x-systemd.device-timeout=1 0 0' >> /etc/fstab")
        assert n2.reboot() is Boot.EMERGENCY
        assert n2.guest.run("systemctl is-active pathmesh", check=False).out == "inactive\n"
        assert lab.network.is_cut(n2.guest.number, Net.SAN_B) and not lab.network.is_cut(n2.guest.number, Net.SAN_A)

        n2.restore(Net.SAN_B)
        n2.guest.run("sed -i /missing/d /etc/fstab; sync")
        assert n2.reboot(power_cut=True) is Boot.MULTI_USER
        wait_online(n1, 2)
        wait_cells([n1], wwid, "healthy", {"n1": "healthy", "n2": "healthy"}, seconds=120)

        read = "dd if=/dev/mapper/shared of=/dev/null count=1 iflag=direct"
        n1.guest.run(read)
        lab.array.unmap(target, 1)
        assert n1.guest.run(read, check=False).code == 1
        lab.array.map(target, 1)
        wait_cells([n1], wwid, "healthy", {"n1": "healthy"}, seconds=90)
