"""Stored overrides that validation would reject as a new edit."""

from pathlib import Path

import pytest

from agent.base.statedir.bootstrap import init_cluster
from apply.config.checks.validate import check_edit, check_overrides, has_errors
from apply.files.render import OVERRIDES_DROP_IN
from scripts.cluster.nodes import wait_for
from tests.support.nodes import LiveNode, make_settings, plant

A = "3624a9370e92ace0b12e941bf000cb4d5"
DEVICE = 'devices {\n\tdevice {\n\t\tvendor "LAB"\n\t\tproduct "SAN"\n\t\tno_path_retry 7\n\t}\n}\n'
OPEN = "defaults {\n\tmode 0666\n}\n"
BROKEN = "defaults {\n\twwids_file /elsewhere\n}\n"


@pytest.mark.parametrize("line", ["uid 1000", "gid 6", "mode 0666"])
def test_new_overrides_must_not_grant_access_to_maps(line: str) -> None:
    text = f"defaults {{\n\t{line}\n}}\n"
    stored = {"overrides": {"text": text}}
    for found in (check_edit({}, stored), check_overrides({}, text), check_edit(stored, {"overrides": {"text": text + DEVICE}})):
        assert has_errors(found) and [each.line for each in found if each.code == "overrides-access"] == [2]
    assert check_edit(stored, stored | {f"wwid/{A}": {}}) == [], "it stands in the way of nothing else"


@pytest.mark.slow
def test_stored_overrides_stay_applied_on_the_host(tmp_path: Path) -> None:
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")

    def files() -> dict[str, str]:
        return {path.name: path.read_text() for path in (settings.multipath.etc_dir / "conf.d").glob("*.conf")}

    def with_text(text: str) -> dict[str, str]:
        """Store and apply the overrides, and return the doctor's messages by code."""
        plant(settings, {"n1": {"overrides": {"text": text}, "defaults": {"no-path-retry": "3"}, f"wwid/{A}": {}}})
        with LiveNode(settings, luns=(A,)) as node:
            digest = node.call(lambda: node.node.view.config.apply_digest)
            wait_for("it is applied", lambda: (node.apply() or {}).get("applied") == digest)
            assert node.run(node.node.host.render())["diff"] == ""
            return {each["code"]: each["message"] for each in node.get("/v1/doctor")["findings"]}

    assert "overrides-pinned" in with_text(BROKEN) and OVERRIDES_DROP_IN not in files(), "what never was on the host does not come"
    assert with_text(OPEN + DEVICE)["overrides-access"].startswith("line 2")
    before = files()
    assert before[OVERRIDES_DROP_IN].endswith(OPEN + DEVICE)
    assert "overrides-pinned" in with_text(BROKEN + DEVICE)
    assert files() == before
