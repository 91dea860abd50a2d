"""An upgrade, orderly restarts and a crash loop on two booting guests, under the real systemd. Only the crash loop sends alerts."""

import json

import pytest

from agent.base.crash_counter import CRASHES_FILE, MARKER_FILE, QUIET_SECONDS
from scripts.cluster.nodes import wait_for
from scripts.hostlab.booting import disk
from scripts.hostlab.booting.array import PORTALS
from scripts.hostlab.booting.host import STEPS
from scripts.hostlab.booting.lab import BootingLab
from scripts.hostlab.node import each, make_cluster, wait_cells
from scripts.revisions import PREVIOUS_RELEASE

INBOX = "/var/lib/pathmesh/alerts"
PROGRAM_ADJUSTMENT = "/var/lib/pathmesh/alert-adjustment"
ALERT_PROGRAM = f"#!/bin/sh\nsleep 1; cat /proc/$$/oom_score_adj > {PROGRAM_ADJUSTMENT}; cat >> {INBOX}\n"
CRASHES = f"/run/pathmesh/{CRASHES_FILE}"
REMAINING_QUIET_SECONDS = 45


class ReleasedLab(BootingLab):
    def _image(self):
        return disk.installed_revision(self._release, PREVIOUS_RELEASE)


def unit_property(host, name):
    return host.guest.run(["systemctl", "show", "--value", "--property", name, "pathmesh"]).out.strip()


def restart(host):
    host.hang_up()
    host.guest.run("systemctl restart pathmesh", seconds=120)
    host.wait_ready()


def crash(host):
    """Kill the agent, and wait until systemd has started another."""
    host.hang_up()
    pid = unit_property(host, "MainPID")
    host.guest.run(["kill", "-KILL", pid])
    wait_for("another agent has started", lambda: unit_property(host, "MainPID") not in (pid, "0"), 60, 2)
    host.wait_ready()


def skip_most_of_the_quiet_time(host):
    """Move the recorded crashes into the past, and let the agent read them. A test in virtual time checks the whole duration."""
    crashes = json.loads(host.guest.read(CRASHES))
    uptime = float(host.guest.read("/proc/uptime").split()[0])
    shift = uptime + REMAINING_QUIET_SECONDS - QUIET_SECONDS - crashes["latest"][-1]
    host.guest.write(CRASHES, json.dumps(crashes | {"latest": [time + shift for time in crashes["latest"]]}))
    restart(host)


@pytest.mark.nightly
@pytest.mark.parametrize("release", ["trixie"])
def test_restarts_are_quiet_and_a_crash_loop_sends_one_warning_and_one_all_clear(booting, release):
    with booting("n1", "n2", kind=ReleasedLab) as lab:
        n1, n2 = hosts = lab.hosts
        target = lab.array.add_target("data")
        wwid = target.wwid()

        def prepare(host):
            variables = f"NAME=data TARGET={target.iqn} WWID={wwid} PORTAL_A={PORTALS[0]} PORTAL_B={PORTALS[1]}"
            host.guest.write("/usr/local/bin/alert", ALERT_PROGRAM)
            host.guest.run(f"{variables}\n{STEPS}\nchmod +x /usr/local/bin/alert; attach", seconds=180)
            host.alerts = {"program": "/usr/local/bin/alert", "gather_seconds": 10}  # a longer time would hide repeated alerts

        def alerts():
            lines = (line for host in hosts for line in host.guest.run(["cat", INBOX], check=False).out.splitlines())
            return [json.loads(line) for line in lines]

        def wait_healthy():
            wait_cells(hosts, wwid, "healthy", seconds=180)

        each(hosts, prepare)
        make_cluster(hosts)
        n1.run("config", "apply", "-", stdin=f"defaults: global\n\tlearn-window 1\n\tno-path-retry 12\n\nwwid: {wwid}\n")
        wait_healthy()

        package = disk.build_package(release, lab.share)
        for host in hosts:
            host.hang_up()
            host.guest.run(["dpkg", "--force-confold", "--install", f"/lab/{package.name}"], seconds=300)
            host.wait_ready()
            assert host.guest.exists(f"/run/pathmesh/{MARKER_FILE}")
            wait_healthy()
        for _ in range(10):
            restart(n2)
        wait_healthy()
        assert not alerts() and not n2.guest.exists(CRASHES)
        assert n2.guest.read(f"/proc/{unit_property(n2, 'MainPID')}/oom_score_adj").strip() == "-900"

        for _ in range(5):
            crash(n2)
        [warning] = wait_for("the warning", alerts, 60, 3)
        assert [(item["severity"], item["code"], item["nodes"]) for item in warning["problems"]] == [("warning", "agent-crashing", ["n2"])]
        assert json.loads(n2.guest.read(CRASHES))["count"] == 5
        assert n1.guest.read(PROGRAM_ADJUSTMENT).strip() == "0"

        skip_most_of_the_quiet_time(n2)
        wait_for("the all-clear", lambda: alerts()[1:], 180, 5)
        print([alert["subject"] for alert in alerts()])
        assert [alert["kind"] for alert in alerts()] == ["problem", "resolved"]
