"""This version's client and agent against those of the previous release, as real processes. The old code runs on today's libraries."""

import json
import os
import shlex
import time
from unittest.mock import patch

import pytest

from scripts.cluster.nodes import Cluster, together, wait_for
from scripts.cluster.san import SimulatedSan
from scripts.cluster.san_sample import add_luns
from scripts.revisions import extract_revision
from tests.support.list_filters import assert_filters_work

pytestmark = [pytest.mark.slow, pytest.mark.nightly]

GRACE_SECONDS = 25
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


def test_both_clients_work_with_both_agents_and_an_upgrade_repeats_no_alert(tmp_path):
    try:
        extract_revision("7e8c65a0", tmp_path / "old")
    except OSError as error:
        pytest.skip(str(error))
    inbox, program = tmp_path / "alerts", tmp_path / "alert.sh"
    inbox.touch()
    program.write_text(f"#!/bin/sh\nprintf '%s\\n' \"$(tr -d '\\n')\" >> {shlex.quote(str(inbox))}\n")
    program.chmod(0o755)

    def alerts():
        return [json.loads(line) for line in inbox.read_text().splitlines()]

    def old_code():
        return patch.dict(os.environ, PYTHONPATH=str(tmp_path / "old"))

    cluster = Cluster(tmp_path, 2, settings={"alerts": {"program": str(program), "gather_seconds": 1, "grace_seconds": GRACE_SECONDS}})
    n1, san = cluster.nodes[0], SimulatedSan(tmp_path, 2, luns=3, guests=True)
    san.write()
    try:
        for node in cluster.nodes:
            node.start_host()  # an old simulated host cannot read today's LUN files
        with old_code():
            cluster.start(hosts=False)
        add_luns(cluster, san)
        n1.run("defaults", "set", "no-path-retry=queue")  # the end of the queueing would be worth an alert
        wait_for("the hosts queue", lambda: n1.get("/v1/rollout")["done"], 60)
        san.fail("CT0.FC0", "vm-02")
        san.write()
        wait_for("both faults are alerted on both nodes", lambda: alerts() and len(alerts()[-1]["luns"]) == 6, 90)
        assert n1.get("/v1/whoami")["version"].startswith("0.1."), "this is not the old agent"
        assert "\tvm-02\n" in n1.run("matrix", "-o", "tsv").stdout
        assert_commands_work(n1, tmp_path / "new-client.html")
        assert_new_spellings_work(n1)
        n1.run("audit", "accept", min(stable_audit(n1)[1])[0], "--reason", "known")
        sent, audit = alerts(), stable_audit(n1)

        for node in cluster.nodes:
            node.stop()
            node.start_agent()
            together(*cluster.nodes)
        upgraded = time.monotonic()
        wait_for("the audit has the same IDs and acceptances", lambda: stable_audit(n1) == audit, 60)
        with old_code():
            assert_commands_work(n1, tmp_path / "old-client.html")
            for problem in sent[-1].get("problems", ()):
                assert problem["id"] in n1.run("status", problem["id"]).stdout
        wait_for("any alert would have been due", lambda: time.monotonic() > upgraded + GRACE_SECONDS + 10, 60)
        assert [alert["subject"] for alert in alerts()[len(sent) :]] == []
        san.restore()
        san.write()
        wait_for("the new agents report the end", lambda: alerts()[-1]["kind"] == "resolved", 120)
    finally:
        cluster.stop()
