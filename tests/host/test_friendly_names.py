"""A host with existing friendly names: its maps keep their names under load, whatever is configured."""

from collections.abc import Callable
from contextlib import AbstractContextManager

from scripts.cluster.lost_writes import judging_writes
from scripts.cluster.nodes import wait_for
from scripts.hostlab.node import CONF_DIR, WWIDS, Node, make_cluster, wait_in_sync
from scripts.hostlab.san import lun
from tests.host.releases import on_both_releases

pytestmark = on_both_releases(nightly="bookworm")

ROOT, NEW = lun(1), lun(2)
OLD_CONFIGURATION = "defaults {\n\tuser_friendly_names yes\n\tfind_multipaths yes\n}\n"
WORK = "while echo x >> /srv/work && sync /srv/work; do sleep 0.1; done; echo broken > /run/broken"


def test_maps_in_use_keep_their_names_while_luns_come_and_go(guests: Callable[..., AbstractContextManager[list[Node]]]) -> None:
    with guests("n1") as nodes:
        (n1,) = nodes
        guest = n1.guest
        n1.san.up(2)
        guest.write("/etc/multipath.conf", OLD_CONFIGURATION)
        n1.reconfigure()
        before = wait_for("both LUNs have maps", lambda: len(found := n1.maps()) == 2 and found, 30)
        assert set(before.values()) == {"mpatha", "mpathb"}, before
        name = before[ROOT]
        device = n1.disk(ROOT, name)
        guest.run(f"mkfs.ext4 -q {device} && mkdir -p /srv && mount {device} /srv")
        guest.run(f"echo '{device} /srv ext4 defaults 0 0' >> /etc/fstab")
        make_cluster(nodes)
        assert n1.maps() == before and not n1.drop_ins(), "an agent with nothing to do"
        guest.start(["sh", "-c", WORK], "/var/log/work.log")
        table = guest.run(f"dmsetup table {name}; dmsetup info -c --noheadings -o major,minor,uuid {name}").out

        @judging_writes()
        def unharmed(step: str) -> None:
            """Assert that the device, its name and its table are unchanged, and that writes to it succeed."""
            assert n1.maps()[ROOT] == name, step
            assert guest.run(f"dmsetup table {name}; dmsetup info -c --noheadings -o major,minor,uuid {name}").out == table, step
            size = int(guest.run("stat -c %s /srv/work").out)
            wait_for(f"{step}: the writer is still running", lambda: int(guest.run("stat -c %s /srv/work").out) > size, 30)
            assert not guest.exists("/run/broken"), step
            assert guest.run("dmesg | grep -iE 'i/o error.* dm-|ext4-fs (error|warning)' || true").out == "", step

        n1.run("lun", "add", NEW, "--alias", "vmdata")
        wait_in_sync(nodes)
        assert n1.maps() == {**before, NEW: "vmdata"}
        unharmed("the first LUN is configured")
        assert ROOT not in guest.read(f"{CONF_DIR}/90-pathmesh.conf")
        assert guest.read(WWIDS).count(f"/{ROOT}/") == 1

        guest.run("multipathd shutdown >/dev/null; while pidof multipathd; do sleep 0.1; done; multipathd")
        wait_for("multipathd is back", lambda: n1.maps() == {**before, NEW: "vmdata"}, 60, 0.5)
        unharmed("multipathd was started anew")

        refused = n1.run("lun", "add", ROOT, "--alias", name, check=False)
        assert refused.code != 0 and "multipathd" in refused.err, refused
        n1.run("lun", "add", ROOT, "--alias", "system")
        wait_for("a rename in use is refused", lambda: "foreign-map-affected" in n1.codes(), 45)
        unharmed("refused")
        n1.run("lun", "rm", ROOT)
        n1.run("lun", "unset", NEW, "alias")
        wait_in_sync(nodes)
        assert n1.maps() == {ROOT: name, NEW: NEW}
        guest.run("udevadm settle")
        reader = guest.start(["sh", "-c", f"exec sleep 100000 < /dev/mapper/{NEW}"], "/var/log/reader.log")
        wait_for("somebody has it open", lambda: "/dm-" in guest.run(f"readlink /proc/{reader}/fd/0", check=False).out, 30)

        digest = n1.ask("GET", "/v1/config", accept="text/plain").digest
        assert n1.ask("PUT", "/v1/config", {"sections": []}, if_match=digest).status == 200
        wait_for("a name in use is waited for", lambda: n1.apply()["state"] == "teardown", 60)
        assert n1.maps() == {**before, NEW: NEW}, "it would have been counted up"
        unharmed("a name is left")
        guest.run(["kill", str(reader)])
        wait_for("no managed file is left", lambda: not n1.drop_ins(), 90)
        wait_in_sync(nodes)
        wait_for("all names are as they were", lambda: n1.maps() == before, 30)
        unharmed("nothing is configured any more")
