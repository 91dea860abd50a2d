"""A live node among peers of a newer version: what it applies and reports, before and after its upgrade."""

import contextlib
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from agent.base.statedir.bootstrap import init_cluster
from scripts.cluster.nodes import wait_for
from store.replica import feature_level
from tests.agent.mixed_versions import Peer
from tests.support.nodes import LiveNode, make_settings

MERGE = "merge-9"
A = "360014050000000100004000800000000"
B = "360014050000000100004000800000001"


@dataclass
class Restartable:
    """A node that the test can restart, possibly as another version."""

    settings: Any
    stack: contextlib.ExitStack

    def start(self) -> Any:
        self.stack.close()
        return self.stack.enter_context(LiveNode(self.settings, luns=(A, B)))


@pytest.fixture
def restartable(tmp_path: Path) -> Iterator[Restartable]:
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")
    with contextlib.ExitStack() as stack:
        yield Restartable(settings, stack)


def files(node: Any) -> dict[str, str]:
    """Return the contents of all files that an apply writes, by name."""
    etc = node.settings.multipath.etc_dir
    return {path.name: path.read_text() for path in (*(etc / "conf.d").iterdir(), etc / "wwids")}


def interfaces_reporting(node: Any, code: str = "config-behind") -> set[str]:
    """Return the interfaces that report this code."""
    status = node.get("/v1/status")
    places = {
        "apply": [note["code"] for note in node.apply()["notes"]],
        "status": [problem["code"] for problem in status["config"]["problems"]],
        "doctor": [finding["code"] for finding in node.get("/v1/doctor")["findings"]],
    }
    return {place for place, codes in places.items() if code in codes}


@pytest.mark.slow
def test_an_edit_from_a_newer_version_blocks_applies_until_the_upgrade(restartable: Restartable, monkeypatch: pytest.MonkeyPatch) -> None:
    node = restartable.start()
    peer = Peer(node)
    peer.join()
    peer.greet()
    for wwid, alias in ((A, "first"), (B, "second")):
        assert node.write("POST", "/v1/config/wwids", {"wwid": wwid, "options": {"alias": alias}}).status == 200
    wait_for("both are applied", lambda: node.applied() and "second" in files(node)["90-pathmesh.conf"])
    before = files(node)
    assert interfaces_reporting(node) == set()

    peer.write({feature_level.LEVEL_KEY: feature_level.level_value(feature_level.MAX_LEVEL + 1)})
    peer.write({f"wwid/{A}": {"alias": "merged"}}, MERGE)
    wait_for("all interfaces report the problem", lambda: interfaces_reporting(node) == {"apply", "status", "doctor"}, 5)
    assert node.apply()["state"] == "in-sync", "the host is what it was"
    peer.write({f"wwid/{B}": {"alias": "changed"}})
    wait_for("there is something that it does not apply", lambda: node.apply()["state"] == "pending")
    assert node.get(f"/v1/config/wwids/{B}")["options"]["alias"] == "changed", "the edit itself is shown"
    assert node.ask("POST", "/v1/apply").json["apply"]["state"] == "pending", "not even when asked to"
    assert files(node) == before and interfaces_reporting(node) == {"apply", "status", "doctor"}
    for path in (f"/v1/config/wwids/{A}", f"/v1/config/wwids/{A}?dry_run=true"):
        refused = node.write("PATCH", path, {"set": {"alias": "mine"}})
        assert (refused.status, refused.json["code"]) == (403, "config-behind")

    node = restartable.start()
    wait_for("a restart changes nothing", lambda: interfaces_reporting(node) == {"apply", "status", "doctor"})
    assert node.apply()["state"] == "pending" and files(node) == before

    monkeypatch.setattr(feature_level, "KIND_LEVELS", {**feature_level.KIND_LEVELS, MERGE: feature_level.MAX_LEVEL + 1})
    monkeypatch.setattr(feature_level, "MAX_LEVEL", feature_level.MAX_LEVEL + 1)
    node = restartable.start()
    wait_for("the upgraded node applies all of it", lambda: node.applied() and files(node) != before)
    assert "merged" in files(node)["90-pathmesh.conf"] and "changed" in files(node)["90-pathmesh.conf"]
    assert interfaces_reporting(node) == set()
    assert node.write("PATCH", f"/v1/config/wwids/{A}", {"set": {"alias": "mine"}}).status == 200


def test_an_unsupported_feature_level_blocks_applies(restartable: Restartable, monkeypatch: pytest.MonkeyPatch) -> None:
    """The node does not know the rules that determine the effective configuration."""
    node = restartable.start()
    assert node.write("POST", "/v1/config/wwids", {"wwid": A, "options": {"alias": "first"}}).status == 200
    wait_for("it is applied", node.applied)
    before = files(node)
    with monkeypatch.context() as later:
        later.setattr(feature_level, "MAX_LEVEL", feature_level.MAX_LEVEL + 1)
        assert node.ask("PUT", "/v1/cluster/level", {"level": feature_level.MAX_LEVEL}).status == 200
    assert node.write("PATCH", f"/v1/config/wwids/{A}", {"set": {"alias": "changed"}}).status == 200
    wait_for(
        "the reason is reported",
        lambda: interfaces_reporting(node, "level-above") >= {"apply", "doctor"} and node.apply()["state"] == "pending",
    )
    assert files(node) == before


@pytest.mark.slow
def test_the_level_is_raised_only_when_every_member_supports_it(restartable: Restartable, monkeypatch: pytest.MonkeyPatch) -> None:
    node = restartable.start()
    peer = Peer(node)
    peer.join()
    peer.greet()
    present, later = feature_level.MAX_LEVEL, feature_level.MAX_LEVEL + 1

    def raised() -> Any:
        return node.ask("PUT", "/v1/cluster/level", {"level": later})

    def supported_levels() -> dict[str, Any]:
        return {each["name"]: each["level"] for each in node.get("/v1/cluster/level")["members"]}

    def refused(*names: str) -> None:
        answer = raised()
        assert answer.json["code"] == "level-not-spoken", answer
        assert all((name in answer.json["detail"]) is (name in names) for name in ("n1", "n2")), answer

    assert node.get("/v1/cluster/level")["level"] == present, "a new cluster has what its version brings"
    assert supported_levels() == {"n1": present, "n2": None}
    refused("n1", "n2")
    monkeypatch.setattr(feature_level, "MAX_LEVEL", later)
    refused("n2")
    peer.report(present, epoch=1)
    wait_for("n2 reports its supported level", lambda: supported_levels() == {"n1": later, "n2": present})
    refused("n2")
    peer.report(later, epoch=2)
    wait_for("n2 was upgraded", lambda: supported_levels() == {"n1": later, "n2": later})
    assert raised().status == 200 and node.get("/v1/cluster/level")["level"] == later
