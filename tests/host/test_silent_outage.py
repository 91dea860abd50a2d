"""Applies in the first seconds of a silent iSCSI outage, while multipathd and the kernel still take all paths for sound.

The map `data` has a writer. The map `idle` is open, but has no I/O that could show the outage.
"""

import json
from contextlib import contextmanager

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.booting.array import PORTALS
from scripts.hostlab.network import Net
from scripts.hostlab.node import CONF_DIR, make_cluster, wait_in_sync
from tests.host.queueing.observers import Writer, as_shown, keeps_queueing, queueing
from tests.host.steps import log_in

BOTH = (Net.SAN_A, Net.SAN_B)
OWN_FILE = f"{CONF_DIR}/local.conf"
POLLING_INTERVAL = 5
PING_TIMEOUT = 20
"""The seconds for which the initiator waits for the answer to a ping. With the default of 5, a busy guest would miss the silent phase."""


class Site:
    """A guest with both maps in use."""

    def __init__(self, lab):
        [self.host] = lab.hosts
        self.guest = self.host.guest
        target = lab.array.add_target("silent", 2)
        self.data, self.idle = target.wwid(1), target.wwid(2)
        self.guest.run(f"sed -i '/noop_out_timeout =/s/=.*/= {PING_TIMEOUT}/' /etc/iscsi/iscsid.conf")
        log_in(self.host)
        make_cluster([self.host])
        self.host.run("lun", "add", self.data, "--alias", "data", "no-path-retry=queue")
        self.host.run("lun", "add", self.idle, "--alias", "idle", "no-path-retry=100")
        wait_in_sync([self.host])
        self.guest.start(["sh", "-c", f"exec sleep infinity < {self.host.disk(self.idle)}"], "/var/log/user.log")
        self.writer = Writer(self.host, self.data)
        self.wait_until_sound()

    def paths(self):
        """Return the states of each path in the device-mapper and in the checker, by device."""
        lines = self.guest.run("multipathd show paths raw format '%d %t %T'").out.splitlines()
        return dict(line.split(maxsplit=1) for line in lines if line != "ok")  # the reply if there is no path

    def devices(self, portal):
        return self.guest.run(f"readlink -e /dev/disk/by-path/ip-{portal}-*").out.replace("/dev/", "").split()

    def all_paths_are_ready(self):
        return list(self.paths().values()) == ["active ready"] * 4

    def wait_until_sound(self):
        wait_for("all paths are ready", self.all_paths_are_ready, 60, 1)
        self.writer.wait_for_progress()
        self.guest.run("udevadm settle")

    def assert_outage_is_unnoticed(self):
        assert self.guest.run("cat /sys/class/iscsi_session/*/state").out.split() == ["LOGGED_IN"] * len(PORTALS)

    def wait_until_all_paths_have_failed(self):
        wait_for("all paths have failed", lambda: all(state.startswith("failed") for state in self.paths().values()), 60, 1)

    @contextmanager
    def outage(self, *nets):
        """Cut the networks silently. Afterwards, restore them and check that the writer goes on, and no map has stopped queueing."""
        for net in nets:
            self.host.cut(net)
        try:
            assert self.all_paths_are_ready()
            yield
        finally:
            for net in nets:
                self.host.restore(net)
        self.wait_until_sound()
        assert "Disable queueing" not in self.guest.run("journalctl --unit multipathd").out

    def set_retries(self, name, value):
        self.host.run("lun", "set", name, f"no-path-retry={value}")

    def reset_retries(self, name, value):
        """Set the value that a map keeps, which ends the keeping at once."""
        self.set_retries(name, value)
        wait_in_sync([self.host])
        wait_for("no value is kept", lambda: not keeps_queueing(self.host), 30, 1)


def a_map_with_hanging_writes_keeps_its_queueing(site):
    with site.outage(*BOTH):
        site.set_retries("data", "fail")
        site.assert_outage_is_unnoticed()
        wait_in_sync([site.host])
        site.wait_until_all_paths_have_failed()
        assert keeps_queueing(site.host)
        assert queueing(site.host)[site.data] == as_shown("queue")
    site.reset_retries("data", "queue")


def an_idle_map_gets_its_time_back(site):
    with site.outage(*BOTH):
        site.set_retries("idle", 12)
        site.assert_outage_is_unnoticed()
        # multipathd answers no command until its `reconfigure` has given up on the paths, so only the agent can be asked.
        wait_for("the node keeps a value", lambda: keeps_queueing(site.host), 60, 1)
        wait_in_sync([site.host])
        site.wait_until_all_paths_have_failed()
        shown, queues = queueing(site.host)[site.idle]
        assert queues and int(shown.removesuffix(" sec")) > 12 * POLLING_INTERVAL, shown
    assert queueing(site.host)[site.idle] == as_shown("100")
    site.reset_retries("idle", 100)


def a_blacklist_rule_does_not_take_the_only_paths_that_answer(site):
    of_b = site.devices(PORTALS[1])
    site.guest.write(OWN_FILE, f'blacklist {{\n\tdevnode "^({"|".join(of_b)})$"\n}}\n')
    site.set_retries("idle", 101)
    wait_for("the apply waits", lambda: site.host.codes() == {"map-at-risk"}, 60, 1)
    assert "--allow-removals" in json.dumps(site.host.apply())
    with site.outage(Net.SAN_A):
        site.assert_outage_is_unnoticed()
        done = site.host.run("apply", "--now", "--allow-removals", check=False)
        assert "The map has no other working path" in " ".join(done.out.split()), done
        site.writer.wait_for_progress()
        assert [site.paths().get(device) for device in of_b] == ["active ready"] * 2
        site.guest.run(["rm", OWN_FILE])
    wait_in_sync([site.host])
    assert queueing(site.host)[site.idle] == as_shown("101")


def a_change_waits_for_a_map_without_path_devices(site):
    with site.outage(*BOTH):
        site.wait_until_all_paths_have_failed()
        site.guest.run("iscsiadm -m node --logout", seconds=300)
        wait_for("multipathd has removed the paths", lambda: not site.paths(), 60, 1)
        site.set_retries("idle", 50)
        wait_for("the apply waits", lambda: site.host.codes() == {"waiting-io"}, 60, 1)
        assert queueing(site.host)[site.data] == as_shown("queue")
        for net in BOTH:
            site.host.restore(net)
        site.guest.run("iscsiadm -m node --login", seconds=300)
    wait_in_sync([site.host])
    wait_for("the change is in effect", lambda: queueing(site.host)[site.idle] == as_shown("50"), 90, 1)


@pytest.mark.nightly
@pytest.mark.parametrize("release", ["trixie"])
def test_an_apply_in_an_unnoticed_outage_fails_no_write(booting):
    with booting("n1") as lab:
        site = Site(lab)
        a_map_with_hanging_writes_keeps_its_queueing(site)
        an_idle_map_gets_its_time_back(site)
        a_blacklist_rule_does_not_take_the_only_paths_that_answer(site)
        a_change_waits_for_a_map_without_path_devices(site)
        site.writer.stop_and_verify()
