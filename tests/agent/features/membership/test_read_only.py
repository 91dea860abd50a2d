"""Nodes that refuse writes because they are copies, or because the cluster does not accept their keys."""

import asyncio
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from agent.base.settings.schema import Settings
from agent.base.statedir import key_change
from agent.base.statedir.backup import create_backup
from agent.base.statedir.bootstrap import init_cluster, join_cluster
from agent.base.statedir.restore import restore_node
from agent.features.membership.restored_copy import replace_original
from scripts.cluster.nodes import wait_for
from scripts.cluster.sample import LUN_A
from store.errors import PathmeshError
from tests.support.nodes import LiveNode, make_settings

pytestmark = pytest.mark.slow


class Pair(NamedTuple):
    """The running admin n1, and the editor n2, which is stopped and has a backup."""

    first: Any
    second: Settings
    backup: Path


@pytest.fixture
def pair(tmp_path: Path) -> Iterator[Pair]:
    settings, second = make_settings(tmp_path / "n1"), make_settings(tmp_path / "n2")
    init_cluster(settings, "n1", "san")
    with LiveNode(settings) as first:
        join_cluster(second, first.ask("POST", "/v1/members/tokens", {}).json["token"], "n2")
        with LiveNode(second) as node:
            wait_for("n2 has joined", lambda: node.node.runner.engine.caught_up)
        create_backup(second, tmp_path / "backup")
        yield Pair(first, second, tmp_path / "backup")


def write(node: Any) -> Any:
    return node.write("POST", "/v1/config/wwids", {"wwid": LUN_A, "options": {}})


def findings(node: Any) -> dict[str, Any]:
    return {found["code"]: found for found in node.get("/v1/doctor")["findings"]}


def rotate(node: Any) -> None:
    wait_for("the peer is online", lambda: node.ask("POST", "/v1/keys/rotate", {}).status == 200)


def test_a_copy_stays_read_only_and_disconnected_until_it_takes_over(pair: Pair, tmp_path: Path) -> None:
    spare = make_settings(tmp_path / "spare")
    restore_node(spare, pair.backup)
    with LiveNode(pair.second):
        with LiveNode(spare) as copy:
            assert write(copy).json["code"] == "cloned"
            sessions = pair.first.node.runner.engine.mesh.by_name["n2"].sessions
            first_ping = wait_for("n1 hears the copy", lambda: sessions._both_ran_ms)
            wait_for("the copy keeps announcing itself", lambda: sessions._both_ran_ms > first_ping + 1_000)
        with pytest.raises(PathmeshError, match="still running"):
            asyncio.run(replace_original(spare))
    restore_node(spare, pair.backup)
    with LiveNode(spare) as copy:
        for answer in (write(copy), copy.ask("POST", "/v1/keys/rotate", {"leaked": True}), copy.ask("POST", "/v1/leave", {})):
            assert (answer.status, answer.json["code"]) == (403, "cloned") and "node take-over" in answer.json["hint"]
        assert "cloned" in findings(copy) and not {"not-connected", "endpoint-differs"} & findings(copy).keys()
        assert not copy.node.runner._transport._links
        with pytest.raises(PathmeshError, match="another pathmesh process"):
            asyncio.run(replace_original(spare))
    assert [asyncio.run(replace_original(spare)) for _ in range(2)] == [("n2", True), ("n2", False)]
    with LiveNode(spare) as copy:
        assert write(copy).status == 200
        pair.first.ask("PUT", "/v1/members/n2/address", {"endpoint": spare.gossip.listen})
        wait_for("n1 has the copy's edit", lambda: pair.first.ask("GET", f"/v1/config/wwids/{LUN_A}").status == 200)


def test_a_node_restored_with_replaced_keys_gets_a_hint_on_how_to_rejoin(pair: Pair) -> None:
    old = pair.first.get("/v1/members")["members"][1]["public_key"]
    with LiveNode(pair.second) as node:
        rotate(node)
        wait_for("n1 has the new keys", lambda: pair.first.get("/v1/members")["members"][1]["public_key"] != old)
    for directory in (pair.second.node.state_dir, pair.second.node.keys_dir):
        shutil.rmtree(directory)
    restore_node(pair.second, pair.backup)
    with LiveNode(pair.second) as node:
        hint = wait_for("n2 reports the problem", lambda: findings(node).get("key-replaced"), 60)["hint"]
        assert "`pathmesh node retire n2` on n1" in hint and "pathmesh join - --name n2" in hint
        assert write(node).json["code"] == "key-replaced" and "not-connected" not in findings(node)


def test_unsigned_keys_are_not_reported_as_a_duplicate_name(pair: Pair) -> None:
    with LiveNode(pair.second) as node:
        assert node.ask("POST", "/v1/keys/rotate", {"leaked": True}).status == 200
    with LiveNode(pair.second) as node:
        for answer in (write(node), *(node.ask("POST", path, {}) for path in ("/v1/members/tokens", "/v1/leave", "/v1/keys/rotate"))):
            assert answer.json["code"] == "key-unsigned" and "`pathmesh key accept -` on n1" in answer.json["hint"]
        assert node.ask("GET", "/readyz").json["code"] == "key-unsigned"
        assert pair.first.ask("POST", "/v1/keys/accept", {"text": node.get("/v1/keys")["request"]}).status == 200
        wait_for("n2 accepts writes", lambda: write(node).status == 200)


def test_a_database_older_than_the_keys_is_not_reported_as_a_duplicate_name(pair: Pair) -> None:
    with LiveNode(pair.second) as node:
        rotate(node)
    key_change.install_decided_keys(pair.second.node.keys_dir)
    restore_node(pair.second, pair.backup)
    pair.first.call(pair.first.node.runner.withdraw)
    with LiveNode(pair.second) as node:
        assert write(node).json["code"] == "joining" and "name-taken" not in findings(node)


def test_the_hinted_command_sets_the_node_aside_when_pasted(tmp_path: Path) -> None:
    settings = make_settings(tmp_path / "a b")
    init_cluster(settings, "n1", "san")
    with pytest.raises(PathmeshError) as caught:
        init_cluster(settings, "n1", "san")
    command = caught.value.hint.split("`")[-2]
    fake_systemctl = "systemctl() { :; }; "
    subprocess.run(["/bin/sh", "-c", fake_systemctl + command], env={"HOME": str(tmp_path), "PATH": os.defpath}, check=True)
    assert {path.name for path in tmp_path.glob("pathmesh-old.*/*")} == {"state", "keys"}
    init_cluster(settings, "n1", "san")
