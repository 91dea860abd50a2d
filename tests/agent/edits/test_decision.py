"""Remote edits that arrive between the steps of a write. Each edit must be based on the state that it was validated against."""

import itertools
import threading
import types
from collections.abc import Callable, Coroutine, Generator
from typing import Any

import pytest

from agent.edits import decision
from agent.edits.write_errors import EditRejected
from agent.edits.writer import ExpectedDigests
from gossip.events import Publish
from tests.support.stand_ins import submit_edit

pytestmark = pytest.mark.anyio

A, B = (f"wwid/3600{number:028x}" for number in (1, 2))
OTHER_LUNS = {f"wwid/3600{number:028x}": {} for number in range(10, 30)}
SMALL = {A: {"alias": "wanted"}}
LARGE = {**SMALL, "defaults": {"no-path-retry": "5"}}


class Race:
    """A node that writes, and a peer whose edits reach it exactly when the test delivers them."""

    def __init__(self, memory_cluster: Any, *, asks_nodes: bool, monkeypatch: pytest.MonkeyPatch) -> None:
        self.node = memory_cluster("n1", "n2")["n1"]
        self.peer = memory_cluster("n1", "n2")["n2"]
        self.drafts_on_loop: list[bool] = []
        """For each validation of the whole configuration: whether it has blocked the event loop."""
        make_draft = decision.make_draft

        def counted(*args: Any, **options: Any) -> Any:
            self.drafts_on_loop.append(threading.current_thread() is threading.main_thread())
            return make_draft(*args, **options)

        monkeypatch.setattr(decision, "MAX_INLINE_SECTIONS", 10)
        monkeypatch.setattr(decision, "make_draft", counted)
        monkeypatch.setattr(decision, "moves_a_name", lambda *_: asks_nodes)
        self.node.writer._refresh_names = _pause

    async def prepare(self, *remote_changes: Any) -> None:
        """Give both nodes a large configuration, and make the peer's further edits."""
        for changes in ({A: {}, B: {}, **OTHER_LUNS}, *remote_changes):
            await submit_edit(self.peer.runner, changes)
        self.undelivered = list(self.peer.log.edits)
        self.deliver()

    def deliver(self) -> None:
        if self.undelivered:
            signed = self.undelivered.pop(0)
            self.node.engine.replica.commit(signed)
            self.node.view.on_change(Publish(keys=frozenset(signed.edit.changes)))

    async def write(self, changes: Any, arrives_at: Callable[[int], bool]) -> Any:
        """Write, and deliver a remote edit at those suspensions of the write whose number is selected."""

        def on_suspension(number: int) -> None:
            if arrives_at(number):
                self.deliver()

        return await _stepped(self.node.writer.change(changes, ExpectedDigests()), on_suspension)


@types.coroutine
def _pause() -> Generator[None, None, tuple[str, ...]]:
    yield
    return ()


@types.coroutine
def _stepped(coroutine: Coroutine[Any, Any, Any], on_suspension: Callable[[int], None]) -> Generator[Any, None, Any]:
    for number in itertools.count():
        try:
            awaited = coroutine.send(None)
        except StopIteration as end:
            return end.value
        on_suspension(number)
        yield awaited


@pytest.mark.parametrize(
    ("changes", "asks_nodes", "steps_before_submission"), [(SMALL, False, 0), (SMALL, True, 1), (LARGE, False, 1), (LARGE, True, 3)]
)
async def test_a_remote_edit_is_either_validated_against_or_concurrent(
    memory_cluster: Any, monkeypatch: pytest.MonkeyPatch, changes: Any, asks_nodes: bool, steps_before_submission: int
) -> None:
    for step in range(steps_before_submission + 1):
        race = Race(memory_cluster, asks_nodes=asks_nodes, monkeypatch=monkeypatch)
        await race.prepare({B: {"alias": "wanted"}})
        if step < steps_before_submission:
            with pytest.raises(EditRejected) as caught:
                await race.write(changes, step.__eq__)
            assert caught.value.code == "duplicate-alias" and not race.node.log.edits
        else:
            await race.write(changes, step.__eq__)
            [written] = race.node.log.edits
            remote = race.peer.log.edits[-1].edit
            assert not race.undelivered and written.edit.context[remote.actor] < remote.counter


@pytest.mark.parametrize(
    ("changes", "asks_nodes", "arrivals", "drafts_on_loop"),
    [
        (SMALL, True, 0, []),
        (LARGE, False, 0, [False]),
        (LARGE, False, 1, [False, False]),
        (LARGE, True, 1, [False, False, False]),
        (LARGE, False, 9, [False, False, True]),
        (LARGE, True, 9, [False, False, True, True]),
    ],
)
async def test_a_large_write_blocks_the_loop_only_if_remote_edits_would_starve_it(
    memory_cluster: Any, monkeypatch: pytest.MonkeyPatch, changes: Any, asks_nodes: bool, arrivals: int, drafts_on_loop: list[bool]
) -> None:
    race = Race(memory_cluster, asks_nodes=asks_nodes, monkeypatch=monkeypatch)
    await race.prepare(*({B: {"comment": str(number)}} for number in range(arrivals)))
    written = await race.write(changes, lambda step: True)
    assert race.drafts_on_loop == drafts_on_loop
    edit = race.node.log.edits[0].edit
    in_context = race.peer.log.edits[edit.context[race.peer.log.edits[0].edit.actor] - 1].edit
    assert written.after[B] == in_context.changes[B]


async def test_an_outdated_decision_is_not_submitted(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    race = Race(memory_cluster, asks_nodes=False, monkeypatch=monkeypatch)
    await race.prepare({B: {"alias": "wanted"}})
    submission = race.node.writer._decider.decide(decision.WriteRequest(lambda: SMALL, "", dry_run=False), decision.Gathered())
    race.deliver()
    with pytest.raises(AssertionError, match="between the decision and its submission"):
        await race.node.writer._submit(submission, dry_run=False)
    assert not race.node.log.edits
