"""Complete agents whose state directory hangs: watching and alerting go on, but edits and changes of the host wait."""

import errno
import json
import sqlite3
from unittest.mock import patch

import pytest

from agent.cli.client import ApiError
from agent.host.storage.allowed_portals import PORTAL_RECORD_KIND
from agent.host.tasks.journal import TASKS_KIND
from apply.reconcile.journal_store import JOURNAL_KIND
from gossip.join.tokens import TOKEN_RECORD_KIND
from store.database.sqlite import Database
from store.errors import UnavailableError
from tests.agent.transports.site import running_site
from tests.support.hanging_disk import disk_threads, hanging_disks, hanging_records, hanging_threads

pytestmark = pytest.mark.slow

QUERIES = ("status", "matrix", "problems", "check", "doctor", "config", "conflicts", "members", "san", "events", "audit")


def nodes_with(site, code):
    return sorted(node for problem in site.problems() if problem["code"] == code for node in problem["nodes"])


def alerts(site):
    return [json.loads(line) for line in site._inbox.read_text().splitlines()]


def drop_ins(site):
    return {file: file.read_text() for file in site.cluster.directory.glob("n?/etc/conf.d/*.conf")}


def test_an_outage_is_reported_and_alerted_while_the_disks_of_all_nodes_hang():
    with running_site("fc") as site:
        cluster = site.cluster
        with hanging_disks(cluster, "n1", "n2"):
            site.fail("CT0")
            assert [alert["severity"] for alert in alerts(site)] == ["warning"]
            assert not nodes_with(site, "disk-hangs")
            site.fail("vm-01")
            assert alerts(site)[1]["severity"] == "error"
            site.hosts.restore()
            site.wait(60)
            assert nodes_with(site, "disk-hangs") == ["n1", "n2"]
            assert [problem["code"] for problem in alerts(site)[-1]["problems"]] == ["disk-hangs"] * len(site.problems())
            for query in QUERIES:
                assert cluster.get(f"/v1/{query}"), query
            incidents = cluster.get("/v1/dump?sections=all")["incidents"]
            assert incidents["incidents"] and "store-failed" in str(incidents["unobserved"])
            with pytest.raises(ApiError, match="has been waiting"):
                cluster.get("/v1/incidents/00000000")
            cluster.isolate("n2")
            site.wait(60)
            assert "n2" in [alert["node"] for alert in alerts(site)], "the second sender has waited for its disk"
            cluster.isolate(None)
        site.wait(70)
        assert not site.problems() and alerts(site)[-1]["kind"] == "resolved"


def test_each_file_of_the_state_directory_is_watched_also_on_a_host_without_maps():
    with running_site("nvme") as site:
        threads = disk_threads(site.cluster, "n2")
        with hanging_threads([threads["incidents"]]):  # an idle node writes nothing else
            site.wait(105)
            assert nodes_with(site, "disk-hangs") == ["n2"]
        with hanging_threads([threads["guard"]]):
            site.wait(11)
            assert not site.problems()
            site.run("defaults", "set", "no-path-retry=20")
            site.wait(45)
            assert nodes_with(site, "disk-hangs") == ["n2"]
        with hanging_threads([threads["database"]]):
            site.wait(11)
            assert not site.problems()
            late = site.run("--timeout", "45", "defaults", "set", "no-path-retry=21", on="n2", check=False)
            assert late.returncode == 3 and "may still take effect" in late.stderr
            refused = site.run("--timeout", "1", "defaults", "set", "no-path-retry=22", on="n2", check=False)
            assert refused.returncode == 1 and "nothing was written" in refused.stderr and "another node" in refused.stderr
            with patch("agent.cluster.problems.collector._needs_no_multipath", return_value=True):
                assert nodes_with(site, "disk-hangs") == ["n2"]
            assert "history" in site.cluster.get("/v1/dump?sections=history", on="n2")["unavailable"]
        site.wait(1)
        assert "no-path-retry 21" in site.run("config", "export", on="n2").stdout


def test_a_full_disk_hides_no_failure_and_the_peers_show_it():
    with running_site("fc") as site, patch.object(Database, "_change_records", side_effect=UnavailableError("full", code="disk-full")):
        site.fail("vm-01")
        assert [alert["severity"] for alert in alerts(site)] == ["error"]
        site.wait(45)
        assert nodes_with(site, "disk-full") == ["n1", "n2"]


def test_a_read_only_disk_is_one_problem_with_its_cause():
    def fail(*_):
        raise sqlite3.OperationalError("disk I/O error")

    with (
        running_site("fc") as site,
        patch.multiple(Database, _change_records=fail, _commit_edits=fail),
        patch("tempfile.TemporaryFile", side_effect=OSError(errno.EROFS, "")),
    ):
        assert "read-only" in site.run("defaults", "set", "no-path-retry=20", check=False).stderr
        assert nodes_with(site, "storage-failed") == ["n1"]
        site.fail("CT0")
        site.wait(45)
        assert nodes_with(site, "database-read-only") == ["n1", "n2"]
        assert not nodes_with(site, "storage-failed")


def test_changes_of_the_host_and_admissions_wait_for_their_records():
    with running_site("iscsi") as site:
        before = drop_ins(site)
        with hanging_records(lambda kind: kind == JOURNAL_KIND):
            site.run("lun", "set", "vm-01", "no-path-retry=7")
            site.wait(5)
            assert drop_ins(site) == before
        site.wait(5)
        assert drop_ins(site) != before

        host = site.cluster._nodes["n1"].host
        with hanging_records(lambda kind: kind in (TASKS_KIND, TOKEN_RECORD_KIND, PORTAL_RECORD_KIND)):
            assert site.run("--timeout", "2", "token", "create", check=False).returncode == 3
            assert site.run("--timeout", "2", "lun", "rescan", "--no-wait", check=False).returncode == 3
            host.portals._recorded.add("127.0.0.9:3260")
            approval = site.cluster._loop.create_task(host.portals.current())
            reading = site.cluster._loop.create_task(host._retiring())
            site.wait(1)
            assert reading.done() and not approval.done()
        site.wait(1)
        assert approval.done()
