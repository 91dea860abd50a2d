"""The edit history, and reverting an edit to the values in its causal past.

A revert is refused if it could overwrite a later change or would have to guess a value.
"""

import asyncio
from typing import Any

import msgspec
import pytest

from agent.base.access.usernames import acting_for
from agent.edits.history.log import ChangedSince, EditHistory
from agent.edits.write_errors import ConflictOpen, StaleDigest
from store.document import OVERRIDES, WWID_PREFIX, is_config_key
from store.errors import PathmeshError, UsageError
from store.limits import limit
from store.replica.auth.members import MEMBER_PREFIX, MemberState, Role, member_value
from store.replica.clocks import Dot, parse_dot
from tests.agent.edits.history.harness import KEY, A, B, MemoryArchive, history_of, listed, write
from tests.support.edits import Scribe

pytestmark = pytest.mark.anyio


async def digest_of(history: EditHistory, edit: str) -> str:
    digest: str = (await history.edit_details(edit))["digest"]
    return digest


def compact(node: Any, archive: MemoryArchive | None) -> tuple[Dot, ...]:
    """Compact the log as if all members had every edit. Move the removed edits to the archive, if one is given."""
    replica = node.engine.replica
    compaction = replica.plan_compaction(dict(replica.registers.clock))
    assert compaction is not None
    if archive is not None:
        archive.keep(*(replica.signed(dot) for dot in compaction.removed))
    replica.apply_compaction(compaction)
    return tuple(compaction.removed)


# -- listing ----------------------------------------------------------------------------------------------------------


async def test_edits_are_listed_newest_first_with_their_changes(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    history = history_of(node)
    first = await write(node, {KEY: {"alias": "a", "path-selector": "round-robin"}}, "new array")
    second = await write(node, {KEY: {"alias": "b"}, WWID_PREFIX + B: {"alias": "other"}})
    third = await write(node, {WWID_PREFIX + B: None})
    found = await listed(history)
    assert [entry["edit"] for entry in found][:3] == [third, second, first]
    assert found[-1]["keys"][0].startswith(("cluster/", MEMBER_PREFIX)), "the first edit of all is the last"
    assert [entry["state"] for entry in found[:3]] == ["applied", "partial", "superseded"]
    entry = found[1]
    assert (entry["author"], entry["kind"], entry["late"], entry["concurrent_with"]) == ("n1", "change", False, [])
    changes = {change["key"]: change for change in entry["changes"]}
    assert changes[KEY]["action"] == "changed" and changes[KEY]["state"] == "applied" and changes[KEY]["winner"]
    assert changes[KEY]["options"] == [
        {"option": "alias", "before": "a", "after": "b"},
        {"option": "path-selector", "before": "round-robin", "after": None},
    ]
    assert changes[WWID_PREFIX + B]["action"] == "added" and changes[WWID_PREFIX + B]["state"] == "superseded"
    assert found[0]["changes"][0]["action"] == "removed" and found[0]["changes"][0]["options"][0]["before"] == "other"
    assert found[2]["reason"] == "new array"


async def test_the_list_can_be_filtered_by_key_wwid_or_alias(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    history = history_of(node)
    edit = await write(node, {KEY: {"alias": "vmpool"}})
    await write(node, {"defaults": {"polling-interval": "5"}})
    for name in (KEY, A, "vmpool"):
        page = await history.page(name, 50)
        assert page["key"] == KEY and [e["edit"] for e in await listed(history, name)] == [edit]
    await write(node, {KEY: None})
    assert len(await listed(history, KEY)) == 2 and len(await listed(history, A)) == 2
    assert len(await listed(history, "n1")) == 1, "a member"
    with pytest.raises(UsageError) as caught:
        await history.page("never", 50)
    assert caught.value.code == "not-found" and "never" in caught.value.message
    assert "For a removed section" in caught.value.hint


async def test_a_mistyped_alias_gets_only_the_suggestion(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    await write(node, {KEY: {"alias": "vmpool"}})
    with pytest.raises(UsageError) as caught:
        await history_of(node).page("vmpol", 50)
    assert caught.value.hint.startswith(f"Did you mean vmpool ({A})? For a removed section")


async def test_a_long_list_comes_in_pages_without_overlap(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    node = memory_cluster("n1")["n1"]
    history = history_of(node)
    edits = [await write(node, {"defaults": {"polling-interval": str(n)}}) for n in range(1, 8)]
    for budget in (limit("history_answer_bytes"), 1):  # with the smallest budget, each page contains one edit
        monkeypatch.setattr(
            "agent.edits.history.log.limit", lambda name, budget=budget: budget if name == "history_answer_bytes" else limit(name)
        )
        found, cursor = [], None
        while True:
            page = await history.page("defaults", 3, cursor)
            found += [e["edit"] for e in await listed(history, "defaults", 3, cursor)]
            assert len(page["edits"]) == (1 if budget == 1 else min(3, 7 - len(found) + len(page["edits"])))
            cursor = page["next"]
            if cursor is None:
                break
        assert found == edits[::-1]
    for bad in ("", "x", "1.zz.1", "1." + "00" * 40 + ".1", "9" * 40):
        with pytest.raises(UsageError) as caught:
            await history.page(None, 3, bad)
        assert caught.value.code == "malformed"


async def test_a_very_large_edit_is_truncated_in_the_list_and_complete_in_its_details(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    history = history_of(node)
    edit = await write(node, {f"{WWID_PREFIX}3{n:032x}": {"comment": str(n)} for n in range(40)})
    entry = (await listed(history))[0]
    assert len(entry["keys"]) == len(entry["changes"]) == 32 and entry["more_keys"] == 8
    whole = await history.edit_details(edit)
    assert len(whole["changes"]) == 40 and whole["more_keys"] == 0 and whole["digest"] == node.view.config.digest


async def test_concurrent_edits_name_each_other_and_their_conflict(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    await cluster.converged()
    cluster.network.cut(cluster["n1"].key, cluster["n2"].key)
    edits = {name: await write(cluster[name], {KEY: {"alias": name}}) for name in ("n1", "n2")}
    cluster.network.heal_all()
    await cluster.converged()
    history = history_of(cluster["n1"])
    found = {e["author"]: e for e in await listed(history, KEY)}
    assert found["n1"]["concurrent_with"] == [edits["n2"]] and found["n2"]["concurrent_with"] == [edits["n1"]]
    assert {e["state"] for e in found.values()} == {"conflict"}
    assert sum(e["changes"][0]["winner"] for e in found.values()) == 1
    siblings = cluster["n2"].engine.replica.registers.siblings(KEY)
    await cluster["n2"].writer.resolve(KEY, [str(s.dot) for s in siblings], take=1, value=None, reason="")
    await cluster.converged()
    newest = (await listed(history, KEY))[0]
    assert newest["kind"] == "resolve" and newest["state"] == "applied" and newest["concurrent_with"] == []
    sides = {e["edit"]: e["state"] for e in (await listed(history, KEY))[1:]}
    assert sides == {str(siblings[0].dot): "applied", str(siblings[1].dot): "superseded"}


async def test_a_removal_that_a_resolution_keeps_stays_in_effect_after_compaction(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    node, archive = cluster["n1"], MemoryArchive()
    await write(node, {KEY: {"alias": "a"}})
    await cluster.converged()
    cluster.network.cut(node.key, cluster["n2"].key)
    removal = await write(node, {KEY: None})
    rival = await write(cluster["n2"], {KEY: {"alias": "b"}})
    cluster.network.heal_all()
    await cluster.converged()
    await node.writer.resolve(KEY, [removal, rival], take=1, value=None, reason="")
    compact(node, archive)
    assert node.engine.replica.registers.siblings(KEY) == ()
    states = {e["edit"]: e["state"] for e in await listed(history_of(node, archive), KEY)}
    assert (states[removal], states[rival]) == ("applied", "superseded")


async def test_an_edit_concurrent_with_its_authors_retirement_is_late(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    await cluster.converged()
    before = await write(cluster["n2"], {"defaults": {"polling-interval": "5"}})
    await cluster.converged()
    cluster.network.cut(cluster["n1"].key, cluster["n2"].key)
    unseen = await write(cluster["n2"], {KEY: {"alias": "a"}})
    member = cluster["n1"].engine.replica.registry.by_name["n2"]
    retired = msgspec.structs.replace(member, state=MemberState.RETIRED)
    await cluster["n1"].writer.record({MEMBER_PREFIX + "n2": member_value(retired)})
    late = cluster["n2"].engine.replica.signed(parse_dot(unseen))
    cluster["n1"].engine.replica.commit(late)  # as if a third member had relayed it
    found = {e["edit"]: e["late"] for e in await listed(history_of(cluster["n1"]))}
    assert found[unseen] is True and found[before] is False and sum(found.values()) == 1


async def test_an_edit_beyond_its_authors_rights_is_void(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2", roles={"n2": Role.EDITOR})
    node = cluster["n1"]
    forbidden = Scribe.edit("n2", {MEMBER_PREFIX + "n1": {}}, node.engine.replica.registers.clock)
    node.engine.replica.commit(forbidden)
    entry = (await listed(history_of(node)))[0]
    assert entry["state"] == "void" and entry["changes"][0]["state"] == "void" and not entry["changes"][0]["winner"]
    with pytest.raises(UsageError) as caught:
        await history_of(node).revert(entry["edit"], node.view.config.digest)
    assert caught.value.code == "not-revertible"


# -- compacted edits ---------------------------------------------------------------------------------------------------


@pytest.mark.slow
async def test_compacted_edits_are_read_from_the_archive(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    archive = MemoryArchive()
    history = history_of(node, archive)
    edits = [await write(node, {"defaults": {"polling-interval": str(n)}}) for n in range(1, 600)]
    before = await listed(history, "defaults", 1_000)
    gone = compact(node, archive)
    assert len(gone) == 598 and len(node.engine.replica) == 2
    archive.rows.insert(300, (archive.rows[299][0], b"damaged"))
    after = await listed(history, "defaults", 1_000)
    assert [e["edit"] for e in after] == edits[::-1]
    assert after == before, "compaction does not change the listing"
    bare = await listed(history_of(node), "defaults", 1_000)
    assert [e["edit"] for e in bare] == edits[-1:] and not bare[0]["changes"][0]["before_known"]
    assert bare[0]["changes"][0]["action"] == "set" and bare[0]["changes"][0]["options"][0]["before"] is None


async def test_an_edit_compacted_during_listing_appears_once(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    node = memory_cluster("n1")["n1"]
    archive = MemoryArchive()
    history = history_of(node, archive)
    edits = [await write(node, {"defaults": {"polling-interval": str(n)}}) for n in range(1, 12)]
    monkeypatch.setattr("agent.edits.history.log.HISTORY_BATCH_SIZE", 3)
    reading = asyncio.ensure_future(listed(history, "defaults"))
    for _ in range(4):
        await asyncio.sleep(0)
    compact(node, archive)
    assert [e["edit"] for e in await reading] == edits[::-1]


# -- edit IDs ----------------------------------------------------------------------------------------------------------


async def test_an_edit_can_be_named_by_a_unique_prefix(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    await cluster.converged()
    await write(cluster["n1"], {KEY: {"alias": "a"}})
    edit = await write(cluster["n1"], {KEY: {}})
    only = await write(cluster["n2"], {"defaults": {"polling-interval": "5"}})
    await cluster.converged()
    history = history_of(cluster["n1"])
    actor, _, counter = edit.partition(":")
    for text in (
        edit,
        edit.upper(),
        f" {actor[:8]}:{counter} ",
        f"`{actor[:8]}:{counter}`,",
        f"({actor[:8]}:{counter})",
        f"{actor[:4]}:{counter}",
    ):
        assert str(history.resolve(text)) == edit
    assert str(history.resolve(only[:8])) == only, "the only one of its author"
    for text in (actor, actor[:8]):
        with pytest.raises(UsageError) as caught:
            history.resolve(text)
        assert caught.value.code == "ambiguous-edit" and f"{actor}:1" in caught.value.message
    for text in ("", ":", ":1", f"{actor}:0", f"{actor}:99", f"{actor}:{'9' * 30}", "zz:1", "n1:1", f"{actor}:٣", f"{actor}ff:1"):
        with pytest.raises(UsageError) as caught:
            history.resolve(text)
        assert caught.value.code == "not-found"


# -- revert ------------------------------------------------------------------------------------------------------------


async def reverted(history: EditHistory, edit: str, **more: Any) -> Any:
    return await history.revert(edit, await digest_of(history, edit), **more)


async def refused(history: EditHistory, edit: str, kind: type[PathmeshError], code: str) -> Any:
    with pytest.raises(kind) as caught:
        await reverted(history, edit)
    assert caught.value.code == code, caught.value
    return caught.value


async def test_a_revert_restores_every_sections_previous_value(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    history = history_of(node)
    await write(node, {KEY: {"alias": "a"}, "defaults": {"polling-interval": "5"}, OVERRIDES: {"text": "# one\n"}})
    edit = await write(
        node, {KEY: {"alias": "b"}, "defaults": None, OVERRIDES: {"text": "# two\n"}, WWID_PREFIX + B: {"alias": "new"}}, "the move"
    )
    dry = await reverted(history, edit, dry_run=True)
    assert dry.dry_run and dry.edit is None and "+\talias a\n" in dry.diff and "-# two\n" in dry.diff
    assert node.view.config.document[KEY] == {"alias": "b"}
    written = await reverted(history, edit)
    assert node.view.config.document == {KEY: {"alias": "a"}, "defaults": {"polling-interval": "5"}, OVERRIDES: {"text": "# one\n"}}
    newest = (await listed(history))[0]
    assert newest["edit"] == str(written.edit) and newest["kind"] == "change"
    assert newest["reason"] == f"revert {edit[:8]}:{edit.partition(':')[2]}: the move"
    undone = await reverted(history, str(written.edit), reason="the other way after all")
    assert node.view.config.document[KEY] == {"alias": "b"} and "defaults" not in node.view.config.document
    assert (await listed(history))[0]["reason"] == "the other way after all" and undone.edit is not None


async def test_a_revert_is_guarded_by_the_digest_of_what_it_changes(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    history = history_of(node)
    config, text = await write(node, {KEY: {"alias": "a"}}), await write(node, {OVERRIDES: {"text": "# one\n"}})
    old = node.view.config.digest
    await write(node, {"defaults": {"polling-interval": "5"}})
    with pytest.raises(StaleDigest):
        await history.revert(config, old)
    assert (await history.edit_details(text))["digest"] == node.view.config.overrides_digest
    with pytest.raises(StaleDigest):
        await history.revert(text, node.view.config.digest)
    await reverted(history, text)
    assert node.view.config.overrides == "" and KEY in node.view.config.document


async def test_a_section_that_was_changed_since_is_not_reverted(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    history = history_of(node)
    edit = await write(node, {KEY: {"alias": "a"}, "defaults": {"polling-interval": "5"}})
    with acting_for("bob"):
        newer = await write(node, {KEY: {"alias": "b"}})
    before = dict(node.view.config.document)
    fault = await refused(history, edit, ChangedSince, "changed-since")
    assert fault.key == KEY and fault.edit == newer and KEY in fault.message and KEY in fault.hint and "(bob@n1)" in fault.message
    assert node.view.config.document == before
    await reverted(history, newer)
    fault = await refused(history, edit, ChangedSince, "changed-since")
    assert fault.key == KEY, "an equal value from a later edit still counts"
    assert "revert" not in fault.hint.lower(), "no revert can lift the refusal"


async def test_a_section_in_conflict_is_not_reverted(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    await cluster.converged()
    cluster.network.cut(cluster["n1"].key, cluster["n2"].key)
    edit = await write(cluster["n1"], {KEY: {"alias": "one"}, "defaults": {"polling-interval": "5"}})
    await write(cluster["n2"], {KEY: {"alias": "two"}})
    cluster.network.heal_all()
    await cluster.converged()
    fault = await refused(history_of(cluster["n1"]), edit, ConflictOpen, "conflict-open")
    assert fault.key == KEY and "defaults" in cluster["n1"].view.config.document


async def test_a_revert_does_not_remove_an_equal_concurrent_value(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    await cluster.converged()
    cluster.network.cut(cluster["n1"].key, cluster["n2"].key)
    edits = [await write(cluster[name], {KEY: {"alias": "same"}}) for name in ("n1", "n2")]
    cluster.network.heal_all()
    await cluster.converged()
    assert cluster["n1"].view.config.conflicts == ()
    fault = await refused(history_of(cluster["n1"]), edits[0], ChangedSince, "changed-since")
    assert fault.edit == edits[1]


async def test_reverting_a_resolution_restores_the_previous_winner(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    await cluster.converged()
    cluster.network.cut(cluster["n1"].key, cluster["n2"].key)
    for name in ("n1", "n2"):
        await write(cluster[name], {KEY: {"alias": name}})
    cluster.network.heal_all()
    await cluster.converged()
    node = cluster["n1"]
    winner = dict(node.view.config.document[KEY])
    dots = [str(s.dot) for s in node.engine.replica.registers.siblings(KEY)]
    written = await node.writer.resolve(KEY, dots, take=None, value={"alias": "both"}, reason="")
    await reverted(history_of(node), str(written.edit))
    assert node.view.config.document[KEY] == winner and node.view.config.conflicts == ()


async def test_a_previous_value_that_is_no_longer_valid_is_refused(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    history = history_of(node)
    await write(node, {KEY: {"alias": "mine"}})
    edit = await write(node, {KEY: {"alias": "changed"}})
    await write(node, {WWID_PREFIX + B: {"alias": "mine"}})
    await refused(history, edit, UsageError, "duplicate-alias")
    assert node.view.config.document[KEY] == {"alias": "changed"}


async def test_members_are_not_reverted_and_acknowledgements_are(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    node = cluster["n1"]
    history = history_of(node)
    for entry in await listed(history):
        await refused(history, entry["edit"], UsageError, "not-revertible")
    key = f"ack/n1/{A}"
    edit = str(await node.writer.record({key: {"paths": "a"}}))
    await reverted(history, edit)
    assert node.engine.replica.registers.value(key) is None and key not in node.view.config.acks


async def test_a_previous_value_lost_to_compaction_is_not_guessed(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    archive = MemoryArchive()
    await write(node, {KEY: {"alias": "a"}})
    edit = await write(node, {KEY: {"alias": "b"}})
    compact(node, archive)
    fault = await refused(history_of(node), edit, UsageError, "history-gone")
    assert KEY in fault.message and fault.hint
    await reverted(history_of(node, archive), edit)
    assert node.view.config.document[KEY] == {"alias": "a"}
    first = (await listed(history_of(node, archive), KEY))[-1]["edit"]
    with pytest.raises(UsageError) as caught:
        await history_of(node).edit_details(first)
    assert caught.value.code == "history-gone"


async def test_the_newest_edit_may_be_a_compacted_removal(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    archive = MemoryArchive()
    kept = await write(node, {WWID_PREFIX + B: {"alias": "b"}})
    await write(node, {KEY: {"alias": "a"}})
    removal = await write(node, {KEY: None})
    compact(node, archive)
    assert str(await history_of(node, archive).newest(is_config_key)) == removal
    assert str(await history_of(node).newest(is_config_key)) == kept, "unknown history is not reported"
    assert await history_of(node).newest(lambda key: key == OVERRIDES) is None


async def test_a_compacted_removal_is_reverted_if_nothing_followed_it(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    archive = MemoryArchive()
    history = history_of(node, archive)
    await write(node, {KEY: {"alias": "a"}})
    removal = await write(node, {KEY: None})
    compact(node, archive)
    assert node.engine.replica.registers.siblings(KEY) == ()
    assert (await listed(history, KEY))[0]["state"] == "applied"
    await reverted(history, removal)
    assert node.view.config.document[KEY] == {"alias": "a"}
    with acting_for("alice"):
        again = await write(node, {KEY: None})
    compact(node, archive)
    fault = await refused(history, removal, ChangedSince, "changed-since")
    assert fault.edit == again and "(alice@n1)" in fault.message
    assert [e["state"] for e in await listed(history, KEY)] == ["applied", "superseded", "superseded", "superseded"]
    archive.rows = [row for row in archive.rows if row[1] != archive.rows[-1][1]]
    await refused(history, removal, ChangedSince, "changed-since")


async def test_a_compacted_removal_is_not_reverted_if_later_edits_may_be_unknown(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    archive = MemoryArchive()
    await write(node, {KEY: {"alias": "a"}})
    removal = await write(node, {KEY: None})
    compact(node, archive)
    for value in ({"alias": "b"}, None):
        await write(node, {KEY: value})
    await write(node, {"defaults": {"polling-interval": "5"}})
    compact(node, None)
    assert node.engine.replica.registers.siblings(KEY) == ()
    await refused(history_of(node, archive), removal, UsageError, "history-gone")


async def test_a_write_between_the_check_and_the_revert_is_detected(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    history = history_of(node)
    edit = str(await node.writer.record({f"ack/n1/{A}": {"paths": "a"}}))
    digest = await digest_of(history, edit)
    node.log.gate.clear()
    between = asyncio.ensure_future(node.writer.record({f"ack/n1/{A}": {"paths": "b"}}))
    await asyncio.sleep(0)
    undoing = asyncio.ensure_future(history.revert(edit, digest))  # no digest covers acks, so the value check must catch it
    await asyncio.sleep(0)
    node.log.gate.set()
    newer = await between
    with pytest.raises(ChangedSince) as caught:
        await undoing
    assert caught.value.edit == str(newer)


async def test_a_removed_lun_keeps_its_name_and_is_found_by_it(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    luns = {f"wwid/{B[:-2]}{n:02}": {"alias": f"vm-{n:02}"} for n in range(40)}
    await write(node, luns)
    await write(node, dict.fromkeys(luns))
    found = [entry["changes"][-1] for entry in await listed(history_of(node), "vm-39")]
    assert [(change["name"], change["action"]) for change in found] == [("vm-39", "removed"), ("vm-39", "added")]


@pytest.mark.parametrize("collected", [False, True])
async def test_a_few_large_edits_are_read_in_batches(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch, collected: bool) -> None:
    node, archive = memory_cluster("n1")["n1"], MemoryArchive()
    monkeypatch.setattr("agent.edits.history.log.HISTORY_BATCH_SIZE", 8)
    for name in "abcde":
        await write(node, {f"{KEY[:-1]}{n}": {"alias": f"v{n}{name}"} for n in range(8)})
    if collected:
        compact(node, archive)
    reading, turns = asyncio.create_task(history_of(node, archive).aliases()), 0
    while not reading.done():
        turns += 1
        await asyncio.sleep(0)
    assert turns >= 5 and len(reading.result()[A]) == 5
