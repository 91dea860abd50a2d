"""An open conflict in the screens for people. Time is virtual."""

import pytest

from agent.cli.screens.filters import NO_FILTER
from agent.cli.screens.status import _header_lines
from agent.cli.terminal.console import Console
from tests.agent.cli.screens.statuses import sample_status
from tests.agent.cluster.problems.site import running_site


@pytest.mark.slow
def test_a_conflict_is_a_problem_until_it_is_merged():
    with running_site(nodes=2) as site:
        site.cluster.isolate("n2")
        for node, option in (("n1", "no-path-retry=47"), ("n2", "comment=accounting")):
            site.cluster.run("lun", "set", "vm-01", option, on=node)
        site.cluster.isolate(None)
        site.cluster.wait(30)
        status = site.json("status")
        [problem] = status["problems"]
        assert (status["cluster_state"], problem["code"]) == ("healthy", "conflicts")
        assert status["verdict"] == "WARNING"
        screen = site.run("status").stdout
        assert "healthy" not in screen.splitlines()[0] and problem["id"] in screen and screen.count("pathmesh conflicts") == 1
        assert "conflict" in site.text("status", "--node", "n1")
        assert [[item["code"] for item in site.json("lun", "show", name)["health"]["findings"]] for name in ("vm-01", "vm-02")] == [
            ["conflicts"],
            [],
        ]
        site.settle()
        assert "LUN vm-01" in site.inbox[-1]["subject"]
        screen = site.cluster.run("conflicts", check=False).stdout
        assert screen.startswith("LUN vm-01 ") and screen.count("not in effect") == 1
        assert screen.index("pathmesh resolve vm-01 --merge") < screen.index("--take")
        sides = site.json("config", "history", "vm-01")["edits"][:2]
        site.cluster.run("resolve", "vm-01", "--merge")
        site.cluster.wait(30)
        exported = site.cluster.run("config", "export", on="n2").stdout
        assert "no-path-retry 47" in exported and "comment accounting" in exported
        assert all(site.json("config", "rollout", side["edit"])["done"] for side in sides)


@pytest.mark.parametrize(("state", "is_replaced"), [("healthy", True), ("unused", True), ("degraded", False), ("failed", False)])
def test_a_conflict_replaces_only_a_good_verdict(state, is_replaced):
    document = sample_status(cluster="san", cluster_state=state, config={"conflicts": 1})
    first = next(_header_lines(Console(), document, NO_FILTER))
    assert ("conflict" in first, state in first) == (is_replaced, not is_replaced)
