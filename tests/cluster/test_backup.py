"""Restoring real agents from their backups."""

import shutil
from pathlib import Path
from typing import Any

import pytest

from agent.base.settings.file import load_settings
from agent.base.settings.schema import Settings
from agent.base.statedir.backup import create_backup
from agent.base.statedir.restore import restore_node
from scripts.cluster.lost_writes import judging_writes
from scripts.cluster.nodes import Node, together, wait_for
from scripts.cluster.ports import free_ports
from scripts.cluster.sample import LUN_A, LUN_B

pytestmark = pytest.mark.slow


def settings(node: Node) -> Settings:
    return load_settings(node.directory / "pathmesh.toml")


def write(node: Node, method: str, path: str, body: Any = None) -> str:
    """Change the LUN configuration and return the actor of the edit."""
    answer = node.ask(method, f"/v1/config/wwids{path}", body, if_match=node.ask("GET", "/v1/config").digest)
    assert answer.status == 200, answer
    return str(answer.json["edit"].partition(":")[0])


def add(node: Node, wwid: str) -> str:
    actor = write(node, "POST", "", {"wwid": wwid, "options": {"alias": f"vm-{wwid[-4:]}"}})
    wait_for("all have applied it", lambda: node.get("/v1/rollout")["done"])
    return actor


def is_allow_listed(node: Node, wwid: str) -> bool:
    return f"\n/{wwid}/" in (node.etc / "wwids").read_text()


def problems(node: Node) -> dict[str, str]:
    return {each["code"]: each["message"] for each in node.get("/v1/status")["config"]["problems"]}


def runs_twice(node: Node) -> bool:
    result = node.run("check", check=False)
    return result.returncode == 2 and "two agents are running as node n2" in result.stdout


@pytest.mark.parametrize("roles", [(), ("editor",)], ids=["alone", "two"])
def test_a_lun_missing_from_all_backups_stays_on_the_host_until_confirmed(members: Any, tree: Any, roles: tuple[str, ...]) -> None:
    nodes = members(*roles, hosts=True).nodes
    first = nodes[0]
    add(first, LUN_A)
    for node in nodes:
        create_backup(settings(node), node.directory / "backup")
    add(first, LUN_B)
    for node in nodes:
        node.stop()
    before = [tree(node.etc) for node in nodes]
    shutil.rmtree(first.directory / "state")
    for node in nodes:
        restore_node(settings(node), node.directory / "backup")
        node.start_agent()
    if roles:
        together(*nodes)
    former = wait_for("it has looked", lambda: first.get("/v1/apply")["apply"]["desired"])
    write(first, "PATCH", f"/{LUN_A}", {"set": {"no-path-retry": "7"}})
    for node in nodes:
        wait_for(
            "it waits", lambda node=node: (now := node.get("/v1/apply")["apply"])["desired"] != former and "prune-deferred" in str(now)
        )
    with judging_writes():
        assert [tree(node.etc) for node in nodes] == before
        assert first.run("apply", "--now", check=False).returncode == 1 and is_allow_listed(first, LUN_B)
    consent = {"allow_removals": True}
    # A node ignores the confirmation while it is comparing its changes with a peer, which can happen just after a write.
    wait_for("the confirmation is accepted", lambda: first.ask("POST", "/v1/apply", consent).json["apply"]["state"] == "in-sync", every=0.5)
    wait_for("the LUN is removed", lambda: not is_allow_listed(first, LUN_B))
    assert is_allow_listed(first, LUN_A) and all(is_allow_listed(node, LUN_B) for node in nodes[1:])


def test_a_restored_copy_is_a_clone_while_the_original_runs_and_replaces_it_otherwise(
    members: Any, check_failure: Any, tmp_path: Path
) -> None:
    first, second = members("editor", hosts=True).nodes
    file = tmp_path / "backup"
    actor = add(second, LUN_A)
    second.run("backup", str(file))
    check_failure(second.run("restore", str(file), check=False), "stop the agent")
    mesh, join = free_ports(2)
    copy = Node("n2", tmp_path / "copy", (mesh, mesh, join))
    copy.prepare()
    copy.run("restore", str(file))
    try:
        copy.start_agent()
        assert "this node is a clone" in problems(copy)["clone"]
        for node in (first, second):
            wait_for("the check fails", lambda node=node: runs_twice(node), 40)
        add(second, LUN_B)
        assert not problems(second), "the original keeps working"
    finally:
        copy.stop()
    wait_for("the error ends with the copy", lambda: first.get("/v1/check")["status"] != "CRITICAL", 40, every=1)
    second.stop()
    for name in ("state", "keys"):
        shutil.rmtree(second.directory / name)
    restore_node(settings(second), file)
    second.start_agent()
    assert "database-restored" in problems(second) and "clone" not in problems(second)
    with judging_writes():
        wait_for("it has what it forgot", lambda: LUN_B in second.get("/v1/dump")["config"] and second.get("/v1/rollout")["done"])
        assert is_allow_listed(second, LUN_B)
    assert write(second, "DELETE", f"/{LUN_B}") != actor
    wait_for("both follow edits as ever", lambda: not is_allow_listed(first, LUN_B) and not is_allow_listed(second, LUN_B))


@pytest.mark.nightly
def test_a_restored_copy_that_displaces_its_original_fails_the_check_and_alerts(members: Any, tmp_path: Path) -> None:
    first, original, third = members("editor", "editor", hosts=True).nodes
    program, inbox, file = tmp_path / "alert", tmp_path / "alert.got", tmp_path / "backup"
    program.write_text('#!/bin/sh\ncat >> "$0.got"\n')
    program.chmod(0o755)
    first.stop()
    first.settings = {**first.settings, "alerts": {"program": str(program), "gather_seconds": 1}}
    first.prepare()
    first.start_agent()
    original.run("backup", str(file))
    original.stop()
    mesh, join = free_ports(2)
    copy = Node("n2", tmp_path / "copy", (mesh, mesh, join), original.settings)
    copy.prepare()
    copy.run("restore", str(file))
    try:
        copy.start_agent()
        together(first, copy, third)
        original.start_agent()
        for node in (first, third):
            wait_for("the check fails", lambda node=node: runs_twice(node), 40)
        wait_for("the alert is sent", lambda: inbox.exists() and '"code":"clone"' in inbox.read_text(), 40)
    finally:
        copy.stop()
