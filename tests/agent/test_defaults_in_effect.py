"""Cluster defaults on an array with its own device settings: which value takes effect, and how that is reported."""

from pathlib import Path
from typing import Any

import pytest

from agent.base.statedir import bootstrap
from scripts.cluster.nodes import wait_for
from tests.support.nodes import LiveNode, make_settings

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
def node(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    """Yield a node at the requested feature level, with LUN A configured and LUN B not.

    A drop-in file replaces the built-in hardware table of multipath-tools.
    """
    settings = make_settings(tmp_path)
    monkeypatch.setattr(bootstrap, "MAX_LEVEL", request.param)
    bootstrap.init_cluster(settings, "n1", "san")
    monkeypatch.undo()
    (settings.multipath.etc_dir / "conf.d").mkdir(parents=True)
    (settings.multipath.etc_dir / "conf.d" / "10-arrays.conf").write_text(ARRAYS)
    with LiveNode(settings, luns=(A, B)) as node:
        assert node.write("POST", "/v1/config/wwids", {"wwid": A, "options": {"alias": "pool-a"}}).status == 200
        wait_for("it is applied", lambda: node.applied() and queueing(node) == "on")
        yield node


def queueing(node: Any) -> str:
    live = node.node.view.multipathd
    return str(live.maps[A].queueing) if live is not None and A in live.maps else ""


def override_messages(node: Any) -> str:
    """Return the doctor's messages about options that the array's settings override."""
    return "".join(finding["message"] for finding in node.get("/v1/doctor")["findings"] if finding["code"] == "array-keeps-its-own")


def set_defaults(node: Any, **options: str) -> dict[str, str]:
    """Set default options and return the warnings by option."""
    answer = node.write("PATCH", "/v1/config/defaults", {"set": {name.replace("_", "-"): value for name, value in options.items()}})
    assert answer.status == 200, answer
    return {warning["option"]: f"{warning['message']} {warning['hint']}" for warning in answer.json["warnings"]}


@pytest.mark.parametrize("node", [2], indirect=True)
def test_defaults_take_effect_on_all_luns(node: Any) -> None:
    warnings = set_defaults(node, no_path_retry="5", prio="const", dev_loss_tmo="60")
    assert warnings.keys() == {"prio", "dev-loss-tmo"} and "LAB SANDISK1 (alua)" in warnings["prio"]
    wait_for("it is in effect", lambda: node.applied() and queueing(node) == "5 chk")


@pytest.mark.parametrize("node", [1], indirect=True)
def test_level_1_warns_about_overridden_defaults_and_raising_it_lists_the_changes(node: Any) -> None:
    before = node.apply()["applied"]
    warnings = set_defaults(node, no_path_retry="5", failback="immediate")
    assert (
        warnings.keys() == {"no-path-retry"}
        and "LAB SANDISK1 (queue)" in warnings["no-path-retry"]
        and "--raise 2" in warnings["no-path-retry"]
    )
    wait_for("it is written", lambda: node.applied() and node.apply()["applied"] != before)
    assert "no-path-retry 5" in override_messages(node)
    desired = node.apply()["desired"]
    changes = node.ask("PUT", "/v1/cluster/level?dry_run=true", {"level": 2}).json["changes"]
    settings = [{"option": "no-path-retry", "now": "queue", "then": "5"}]
    assert changes["luns"] == [{"wwid": A, "alias": "pool-a", "settings": settings}] and changes["more_luns"] == 0
    assert [warning["code"] for warning in changes["warnings"]] == ["defaults-for-luns"]
    assert queueing(node) == "on" and node.apply()["desired"] == desired, "nothing of it is done"

    assert node.ask("PUT", "/v1/cluster/level", {"level": 2}).json["changes"] == changes
    wait_for("it is in effect", lambda: node.applied() and queueing(node) == "5 chk")
    assert node.apply()["desired"] != desired and not override_messages(node)


@pytest.mark.parametrize("node", [2], indirect=True)
def test_an_import_names_the_luns_that_change(node: Any) -> None:
    text = f"defaults {{\n\tno_path_retry 7\n\tfailback immediate\n}}\nmultipaths {{\n\tmultipath {{\n\t\twwid {B}\n\t\talias b\n\t}}\n}}\n"
    answer = node.ask("POST", "/v1/config/import?dry_run=true", text, {"if-match": node.digest(), "content-type": "text/plain"})
    *changed, last = (note for note in answer.json["notes"] if note["code"] == "import-changes")
    assert last["severity"] == "warning" and last["message"].startswith("the import ends unlimited queueing for pool-a, b")
    assert [note["message"] for note in changed] == ["pool-a: no-path-retry 7 instead of queue", "b: no-path-retry 7 instead of queue"]
