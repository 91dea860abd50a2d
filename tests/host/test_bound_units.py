"""A service that is bound to a link of a disk, without having the disk open, survives each change that would take that link."""

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.booting.array import PORTALS


@pytest.mark.nightly
@pytest.mark.parametrize("release", ["trixie"])
def test_no_change_stops_a_bound_service(booting):
    with booting("n1") as lab:
        [host] = lab.hosts
        wwid = lab.array.add_target("data").wwid()

        def shell(line):
            return host.guest.run(f"set -e; {line}", seconds=120).out

        def bind(link):
            device = shell(f"systemd-escape --path --suffix=device {link}").strip()
            unit = f"[Unit]\nBindsTo={device}\nAfter={device}\n[Service]\nExecStart=/bin/sleep infinity\n"
            host.guest.write("/run/systemd/system/bound.service", unit)
            shell("systemctl daemon-reload; systemctl start bound")

        def assert_spared_by(*command):
            host.run(*command)
            wait_for("the apply names the service", lambda: "bound.service" in host.run("apply").out, 60, 2)
            shell("udevadm settle; systemctl is-active bound; systemctl stop bound; pathmesh apply --now; udevadm settle")

        host.guest.write("/etc/udev/rules.d/96-own.rules", 'ENV{DM_NAME}=="old", SYMLINK+="database"\n')
        shell(f"udevadm control --reload; iscsiadm -m discovery -t sendtargets -p {PORTALS[0]}; iscsiadm -m node --login")
        host.configure(debounce_ms=200)
        host.run("init", "--manage", "--cluster", "lab")
        host.start_agent()
        shell(f"udevadm wait /dev/disk/by-id/scsi-{wwid}")

        bind(f"/dev/disk/by-id/scsi-{wwid}")
        assert_spared_by("lun", "add", wwid, "--alias", "old")
        assert host.maps() == {wwid: "old"}

        bind("/dev/database")
        assert_spared_by("lun", "set", "old", "alias=new")
        assert host.maps() == {wwid: "new"}

        bind(f"/dev/disk/by-id/dm-uuid-mpath-{wwid}")
        refused = host.run("lun", "retire", "new", "--dry-run", check=False)
        assert refused.code != 0 and "bound.service" in refused.out + refused.err
        assert_spared_by("lun", "rm", "new")
        wait_for("the map is removed", lambda: not host.maps(), 90, 1)
