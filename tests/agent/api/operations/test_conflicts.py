"""Conflicts in the API: listing them, blocking writes to their keys, and resolving the siblings that were shown."""

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from agent.base.statedir.bootstrap import init_cluster
from apply.cells.audit.facts import facts_cell
from apply.cells.audit.names import NameFacts, UsedName
from store.database.pending_calls import PendingCalls
from store.errors import UnavailableError
from tests.support.nodes import LiveNode, make_settings, plant

A = "3624a9370e92ace0b12e941bf000cb4d5"
B = "360014050000000100004000800000000"
KEY = f"wwid/{A}"


@pytest.fixture
def conflicted(tmp_path: Path) -> Iterator[Callable[..., Any]]:
    """Run a node whose database contains concurrent edits of three nodes."""
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")
    plant(
        settings,
        {"n1": {KEY: {"alias": "start"}, f"wwid/{B}": {"alias": "other"}}},
        {"n1": {KEY: {"alias": "one"}}, "n2": {KEY: {"alias": "two"}}, "n3": {KEY: None}},
        {"n1": {"overrides": {"text": "# one\n"}}, "n2": {"overrides": {"text": "# two\n"}}},
    )
    with LiveNode(settings) as node:
        yield node


def conflict(node: Any, key: str = KEY) -> Any:
    return next((c for c in node.get("/v1/conflicts")["conflicts"] if c["key"] == key), None)


def resolve(node: Any, body: Any, key: str = KEY) -> Any:
    return node.ask("POST", f"/v1/conflicts/{key.replace('/', '%2F')}/resolve", body)


def test_conflicts_show_every_value_with_its_author(conflicted: Any) -> None:
    found = conflicted.get("/v1/conflicts")["conflicts"]
    assert [c["key"] for c in found] == ["overrides", KEY]
    siblings = found[1]["siblings"]
    assert {(s["author"], (s["value"] or {}).get("alias")) for s in siblings} == {("n1", "one"), ("n2", "two"), ("n3", None)}
    assert sum(s["winner"] for s in siblings) == 1 and found[1]["why_applied"]
    for s in siblings:
        assert s.keys() == {"dot", "lamport", "author", "person", "wall", "reason", "value", "winner"}
        assert s["wall"] == "2023-11-14T22:13:20Z" and s["reason"] == f"by {s['author']}"
    status = conflicted.get("/v1/status")["config"]
    assert status["conflicts"] == 2
    assert conflicted.get("/v1/config")["conflicts"] == ["overrides", KEY] or conflicted.get("/v1/config")["conflicts"] == [
        KEY,
        "overrides",
    ]


def test_the_common_ancestor_is_the_value_that_all_writers_had_seen(conflicted: Any) -> None:
    assert conflict(conflicted)["ancestor"] == {"known": True, "value": {"alias": "start"}}
    assert conflict(conflicted, "overrides")["ancestor"] == {"known": True, "value": None}
    siblings = {s["author"]: s["dot"] for s in conflict(conflicted)["siblings"]}
    assert resolve(conflicted, {"dots": [siblings["n1"], siblings["n2"]], "value": {"alias": "merged"}}).status == 200
    left = conflict(conflicted)
    assert len(left["siblings"]) == 2 and left["ancestor"] == {"known": True, "value": {"alias": "start"}}


def test_conflicts_are_listed_without_a_merge_while_the_disk_hangs(conflicted: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(PendingCalls, "hang_error", lambda _: UnavailableError("the disk hangs", code="disk-hangs"))
    listed = conflict(conflicted)
    assert len(listed["siblings"]) == 3 and not listed["ancestor"]["known"] and listed["merge"]["refusal"]


def test_a_write_of_a_key_in_conflict_is_refused(conflicted: Any) -> None:
    before = conflicted.digest()
    winner = next(s for s in conflict(conflicted)["siblings"] if s["winner"])
    writes = [
        (
            "POST",
            "/v1/config/edits",
            {"changes": [{"key": KEY, "set": {"comment": "x"}}, {"key": "defaults", "set": {"polling-interval": 5}}]},
        )
    ]
    if winner["value"] is not None:
        writes += [("PATCH", f"/v1/config/wwids/{A}", {"set": {"comment": "x"}}), ("DELETE", f"/v1/config/wwids/{A}", None)]
    else:
        writes += [("POST", "/v1/config/wwids", {"wwid": A})]
    for method, path, body in writes:
        answer = conflicted.write(method, path, body)
        assert answer.status == 409 and answer.json["code"] == "conflict-open" and answer.json["key"] == KEY, answer
    answer = conflicted.write("PUT", "/v1/overrides", "# three\n", of="/v1/overrides")
    assert answer.status == 409 and answer.json["key"] == "overrides"
    assert conflicted.digest() == before
    assert conflicted.write("PATCH", f"/v1/config/wwids/{B}", {"set": {"comment": "other keys can still be written"}}).status == 200


def test_choosing_one_sibling_resolves_the_conflict(conflicted: Any) -> None:
    siblings = conflict(conflicted)["siblings"]
    dots = [s["dot"] for s in siblings]
    number = next(n for n, s in enumerate(siblings, 1) if s["author"] == "n2")
    dry = conflicted.ask("POST", f"/v1/conflicts/{KEY.replace('/', '%2F')}/resolve?dry_run=true", {"dots": dots, "take": number})
    assert dry.status == 200 and dry.json["dry_run"] and conflict(conflicted) is not None
    answer = resolve(conflicted, {"dots": dots, "take": number, "reason": "n2 is right"})
    assert answer.status == 200 and answer.json["changed"] == [KEY], answer
    assert conflict(conflicted) is None
    assert conflicted.get(f"/v1/config/wwids/{A}")["options"] == {"alias": "two"}
    again = resolve(conflicted, {"dots": dots, "take": number})
    assert again.status == 422 and again.json["code"] == "no-conflict"


def test_a_resolution_lists_the_users_of_its_name(conflicted: Any) -> None:
    conflicted.observe(facts_cell(NameFacts.SUBJECT, NameFacts([UsedName("files", ["VM 150"])])))
    answer = resolve(conflicted, {"dots": [s["dot"] for s in conflict(conflicted)["siblings"]], "value": {"alias": "files"}})
    assert "used-name-given" in [warning["code"] for warning in answer.json["warnings"]]


def test_a_sibling_that_was_not_named_stays(conflicted: Any) -> None:
    siblings = {s["author"]: s["dot"] for s in conflict(conflicted)["siblings"]}
    answer = resolve(conflicted, {"dots": [siblings["n1"], siblings["n2"]], "value": {"alias": "merged"}})
    assert answer.status == 200, answer
    left = conflict(conflicted)["siblings"]
    assert {(s["author"], (s["value"] or {}).get("alias")) for s in left} == {("n1", "merged"), ("n3", None)}
    answer = resolve(conflicted, {"dots": [s["dot"] for s in left], "value": None})
    assert answer.status == 200 and conflict(conflicted) is None
    assert conflicted.ask("GET", f"/v1/config/wwids/{A}").status == 404


def test_overrides_are_resolved_by_text(conflicted: Any) -> None:
    dots = [s["dot"] for s in conflict(conflicted, "overrides")["siblings"]]
    assert resolve(conflicted, {"dots": dots, "value": {"text": "# both\n"}}, "overrides").status == 200
    assert conflicted.get("/v1/overrides")["text"] == "# both\n" and conflict(conflicted, "overrides") is None


@pytest.mark.parametrize(
    ("change", "status", "code"),
    [
        ({"take": 0}, 422, "bad-take"),
        ({"take": 4}, 422, "bad-take"),
        ({"take": 1, "value": {}}, 400, "malformed"),
        ({}, 400, "malformed"),
        ({"take": 1, "dots": []}, 422, "bad-dots"),
        ({"take": 1, "dots": ["not a dot"]}, 422, "bad-dots"),
        ({"take": 1, "dots": ["00" * 16 + ":1"]}, 412, "stale-digest"),
        ({"value": {"no-such-option": "1"}}, 422, "unknown-option"),
        ({"value": {"alias": "other"}}, 422, "duplicate-alias"),
    ],
)
def test_an_invalid_resolution_changes_nothing(conflicted: Any, change: dict[str, Any], status: int, code: str) -> None:
    before = conflict(conflicted)
    body = {"dots": [s["dot"] for s in before["siblings"]]} | change
    answer = resolve(conflicted, body)
    assert answer.status == status and answer.json["code"] == code, answer
    assert conflict(conflicted) == before


def test_a_dot_named_twice_is_refused(conflicted: Any) -> None:
    dot = conflict(conflicted)["siblings"][0]["dot"]
    answer = resolve(conflicted, {"dots": [dot, dot], "take": 1})
    assert answer.status == 422 and answer.json["code"] == "bad-dots"


def test_a_key_without_conflict_cannot_be_resolved(conflicted: Any) -> None:
    answer = resolve(conflicted, {"dots": ["00" * 16 + ":1"], "take": 1}, f"wwid/{B}")
    assert answer.status == 422 and answer.json["code"] == "no-conflict"


def test_the_rollout_of_a_discarded_change_fails_on_every_node(conflicted: Any) -> None:
    dots = [sibling["dot"] for sibling in conflict(conflicted)["siblings"]]
    assert resolve(conflicted, {"dots": dots, "take": 1}).status == 200
    assert "change-discarded" not in {node["code"] for node in conflicted.get(f"/v1/rollout/{dots[0]}")["nodes"]}
    for dot in dots[1:]:
        rollout = conflicted.get(f"/v1/rollout/{dot}")
        assert not rollout["done"]
        assert {(node["state"], node["code"]) for node in rollout["nodes"]} == {("failed", "change-discarded")}


def test_a_refused_merge_changes_nothing(conflicted: Any) -> None:
    before = conflicted.get("/v1/conflicts")
    for found in before["conflicts"]:
        body = {"dots": [sibling["dot"] for sibling in found["siblings"]], "merge": True}
        answer = resolve(conflicted, body, found["key"])
        assert answer.status == 422 and found["merge"]["refusal"] in str(answer)
        assert resolve(conflicted, body | {"take": 1}, found["key"]).status == 400
        assert resolve(conflicted, body | {"dots": body["dots"][1:]}, found["key"]).status == 412
    assert conflicted.get("/v1/conflicts") == before


def test_a_merge_is_one_validated_edit(tmp_path: Path) -> None:
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")
    plant(
        settings,
        {"n1": {KEY: {"alias": "defaults", "comment": "old"}}},
        {
            "n1": {KEY: {"alias": "defaults"}, "defaults": {"polling-interval": "20"}},
            "n2": {KEY: {"alias": "defaults", "comment": "old", "min-paths": "1"}, "defaults": {"max-polling-interval": "10"}},
            "n3": {KEY: {"alias": "defaults", "comment": "old", "no-path-retry": "47"}},
        },
    )
    with LiveNode(settings) as node:
        assert conflict(node)["alias"] is None, "a command with this alias would resolve the other conflict"
        for key, status in (("defaults", 422), (KEY, 200)):
            assert conflict(node, key)["merge"]["refusal"] is None
            dots = [sibling["dot"] for sibling in conflict(node, key)["siblings"]]
            assert resolve(node, {"dots": dots, "merge": True}, key).status == status
        assert node.get("/v1/config")["conflicts"] == ["defaults"]
        assert node.get(f"/v1/config/wwids/{A}")["options"] == {"alias": "defaults", "min-paths": "1", "no-path-retry": "47"}
