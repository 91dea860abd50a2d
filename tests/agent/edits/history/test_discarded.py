"""Which edits a conflict or its resolution has put out of effect."""

from typing import Any

import pytest

from agent.edits.history.discarded import LostSection
from agent.edits.history.log import EditHistory
from agent.edits.writer import ExpectedDigests
from store.replica.clocks import Dot

pytestmark = pytest.mark.anyio

KEY = "wwid/3624a9370e92ace0b12e941bf000cb4d5"


class EmptyArchive:
    async def history(self, before: int | None, limit: int) -> list[tuple[int, bytes]]:
        return []


async def lost(cluster: Any, edit: Dot) -> list[LostSection]:
    node = cluster["n1"]
    return await EditHistory(node.engine, node.view, node.writer, EmptyArchive()).lost_sections(edit)


async def set_options(node: Any, **options: str) -> Dot:
    value = {**node.view.config.document.get(KEY, {}), **options}
    return (await node.writer.change({KEY: value}, ExpectedDigests())).edit


async def resolve(node: Any, *, take: Dot | None = None, value: Any = None) -> Dot:
    dots = [str(sibling.dot) for sibling in node.engine.replica.registers.siblings(KEY)]
    number = dots.index(str(take)) + 1 if take else None
    return (await node.writer.resolve(KEY, dots, take=number, value=value, reason="")).edit


async def separate(cluster: Any) -> None:
    await cluster.converged()
    cluster.network.cut(cluster["n1"].key, cluster["n2"].key)


async def reunite(cluster: Any) -> None:
    cluster.network.heal_all()
    await cluster.converged()


async def test_a_side_loses_all_its_edits_that_it_had_not_replaced(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    common = await set_options(cluster["n1"], alias="start", comment="start")
    await separate(cluster)
    replaced = await set_options(cluster["n1"], alias="first")
    earlier = await set_options(cluster["n1"], comment="mine")
    last = await set_options(cluster["n1"], alias="second")
    rivals = [await set_options(cluster["n2"], alias=f"rival{number}") for number in range(4)]
    await reunite(cluster)
    assert await lost(cluster, earlier) == [LostSection(KEY, None)]
    resolution = await resolve(cluster["n1"], take=rivals[-1])
    await set_options(cluster["n1"], alias="later")
    for edit in (earlier, last):
        assert await lost(cluster, edit) == [LostSection(KEY, resolution)]
    for edit in (common, replaced, *rivals, resolution):
        assert await lost(cluster, edit) == []


@pytest.mark.parametrize(("comment", "is_lost"), [("mine", False), ("new", False), ("start", True)])
async def test_a_new_value_discards_only_where_it_prefers_another_side(memory_cluster: Any, comment: str, is_lost: bool) -> None:
    cluster = memory_cluster("n1", "n2")
    await set_options(cluster["n1"], alias="start", comment="start")
    await separate(cluster)
    mine = await set_options(cluster["n1"], comment="mine")
    theirs = await set_options(cluster["n2"], alias="theirs")
    await reunite(cluster)
    await resolve(cluster["n1"], value={"alias": "theirs", "comment": comment, "min-paths": "1"})
    assert bool(await lost(cluster, mine)) == is_lost
    assert not await lost(cluster, theirs)


@pytest.mark.parametrize("kept", [0, 1])
async def test_the_last_resolution_decides_between_opposite_resolutions(memory_cluster: Any, kept: int) -> None:
    cluster = memory_cluster("n1", "n2")
    await separate(cluster)
    edits = [await set_options(cluster[name], alias=f"by-{name}") for name in ("n1", "n2")]
    await reunite(cluster)
    await separate(cluster)
    resolutions = [await resolve(cluster["n1"], take=edits[0]), await resolve(cluster["n2"], take=edits[1])]
    await reunite(cluster)
    await resolve(cluster["n1"], take=resolutions[kept])
    for pair in (edits, resolutions):
        assert not await lost(cluster, pair[kept])
        assert await lost(cluster, pair[1 - kept])
