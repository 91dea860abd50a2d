"""The manual's rolling reboot on two booting guests. It sends no alert, and stops at a host that returns with a path missing."""

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.booting.array import PORTALS
from scripts.hostlab.booting.host import STEPS
from scripts.hostlab.network import Net
from scripts.hostlab.node import each, make_cluster, wait_cells

INBOX = "/var/lib/pathmesh/alerts"
BOOT_ID = "/proc/sys/kernel/random/boot_id"


def reboot(host, other, wait, while_off=lambda: None):
    """Follow the recipe for one host, and return the result of its last command."""
    other.run("node", "maintenance", host.name, "on", "--reason", "reboot", "--expires", "4h")
    host.run("audit", "--strict", seconds=300)
    before = host.guest.read(BOOT_ID)
    host.hang_up()
    host.guest.restart()
    while_off()
    host.guest.wait(300)
    assert host.guest.read(BOOT_ID) != before
    return other.run("node", "maintenance", host.name, "off", f"--wait={wait}", check=False, seconds=wait + 120)


@pytest.mark.nightly
@pytest.mark.parametrize("release", ["trixie"])
def test_a_rolling_reboot_is_quiet_and_stops_at_a_missing_path(booting):
    with booting("n1", "n2") as lab:
        n1, n2 = hosts = lab.hosts
        target = lab.array.add_target("data")
        wwid = target.wwid()

        def prepare(host):
            variables = f"NAME=data TARGET={target.iqn} WWID={wwid} PORTAL_A={PORTALS[0]} PORTAL_B={PORTALS[1]}"
            host.guest.write("/usr/local/bin/alert", f"#!/bin/sh\ncat >> {INBOX}\n")
            host.guest.run(f"{variables}\n{STEPS}\nchmod +x /usr/local/bin/alert; attach", seconds=180)
            host.alerts = {"program": "/usr/local/bin/alert"}

        def alerts():
            return "".join(host.guest.run(["cat", INBOX], check=False).out for host in hosts)

        each(hosts, prepare)
        make_cluster(hosts)
        n1.run("config", "apply", "-", stdin=f"defaults: global\n\tlearn-window 1\n\tno-path-retry 12\n\nwwid: {wwid}\n")
        wait_cells([n1], wwid, "healthy", seconds=180)
        wait_for("the paths are learned", lambda: "not learned" not in n1.get("/v1/check")["summary"], 240, 3)

        back = reboot(n1, n2, 600)
        assert back.code == 0, back.err
        assert len(n1.path_ids(wwid)) == len(PORTALS)

        stopped = reboot(n2, n1, 240, while_off=lambda: n2.cut(Net.SAN_B))
        print(back.err, stopped.err)
        assert stopped.code == 1 and "path" in stopped.err.partition("was not ended")[2], stopped.err
        assert [member["name"] for member in n1.get("/v1/members")["members"] if member["maintenance"]] == ["n2"]
        assert not alerts()

        n1.run("node", "maintenance", "n2", "off")
        wait_for("the missing path is alerted without the maintenance", alerts, 90, 3)
