"""Large writes, which are split into edits based on one state and validated in a worker thread."""

import asyncio
from collections.abc import Mapping
from typing import Any

import pytest

from agent.edits import decision, writer
from agent.edits.write_errors import StaleDigest
from agent.edits.writer import ExpectedDigests
from store.document import WWID_PREFIX, Options
from store.errors import UsageError
from store.limits import LIMITS, Limit
from tests.support.stand_ins import submit_edit

pytestmark = pytest.mark.anyio


def luns(count: int, **options: str) -> dict[str, Options]:
    return {f"{WWID_PREFIX}3600{number:028x}": {"alias": f"l{number}x", **options} for number in range(count)}


@pytest.fixture(autouse=True)
def low_limits(monkeypatch: pytest.MonkeyPatch) -> None:
    """Lower the limits so that twenty LUNs need three edits and are validated in a worker thread."""
    monkeypatch.setitem(LIMITS, "edit_bytes", Limit(2_800, "", "", ""))
    monkeypatch.setattr(decision, "MAX_INLINE_SECTIONS", 10)


async def test_a_large_write_reports_all_of_its_edits(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    node = cluster["n1"]
    dry = await node.writer.replace(luns(20, comment="x" * 100), ExpectedDigests(), dry_run=True)
    assert dry.edits == () and not node.log.edits
    written = await node.writer.replace(luns(20, comment="x" * 100), ExpectedDigests(), reason="from a file")
    made = [signed.edit for signed in node.log.edits]
    assert len(made) > 2 and written.edits == tuple(edit.dot for edit in made) and written.edit == made[-1].dot
    assert written.json()["edits"] == [str(edit.dot) for edit in made] and written.json()["edit"] == str(made[-1].dot)
    assert [edit.reason for edit in made] == [f"from a file (part {n} of {len(made)})" for n in range(1, len(made) + 1)]
    assert (written.digest, written.diff) == (dry.digest, dry.diff) and written.digest == node.view.config.digest
    await cluster.converged()
    assert cluster["n2"].view.config.digest == written.digest
    assert (await node.writer.replace(luns(20, comment="x" * 100), ExpectedDigests())).edits == ()


async def test_all_parts_are_durable_together_or_none_is(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    node.log.gate.clear()
    write = asyncio.ensure_future(node.writer.replace(luns(20, comment="x" * 100), ExpectedDigests()))
    while not node.engine._replication.holdback.in_flight:
        await asyncio.sleep(0.001)
    assert len(node.engine._replication.holdback.in_flight) > 2, "one transaction"
    node.log.broken = "the disk is full"
    node.log.gate.set()
    with pytest.raises(Exception, match="the disk is full"):
        await write
    assert not node.log.edits and not node.view.config.document


async def test_a_partial_write_is_valid_and_repeating_it_completes_it(memory_cluster: Any) -> None:
    wanted = luns(20, comment="x" * 100)
    author, other = memory_cluster("n1", "n2")["n1"], memory_cluster("n1", "n2")["n2"]
    await author.writer.replace(wanted, ExpectedDigests())
    first = author.log.edits[0]
    other.engine.replica.commit(first)  # the author crashed before sending the rest
    other.view.on_change(author.published[-1])
    config = other.view.config
    assert 0 < len(config.document) < 20 and not config.problems and first.edit.reason.startswith("part 1 of ")
    await other.writer.replace(wanted, ExpectedDigests(config=config.digest))
    assert other.view.config.document == wanted


async def test_a_concurrent_write_conflicts_in_every_part(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    one, two = cluster["n1"], cluster["n2"]
    await one.writer.replace(luns(20), ExpectedDigests())
    await cluster.converged()
    cluster.network.cut(one.key, two.key)
    changed = [min(luns(20)), max(luns(20))]
    await two.writer.change({key: {"comment": "mine"} for key in changed}, ExpectedDigests())
    written = await one.writer.replace(luns(20, comment="x" * 100), ExpectedDigests())
    assert len(written.edits) > 2
    cluster.network.heal_all()
    await cluster.converged()
    assert list(one.view.config.conflicts) == list(two.view.config.conflicts) == changed


async def test_an_edit_that_arrives_during_validation_is_detected(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """The digest must match until the write is committed, not only until validation begins."""
    node = memory_cluster("n1")["n1"]
    await node.writer.replace(luns(20), ExpectedDigests())
    aside = writer.run_in_worker

    async def interrupted(work: Any) -> Any:
        monkeypatch.setattr(writer, "run_in_worker", aside)
        result = await aside(work)
        await submit_edit(node.runner, {"defaults": {"comment": "meanwhile"}})
        return result

    changes: Mapping[str, Options | None] = {"overrides": {"text": "devices {\n}\n"}}  # overrides affect all LUNs
    digest = node.view.config.digest
    monkeypatch.setattr(writer, "run_in_worker", interrupted)
    with pytest.raises(StaleDigest):
        await node.writer.change(changes, ExpectedDigests(config=digest))
    monkeypatch.setattr(writer, "run_in_worker", interrupted)
    written = await node.writer.change(changes, ExpectedDigests())
    assert written.after["defaults"] == {"comment": "meanwhile"}, "it was checked again"


@pytest.mark.parametrize("dry_run", [True, False])
async def test_an_oversized_indivisible_write_is_refused_with_a_hint(memory_cluster: Any, dry_run: bool) -> None:
    node = memory_cluster("n1")["n1"]
    await node.writer.replace(luns(40), ExpectedDigests())
    names = [options["alias"] for options in luns(40).values()]
    ring = {key: {"alias": name} for key, name in zip(luns(40), [*names[1:], names[0]], strict=True)}
    with pytest.raises(UsageError, match="can only change together") as caught:
        await node.writer.replace(ring, ExpectedDigests(), dry_run=dry_run)
    assert caught.value.code == "edit-too-large" and "into steps" in caught.value.hint
