"""An open conflict in the screens for people. Time is virtual."""

import pytest

from agent.cli.screens.filters import NO_FILTER
from agent.cli.screens.status import _header_lines
from agent.cli.terminal.console import Console
from tests.agent.cluster.problems.site import running_site


@pytest.mark.slow
def test_a_conflict_has_an_id_and_is_not_called_healthy():
    with running_site() as site:
        site.cluster.isolate("n2")
        for node, retries in (("n1", 18), ("n2", 24)):
            site.cluster.run("lun", "set", "vm-01", f"no-path-retry={retries}", on=node)
        site.cluster.isolate(None)
        site.cluster.wait(30)
        status = site.json("status")
        [problem] = status["problems"]
        assert (status["cluster_state"], problem["code"]) == ("healthy", "conflicts")
        screen = site.run("status").stdout
        assert "healthy" not in screen.splitlines()[0] and problem["id"] in screen and screen.count("pathmesh conflicts") == 1
        assert "conflict" in site.text("status", "--node", "n1")
        assert [[item["code"] for item in site.json("lun", "show", name)["health"]["findings"]] for name in ("vm-01", "vm-02")] == [
            ["conflicts"],
            [],
        ]


@pytest.mark.parametrize(("state", "is_replaced"), [("healthy", True), ("unused", True), ("degraded", False), ("failed", False)])
def test_a_conflict_replaces_only_a_good_verdict(state, is_replaced):
    document = {"cluster": "san", "cluster_state": state, "config": {"conflicts": 1}}
    first = next(_header_lines(Console(), document, NO_FILTER))
    assert ("conflict" in first, state in first) == (is_replaced, not is_replaced)
