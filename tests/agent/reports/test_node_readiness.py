"""`node maintenance off --wait` ends a maintenance only when a new report shows a sound node."""

import asyncio
import json
from unittest.mock import patch

import pytest

from agent.host.health.poll import PollLoop
from apply.reconcile.journal_store import JOURNAL_KIND
from tests.agent.transports.site import running_site
from tests.support.hanging_disk import hanging_records

pytestmark = pytest.mark.slow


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
        with patch.object(PollLoop, "is_booting", return_value=True):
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
        with patch.object(site.cluster._nodes["n2"].host._readers, "refresh", lambda **_: asyncio.sleep(15)):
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
