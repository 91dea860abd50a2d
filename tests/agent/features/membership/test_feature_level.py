"""The feature level, which only an admin can raise, only if all members support it, and which is never lowered."""

from typing import Any

import pytest

from agent.features.membership.feature_level import FeatureLevels
from store.errors import PathmeshError, UsageError
from store.health.cells import NODE_FACTS, Cell
from store.replica import feature_level
from store.replica.auth.members import Role
from tests.support.waiting import until

pytestmark = pytest.mark.anyio


def levels(node: Any) -> FeatureLevels:
    return FeatureLevels(node.engine, node.writer, node.view)


def report_level(node: Any, highest: object) -> None:
    """Make the node report the highest feature level that it supports."""
    node.runner.observe([Cell(NODE_FACTS, "node", "healthy", (), {"level": highest})])


async def test_a_level_is_raised_when_all_members_support_it(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = memory_cluster("n1", "n2", "n3")
    first = levels(cluster["n1"])
    assert first.describe()["level"] == 1
    monkeypatch.setattr(feature_level, "MAX_LEVEL", 3)

    def known(**expected: object) -> bool:
        for node in cluster.nodes.values():
            node.tick()
        return first.supported_levels() == expected

    await until("nothing is known", lambda: known(n1=3, n2=None, n3=None))
    with pytest.raises(UsageError) as unknown:
        await first.raise_to(2)
    assert unknown.value.code == "level-not-spoken" and "n2, n3" in unknown.value.message
    report_level(cluster["n2"], 2)
    report_level(cluster["n3"], 1)
    await until("the levels are reported", lambda: known(n1=3, n2=2, n3=1))
    assert first.describe() == {
        "level": 1,
        "highest": 1,
        "members": [{"name": "n1", "level": 3}, {"name": "n2", "level": 2}, {"name": "n3", "level": 1}],
    }
    with pytest.raises(UsageError, match="n3"):
        await first.raise_to(2)
    await cluster["n1"].endings.remove("n3", evict=False)
    assert (await first.raise_to(2, dry_run=True))[0] is None and first.current() == 1
    assert (await first.raise_to(2, reason="all new"))[0] is not None and first.current() == 2
    await until("the other has it", lambda: known(n1=3, n2=2) and levels(cluster["n2"]).current() == 2)
    for wanted, code in ((2, "exists"), (1, "bad-level")):
        with pytest.raises(UsageError) as caught:
            await first.raise_to(wanted)
        assert caught.value.code == code


async def test_an_invalid_reported_level_counts_as_unknown(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    report_level(cluster["n2"], "many")

    def report_arrived() -> bool:
        for node in cluster.nodes.values():
            node.tick()
        return bool(cluster["n1"].view.node_facts("n2"))

    await until("the report has arrived", report_arrived)
    assert levels(cluster["n1"]).supported_levels() == {"n1": feature_level.MAX_LEVEL, "n2": None}


async def test_only_admins_can_raise_the_level(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2", roles={"n2": Role.EDITOR})
    with pytest.raises(PathmeshError) as caught:
        await levels(cluster["n2"]).raise_to(2)
    assert caught.value.code == "forbidden"
