"""This version beside the previous release, and beside one that is too old, as real processes. The old code runs on today's libraries."""

import json
import time

import pytest

from scripts.cluster.nodes import together, wait_for
from scripts.cluster.san import SimulatedSan
from scripts.cluster.san_sample import add_luns
from scripts.cluster.upgrades import AlertInbox, HostsSnapshot, runs_old_version
from scripts.revisions import PREVIOUS_RELEASE
from tests.cluster.old_clusters import old_cluster, problems, wait_in_sync
from tests.support.list_filters import assert_filters_work

pytestmark = [pytest.mark.slow, pytest.mark.nightly]

TOO_OLD = "7e8c65a0"
SECONDS = 120
GRACE_SECONDS = 45
"""Longer than a restart takes on a busy machine."""
READS = {
    **dict.fromkeys(("status", "status -v", "status --node n2", "lun ls", "lun show vm-02", "node ls", "matrix", "san ls", "events"), 0),
    **dict.fromkeys(("incidents", "guest ls", "metrics", "config show", "storage ls"), 0),
    **dict.fromkeys(("matrix -o tsv", "dump", "config export", "config history", "node maps"), 0),
    **dict.fromkeys(("doctor", "doctor -o json", "doctor -o tsv", "audit", "audit -v", "audit -o json", "audit -o tsv"), 1),
    "check": 2,
}
"""The exit status of each command while a port is down and a LUN is dead."""


def assert_commands_work(node, page):
    for command, status in (*READS.items(), (f"audit --html {page}", 1)):
        done = node.run(*command.split(), check=False)
        assert done.returncode == status and "pathmesh: " not in done.stderr and "Traceback" not in done.stderr, (command, done.stderr)
        assert done.stdout or command == "storage ls", command
    assert "vm-02" in page.read_text()
    page.unlink()


def assert_new_spellings_work(node):
    assert_filters_work(node)
    assert "earlier events are not shown" in node.run("events", "--since=1h", "--limit=2").stderr
    assert json.loads(node.run("san", "ok-to-stop", "CT0", "CT1", "--wait=1s", "--settle=1m", "--json", check=False).stdout)["timed_out"]
    node.run("config", "rollout", "--wait=2m", "--timeout=10s")


def stable_audit(node):
    """Return what scripts and stored acceptances rely on."""
    [check] = (check for check in node.get("/v1/audit?refresh=0")["checks"] if check["code"] == "host-problem")
    return check["status"], {(item["id"], bool(item["accepted"])) for item in check["warnings"]}


def restart(cluster, node, env=None):
    node.stop()
    node.start_agent(env)
    together(*cluster.nodes)


def map_names(node):
    return [entry["name"] for entry in json.loads(node.ask_host("show maps json"))["maps"]]


def wait_until_alerts_are_due():
    since = time.monotonic()
    wait_for("any alert would have been due", lambda: time.monotonic() > since + GRACE_SECONDS + 10, SECONDS)


def test_a_cluster_is_upgraded_and_downgraded_node_by_node_while_changes_go_on(tmp_path):
    inbox = AlertInbox(tmp_path)
    san = SimulatedSan(tmp_path, 3, luns=2)
    with old_cluster(PREVIOUS_RELEASE, tmp_path, san, inbox.settings(GRACE_SECONDS)) as (cluster, old):
        add_luns(cluster, san)
        wait_for("any alert of the set-up has ended", lambda: not inbox.read() or inbox.read()[-1]["kind"] == "resolved", SECONDS)
        of_setup = inbox.subjects()
        steps = [(node, None) for node in cluster.nodes] + [(node, old.env) for node in cluster.nodes]
        for number, (node, env) in enumerate(steps):
            hosts = HostsSnapshot(cluster.nodes)
            restart(cluster, node, env)
            assert runs_old_version(node) == bool(env)
            wait_in_sync(cluster)
            hosts.assert_unchanged()

            # Except after the last node, the next one has the other version.
            other = cluster.nodes[(number + 1) % 3]
            node.run("lun", "set", "vm-01", f"no-path-retry={20 + number}")
            wait_for("the change is applied", lambda node=node: node.get("/v1/rollout")["done"], SECONDS, 0.5)
            other.run("lun", "set", san.wwids["vm-02"], f"alias=step{number}")
            other.run("config", "rollout", "--wait", "100", seconds=SECONDS)
            assert all(f"step{number}" in map_names(each) for each in cluster.nodes)
            wait_for("no node has a problem", lambda: not any(map(problems, cluster.nodes)), GRACE_SECONDS)
            if number == 0:
                wait_until_alerts_are_due()
        assert inbox.subjects() == of_setup
        assert not any("Traceback" in node.log("agent") for node in cluster.nodes)


def test_both_clients_work_with_both_agents_and_an_upgrade_repeats_no_alert(tmp_path):
    inbox = AlertInbox(tmp_path)
    san = SimulatedSan(tmp_path, 2, luns=3, guests=True)
    with old_cluster(PREVIOUS_RELEASE, tmp_path, san, inbox.settings(GRACE_SECONDS)) as (cluster, old):
        n1, n2 = cluster.nodes
        add_luns(cluster, san)
        n1.run("defaults", "set", "no-path-retry=queue")  # the end of the queueing would be worth an alert
        wait_for("the hosts queue", lambda: n1.get("/v1/rollout")["done"], 60)
        san.fail("CT0.FC0", "vm-02")
        san.write()
        wait_for("both faults are alerted on both nodes", lambda: inbox.read() and len(inbox.read()[-1]["luns"]) == 6, SECONDS)
        assert runs_old_version(n1)
        assert_commands_work(n1, tmp_path / "new-client.html")
        assert_new_spellings_work(n1)
        n1.run("audit", "accept", min(stable_audit(n1)[1])[0], "--reason", "known")
        sent = inbox.read()
        audit = stable_audit(n1)

        # The guest on n2 has no disk, so n1 would rightly alert without a grace period if it saw n2 offline.
        n1.stop()
        n2.stop()
        n2.start_agent()
        n1.start_agent()
        together(n1, n2)
        wait_for("the audit has the same IDs and acceptances", lambda: stable_audit(n1) == audit, 60)
        with old.client():
            assert_commands_work(n1, tmp_path / "old-client.html")
            for problem in sent[-1]["problems"]:
                assert problem["id"] in n1.run("status", problem["id"]).stdout
        wait_until_alerts_are_due()
        assert inbox.subjects()[len(sent) :] == []
        san.restore()
        san.write()
        wait_for("the new agents report the end", lambda: inbox.read()[-1]["kind"] == "resolved", SECONDS)


@pytest.mark.parametrize("way_out", ["upgrade", "retire"])
def test_a_node_that_is_too_old_prevents_a_rename_until_it_is_upgraded_or_retired(way_out, tmp_path):
    san = SimulatedSan(tmp_path, 2, luns=1)
    with old_cluster(TOO_OLD, tmp_path, san) as (cluster, old):
        new, too_old = cluster.nodes
        with old.client():
            add_luns(cluster, san)
        restart(cluster, new)
        wait_for("the node is named", lambda: problems(new) == [("node-too-old", ["n2"])], SECONDS)
        rename = ("lun", "set", "vm-01", "alias=renamed")
        refused = new.run(*rename, check=False)
        assert refused.returncode == 1 and "n2 is too old" in " ".join(refused.stderr.split())
        new.run("lun", "set", "vm-01", "no-path-retry=7")
        new.run("config", "rollout", "--wait", "100", seconds=SECONDS)
        assert map_names(new) == map_names(too_old) == ["vm-01"]

        if way_out == "upgrade":
            restart(cluster, too_old)
        else:
            too_old.stop()
            new.run("node", "retire", "n2")
        wait_for("the problem has ended", lambda: not problems(new), SECONDS)
        new.run(*rename)
        wait_for("the map is renamed", lambda: map_names(new) == ["renamed"], SECONDS)
