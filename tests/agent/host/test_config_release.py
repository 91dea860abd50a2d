"""Release of replaced configurations without the garbage collector, even if the apply fails.

The collector is triggered by the number of objects and not by their size, so it would free them too late.
"""

import gc
import weakref
from collections.abc import Iterator
from pathlib import Path

import pytest

from agent.base.statedir.bootstrap import init_cluster
from scripts.cluster.nodes import wait_for
from tests.support.nodes import LiveNode, make_settings

WWID = "360014050000000100004000800000000"


@pytest.fixture
def gc_disabled() -> Iterator[None]:
    gc.disable()
    yield
    gc.enable()


@pytest.mark.slow
@pytest.mark.usefixtures("gc_disabled")
@pytest.mark.parametrize("host", ["no-tools", "daemon-down", "works"])
def test_replaced_configurations_are_freed(tmp_path: Path, host: str) -> None:
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")
    if host == "daemon-down":
        settings.multipath.program.touch(0o755)
    views = []
    with LiveNode(settings, host=True, luns=(WWID,) if host == "works" else ()) as node:
        for number in range(8):
            change = {"key": f"wwid/{WWID}", "set": {"alias": f"lun-{number}", "nodes": "n1"}}
            assert node.write("POST", "/v1/config/edits", {"changes": [change]}).status == 200
            wanted = node.call(lambda: node.node.view.config.apply_digest)
            wait_for("it is tried", lambda wanted=wanted: (cell := node.apply()).get("desired") == wanted and cell["state"] != "pending")
            views.append(node.call(lambda: weakref.ref(node.node.view.config)))
        assert node.apply()["state"] == ("in-sync" if host == "works" else "failed")
        # The matrix refers to the configuration of its last update until it is updated again.
        wait_for("the replaced configurations are freed", lambda: [view() for view in views[:5]] == [None] * 5)
