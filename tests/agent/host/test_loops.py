"""The host side of a node: blocked applies, purging, and the facts that the node reports."""

import dataclasses
import itertools
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest

from agent.base.statedir.bootstrap import init_cluster
from agent.host.health import periodic_checks
from gossip.engine import Engine
from scripts.cluster.nodes import wait_for
from store.codes.finding import encode_note
from store.codes.host import DUPLICATE_MULTIPATH_OWNER
from store.health.cells import GOSSIP_REACH, NODE_FACTS
from store.replica.auth.members import Member, MemberState, Role
from store.replica.feature_level import MAX_LEVEL
from tests.support.nodes import LiveNode, make_settings

WWID = "360014050000000100004000800000000"
OTHER = "360014050000000100004000800000001"
_numbers = itertools.count(1)


@pytest.fixture(scope="module")
def module_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    settings = make_settings(tmp_path_factory.mktemp("host"))
    init_cluster(settings, "n1", "san")
    with LiveNode(settings, luns=(WWID, OTHER)) as node:
        yield node


@pytest.fixture
def node(module_node: Any) -> Any:
    """Return a node with one applied LUN."""
    for wwid in (WWID, OTHER):
        if module_node.ask("GET", f"/v1/config/wwids/{wwid}").status == 200:
            module_node.write("DELETE", f"/v1/config/wwids/{wwid}")
    alias = f"lun-{next(_numbers)}"
    assert module_node.write("POST", "/v1/config/wwids", {"wwid": WWID, "options": {"alias": alias}}).status == 200
    wait_for("it is applied", lambda: module_node.applied() and alias in main_drop_in(module_node))
    return module_node


def main_drop_in(node: Any) -> str:
    path: Path = node.settings.multipath.etc_dir / "conf.d" / "90-pathmesh.conf"
    return path.read_text() if path.exists() else ""


def allow_list(node: Any) -> str:
    return str((node.settings.multipath.etc_dir / "wwids").read_text())


def note_codes(node: Any) -> list[str]:
    return [note["code"] for note in node.apply()["notes"]]


@pytest.mark.parametrize(("attribute", "value"), [("config_behind", True), ("frozen", frozenset({f"wwid/{WWID}"}))])
def test_nothing_is_applied_while_the_configuration_may_be_incomplete(
    node: Any, monkeypatch: pytest.MonkeyPatch, attribute: str, value: object
) -> None:
    before, code = main_drop_in(node), attribute.replace("_", "-")
    with monkeypatch.context() as patched:
        patched.setattr(Engine, attribute, property(lambda _: value))
        assert node.write("PATCH", f"/v1/config/wwids/{WWID}", {"set": {"alias": "second"}}).status == 200
        wait_for("the note is reported", lambda: code in note_codes(node) and node.apply()["state"] == "pending")
        assert node.apply()["desired"] != node.apply()["applied"]
        assert node.ask("POST", "/v1/apply").json["apply"]["state"] == "pending", "not even when asked to"
        assert node.write("DELETE", f"/v1/config/wwids/{WWID}").status == 200
        wait_for("the note is still reported", lambda: code in note_codes(node) and node.apply()["state"] == "pending")
        assert main_drop_in(node) == before and WWID in allow_list(node), "the last good files stay"
        assert code in {problem["code"] for problem in node.get("/v1/status")["config"]["problems"]}
    assert node.write("POST", "/v1/config/wwids", {"wwid": WWID, "options": {"alias": "third"}}).status == 200
    wait_for("applying resumes", lambda: node.applied() and "third" in main_drop_in(node))
    assert code not in note_codes(node)


def test_a_host_stays_in_sync_while_the_configuration_is_unchanged(node: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Engine, "config_behind", property(lambda _: True))
    answer = node.ask("POST", "/v1/apply").json["apply"]
    assert answer["state"] == "in-sync" and [note["code"] for note in answer["notes"]] == ["config-behind"]
    monkeypatch.undo()
    node.ask("POST", "/v1/apply")
    wait_for("the note is gone", lambda: node.applied())


def test_a_node_that_left_keeps_its_host_as_it_is(node: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    before, member = main_drop_in(node), node.node.runner.engine.member
    with monkeypatch.context() as patched:
        patched.setattr(Engine, "member", property(lambda _: msgspec.structs.replace(member, state=MemberState.LEFT)))
        answer = node.ask("POST", "/v1/apply").json["apply"]
        assert [note["code"] for note in answer["notes"]] == ["left"] and main_drop_in(node) == before


def test_a_purge_removes_everything_and_can_be_undone(node: Any) -> None:
    outcome = node.run(node.node.host.apply_loop.purge())
    assert outcome["state"] == "in-sync" and main_drop_in(node) == "" and f"\n/{WWID}/" not in allow_list(node)
    assert node.write("POST", "/v1/config/wwids", {"wwid": OTHER}).status == 200
    node.ask("POST", "/v1/apply")
    assert main_drop_in(node) == "", "regardless of the configuration"
    node.run(node.node.host.apply_loop.cancel_purge())
    wait_for("what is configured is back", lambda: node.applied() and OTHER in main_drop_in(node) and f"\n/{WWID}/" in allow_list(node))


def test_a_failed_purge_is_reported_and_removes_nothing(node: Any) -> None:
    before = main_drop_in(node)
    path = node.settings.multipath.etc_dir / "conf.d" / "90-pathmesh.conf"
    path.write_text(before + "# by hand\n")
    answer = node.ask("POST", "/v1/leave", {"purge": True})
    assert answer.status == 503 and answer.json["code"] == "purge-failed" and str(path) in answer.json["detail"], answer
    assert path.read_text() == before + "# by hand\n" and node.ask("GET", "/readyz").status == 200, "it has not left"
    path.write_text(before)
    node.ask("POST", "/v1/apply")
    wait_for("applying resumes", lambda: node.applied())


def test_a_node_reports_its_level_and_its_unreachable_peers(node: Any) -> None:
    engine = node.node.runner.engine

    def cells() -> dict[tuple[str, str], Any]:
        found: dict[tuple[str, str], Any] = node.call(lambda: {cell.key: cell for cell in engine.health.streams["n1"].cells()})
        return found

    reported = wait_for("connectivity is reported", lambda: found if (GOSSIP_REACH, "reach") in (found := cells()) else None)
    assert reported[(GOSSIP_REACH, "reach")].detail == {"unheard": [], "unreached": []}
    assert reported[(NODE_FACTS, "node")].detail["level"] == MAX_LEVEL
    assert {row["kind"] for row in node.get("/v1/matrix")["resources"]} == {"multipath.map", "multipath.apply"}, "neither is a row"


def test_a_node_that_is_behind_its_applied_clock_removes_nothing(node: Any) -> None:
    """A restored database has an older clock than the watermark file. A single node then waits for an explicit apply."""
    loop = node.node.host.apply_loop
    config = node.node.view.config

    async def may_remove(explicit: bool) -> bool:
        found: bool = await loop._removal_gate.may_remove(config, explicit=explicit)
        return found

    assert node.run(may_remove(False))
    node.run(loop._clock_store._watermark_file.advance_applied({**config.clock, b"lost".ljust(16): 1}))
    assert not node.run(may_remove(False)) and not node.run(may_remove(False))
    assert node.run(may_remove(True)) and node.run(may_remove(False))
    assert node.run(loop._clock_store.read()) == dict(config.clock)


def test_a_restored_database_that_has_forgotten_its_peers_removes_nothing(node: Any) -> None:
    """An early backup of the founder's database lists no peers, so the members in the watermark file decide."""
    engine, host = node.node.runner.engine, node.node.host
    own = engine.member
    other = Member("n2", b"2" * 16, "k" * 40, b"s" * 32, "tcp://n2:7946", Role.ADMIN, MemberState.JOINED)

    async def may_remove() -> bool:
        found: bool = await host.apply_loop._removal_gate.may_remove(node.node.view.config)
        return found

    identity = engine.identity
    try:
        assert node.run(may_remove()), "it is alone"
        for restored, remembered, expected in ((True, (own, other), False), (True, (own,), True), (False, (own, other), True)):
            engine._state.identity = dataclasses.replace(identity, restored=restored, bootstrap=remembered)
            assert node.run(may_remove()) is expected
        engine._state.identity = identity
        engine._replication.divergence.diverged.add("n2")
        assert not node.run(may_remove()), "a peer has the same edits but another state, and no third node breaks the tie"
        engine._replication.divergence._agreed.add("n3")
        assert node.run(may_remove()), "a third one has this state"
    finally:
        engine._replication.divergence.diverged.clear()
        engine._replication.divergence._agreed.clear()
        engine._state.identity = identity


def test_the_note_of_a_periodic_check_is_published(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    note = encode_note(DUPLICATE_MULTIPATH_OWNER, "another tool writes the same settings")
    monkeypatch.setattr(periodic_checks, "other_manager_notes", lambda _: (note,))
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")
    with LiveNode(settings, luns=(WWID,)) as node:
        wait_for("the note is published", lambda: note in node.call(lambda: node.node.view.node_facts("n1").notes))
