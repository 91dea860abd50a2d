"""Alerts from real agents, under the systemd unit's restrictions if this user can impose them."""

import json
import time
from pathlib import Path
from typing import Any

import pytest

from gossip.wire.keys import NodeKeys
from scripts.cluster import confined
from scripts.cluster.nodes import Cluster, Node, together, wait_for
from scripts.cluster.sample import LUN_A, LUN_B, path_id, write_luns


def start(node: Node) -> None:
    node.start_agent(prefix=confined.prefix(node.directory / "state", node.directory / "run", node.etc))


def assert_debug_log_without_secrets(node: Node, *secrets: str) -> None:
    text = node.log("agent")
    lines = [json.loads(line) for line in text.splitlines()]
    timed = {(line["event"], line["status"]) for line in lines if "seconds" in line and "status" in line}
    assert {("connection", "up"), ("multipathd command", "ok")} <= timed
    assert {"program", "problem began"} <= {line["event"] for line in lines}
    keys = NodeKeys.load(node.directory / "keys")
    key_texts = (keys.mesh_secret, keys.mesh_public, keys.join_secret, keys.signing_secret.hex())
    assert [secret for secret in (*secrets, *key_texts) if secret in text] == []


def codes(node: Node, of: str = "status") -> list[str]:
    return [each["code"] for each in node.get(f"/v1/{of}")["findings"]]


@pytest.mark.slow
def test_a_failed_path_is_sent_once_to_each_destination(tmp_path: Path, mailbox: Any, hook: Any, request: pytest.FixtureRequest) -> None:
    box, posts, program, fed = mailbox(), hook(), tmp_path / "s3cret", tmp_path / "n2/run/fed"
    alerts = {"mail_to": "ops@example.org", "smtp": box.address, "webhook": posts.url, "program": program}
    cluster = Cluster(
        tmp_path, 2, settings={"alerts": alerts | {"gather_seconds": 1, "grace_seconds": 600}, "log": {"level": "debug", "format": "json"}}
    )
    request.addfinalizer(cluster.stop)
    n1, n2 = cluster.nodes
    program.write_text(f'#!/bin/sh\nread -r line\ncase $line in *\'"demo","node":"n1"\'*) exit 3;; esac\nprintf "%s\\n" "$line" >> {fed}\n')
    program.chmod(0o700)
    for node in cluster.nodes:
        write_luns(node)
        node.start_host()
    n1.run("init", "--manage", "--cluster", "demo")
    start(n1)
    token = n1.ask("POST", "/v1/members/tokens", {"role": "admin"}).json["token"]
    n2.run("join", "--manage", token)
    start(n2)
    together(n1, n2)
    n1.run("lun", "add", LUN_A, "--alias", "vmpool-a")
    wait_for("two maps", lambda: [each["state"] for each in n1.get("/v1/status")["luns"][0]["nodes"].values()] == ["healthy"] * 2)
    assert not box.got and not posts.got

    begun = time.monotonic()
    n2.ask_host("fail path sda")
    wait_for("a mail and a webhook", lambda: box.got and posts.got)
    print(f"sent after {time.monotonic() - begun:.2f} s\n{box.got[0]['Subject']}\n{box.got[0].get_content()}")
    assert "WARNING: One path left. vmpool-a on n2: " in box.got[0]["Subject"]
    assert f"failed: {path_id(n2, 1)}" in box.got[0].get_content()
    assert json.loads(wait_for("n2 runs the program that fails on n1", fed.read_text))["luns"] == posts.got[0]["luns"]
    assert "alert-failed" in codes(n2) and "alert-failed" in codes(n1, "doctor")
    done = n1.run("alerts", "test", check=False)
    assert done.returncode == 1 and "status 3" in done.stdout and done.stdout.count(" sent") == 2
    shown = [n2.ask("GET", f"/v1/{what}").body for what in ("status", "dump", "recording")]

    # A sender that stops before it has shared what it sent causes a repeat. A later report from n1 proves that n2 has that too.
    n1.run("lun", "add", LUN_B)
    wait_for("a later report", lambda: [lun["nodes"].get("n1", {}).get("state") for lun in n2.get("/v1/status")["luns"]] == ["healthy"] * 2)
    n1.stop()
    wait_for("n2 is the sender", lambda: "reporter-offline" in codes(n2))
    n2.ask_host("fail path sdb")
    wait_for("the change is sent", lambda: len(box.got) > 2 and len(posts.got) > 2)
    n2.stop()
    reported = [(each["node"], each["kind"], each["cut_off_from"]) for each in posts.got]
    assert reported == [("n1", "problem", []), ("n1", "test", []), ("n2", "change", ["n1"])] and len(box.got) == 3
    kept = [file.read_bytes() for pattern in ("n?/agent.log", "n?/state/pathmesh.db*") for file in tmp_path.glob(pattern)]
    assert not any(b"s3cret" in each or b"failed to check for alerts" in each for each in (*shown, *kept))
    for node in cluster.nodes:
        assert_debug_log_without_secrets(node, token, posts.url)


@pytest.mark.slow
def test_a_single_node_remembers_sent_alerts_after_a_restart(tmp_path: Path, hook: Any, request: pytest.FixtureRequest) -> None:
    posts = hook()
    cluster = Cluster(tmp_path, 1, settings={"alerts": {"webhook": posts.url, "gather_seconds": 1, "grace_seconds": 2}})
    request.addfinalizer(cluster.stop)
    [node] = cluster.nodes
    write_luns(node)
    cluster.start()
    node.run("lun", "add", LUN_A)
    wait_for("a map", lambda: node.get("/v1/status")["luns"][0]["nodes"]["n1"]["state"] == "healthy")
    node.ask_host("fail path sda")
    wait_for("the alert is sent", lambda: "alert sent" in node.log("agent"))
    node.stop()
    node.ask_host("reinstate path sda")
    node.start_agent()
    wait_for("the resolution is sent", lambda: len(posts.got) > 1)
    assert [each["kind"] for each in posts.got] == ["problem", "resolved"]


@pytest.mark.slow
def test_without_a_destination_a_test_is_refused(lone: Any) -> None:
    answer = lone.ask("POST", "/v1/alerts/test")
    assert answer.status == 422 and b"alerts.mail_to" in answer.body
