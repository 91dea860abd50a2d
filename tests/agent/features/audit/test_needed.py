"""The error for a needed LUN that did not come back after a boot."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from agent.cluster.view.expiry.timers import ClockReading
from agent.features.accept.plan import accept
from agent.features.alerts.problem_tracker import ProblemTracker
from agent.features.audit.facts import needed
from agent.host.tasks.journal import RETIRED_PREFIX, TASKS_KIND
from apply.cells.audit.facts import facts_cell
from apply.cells.audit.mounts import AbsentLun, NeededLunFacts
from scripts.cluster.sample import LUN_A, LUN_B
from store.codes.audit.mounts import LUN_MISSING_AFTER_BOOT
from store.codes.maps import MAP_VANISHED, NOT_VISIBLE
from store.errors import UnavailableError
from store.health.cells import MULTIPATH_MAP, Cell
from store.replica.feature_level import LEVEL_KEY, MAX_LEVEL, level_value
from tests.agent.cluster.san.setups.cluster import NODES, POLL_SECONDS
from tests.agent.cluster.san.setups.nodes import virtual_nodes
from tests.agent.features.audit.boot_host import WWID
from tests.agent.features.audit.mount_host import OTHER
from tests.agent.features.audit.rebooting_host import DISK, FSTAB, VM, RebootingHost, attach
from tests.support.node_facts import node_facts_cell

pytestmark = pytest.mark.anyio

DOMAIN = {"etc/libvirt/qemu/db.xml": "<domain><devices><disk><source dev='/dev/mapper/data'/></disk></devices></domain>"}


@pytest.fixture
def host(tmp_path, monkeypatch):
    host = RebootingHost(tmp_path)
    monkeypatch.setattr(needed, "read_clocks", lambda: ClockReading(f"boot-{host.boot}", host.uptime, 0.0))
    monkeypatch.setattr(needed, "time", SimpleNamespace(monotonic=lambda: host.uptime))
    return host


@pytest.mark.parametrize(
    ("files", "places", "user"),
    [
        (FSTAB, {}, "/srv"),
        ({}, {"/srv": "dm-0"}, "/srv"),
        ({VM: f"onboot: 1\n{DISK}\n[old]\nonboot: 0"}, {}, "VM 150"),
        (DOMAIN | {"etc/libvirt/qemu/autostart/db.xml": Path("etc/libvirt/qemu/db.xml")}, {}, "libvirt guest db"),
        ({}, {}, None),
        ({"etc/fstab": "UUID=u1 /srv ext4 noauto"}, {}, None),
        ({}, {"/mnt/bound": "dm-0", "/var/lib/kubelet/pods/1/volumes/mount": "dm-0"}, None),
        ({VM: f"onboot: 0\n{DISK}\n[old]\nonboot: 1"}, {}, None),
        ({VM: f"onboot: 1\n[old]\n{DISK}"}, {}, None),
        ({VM: "onboot: 1\nunused0: /dev/mapper/data"}, {}, None),
        (DOMAIN, {}, None),
    ],
)
async def test_only_a_needed_lun_is_an_error(host, files, places, user):
    host.change(files)
    host.mount(places)
    await host.reboot_without_lun()
    assert await host.result(requested=False) == ("error" if user else "")
    assert user is None or (user in host.last[0].evidence and host.last[0].luns == [WWID])


@pytest.mark.parametrize(("had_map", "expected"), [(True, "error"), (False, "")])
async def test_paths_without_a_map_are_enough_only_for_a_lun_that_had_none(host, had_map, expected):
    for number, (disk, wwid) in enumerate({"sda": WWID[1:], "sdq": "6001"}.items()):
        device = f"sys/devices/platform/host1/session1/target1:0:0/1:0:0:{number}"
        host.write(device, wwid=f"naa.{wwid}")
        host.change({f"sys/block/{disk}/device": Path(device), f"dev/{disk}": ""})
    if not had_map:
        host.change({"sys/block/sda/holders/dm-0": None, "sys/block/dm-0/dm/uuid": ""})
    host.mount({"/srv": "dm-0" if had_map else "sda", "/single-path": "sdq"})
    await host.reboot_without_lun()
    assert await host.result() == expected


async def test_an_upgrade_alone_raises_nothing(host):
    host.change({"etc/fstab": f"/dev/disk/by-id/dm-uuid-mpath-{WWID} /srv ext4 _netdev"})
    host.remove_lun()
    await host.reboot()
    assert await host.result() == ""


@pytest.mark.parametrize(("files", "expected"), [({}, ""), (FSTAB, "error")])
async def test_a_lun_that_was_removed_before_the_shutdown_is_needed_only_by_an_entry(host, files, expected):
    host.change(files)
    host.mount({"/srv": "dm-0"})
    await host.result()
    host.remove_lun()
    assert await host.result() == ""
    await host.reboot()
    assert await host.result() == expected


async def test_a_lun_is_late_until_the_boot_udev_and_the_logins_have_had_their_time(host):
    host.change(FSTAB)
    await host.reboot_without_lun()
    host.uptime = needed.BOOT_SECONDS - 1
    assert await host.result() == "NotChecked"
    host.uptime += 100
    host.change({"run/udev/queue": ""})
    assert await host.result() == "NotChecked"
    host.uptime = needed.BUSY_BOOT_SECONDS
    host.restart_agent()
    assert await host.result() == "NotChecked"
    host.uptime += needed.LOGIN_SECONDS
    assert await host.result() == "error"


async def test_the_error_lasts_across_restarts_and_boots_until_the_lun_returns(host):
    host.mount({"/srv": "dm-0"})
    await host.reboot_without_lun()
    assert await host.result() == "error"
    host.restart_agent()
    assert await host.result() == "error"
    await host.reboot()
    assert await host.result() == "error" and host.last[0].key == "boot-1"
    host.device(0, "data", f"mpath-{WWID}", "sda")
    host.uptime += needed.SCAN_SECONDS
    assert await host.result(requested=False) == ""


@pytest.mark.parametrize(("files", "removed"), [(FSTAB, {"etc/fstab": ""}), ({VM: f"onboot: 1\n{DISK}"}, {VM: None})])
async def test_the_error_ends_with_its_user(host, files, removed):
    host.change(files)
    await host.reboot_without_lun()
    assert await host.result() == "error"
    host.change(removed)
    assert await host.result(requested=False) == "error"  # the host is not scanned at each tick
    host.uptime += needed.SCAN_SECONDS
    assert await host.result(requested=False) == ""


async def test_unreadable_guests_neither_raise_nor_forget_a_need(host):
    host.change({VM: f"onboot: 1\n{DISK}"})
    await host.reboot_without_lun()
    host.change({"usr/bin/pmxcfs": "", "etc/pve/local": None})
    assert await host.result() == "NotChecked"
    host.change({"etc/pve/local": Path("etc/pve/nodes/n1")})
    assert await host.result() == "error"


async def test_an_unreadable_mount_table_forgets_no_need(host):
    host.mount({"/srv": "dm-0"})
    await host.result()
    host.change({"proc/self/mountinfo": None, "proc/self/mountinfo/unreadable": ""})
    with pytest.raises(UnavailableError):
        await host.result()


@pytest.mark.parametrize(("before_boot", "expected"), [(True, "passed"), (False, "error")])
async def test_another_lun_replaces_a_source_only_while_the_agent_watches(host, before_boot, expected):
    host.change(FSTAB)
    await host.result()
    host.change({"dev/disk/by-uuid/u1": Path("dev/dm-9")})
    if before_boot:
        await host.result()
    host.remove_lun()
    await host.reboot()
    assert await host.result() == expected


@pytest.mark.parametrize(("used_again", "expected"), [(False, ""), (True, "error")])
async def test_a_retired_lun_is_silent_unless_it_was_used_again(host, used_again, expected):
    host.mount({"/srv": "dm-0"})
    await host.result()
    await host.records.change(TASKS_KIND, {RETIRED_PREFIX + WWID: b""})
    if used_again:
        await host.result()
    host.remove_lun()
    await host.reboot()
    assert await host.result() == expected


def peer(where):
    return facts_cell(NeededLunFacts.SUBJECT, NeededLunFacts(mounted=[(WWID, where)]))


@pytest.mark.parametrize(
    ("kind", "cell", "expected"),
    [
        ("ext4", peer("/srv"), ""),
        ("ext4", peer("/own-volume"), "error"),
        ("ocfs2", peer("/srv"), "error"),
    ],
)
async def test_a_mount_that_has_moved_to_another_node_is_silent(host, kind, cell, expected):
    host.mount({"/srv": "dm-0"}, kind)
    host.change({f"sys/fs/{kind}/dm-0": ""})
    assert list((await host.reader.read(True)).mounted) == [(WWID, "/srv")] * (kind == "ext4")
    host.cells["n2"] = [cell]
    await host.reboot_without_lun()
    assert await host.result() == expected


@pytest.mark.parametrize(
    ("cell", "nodes", "expected"),
    [
        (Cell(MULTIPATH_MAP, WWID, "failed", (MAP_VANISHED,), {}), [], "Warn"),
        (Cell(MULTIPATH_MAP, WWID, "missing", (NOT_VISIBLE,), {}), ["n1"], "Warn"),
        (Cell(MULTIPATH_MAP, WWID, "missing", (NOT_VISIBLE,), {}), ["n2"], "error"),
        (node_facts_cell(daemon="down"), [], "Warn"),
    ],
)
async def test_a_loss_that_the_status_already_reports_is_no_second_problem(host, cell, nodes, expected):
    host.change(FSTAB)
    await host.reboot_without_lun()
    host.cells["n1"] = [cell]
    assert await host.result(config=SimpleNamespace(expected={WWID: SimpleNamespace(nodes=nodes)})) == expected


async def test_missing_luns_are_one_problem_that_accept_ends_until_they_are_lost_again(memory_cluster):
    node = memory_cluster("n1")["n1"]
    await node.writer.record({LEVEL_KEY: level_value(MAX_LEVEL)})

    def problems(last_boot):
        facts = NeededLunFacts(absent=[AbsentLun(WWID, ["/srv"], last_boot), AbsentLun(OTHER, ["VM 150"], last_boot)])
        node.runner.observe([facts_cell(facts.SUBJECT, facts), node_facts_cell(daemon="running")])
        return node.status()["problems"]

    [problem] = problems("boot-1")
    assert (problem["code"], problem["severity"]) == (LUN_MISSING_AFTER_BOOT, "error")
    await accept(node.shown().problems, node.writer, [problem["id"]], reason="x", expires_seconds=None, shown=None, dry_run=False)
    assert problems("boot-1") == [] and len(problems("boot-5")) == 1


@pytest.mark.slow
def test_the_peers_show_the_missing_lun_as_one_problem(monkeypatch):
    first, boot, uptime, snapshots = NODES[-1], ["boot-1"], [1000.0], []
    update = ProblemTracker.update
    monkeypatch.setattr(ProblemTracker, "update", lambda *args, **options: snapshots.append(update(*args, **options)) or snapshots[-1])
    monkeypatch.setattr(needed, "read_clocks", lambda: ClockReading(boot[0], uptime[0], 0.0))
    monkeypatch.setattr("agent.host.health.poll_context.boot_id", lambda: boot[0])
    monkeypatch.setattr("agent.features.alerts.loop.configured_destinations", lambda *_: [])
    with virtual_nodes(len(NODES), {"alerts": {"program": "/bin/true"}}) as cluster:
        for name in NODES:
            (cluster.directory / name / "etc/wwids").write_text(f"/{LUN_A}/\n/{LUN_B}/\n")
            attach(cluster, name, 'mount = "/srv"' if name == first else "open = false")
        with cluster.running():
            cluster.wait(2 * POLL_SECONDS)
            for process in ("agent", "host"):
                cluster.stop(first, process)
            attach(cluster, first)
            boot[0], uptime[0] = "boot-2", 100.0
            for process in ("host", "agent"):
                cluster.start(first, process)
            cluster.wait(90)
            assert cluster.get("/v1/status")["problems"] == []
            assert snapshots[-1].uncertain_nodes == {first}, "no alert may report the reboot as resolved"
            uptime[0] = 200.0
            cluster.wait(2 * needed.TICK_SECONDS)
            assert not snapshots[-1].uncertain_nodes
            [problem] = cluster.get("/v1/status")["problems"]
            assert (problem["code"], problem["nodes"]) == (LUN_MISSING_AFTER_BOOT, [first])
            cluster.run("accept", problem["id"], "--reason", "removed")
            cluster.wait(POLL_SECONDS)
            assert cluster.get("/v1/status")["problems"] == []
