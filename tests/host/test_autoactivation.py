"""A real thin pool and a snapshot on two booting guests: no change makes LVM activate them on the second one."""

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.booting.array import PORTALS
from scripts.hostlab.node import each, make_cluster

LVM_CONF = 'global { thin_check_executable = "" }\n'


@pytest.mark.nightly  # Every CI run tests these rules without guests, in `test_activation_checks.py` and `test_prediction.py`.
@pytest.mark.parametrize("release", ["trixie"])
def test_no_change_activates_a_volume_on_a_second_node(booting):
    with booting("n1", "n2") as lab:
        n1, n2 = hosts = lab.hosts
        target = lab.array.add_target("data", luns=2)
        thin, snap = target.wwid(1), target.wwid(2)

        def shell(host, line):
            return host.guest.run(f"set -e; {line}", seconds=180).out

        def active_on_n2():
            names = shell(n2, "udevadm settle; while systemctl -q is-active 'lvm-activate-*'; do sleep 1; done; dmsetup ls").split()
            return sorted(name for name in names if name.startswith("vg"))

        def refusal(line):
            done = n1.guest.run(f"pathmesh {line}", check=False, seconds=180)
            print(done.out + done.err)
            assert done.code == 1 and "LVM would activate" in done.err
            return done.err

        def attach(host):
            host.guest.write("/etc/lvm/lvmlocal.conf", LVM_CONF)
            shell(
                host,
                f"modprobe -a dm-thin-pool dm-snapshot; iscsiadm -m discovery -t sendtargets -p {PORTALS[0]}",
            )
            shell(host, "iscsiadm -m node --login; udevadm settle")

        each(hosts, attach)
        make_cluster(hosts)
        shell(n1, f"pathmesh lun add {thin} --alias thin; pathmesh lun add {snap} --alias snap; pathmesh config rollout --wait")
        each(hosts, lambda host: shell(host, "udevadm wait /dev/mapper/thin /dev/mapper/snap"))
        shell(n1, "vgcreate -qq vgt /dev/mapper/thin; lvcreate -qq -y -L 16M -V 8M -T vgt/pool -n t1; lvcreate -qq -y -L 8M -n plain vgt")
        shell(n1, "vgcreate -qq vgs /dev/mapper/snap; lvcreate -qq -y -L 8M -n data vgs; lvcreate -qq -y -L 8M -s -n before vgs/data")

        assert "vgt/pool (active on n1)" in refusal("lun set thin alias=pool1")
        assert "vgs/before (active on n1)" in refusal("lun set snap alias=snap1 --dry-run")
        lab.array.grow(target, 1, 128)
        refusal("lun resize thin")
        assert active_on_n2() == []

        # A node that was away keeps the name, and creates no map. It applies the rest.
        n2.stop_agent()
        shell(n2, "multipathd del map snap")
        shell(n1, "pathmesh lun set thin alias=pool1 no-path-retry=17")
        n2.start_agent()
        wait_for("n2 applies the option", lambda: "no_path_retry 17" in shell(n2, "multipathd show config"), 120, 2)
        applied = n2.guest.run("pathmesh apply --now", check=False, seconds=180)
        print(applied.out + applied.err)
        assert "LVM would activate" in applied.out + applied.err
        assert n2.guest.exists("/dev/mapper/thin") and not n2.guest.exists("/dev/mapper/snap") and active_on_n2() == []

        # The printed step keeps the other volume, and ends the refusal.
        shell(n2, refusal("lun resize pool1 --dry-run").split("`")[1])
        n2.guest.run("pathmesh apply --now", check=False, seconds=180)
        assert n2.guest.exists("/dev/mapper/pool1") and active_on_n2() == ["vgt-plain"]
        shell(n1, "pathmesh lun resize pool1")
        assert active_on_n2() == ["vgt-plain"]
