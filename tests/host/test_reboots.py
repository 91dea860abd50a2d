"""The audit's verdict on each setup in `reboots/table.py` agrees with a real reboot or a cut link, and each cure works when pasted."""

import json
import shutil

import pytest

from agent.features.audit.facts.needed import BOOT_SECONDS, BUSY_BOOT_SECONDS
from apply.host.sandbox import READ_ONLY_UNDER_UNIT
from scripts.cluster.nodes import wait_for
from scripts.hostlab.booting.array import PORTALS
from scripts.hostlab.booting.host import Boot
from scripts.hostlab.image import RELEASES
from scripts.hostlab.node import make_cluster
from store.codes.audit.mounts import MOUNT_MISSING_AFTER_BOOT, RUNNING_ON_COPY
from store.codes.storages import COPIED_LUN
from tests.host.reboots.bench import STEPS, Bench, codes_of
from tests.host.reboots.setup import Kind
from tests.host.reboots.table import BOOTS, EVERYDAY
from tests.host.releases import on_both_releases
from tests.host.writing_tool import audit_with_writing_tool

SECONDS = 180


def make_and_audit(bench, boot):
    """Build the setups of a boot, check that the audit has exactly the expected warnings, and return them."""
    bench.make()
    expected_codes = {setup.name: {setup.code, *setup.also} for setup in boot.setups if setup.code}
    warnings = bench.audit(expected_codes)
    assert codes_of(warnings) == expected_codes
    assert all(setup.blind_spot in bench.cannot_see() for setup in boot.setups if setup.blind_spot)
    return warnings


@on_both_releases(nightly="bookworm")
def test_the_audit_has_the_expected_warnings_and_cannot_write(booting):
    with booting("n1") as lab:
        bench = Bench(lab, EVERYDAY)
        make_and_audit(bench, EVERYDAY)
        check_confinement(bench.host)


@pytest.mark.nightly
@pytest.mark.parametrize("release", RELEASES)
@pytest.mark.parametrize("boot", BOOTS, ids=lambda boot: boot.name)
def test_the_audit_agrees_with_the_real_event(booting, boot):
    with booting("n1") as lab:
        bench = Bench(lab, boot)
        warnings = make_and_audit(bench, boot)

        works = bench.probe_cut_links()
        assert bench.host.reboot() is boot.ends_in
        works |= bench.probe_after_boot()
        print(f"works after the event: {works}")
        expected = {setup.name: setup.kind is Kind.SOUND for setup in boot.setups if setup.kind is not Kind.RACE}
        assert {name: works[name] for name in expected} == expected
        bench.wait_for_missing_luns()

        if warnings:
            bench.cure(warnings)
            assert bench.host.reboot() is Boot.MULTI_USER
            works = bench.probe_after_boot()
            assert bench.audit({}) == {}
            assert works | bench.probe_cut_links() == {setup.name: True for setup in boot.setups}


def check_confinement(host):
    """Check that neither the unit nor the launcher lets a tool write, and that the tools answer the same in both."""
    agent = host.guest.run("systemctl show --property=MainPID --value pathmesh").out.strip()
    for directory in READ_ONLY_UNDER_UNIT:  # by these, the agent knows that it needs no launcher
        host.guest.run(f"nsenter --target {agent} --mount test ! -w {directory}")
    results = []
    for option in ("--refresh", "--local"):
        report = audit_with_writing_tool(host, option)
        layers = [layer for stack in report["layers"] for layer in stack["layers"]]
        # Only the agent knows which sessions it manages.
        results.append({(layer["kind"], layer["result"], layer["evidence"]) for layer in layers if layer["kind"] != "iscsi-session"})
    assert results[0] == results[1]
    assert {"interface", "logical-volume", "mount"} <= {kind for kind, _, _ in results[0]}
    assert [layer for layer in results[0] if layer[1] != "returns"] == []


def run(host, target, commands, lun=1):
    variables = {"NAME": target.name, "TARGET": target.iqn, "WWID": target.wwid(lun), "PORTAL_A": PORTALS[0], "PORTAL_B": PORTALS[1]}
    return host.guest.run(["sh", "-c", f'eval "$STEPS"; {commands}'], seconds=300, env={"STEPS": STEPS, **variables})


def uptime(host):
    return float(host.guest.read("/proc/uptime").split()[0])


def problems(host):
    """Return the JSON of each problem of the status, by its code."""
    return {problem["code"]: problem for problem in host.get("/v1/status")["problems"]}


@pytest.mark.nightly
@pytest.mark.parametrize("release", RELEASES[-1:])
def test_a_missing_mount_and_a_boot_onto_a_snapshot_are_errors(booting):
    """Two LUNs are late: one leaves its mount missing, and LVM activates the other's group on a snapshot."""
    with booting("n1") as lab:
        [host] = lab.hosts
        late, data = lab.array.add_target("late"), lab.array.add_target("data")
        original, snapshot = data.wwid(1), data.wwid(2)
        run(host, late, 'attach; mount_at_boot "$MAP" "" _netdev,x-systemd.device-timeout=5')
        run(host, data, 'attach; vgcreate data "$MAP"; udevadm trigger --settle "$MAP"; lvcreate -y -n files -L 32M data')
        run(host, data, "mount_at_boot /dev/data/files; sync")
        make_cluster([host], mode="monitor")
        host.wait_ready()
        host.run("defaults", "set", "learn-window=5")
        # A copy that appears while the host is still booting may be the original, and only late. The longer limit applies, because
        # the copy's own events keep udev busy.
        wait_for("the boot has ended", lambda: uptime(host) > BUSY_BOOT_SECONDS, BUSY_BOOT_SECONDS, 5)
        host.run("audit", "--refresh", check=False, seconds=300)

        disks = lab.directory / "array.d"
        shutil.copy(disks / f"{original}.raw", disks / f"{snapshot}.raw")
        lab.array.map(data, 2)
        run(host, data, "allow; iscsiadm -m session --rescan; await_map; udevadm settle; sync", lun=2)
        wait_for("the copy is reported", lambda: COPIED_LUN in problems(host), SECONDS, 2)
        assert snapshot in json.dumps(problems(host)[COPIED_LUN])

        for target in (late, data):
            lab.array.unmap(target, 1)
        host.reboot()
        for target in (late, data):
            lab.array.map(target, 1)
            run(host, target, "iscsiadm -m session --rescan; await_map")
        assert snapshot in host.guest.run("lsblk -sl /dev/data/files").out
        host.wait_ready()
        errors = {MOUNT_MISSING_AFTER_BOOT, RUNNING_ON_COPY}
        wait_for("both errors are reported", lambda: errors <= problems(host).keys(), BOOT_SECONDS + SECONDS, 2)
        found = problems(host)
        assert COPIED_LUN not in found and "vgimportclone" not in json.dumps(found)
        assert "`mount /srv/late`" in json.dumps(found[MOUNT_MISSING_AFTER_BOOT])

        host.guest.run("mount /srv/late")
        host.run("accept", found[RUNNING_ON_COPY]["id"], "--reason", "the snapshot is current")
        wait_for("only the former original is a problem", lambda: problems(host).keys() == {COPIED_LUN}, SECONDS, 2)
        assert original in json.dumps(problems(host)[COPIED_LUN])
