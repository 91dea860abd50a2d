"""A whole node whose array has settings of its own: what is set for all LUNs is in effect on them, and what wins is said."""

from pathlib import Path
from typing import Any

import pytest

from agent.statedir import bootstrap
from scripts.cluster.nodes import wait_for

A = "360014050000000100004000800000000"
B = "360014050000000100004000800000001"
ARRAYS = """\
devices {
	device {
		vendor "LAB"
		product "SANDISK"
		no_path_retry "queue"
		failback "immediate"
		prio "alua"
	}
}
"""


@pytest.fixture
def node(request: pytest.FixtureRequest, tmp_path: Path, settings_in: Any, live_node: Any, monkeypatch: pytest.MonkeyPatch) -> Any:
    """One in a cluster at this level, with the LUN A configured and B not. A file stands for the table of the tools."""
    settings = settings_in(tmp_path)
    monkeypatch.setattr(bootstrap, "MAX_LEVEL", request.param)
    bootstrap.init_cluster(settings, "n1", "san")
    monkeypatch.undo()
    (settings.multipath.etc_dir / "conf.d").mkdir(parents=True)
    (settings.multipath.etc_dir / "conf.d" / "10-arrays.conf").write_text(ARRAYS)
    with live_node(settings, luns=(A, B)) as node:
        assert node.write("POST", "/v1/config/wwids", {"wwid": A, "options": {"alias": "pool-a"}}).status == 200
        wait_for("it is applied", lambda: node.applied() and queueing(node) == "on")
        yield node


def queueing(node: Any) -> str:
    live = node.node.view.multipathd
    return str(live.maps[A].queueing) if live is not None and A in live.maps else ""


def named(node: Any) -> str:
    """What the doctor says of options that are not in effect."""
    return "".join(finding["message"] for finding in node.get("/v1/doctor")["findings"] if finding["code"] == "array-keeps-its-own")


def set_defaults(node: Any, **options: str) -> dict[str, str]:
    """The warnings of an edit, by option."""
    answer = node.write("PATCH", "/v1/config/defaults", {"set": {name.replace("_", "-"): value for name, value in options.items()}})
    assert answer.status == 200, answer
    return {warning["option"]: f"{warning['message']} {warning['hint']}" for warning in answer.json["warnings"]}


@pytest.mark.parametrize("node", [2], indirect=True)
def test_what_is_set_for_all_luns_is_in_effect(node: Any) -> None:
    told = set_defaults(node, no_path_retry="5", prio="const", dev_loss_tmo="60")
    assert told.keys() == {"prio", "dev-loss-tmo"} and "LAB SANDISK1 (alua)" in told["prio"]
    wait_for("it is in effect", lambda: node.applied() and queueing(node) == "5 chk")


@pytest.mark.parametrize("node", [1], indirect=True)
def test_at_the_first_level_it_is_said_what_wins_and_the_next_one_names_what_changes(node: Any) -> None:
    before = node.apply()["applied"]
    told = set_defaults(node, no_path_retry="5", failback="immediate")
    assert told.keys() == {"no-path-retry"} and "LAB SANDISK1 (queue)" in told["no-path-retry"] and "--raise 2" in told["no-path-retry"]
    wait_for("it is written", lambda: node.applied() and node.apply()["applied"] != before)
    assert "no-path-retry 5" in named(node)
    desired = node.apply()["desired"]
    changes = node.ask("PUT", "/v1/cluster/level?dry_run=true", {"level": 2}).json["changes"]
    settings = [{"option": "no-path-retry", "now": "queue", "then": "5"}]
    assert changes["luns"] == [{"wwid": A, "alias": "pool-a", "settings": settings}] and changes["more_luns"] == 0
    assert [warning["code"] for warning in changes["warnings"]] == ["defaults-for-luns"]
    assert queueing(node) == "on" and node.apply()["desired"] == desired, "nothing of it is done"

    assert node.ask("PUT", "/v1/cluster/level", {"level": 2}).json["changes"] == changes
    wait_for("it is in effect", lambda: node.applied() and queueing(node) == "5 chk")
    assert node.apply()["desired"] != desired and not named(node)


@pytest.mark.parametrize("node", [2], indirect=True)
def test_an_import_names_the_luns_that_change(node: Any) -> None:
    text = f"defaults {{\n\tno_path_retry 7\n\tfailback immediate\n}}\nmultipaths {{\n\tmultipath {{\n\t\twwid {B}\n\t\talias b\n\t}}\n}}\n"
    answer = node.ask("POST", "/v1/config/import?dry_run=true", text, {"if-match": node.digest(), "content-type": "text/plain"})
    changed = [note["message"] for note in answer.json["notes"] if note["code"] == "import-changes"]
    assert changed == ["pool-a: no-path-retry 7 instead of queue", "b: no-path-retry 7 instead of queue"]
