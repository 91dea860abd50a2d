"""Recovery of a node's baseline from its peers: what they remember, which of them answer, and what the node adopts."""

from collections.abc import Iterable, Mapping
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.host.health.baseline_recovery import (
    BASELINE_REQUEST_SECONDS,
    RESPONDER_COUNT,
    BaselineRecovery,
    BaselineResponder,
    baseline_of,
    choose_responders,
    offered_baselines,
)
from scripts.memory_records import MemoryRecords
from store.health.cells import MULTIPATH_MAP, NODE_FACTS, REMEMBERED_PATHS, Cell
from store.health.streams import HealthStream, MergeResult, OwnStream, new_stream
from store.limits import limit

A, B = "3624a9370e92ace0b12e941bf000cb4d5", "360014050000000100004000800000000"
OLD, NEW = b"o" * 16, b"n" * 16


def lun(wwid: str, baseline: Any, state: str = "healthy") -> Cell:
    return Cell(MULTIPATH_MAP, wwid, state, (), {"baseline": baseline})


def facts(*, asks: bool = False) -> Cell:
    return Cell(NODE_FACTS, "node", "healthy", (), {"asks_for_paths": True} if asks else {})


def stream(name: str, *cells: Cell, actor: bytes = OLD, epoch: int = 1) -> HealthStream:
    """Return a node's health stream as a peer has received it."""
    own = OwnStream(name, actor, epoch, lambda body: b"s", 0)
    own.report(cells, 0)
    held, result = new_stream(own.stream.delta(None, 0), 0, lambda *_: True)
    assert result is MergeResult.TAKEN and held is not None
    return held


def streams(*held: HealthStream) -> dict[str, HealthStream]:
    return {one.node: one for one in held}


class Responder:
    """A node that remembers the baselines of its peers."""

    def __init__(self, name: str = "n1") -> None:
        self.name = name
        self.memory = BaselineResponder()

    def update(self, *held: HealthStream) -> bool:
        return self.memory.update(streams(*held), self.name, [one.node for one in held])

    def offers(self, *held: HealthStream, online: Iterable[str] = ("n1", "n2", "n3")) -> list[Cell]:
        return self.memory.offers(streams(*held), self.name, list(online), 5.0)


def paths(cells: Iterable[Cell]) -> dict[str, list[str]]:
    return {wwid: names for cell in cells for wwid, names in cell.detail["paths"].items()}


def test_a_reinstalled_node_is_offered_its_old_baseline() -> None:
    responder = Responder()
    assert not responder.update(stream("n2", lun(A, ["p", "q"]), lun(B, ["r"], "degraded"), facts()))
    assert not responder.update()
    again = stream("n2", lun(A, ["p"]), facts(asks=True), actor=NEW)
    assert responder.update(again)
    cells = responder.offers(again)
    assert [(cell.kind, cell.id) for cell in cells] == [(REMEMBERED_PATHS, "n2/0")]
    assert paths(cells) == {A: ["p", "q"], B: ["r"]}
    assert offered_baselines(streams(stream("n1", *cells), stream("n3", lun(A, ["x"]))), "n2") == {A: ("p", "q"), B: ("r",)}
    assert offered_baselines(streams(stream("n1", *cells)), "n3") == {}
    settled = stream("n2", lun(A, ["p", "q"]), facts(), actor=NEW)
    assert not responder.update(settled)
    assert (responder.offers(settled), responder.memory.pending) == ([], False)


def test_a_mere_restart_costs_nothing() -> None:
    responder = Responder()
    responder.update(stream("n2", lun(A, ["p"]), facts()))
    bare = stream("n2", epoch=2)
    assert not responder.update(bare) and responder.memory.pending, "the node has not reported its facts yet"
    assert responder.offers(bare) == []
    assert not responder.update(stream("n2", lun(A, ["p"]), facts(), epoch=2))
    assert not responder.memory.pending


def test_a_database_that_was_lost_asks_under_the_same_actor() -> None:
    responder = Responder()
    responder.update(stream("n2", lun(A, ["p", "q"]), facts()))
    asking = stream("n2", lun(A, ["p"]), facts(asks=True), epoch=2)
    assert responder.update(asking)
    assert paths(responder.offers(asking)) == {A: ["p", "q"]}
    once_more = stream("n2", lun(A, ["z"]), facts(asks=True), epoch=3)
    assert responder.update(once_more)
    assert paths(responder.offers(once_more)) == {A: ["p", "q"]}, "the node itself has stored what it learned since"


def test_the_last_baseline_before_polls_failed_counts() -> None:
    assert baseline_of(Cell(MULTIPATH_MAP, A, "unknown", ("daemon-down",), {"last": {"baseline": ["p"]}})) == ("p",)
    responder = Responder()
    responder.update(stream("n2", Cell(MULTIPATH_MAP, A, "unknown", (), {"last": {"baseline": ["p", "q"]}}), facts()))
    asking = stream("n2", facts(asks=True), actor=NEW)
    responder.update(asking)
    assert paths(responder.offers(asking)) == {A: ["p", "q"]}


def test_an_unknown_node_gets_no_offer() -> None:
    responder = Responder()
    asking = stream("n2", facts(asks=True))
    assert not responder.update(asking)
    assert responder.offers(asking) == []


def test_all_nodes_agree_on_the_few_that_answer() -> None:
    names = [f"n{n}" for n in range(40)]
    chosen = choose_responders("n7", names)
    assert len(chosen) == RESPONDER_COUNT and "n7" not in chosen
    assert choose_responders("n7", list(reversed(names))) == chosen
    answering = []
    for name in names:
        responder, asking = Responder(name), stream("n7", facts(asks=True), actor=NEW)
        responder.update(stream("n7", lun(A, ["p"]), facts()))
        responder.update(asking)
        if name != "n7" and responder.offers(asking, online=names):
            answering.append(name)
    assert sorted(answering) == sorted(chosen)
    assert choose_responders("n7", ["n7"]) == []


def test_a_node_removed_from_the_registry_is_forgotten() -> None:
    responder = Responder()
    responder.update(stream("n2", lun(A, ["p"]), facts()))
    responder.update(stream("n2", epoch=2))
    responder.memory.retain_members({"n1"})
    assert not responder.memory.pending
    assert not responder.update(stream("n2", facts(asks=True), actor=NEW))


def test_a_large_baseline_is_split_into_cells_within_the_size_limit() -> None:
    luns = {f"3{n:032x}": [f"fc:0x{n:016x}>0x{p:016x}" for p in range(8)] for n in range(500)}
    responder = Responder()
    responder.update(stream("n2", *(lun(wwid, names) for wwid, names in luns.items()), facts()))
    asking = stream("n2", facts(asks=True), actor=NEW)
    responder.update(asking)
    cells = responder.offers(asking)
    assert len(cells) > 1
    assert paths(cells) == luns
    held = stream("n1", *cells)
    assert all(entry.size < limit("cell_bytes") for entry in held.entries.values())
    assert offered_baselines(streams(held), "n2") == {wwid: tuple(sorted(names)) for wwid, names in luns.items()}
    assert responder.offers(asking)[0] is cells[0], "it is made once"


JSON = st.recursive(
    st.none() | st.booleans() | st.integers(-9, 9) | st.text(max_size=5),
    lambda x: st.lists(x, max_size=4) | st.dictionaries(st.text(), x, max_size=4),
    max_leaves=12,
)


@pytest.mark.slow
@given(st.dictionaries(st.text(max_size=4), JSON))
def test_a_malformed_offer_is_tolerated(detail: dict[str, Any]) -> None:
    held = stream("n1", Cell(REMEMBERED_PATHS, "n2/0", "healthy", (), detail))
    for names in offered_baselines(streams(held), "n2").values():
        assert names and all(isinstance(name, str) and name for name in names)
    responder = Responder()
    responder.update(stream("n2", Cell(MULTIPATH_MAP, A, "healthy", (), detail), Cell(NODE_FACTS, "node", "healthy", (), detail)))
    responder.update(stream("n2", facts(asks=True), actor=NEW))
    responder.offers(stream("n2", facts(asks=True), actor=NEW))


pytestmark = pytest.mark.anyio

Paths = Mapping[str, tuple[str, ...]]


class Node:
    def __init__(self, records: MemoryRecords | None = None) -> None:
        self.records = records or MemoryRecords()
        self.now = 0.0
        self.adopted: list[Paths] = []
        self.offers: Paths = {}
        self.recovery = BaselineRecovery(self.records, self._adopt, lambda: self.now)

    async def _adopt(self, known: Paths) -> None:
        self.adopted.append(known)

    async def step(self, *, lost: bool = False, alone: bool = False, caught_up: bool = True) -> bool:
        await self.recovery.step(lost=lost, alone=alone, caught_up=caught_up, offers=lambda: self.offers)
        return self.recovery.asking


async def test_a_new_database_asks_until_it_was_answered_and_for_a_while() -> None:
    node = Node()
    assert await node.step(caught_up=False), "it asks from the first word on"
    node.now += 1000
    assert await node.step(caught_up=False) and await node.step()
    node.offers = {"361": ("a", "b")}
    for _ in range(3):
        assert await node.step()
    assert node.adopted == [{"361": ("a", "b")}], "the same answer is taken once"
    node.offers = {"361": ("a", "b", "c")}
    assert await node.step()
    node.now += BASELINE_REQUEST_SECONDS
    assert not await node.step()
    assert len(node.adopted) == 2
    node.offers = {"361": ("d",)}
    assert not await node.step() and len(node.adopted) == 2


async def test_a_recovered_node_never_asks_again() -> None:
    node = Node()
    await node.step()
    node.now += BASELINE_REQUEST_SECONDS
    await node.step()
    again = Node(node.records)
    again.offers = {"361": ("a",)}
    assert not await again.step() and again.adopted == []


async def test_a_restored_database_always_asks() -> None:
    node = Node()
    await node.step(alone=True)
    again = Node(node.records)
    again.offers = {"361": ("a",)}
    assert await again.step(lost=True) and again.adopted == [{"361": ("a",)}]


async def test_a_single_node_does_not_ask() -> None:
    node = Node()
    node.offers = {"361": ("a",)}
    assert not await node.step(alone=True) and node.adopted == []
    assert not await Node(node.records).step()
