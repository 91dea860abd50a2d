"""A real thin pool and a lazily unmounted ext4 on two booting guests: orderly moves raise nothing, and a second user is reported."""

import time
from itertools import cycle, islice

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.booting.array import PORTALS
from scripts.hostlab.node import each, make_cluster
from store.codes.mounts import MOUNT_CODES, POOL_CODES

CODES = {*MOUNT_CODES.entries, *POOL_CODES.entries}
MOVES = 10
STAYS = (10, 0.5, 3, 1.5, 5)
"""The seconds between two moves. Some are shorter than a node needs to report a use, and some longer than it needs to confirm one."""
LVM_CONF = 'global { thin_check_executable = "" }\nactivation { monitoring = 0 auto_activation_volume_list = [] }\n'
FUNCTIONS = """
hold() { setsid sleep infinity < "$2" > /dev/null 2>&1 & echo $! > /run/$1.pid; until grep -q sleep /proc/$!/comm; do sleep 0.1; done; }
release() { pid=$(cat /run/$1.pid); kill $pid; while test -e /proc/$pid; do sleep 0.1; done; }
mount_busy() { mount -t ext4 $FILES /mnt; hold files /mnt; }
activate() { lvchange -qq -ay san/thin; }
use_pool() { hold pool /dev/san/thin; }
leave_pool() { release pool; vgchange -qq -an san; }
"""


def codes(host):
    return {item["code"]: item["nodes"] for item in host.get("/v1/status")["problems"] if item["code"] in CODES}


def assert_for(hosts, seconds, expected):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        assert [codes(host) for host in hosts] == [expected] * len(hosts)
        time.sleep(0.5)


def wait_for_codes(hosts, expected):
    wait_for(f"both nodes show {expected}", lambda: all(codes(host) == expected for host in hosts), 150, 2)


@pytest.mark.nightly  # Every CI run tests these rules on simulated hosts, in `test_current_mounts.py`.
@pytest.mark.parametrize("release", ["trixie"])
def test_moves_raise_nothing_and_a_second_user_is_reported(booting):
    with booting("n1", "n2") as lab:
        n1, n2 = hosts = lab.hosts
        both = ["n1", "n2"]
        target = lab.array.add_target("data", luns=2)
        files, pool = (f"/dev/disk/by-id/dm-uuid-mpath-{target.wwid(lun)}" for lun in (1, 2))

        def shell(host, line):
            host.guest.run(f"set -e; FILES={files}{FUNCTIONS}{line}", seconds=180)

        def attach(host):
            host.guest.write("/etc/lvm/lvmlocal.conf", LVM_CONF)
            shell(host, f"modprobe dm-thin-pool; multipath -a {target.wwid(1)}; multipath -a {target.wwid(2)}")
            shell(host, f"iscsiadm -m discovery -t sendtargets -p {PORTALS[0]}; iscsiadm -m node --login; udevadm wait {files} {pool}")

        each(hosts, attach)
        shell(n1, f"mkfs.ext4 -q {files}; vgcreate -qq san {pool}; lvcreate -qq -y -L 16M -V 8M -T san/data -n thin")
        shell(n2, "pvscan --cache")
        shell(n1, "use_pool; mount_busy")
        make_cluster(hosts, mode="monitor")

        owner, other = hosts
        for seconds in islice(cycle(STAYS), MOVES):
            assert_for(hosts, seconds, {})
            shell(owner, "umount -l /mnt; leave_pool; release files")
            shell(other, "mount_busy; activate; use_pool")
            owner, other = other, owner
        shell(n1, "umount -l /mnt")
        assert_for(hosts, 15, {})
        logs = n1.log() + n2.log()  # they also have the problems between two polls
        assert not [code for code in CODES if code in logs]

        shell(n2, "mount -t ext4 $FILES /mnt; activate")
        wait_for_codes(hosts, {"mounted-twice": both, "thin-pool-active-twice": both})
        shell(n2, "umount /mnt; use_pool")
        wait_for_codes(hosts, {"mount-outdated": ["n1"], "thin-pool-used-twice": both})
        assert "mounted-twice" in n1.log()
        shell(n1, "release files; leave_pool")
        wait_for_codes(hosts, {})

        shell(n1, "mount -t ext4 $FILES /mnt")
        shell(n2, 'setsid unshare --mount sh -c "mount -t ext4 -o ro,noload $FILES /mnt && exec sleep infinity" > /dev/null 2>&1 &')
        wait_for_codes(hosts, {"mounted-beside-writer": both})
