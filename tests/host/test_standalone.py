"""The standalone archive's agent beside that of the Debian package, in guests that boot like real hosts."""

import json
import shutil

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.booting.array import PORTALS
from scripts.hostlab.booting.host import Boot
from scripts.hostlab.cache import TREE
from scripts.hostlab.network import Net
from scripts.hostlab.node import begin, each, wait_cells, wait_in_sync, wait_online
from scripts.manual.real_hosts import INSTALL_ARCHIVE
from scripts.standalone.outputs import Outputs
from tests.host.requirements import skip_or_fail
from tests.host.steps import log_in

FILE, ARCHIVE, *_ = Outputs.inside(TREE / "dist")
ALERTS = "/var/lib/pathmesh/saved-alerts"
"""The unit lets the agent's programs write only to a few directories."""


@pytest.fixture
def release():
    return "trixie"


def alerts(host):
    return [json.loads(line) for line in host.guest.run(["cat", ALERTS], check=False).out.splitlines()]


def first_audit(host):
    """Copy the single file to the host, and return its screen and its report."""
    shutil.copy(FILE, host.guest.share)
    host.guest.run(f"cp /lab/{FILE.name} /root/pathmesh")
    audit = host.guest.run("cd /root && ./pathmesh audit --local --html report.html", check=False, seconds=300)
    assert audit.code == 1 and host.guest.run("find /tmp -name 'pathmesh-*'").out == "", audit
    return audit.out, host.guest.read("/root/report.html")


@pytest.mark.nightly
def test_the_archive_joins_applies_alerts_and_survives_a_reboot(booting):
    skip_or_fail("" if ARCHIVE.exists() else "the archive is not built: ./scripts/package --standalone")
    with booting("n1", "n2") as lab:
        n1, n2 = hosts = lab.hosts
        shutil.copy(ARCHIVE, lab.share)
        n2.guest.run("dpkg --purge pathmesh", seconds=300)
        for step in INSTALL_ARCHIVE.steps():
            n2.guest.run(f"cd /lab && {step.command}", seconds=600)
        assert "standalone archive" in n2.run("--version").out and "standalone" not in n1.run("--version").out
        n2.guest.write("/usr/local/bin/save-alert", f"#!/bin/sh\ncat >> {ALERTS}\n")
        n2.guest.run("chmod +x /usr/local/bin/save-alert")
        n2.alerts = {"program": "/usr/local/bin/save-alert", "gather_seconds": 1}

        wwid = lab.array.add_target("shared").wwid()
        each(hosts, log_in)
        begin(hosts, ("lun", "add", wwid, "--alias", "shared"))
        wait_cells(hosts, wwid, "healthy", {"n1": "healthy", "n2": "healthy"}, seconds=90)
        assert n2.maps() == {wwid: "shared"}

        earlier = len(alerts(n2))
        n2.cut(Net.SAN_B)
        wait_cells(hosts, wwid, "degraded", {"n1": "healthy", "n2": "degraded"}, seconds=90)
        wait_for("an alert names the LUN", lambda: any("shared" in alert["text"] for alert in alerts(n2)[earlier:]), 120, 1)
        screen, report = first_audit(n2)
        print(screen)
        assert "Failover: no on n2" in screen and PORTALS[1] in screen and PORTALS[1] in report
        n2.restore(Net.SAN_B)

        assert n2.reboot() is Boot.MULTI_USER
        n2.wait_ready()
        wait_online(n1, 2)
        wait_in_sync(hosts)
        wait_cells(hosts, wwid, "healthy", {"n1": "healthy", "n2": "healthy"}, seconds=120)
        program = n2.guest.run("readlink /proc/$(systemctl show --value --property=MainPID pathmesh)/exe").out
        assert program.startswith("/opt/pathmesh-0.") and n2.maps() == {wwid: "shared"}
