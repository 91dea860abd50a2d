"""The real libvirt, QEMU and os-brick on two booting guests. Their routine work is quiet, and a harmed guest gets no all-clear.

The steps share one boot and one alert program. The alerts of the last steps therefore show that the earlier ones could have alerted.
"""

import json
import time
from itertools import groupby
from xml.etree import ElementTree

import pytest

from agent.host.health.grace_periods import BOOT_GRACE_SECONDS
from scripts.cluster.nodes import wait_for
from scripts.hostlab.libvirt import disk
from scripts.hostlab.libvirt.domain import FAILED, WRITTEN, Domain
from scripts.hostlab.libvirt.lab import LibvirtLab
from scripts.hostlab.network import STORAGE_NETS
from scripts.hostlab.node import each, make_cluster, wait_cells, wait_in_sync
from tests.agent.features.audit.libvirt_files import ABSENT, IN, MIGRATIONS
from tests.host.requirements import skip_or_fail

SECONDS = 240
ATTACHMENTS_PER_HOST = 5
GROWN_MIB = 96
STATES = "/run/domain-states"


class Site:
    """Two KVM hosts. The guest `shop` has the first LUN of `data`, and the image of the guest `wiki` is on the second."""

    def __init__(self, lab):
        self.lab = lab
        self.hosts = lab.hosts
        self.n1, self.n2 = self.hosts
        self.data = lab.array.targets()["data"]
        self.shop = Domain("shop", f"/dev/disk/by-id/dm-uuid-mpath-{self.data.wwid(1)}", "stop")
        self.wiki = Domain("wiki", "/srv/data/wiki.raw", "report")

    def problems(self):
        return [item for item in self.n1.get("/v1/status")["problems"] if item["severity"] != "info"]

    def wait_for_codes(self, *codes):
        wait_for(f"the problems are {codes}", lambda: sorted(item["code"] for item in self.problems()) == sorted(codes), SECONDS, 2)
        return self.problems()

    def guests(self):
        listed = self.n1.get("/v1/guests")["guests"]
        return {(guest["name"], guest["node"]): guest["state"] for guest in listed}

    def wait_for_guests(self, states):
        wait_for(f"the guests are {states}", lambda: self.guests() == states, SECONDS, 2)

    def wait_for_alert(self, what, matches):
        """Return the latest alert as soon as it matches."""
        return wait_for(what, lambda: [alert for alert in self.lab.alerts()[-1:] if matches(alert)], SECONDS, 3)[0]

    def autostart_warnings(self):
        """Return the audit's warnings about second copies, and whether it refuses a reboot of n1."""
        report = self.n1.run("audit", "--refresh", "-o", "json", check=False, seconds=SECONDS).json()
        [check] = [check for check in report["checks"] if check["code"] == "guest-on-several-nodes"]
        return [warning["evidence"] for warning in check["warnings"]], report["answers"]["reboot"]["by_node"]["n1"] == "no"


def wait_for_write(host, domain, result=WRITTEN):
    earlier = len(host.writes(domain))
    wait_for(f"{domain.name} reports a write on {host.name}", lambda: result in host.writes(domain)[earlier:], SECONDS, 2)


def start(host, domain):
    host.virsh("start", domain.name)
    wait_for_write(host, domain)


def codes_of(alert):
    return [problem["code"] for problem in alert["problems"]]


def guests_without_disk(alert):
    return {guest["name"] for problem in alert["problems"] if problem.get("guests_without_disk") for guest in problem["guests"]}


def set_up(site):
    n1 = site.n1
    each(site.hosts, lambda host: host.steps(site.data, 1, "attach"))
    for host in site.hosts:
        host.steps(site.data, 2, "allow; multipathd reconfigure; await_map")
    make_cluster(site.hosts)
    luns = "".join(f"\nwwid: {site.data.wwid(lun)}\n" for lun in (1, 2))
    n1.run("config", "apply", "-", stdin=f"defaults: global\n\tlearn-window 1\n\tno-path-retry 2\n{luns}")
    wait_in_sync(site.hosts, SECONDS)
    for lun in (1, 2):
        wait_cells(site.hosts, site.data.wwid(lun), "healthy", seconds=SECONDS)


def start_guests(site):
    site.n2.steps(site.data, 2, 'mount_at_boot "$MAP"')
    domains = {site.n1: site.shop, site.n2: site.wiki}
    each(site.hosts, lambda host: host.define(domains[host]))
    each(site.hosts, lambda host: start(host, domains[host]))
    site.wait_for_guests({("shop", "n1"): "healthy", ("wiki", "n2"): "healthy"})


def attach_and_detach(site):
    """Each host has its own volume, alone on its target, so that each attachment logs in and each detachment logs out."""
    volumes = {host: site.lab.array.add_target(f"volume-{host.name}") for host in site.hosts}

    def cycle(host):
        volume = volumes[host]

        def seen_paths():
            maps = host.get(f"/v1/nodes/{host.name}/maps")["maps"]
            return sum(len(group["paths"]) for item in maps if item["wwid"] == volume.wwid() for group in item["path_groups"])

        # Alerts are more lenient shortly after a boot.
        wait_for("the boot is over", lambda: float(host.guest.read("/proc/uptime").split()[0]) > BOOT_GRACE_SECONDS, SECONDS, 2)
        for number in range(ATTACHMENTS_PER_HOST):
            assert host.os_brick("connect", volume, 1)["multipath_id"] == volume.wwid()
            wait_for("the agent sees both paths", lambda: seen_paths() == 2, SECONDS, 1)
            if number == 0:
                site.lab.grow(volume, 1, GROWN_MIB, [host])
                assert host.os_brick("extend", volume, 1) == GROWN_MIB << 20
            host.os_brick("disconnect", volume, 1)
            assert volume.iqn not in host.guest.run("iscsiadm -m session").out
            wait_for("the agent sees no path", lambda: seen_paths() == 0, SECONDS, 1)

    each(site.hosts, cycle)
    assert not site.lab.alerts()


def recorded_states(host):
    """Return the state and the job in each state file that libvirt has written for `shop`, without repetitions."""
    texts = [json.loads(line)["text"] for line in host.guest.read(STATES).split("\n")[:-1]]
    return [state for state, _ in groupby(map(state_and_job, texts))]


def state_and_job(text):
    if not text:
        return ABSENT
    status = ElementTree.fromstring(text)
    job = status.find("job")
    return f"{status.get('state')}/{status.get('reason')}", "" if job is None else job.get("async")


def pauses(states):
    return {(state, job) for state, job in states if state.startswith("paused")}


def migrate(site):
    for host in site.hosts:
        host.guest.start(["python3", "/lab/guest/record_domain_states.py", "shop"], STATES)
        wait_for("the recorder has started", lambda host=host: recorded_states(host), SECONDS, 1)
    site.n1.virsh("autostart", "shop")
    assert site.autostart_warnings()[0] == []
    source, destination = site.hosts
    for is_paused in (False, False, True, False, False):
        if is_paused:
            source.virsh("suspend", "shop")
        source.migrate("shop", destination)
        if is_paused:
            destination.virsh("resume", "shop")
        wait_for_write(destination, site.shop)
        site.wait_for_guests({("shop", destination.name): "healthy", ("wiki", "n2"): "healthy"})
        source, destination = destination, source

    simulated = [state for moments in MIGRATIONS.values() for moment in moments for state in moment]
    for host in site.hosts:
        states = recorded_states(host)
        print(f"==== {host.name}: state files", *(" ".join(state).strip() or "none" for state in states), sep="\n")
        # Only this state lasts for many seconds. The recorder may miss the others.
        assert ("paused/starting up", IN) in states
        assert pauses(states) <= pauses(simulated)
    assert site.autostart_warnings() == (["the boot starts VM shop, which runs on n2"], True)
    assert not site.lab.alerts()


def interrupt_the_storage(site):
    n2 = site.n2
    for net in STORAGE_NETS.values():
        n2.cut(net)
    wait_for("libvirt has paused shop", lambda: n2.virsh("domstate", "--reason", "shop") == "paused (I/O error)", SECONDS, 5)
    wait_for_write(n2, site.wiki, FAILED)
    site.wait_for_alert("the alert about both guests", lambda alert: guests_without_disk(alert) == {"shop", "wiki"})
    site.wait_for_alert("the alert about the file system", lambda alert: "file-system-errors" in codes_of(alert))

    for net in STORAGE_NETS.values():
        n2.restore(net)
    site.wait_for_codes("file-system-errors", "guest-paused")
    n2.virsh("destroy", "wiki")
    n2.steps(site.data, 2, 'umount --all-targets "$MAP"; e2fsck -p "$MAP" || test $? = 1; mount "$MOUNT"')
    [problem] = site.wait_for_codes("guest-paused")
    assert (problem["severity"], [guest["name"] for guest in problem["guests"]]) == ("error", ["shop"])
    site.wait_for_guests({("shop", "n2"): "failed"})
    site.wait_for_alert("the alert about the paused guest", lambda alert: codes_of(alert) == ["guest-paused"])
    n2.virsh("managedsave", "shop")
    site.wait_for_guests({})
    site.wait_for_codes("guest-paused")
    n2.virsh("start", "shop")
    site.wait_for_guests({("shop", "n2"): "failed"})
    assert "resolved" not in [alert["kind"] for alert in site.lab.alerts()]

    n2.virsh("resume", "shop")
    wait_for_write(n2, site.shop)
    last = site.wait_for_alert("the end of the outage", lambda alert: alert["kind"] == "resolved")
    assert "VM shop" in str(last["follow_up"]) and "VM wiki" in str(last["follow_up"])
    assert "No action" not in last["text"]


def start_a_second_copy(site):
    assert "guest-running-twice" not in json.dumps(site.lab.alerts())
    start(site.n1, site.shop)
    wait_for_write(site.n2, site.shop)
    alert = site.wait_for_alert("the alert about both copies", codes_of)
    problems = [(item["severity"], item["code"], item["nodes"]) for item in alert["problems"]]
    assert problems == [("error", "guest-running-twice", ["n1", "n2"])]

    site.n1.virsh("destroy", "shop")
    site.n1.virsh("autostart", "--disable", "shop")
    last = site.wait_for_alert("the end of the second copy", lambda alert: alert["kind"] == "resolved")
    assert "check the guest's data" in str(last["follow_up"])
    assert site.autostart_warnings()[0] == []


def restore_a_paused_copy(site):
    n1 = site.n1
    n1.virsh("start", "--paused", "shop")
    n1.virsh("managedsave", "shop")
    site.wait_for_guests({("shop", "n2"): "healthy"})
    site.wait_for_codes()
    n1.virsh("start", "shop")
    assert n1.virsh("domstate", "--reason", "shop") == "paused (migrating)"
    [problem] = site.wait_for_codes("guest-running-twice")
    assert "n1 (paused), n2" in problem["message"]


STEPS = (set_up, start_guests, attach_and_detach, migrate, interrupt_the_storage, start_a_second_copy, restore_a_paused_copy)


@pytest.mark.nightly  # Every CI run tests these rules on simulated hosts, in `test_guest_states.py` and `test_routine_work.py`.
@pytest.mark.parametrize("release", [disk.RELEASE])
def test_routine_work_is_quiet_and_doubled_and_paused_guests_are_errors(booting):
    skip_or_fail(disk.why_not())
    with booting("n1", "n2", kind=LibvirtLab) as lab:
        lab.array.add_target("data", luns=2)
        site = Site(lab)
        try:
            for step in STEPS:
                began = time.monotonic()
                step(site)
                print(f"{step.__name__}: {time.monotonic() - began:.0f} s")
        finally:
            for alert in lab.alerts():
                print(f"==== {alert['time']} {alert['subject']}\n{alert['text']}")
