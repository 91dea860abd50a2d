"""Complete agents in virtual time, on a host whose namespaces are unmounted, detached and lost."""

import asyncio
from pathlib import Path

import pytest

from agent.cluster.view.cluster_view import ClusterView
from agent.features.audit.facts.needed import NeededLunReader
from agent.host.readers import runner
from agent.host.readers.subjects import USED_BY_STOPS, SubjectReader
from agent.host.storage.releases import ReleaseTracker
from agent.reports.san import ok_to_stop
from apply.cells.audit.proxmox import ProxmoxFacts
from scripts.benchmarks.load.namespaces import write_subsystem
from store.codes.audit.mounts import MOUNT_MISSING_AFTER_BOOT
from store.codes.maps import CONTROLLER_LOST, DETACHING, NAMESPACE_LOST
from store.health.cells import AUDIT_FACTS
from tests.agent.cluster.san.setups.nodes import virtual_nodes

pytestmark = pytest.mark.slow

SOURCE = "dev/disk/by-label/books"


def mount(root: Path, *nsids: int) -> None:
    lines = (f"7{nsid} 1 259:{nsid} / /srv/{nsid} rw - ext4 /dev/nvme0n{nsid} rw" for nsid in nsids)
    (root / "proc/self/mountinfo").write_text("\n".join(lines))


@pytest.fixture
def cluster():
    with virtual_nodes(1, {"multipath": {"mode": "monitor"}}) as cluster:
        cluster.nodes[0].luns.write_text("")
        cluster.root = root = cluster.nodes[0].luns.parent / "multipathd.sock.host"
        write_subsystem(root, 3)
        with cluster.running():
            files = {"run/open-counts": "", "proc/swaps": "", "etc/fstab": f"/{SOURCE} /srv/2 ext4 _netdev"}
            for name in (*files, SOURCE, "proc/self/ns/pid"):
                (root / name).parent.mkdir(parents=True, exist_ok=True)
            for name, text in files.items():
                (root / name).write_text(text)
            (root / SOURCE).symlink_to(root / "dev/nvme0n2")
            mount(root, 1, 2, 3)
            cluster.wait(25)
            yield cluster


def test_a_quick_detach_is_quiet_and_an_outage_leaves_a_missing_mount(cluster, monkeypatch):
    root, [node], scans, update = cluster.root, cluster.nodes, [], ReleaseTracker.update
    monkeypatch.setattr(ReleaseTracker, "update", lambda *given, **options: scans.append(given[1]) or update(*given, **options))

    def codes():
        return [problem["code"] for problem in node.get("/v1/status")["problems"]]

    mount(root, 1, 2)
    cluster.wait(1.1)
    write_subsystem(root, 2)
    for _ in range(4):
        cluster.wait(4)
        assert codes() == []

    for nsids in ((1,), (1, 2)):  # A poll alone would see at most one of these changes.
        mount(root, *nsids)
        cluster.wait(3.5)
        assert sum(map(bool, scans[-1].uses.values())) == len(nsids)
    write_subsystem(root, 1)
    mount(root, 1)
    cluster.wait_for("the namespace is lost", codes)
    cluster.wait(10)
    assert len(codes()) == 1 and NAMESPACE_LOST in node.run("status").stdout
    write_subsystem(root, 2)
    cluster.wait_for("only the mount is missing", lambda: codes() == [MOUNT_MISSING_AFTER_BOOT])
    mount(root, 1, 2)
    cluster.wait(4)
    assert codes() == []


def test_a_detach_right_after_another_unmount_is_only_an_event(cluster, monkeypatch):
    monkeypatch.setattr("agent.host.mount_watcher.MIN_PAUSE_SECONDS", 5.0)
    [node] = cluster.nodes
    mount(cluster.root, 2, 3)
    cluster.wait(1.1)
    mount(cluster.root, 2)
    cluster.wait(1.1)
    write_subsystem(cluster.root, 2)
    cluster.wait(20)
    assert node.get("/v1/status")["problems"] == []
    assert [event["kind"] for event in node.get("/v1/events")["events"]].count("detach-presumed") == 1


def test_an_unused_subsystem_that_is_being_disconnected_is_no_problem_and_gives_no_yes(cluster):
    [node] = cluster.nodes
    node.run("defaults", "set", "learn-window=0")
    mount(cluster.root)
    cluster.wait(20)
    for number in (1, 2, 3):
        (cluster.root / f"sys/class/nvme-subsystem/nvme-subsys0/nvme{number}").unlink()
    cluster.wait(15)
    status = node.get("/v1/status")
    assert DETACHING in str(status["subsystems"]) and status["problems"] == []
    assert node.run("san", "ok-to-stop", "10.0.0.10:4420", "--settle", "0", check=False).returncode != 0


def test_a_controller_that_is_given_up_within_seconds_is_lost(cluster):
    [node], controller = cluster.nodes, cluster.root / "sys/class/nvme-subsystem/nvme-subsys0/nvme1"
    node.run("defaults", "set", "learn-window=0")
    (controller / "ctrl_loss_tmo").write_text("5")
    mount(cluster.root)
    cluster.wait(20)
    cluster.poll()
    cluster.wait(0.1)
    (controller / "state").write_text("connecting")  # No kernel event announces that.
    cluster.wait(5)
    controller.unlink()
    cluster.poll()
    cluster.wait(2)
    assert CONTROLLER_LOST in node.run("status").stdout


def test_no_report_after_a_restart_lacks_a_mount_that_an_outage_has_ended(cluster, monkeypatch):
    root, [node], read = cluster.root, cluster.nodes, NeededLunReader.read

    async def read_slowly(reader, requested):
        await asyncio.sleep(2)
        return await read(reader, requested)

    monkeypatch.setattr(NeededLunReader, "read", read_slowly)
    node.stop()
    mount(root, 1, 3)
    entry = root / "sys/block/nvme0n2"
    entry.symlink_to(entry.rename(root / "removed").readlink())  # A device that returns has another inode.
    for _ in ("the error is new", "the error is known"):
        node.start_agent()
        states = []
        for _ in range(6):
            cluster.wait(0.5)
            status = node.get("/v1/status")
            states.append(status["cluster_state"])
        assert "healthy" not in states and [problem["code"] for problem in status["problems"]] == [MOUNT_MISSING_AFTER_BOOT]
        node.stop()

    # An overdue reading no longer holds the report back, and the alerts must not take that report for a repair.
    monkeypatch.setattr(runner, "FIRST_READING_SECONDS", 0.0)
    node.start_agent()
    cluster.wait(1)
    problems = cluster._nodes[node.name].problems
    assert problems.snapshot().undecided_nodes == {node.name}
    cluster.wait(2)
    assert not problems.snapshot().undecided_nodes


def test_ok_to_stop_refreshes_exactly_the_facts_that_it_reads(cluster, monkeypatch):
    refreshed, looked_up = set(), set()
    read, cell, evaluate = SubjectReader._read_and_publish, ClusterView.cell, ok_to_stop.evaluate

    def record_reading(reader, requested):
        refreshed.update([reader._name] * requested)
        return read(reader, requested)

    def record_lookup(view, node, kind, name):
        looked_up.update([name] * (kind == AUDIT_FACTS))
        return cell(view, node, kind, name)

    def recording_evaluate(*arguments):
        with monkeypatch.context() as patch:
            patch.setattr(ClusterView, "cell", record_lookup)
            return evaluate(*arguments)

    monkeypatch.setattr(SubjectReader, "_read_and_publish", record_reading)
    monkeypatch.setattr(ok_to_stop, "evaluate", recording_evaluate)
    assert cluster.nodes[0].get("/v1/san/ok-to-stop?parts=10.0.0.10:4420&confirm=true")["confirmed"]
    # The facts of Proxmox VE come from the job that reads storage.cfg.
    assert refreshed == looked_up - {ProxmoxFacts.SUBJECT} == {facts.SUBJECT for facts in USED_BY_STOPS}
