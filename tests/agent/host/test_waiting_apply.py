"""An apply that waits for a map, as an admin sees and ends it on a running agent with a simulated host."""

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from agent.base.statedir.bootstrap import init_cluster
from agent.host import apply_loop
from scripts.cluster.nodes import wait_for
from tests.support.nodes import LiveNode, make_settings

SHRUNK, EDITED = "360014050000000100004000800000000", "360014050000000100004000800000001"


@pytest.fixture
def waiting(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Any]:
    """A node on which one LUN has shrunk before another one was added."""
    monkeypatch.setattr(apply_loop, "AT_RISK_RECHECK_SECONDS", 0.1)
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")
    with LiveNode(settings, luns=(SHRUNK, EDITED)) as node:
        assert node.write("POST", "/v1/config/wwids", {"wwid": SHRUNK, "options": {"alias": "data"}}).status == 200
        wait_for("the first LUN is applied", lambda: node.applied() and sizes(node) == ["64M"])
        replace_size(node, 64 << 20, 32 << 20)
        assert node.write("POST", "/v1/config/wwids", {"wwid": EDITED, "options": {}}).status == 200
        wait_for("the apply waits", lambda: [error["code"] for error in node.apply()["errors"]] == ["map-at-risk"])
        yield node


def replace_size(node: Any, old: int, new: int) -> None:
    file = node.settings.multipath.etc_dir.with_name("luns.toml")
    file.with_suffix(".new").write_text(file.read_text().replace(f"size_bytes = {old}", f"size_bytes = {new}", 1))
    file.with_suffix(".new").replace(file)


def sizes(node: Any) -> list[str]:
    return sorted(node.ask_host('show maps raw format "%S"').split())


def pathmesh(node: Any, *words: str) -> "subprocess.CompletedProcess[str]":
    environment = {**os.environ, "PATHMESH_SOCKET": str(node.settings.api.socket)}
    return subprocess.run(
        [Path(sys.executable).with_name("pathmesh"), *words], env=environment, capture_output=True, text=True, check=False
    )


def test_the_apply_names_the_map_and_continues_automatically(waiting: Any) -> None:
    shown = pathmesh(waiting, "apply", "--now").stdout
    assert "pending" in shown and f"map-at-risk: the apply is waiting for map data ({SHRUNK})" in shown and "on n1" in shown
    assert sizes(waiting) == ["64M"]
    assert [problem["severity"] for problem in waiting.get("/v1/status")["findings"] if problem["code"] == "map-at-risk"] == ["warning"]
    replace_size(waiting, 32 << 20, 64 << 20)
    wait_for("the apply has continued", lambda: waiting.applied() and sizes(waiting) == ["64M", "64M"], 8)


def test_force_overrides_the_wait_after_a_warning(waiting: Any) -> None:
    misused = pathmesh(waiting, "apply", "--force")
    assert (misused.returncode, "--force requires --now" in misused.stderr, sizes(waiting)) == (2, True, ["64M"])
    forced = pathmesh(waiting, "apply", "--now", "--force")
    assert (forced.returncode, sizes(waiting)) == (0, ["32M", "64M"])
    assert forced.stderr.startswith("warning: ") and "map data" in forced.stderr and "would shrink the map" in forced.stderr
    assert "shrink the map. Applying anyway because of --force." in forced.stderr
    assert "map-harmed: side effect of an apply on map data" in forced.stdout
