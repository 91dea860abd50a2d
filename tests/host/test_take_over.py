"""An admin follows the manual on two hosts that are in use, with the packaged settings and no option that the guides do not demand."""

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.booting.array import PORTALS
from scripts.hostlab.network import Net
from scripts.hostlab.node import each, wait_online

SECONDS = 240
MOUNTS = ("ledger", "thin")
MULTIPATH_CONF = """
defaults {{
 user_friendly_names yes
 no_path_retry 12
}}
multipaths {{
 multipath {{
  wwid {ledger}
  alias ledger
 }}
 multipath {{
  wwid {thin}
  alias thin
 }}
}}
"""
USERS = """
mkfs.ext4 -q /dev/mapper/ledger
vgcreate -qq vgt /dev/mapper/thin; lvcreate -qq -y -L 24M -V 16M -T vgt/pool -n t1; mkfs.ext4 -q /dev/vgt/t1
mkdir -p /srv/ledger /srv/thin
echo '/dev/mapper/ledger /srv/ledger ext4 _netdev 0 0' >> /etc/fstab; systemctl daemon-reload; mount /srv/ledger
mount /dev/vgt/t1 /srv/thin
for name in ledger thin; do
    systemd-run -q -u writer-$name -p RequiresMountsFor=/srv/$name python3 -IS /lab/guest/keep_writing.py /srv/$name/data /run/$name.count
done
"""


def shell(host, line, status=0):
    done = host.guest.run(f"set -e; {line}", check=False, seconds=SECONDS)
    print(f"{host.name}# {line}\n{done.out}{done.err}", flush=True)
    assert done.code == status
    return done.out + done.err


def assert_unharmed(n1, n2):
    """Assert that both writers go on, that every map still queues, and that the thin pool is active only on n1."""

    def writes():
        return [int(size) for size in n1.guest.run(["stat", "-c", "%s", *(f"/run/{name}.count" for name in MOUNTS)]).out.split()]

    for host in (n1, n2):
        host.guest.run("udevadm settle; while systemctl -q is-active 'lvm-activate-*'; do sleep 1; done", seconds=SECONDS)
        assert host.guest.run("dmsetup table --target multipath").out.count("queue_if_no_path") == len(MOUNTS)
    before = writes()
    wait_for("both writers write", lambda: all(now > then + 1 for now, then in zip(writes(), before, strict=True)), 30, 0.5)
    n1.guest.run("mountpoint /srv/ledger && mountpoint /srv/thin")
    assert "vgt-" not in n2.guest.run("dmsetup ls").out


@pytest.mark.nightly  # Every CI run tests each of these rules without guests.
@pytest.mark.parametrize("release", ["trixie"])
def test_the_take_over_harms_no_bystander_and_every_refusal_has_a_way_on(booting):
    with booting("n1", "n2") as lab:
        n1, n2 = hosts = lab.hosts
        target = lab.array.add_target("data", luns=len(MOUNTS))
        wwids = {name: target.wwid(number) for number, name in enumerate(MOUNTS, 1)}

        def set_up_by_hand(host):
            host.guest.write("/etc/multipath.conf", MULTIPATH_CONF.format(**wwids))
            host.guest.write("/etc/lvm/lvmlocal.conf", 'global { thin_check_executable = "" }\n')
            shell(host, "; ".join(f"multipath -a {wwid}" for wwid in wwids.values()))
            host.reconfigure()
            for portal in PORTALS:
                shell(host, f"iscsiadm -m discovery -t sendtargets -p {portal}")
            shell(host, "modprobe dm-thin-pool; iscsiadm -m node --login")
            shell(host, "udevadm wait /dev/mapper/ledger /dev/mapper/thin; udevadm settle")

        each(hosts, set_up_by_hand)
        shell(n1, USERS)
        assert_unharmed(n1, n2)

        first, second = (Net.MANAGEMENT.address(host.guest.number) for host in hosts)
        shell(n1, f"pathmesh init --cluster san --address {first} --start")
        token = n1.run("token", "create", "--role", "admin").out
        n2.run("join", "-", "--address", second, "--start", stdin=token, seconds=SECONDS)
        for host in hosts:
            wait_online(host, 2)
            assert host.drop_ins() == []
        assert_unharmed(n1, n2)

        shell(n1, "pathmesh config import /etc/multipath.conf")
        for host in (n2, n1):
            shell(host, "pathmesh render --diff")
            shell(host, """sed -i 's/^mode = "monitor"/mode = "manage"/' /etc/pathmesh/pathmesh.toml; systemctl restart pathmesh""")
            host.hang_up()
            wait_for(f"{host.name} manages its host", host.drop_ins, SECONDS, 1)
            wait_online(host, 2)
            assert_unharmed(n1, n2)

        shell(n1, "pathmesh lun set thin no-path-retry=18; pathmesh config rollout --wait")
        assert all("no_path_retry 18" in host.guest.run("multipathd show config").out for host in hosts)
        assert_unharmed(n1, n2)

        shell(n1, "pathmesh lun set ledger alias=books")
        assert "keeps" in shell(n1, "pathmesh config rollout --wait", status=1)
        wait_for("only n2 renames the map", lambda: [host.maps()[wwids["ledger"]] for host in hosts] == ["ledger", "books"], SECONDS, 1)
        assert_unharmed(n1, n2)

        refusal = shell(n1, "pathmesh lun set thin alias=pool1", status=1)
        assert "vgt/pool (active on n1)" in refusal
        shell(n2, refusal.split("`")[1])
        shell(n1, "pathmesh lun set thin alias=pool1")
        wait_for("n2 renames the map", lambda: n2.maps()[wwids["thin"]] == "pool1", SECONDS, 1)
        assert_unharmed(n1, n2)
