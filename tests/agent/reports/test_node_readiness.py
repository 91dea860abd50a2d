"""`node maintenance off --wait` ends a maintenance only when a new report shows a sound node."""

import asyncio
import json
from unittest.mock import patch

import pytest

from agent.host.health.grace_periods import GracePeriods
from apply.reconcile.journal_store import JOURNAL_KIND
from tests.agent.cluster.san.setups.nodes import virtual_nodes
from tests.agent.transports.site import SPARE, running_site
from tests.support.hanging_disk import hanging_records

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("checked_steps")]
WWID = "3600c0ff0001e0000aa00000001000000"


def run_gate(site, *words, on="n1"):
    def sleep(seconds):
        if not site.cluster._loop.is_running():
            site.cluster.wait(seconds)

    with patch("time.sleep", sleep):
        return site.run("node", "maintenance", *words, check=False, on=on)


def is_in_maintenance(site):
    return any(member["maintenance"] for member in site.cluster.get("/v1/members")["members"])


def awaited(site, on="n1"):
    result = run_gate(site, "n2", "off", "--wait=3", "--json", on=on)
    assert result.returncode == 1 and is_in_maintenance(site)
    return [obstacle["code"] for obstacle in json.loads(result.stdout)["waiting_for"]]


def test_a_node_that_boots_with_a_path_missing_stays_in_maintenance():
    with running_site("fc") as site:
        started = site.run("node", "maintenance", "n2", "on").stderr
        assert "VM 102" in started and "VM 101" not in started
        site.cluster.stop("n2", "agent")
        assert awaited(site) in (["not-reporting"], ["no-new-report"])
        site.hosts.fail(site.hosts.links("n2")[0].host.name, vanish=True)
        site.wait(20)
        assert awaited(site) == ["not-reporting"]
        with patch.object(GracePeriods, "is_booting", return_value=True):
            site.cluster.start("n2", "agent")
            site.wait(12)
            assert awaited(site) == ["unsettled"]
        site.wait(1)
        assert "path-lost" in awaited(site)
        late = run_gate(site, "n2", "off", "--wait=3s")
        assert late.returncode == 1 and "waiting (0 s): vm-01" in late.stderr and "was not ended" in late.stderr

        site.hosts.restore()
        site.cluster._loop.call_later(5, site.hosts.write)
        assert run_gate(site, "--wait", "n2", "off").returncode == 0 and not is_in_maintenance(site)
        site.wait(40)
        assert not site.problems() and not site._inbox.read_text()


def test_a_report_that_looks_sound_is_not_enough():
    with running_site("iscsi") as site:
        site.run("node", "maintenance", "n2", "on")
        with hanging_records(lambda kind: kind == JOURNAL_KIND):
            site.run("defaults", "set", "no-path-retry=13")
            assert "not-applied" in awaited(site)
        site.wait(5)

        with patch("agent.features.audit.report.status_problems._awaits_first_reading", return_value=True):
            site.run("lun", "set", "vm-01", "comment=new")
            assert awaited(site) == ["unsettled"]
        site.run("lun", "unset", "vm-01", "comment")
        with patch.object(site.cluster._nodes["n2"].host._readers.runner, "refresh", lambda **_: asyncio.sleep(15)):
            assert awaited(site) == ["no-new-report"]
        site.wait(10)

        site.hosts.fail(site.hosts.links("n2")[0].host.name)
        site.hosts.write()  # no poll has seen this yet
        assert "path-failed" in awaited(site)

        site.cluster.stop("n2", "agent")
        site.cluster.isolate("n2")
        site.cluster.start("n2", "agent")
        assert awaited(site, on="n2") == ["view-outdated"]


def test_a_controller_that_is_reconnecting_is_awaited_and_wrong_requests_are_not():
    with running_site("nvme") as site:
        site.run("node", "maintenance", "n2", "on")
        assert run_gate(site, "n2", "off", "--wait", "--dry-run").returncode == 0 and is_in_maintenance(site)
        assert run_gate(site, "n2", "on", "--wait").returncode == 2
        assert "no node named 'n9'" in run_gate(site, "n9", "off", "--wait").stderr
        site.hosts.fail(site.hosts.array_ports[0].name)
        site.wait(1)
        assert awaited(site) == ["unsettled"]
        assert run_gate(site, "n2", "off", "--reason", "--wait").returncode == 0


def test_a_namespace_that_another_node_uses_is_awaited_until_its_absence_is_accepted():
    with running_site("nvme") as site:
        site.hosts.attached = dict.fromkeys(("n1", "n2"), 1 << 40)
        site.hosts.is_used = True
        site.wait(15)
        site.run("node", "maintenance", "n2", "on")
        site.cluster.stop("n2", "agent")
        del site.hosts.attached["n2"]
        site.hosts.write()
        site.cluster.start("n2", "agent")
        site.wait(15)
        assert "lun-absent" in awaited(site)
        site.run("lun", "accept", site.hosts.wwids[SPARE], "--node", "n2")
        assert run_gate(site, "n2", "off", "--wait=30").returncode == 0


def present(node, paths, *users):
    """Give a host this many paths to the one LUN."""
    lines = ["[[lun]]", f'wwid = "{WWID}"', "size_bytes = 67108864", 'vendor = "ACME"', 'product = "X"', "open = false", *users]
    for port in range(paths):
        lines += ["[[lun.path]]", f'dev = "sd{"ab"[port]}"', f'target_wwpn = "0x2{port}7000c0ff3a0000"']
        lines.append(f'host_wwpn = "0x2100000e1e000{node.name[1]}0{port}"')
    node.luns.write_text("\n".join(lines if paths else ()) + "\n")


@pytest.fixture
def monitored():
    """Two nodes in monitor mode, which have learned two paths to an unconfigured LUN. n2 is in maintenance."""
    with virtual_nodes(2, {"multipath": {"mode": "monitor"}}) as cluster:
        for node in cluster.nodes:
            present(node, 2)
            (node.etc / "wwids").write_text(f"/{WWID}/\n")
        with cluster.running():
            cluster.run("defaults", "set", "learn-window=0")
            cluster.wait(25)
            cluster.run("node", "maintenance", "n2", "on")
            yield cluster


def hints_after(cluster, seconds):
    """Return the hint of each obstacle by its code, and leave the maintenance on."""
    cluster.wait(seconds)
    result = cluster.nodes[0].run("node", "maintenance", "n2", "off", "--wait=8", "--dry-run", "--json", check=False)
    obstacles = json.loads(result.stdout)["waiting_for"] if result.returncode else []
    assert all(". ".join(step["text"] for step in item["steps"]) == item["hint"] for item in obstacles)
    return {item["code"]: item["hint"] for item in obstacles}


def test_a_detached_lun_is_no_obstacle_until_it_returns_with_one_path(monitored):
    n1, n2 = monitored.nodes
    present(n2, 0)
    assert not hints_after(monitored, 15)
    present(n2, 1)
    [(code, hint)] = hints_after(monitored, 15).items()
    assert code == "one-path-only"
    present(n1, 1)
    assert not hints_after(monitored, 15)
    present(n1, 2)
    assert code in hints_after(monitored, 15)
    n1.stop("host")
    assert code in hints_after(monitored, 15), "n1 last knew two paths"
    n1.run(*hint.split("`")[1].split()[1:])
    assert not hints_after(monitored, 15)


def test_an_unconfigured_lun_keeps_its_expected_paths_across_a_reboot(monitored):
    n2 = monitored.nodes[1]
    n2.stop()
    present(n2, 0)
    with patch("agent.host.health.poll_context.boot_id", return_value="next"):
        n2.start_agent()
        assert not hints_after(monitored, 15), "nothing on the host needs the LUN"
        present(n2, 1)
        assert "path-lost" in hints_after(monitored, 15)
        present(n2, 2)
        assert not hints_after(monitored, 40)
        n2.run("lun", "add", WWID, "nodes=n1,n2")
        present(n2, 0)
        assert hints_after(monitored, 15)


def test_a_path_failure_reveals_a_new_guest_on_the_path_device(monitored):
    n1, n2 = monitored.nodes
    with patch("apply.volumes.inventory.open_files.MIN_PAUSE_SECONDS", 600.0):
        monitored.wait(130)
        present(n2, 2, 'direct = "sdb"', 'guest = [{ id = 102, disk = "raw" }]')
        n2.luns.write_text(n2.luns.read_text() + 'state = "faulty"\n')
        monitored.wait_for("the guest's error", lambda: "VM 102" in n1.run("check", check=False).stdout, 120)
    hints = hints_after(monitored, 0)
    assert "direct-path-down" in hints
    assert not any("NODE" in hint for hint in hints.values())
