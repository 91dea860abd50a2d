"""The writer, which validates a write against the digest, open conflicts and the model, then commits one edit or none."""

import asyncio
import sys
from typing import Any

import pytest

from agent.edits.empty_input_check import NoSection
from agent.edits.write_errors import ConflictOpen, EditRejected, StaleDigest
from agent.edits.writer import ExpectedDigests
from apply.config.host_facts import ArrayModel
from apply.config.model import Model, build_model
from store.codes.cluster import NODE_TOO_OLD
from store.document import OVERRIDES, WWID_PREFIX
from store.errors import ConflictError, PathmeshError, UnavailableError, UsageError
from store.health.cells import MULTIPATH_MAP, NODE_FACTS, Cell
from store.limits import limit
from store.replica.auth.members import Role
from store.section_config import config_digest, text_digest
from tests.agent.edits.refusals import refused
from tests.agent.edits.reporting import lun_cell, reporting
from tests.support.stand_ins import make_writer

A = "3624a9370e92ace0b12e941bf000cb4d5"
B = "360014050000000100004000800000000"
KEY = WWID_PREFIX + A

pytestmark = pytest.mark.anyio


async def conflicting_cluster(memory_cluster: Any) -> Any:
    """Return a converged cluster whose two nodes have written the same LUN concurrently."""
    cluster = memory_cluster("n1", "n2")
    await cluster.converged()
    cluster.network.cut(cluster["n1"].key, cluster["n2"].key)
    await cluster["n1"].writer.change({KEY: {"alias": "one"}}, ExpectedDigests(), reason="here")
    await cluster["n2"].writer.change({KEY: {"alias": "two"}}, ExpectedDigests(), reason="there")
    cluster.network.heal_all()
    await cluster.converged()
    return cluster


async def test_a_write_is_one_durable_edit(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    written = await node.writer.change({KEY: {"alias": "a"}, "defaults": {"polling-interval": "5"}}, ExpectedDigests(), reason="both")
    [edit] = [signed.edit for signed in node.log.edits]
    assert edit.dot == written.edit and edit.changes == {KEY: {"alias": "a"}, "defaults": {"polling-interval": "5"}}
    assert edit.reason == "both" and edit.author == "n1"
    assert written.changed == ("defaults", KEY)
    assert written.digest == node.view.config.digest == config_digest(edit.changes)
    assert written.overrides_digest == text_digest("")


async def test_stored_values_are_canonical(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    await node.writer.change({KEY: {"no_path_retry": "012", "alias": "a", "comment": "", "disable": "0"}}, ExpectedDigests())
    assert dict(node.view.config.document[KEY]) == {"alias": "a", "no-path-retry": "12"}


@pytest.mark.parametrize("dry_run", [True, False])
async def test_a_dry_run_is_refused_as_the_write_would_be(memory_cluster: Any, dry_run: bool) -> None:
    node = memory_cluster("n1", "n2", roles={"n2": Role.OBSERVER})["n2"]
    with pytest.raises(PathmeshError) as caught:
        await node.writer.change({KEY: {"alias": "a"}}, ExpectedDigests(), dry_run=dry_run)
    assert caught.value.code == "forbidden" and "role" in caught.value.message
    assert not node.log.edits


async def test_the_answer_waits_for_the_disk(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    node.log.gate.clear()
    write = asyncio.ensure_future(node.writer.change({KEY: {}}, ExpectedDigests()))
    for _ in range(10):
        await asyncio.sleep(0)
    assert not write.done() and KEY not in node.view.config.document
    node.log.gate.set()
    await write
    assert KEY in node.view.config.document


async def test_undoing_an_edit_of_unknown_outcome_does_not_succeed_as_a_no_op(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    node = memory_cluster("n1")["n1"]
    assert (await node.writer.change({KEY: None}, ExpectedDigests())).edit is None
    monkeypatch.setattr("gossip.engine.Engine.outcome_unknown", True)
    with pytest.raises(PathmeshError, match="other nodes may have a change"):
        await node.writer.change({KEY: None}, ExpectedDigests())


async def test_a_disk_error_is_reported_and_the_next_write_may_succeed(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    node.log.broken = "the disk is full"
    with pytest.raises(PathmeshError, match="the disk is full") as caught:
        await node.writer.change({KEY: {}}, ExpectedDigests())
    assert caught.value.code == "storage-failed"
    assert KEY not in node.view.config.document
    node.log.broken = ""
    await node.writer.change({KEY: {}}, ExpectedDigests())
    assert [signed.edit.counter for signed in node.log.edits] == [1], "the counter of the failed edit is reused"


async def test_writes_are_serialized(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    digest = node.view.config.digest
    writes = [node.writer.change({WWID_PREFIX + B[:-1] + str(n): {}}, ExpectedDigests(config=digest)) for n in range(5)]
    results = await asyncio.gather(*writes, return_exceptions=True)
    assert [type(r).__name__ for r in results] == ["WriteResult"] + ["StaleDigest"] * 4


async def test_each_document_has_its_own_digest(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    config, overrides = node.view.config.digest, node.view.config.overrides_digest
    await node.writer.change({KEY: {}}, ExpectedDigests(config=config))
    await node.writer.change({OVERRIDES: {"text": "devices {\n}\n"}}, ExpectedDigests(overrides=overrides))
    with pytest.raises(StaleDigest) as stale:
        await node.writer.change({KEY: None}, ExpectedDigests(config=config))
    assert stale.value.current == node.view.config.digest
    with pytest.raises(StaleDigest) as stale:
        await node.writer.change({OVERRIDES: None}, ExpectedDigests(overrides=overrides))
    assert stale.value.current == node.view.config.overrides_digest == text_digest("devices {\n}\n")


async def test_a_refusal_lists_every_error_and_writes_nothing(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    with pytest.raises(EditRejected) as caught:
        await node.writer.change({KEY: {"alias": "a b", "no-path-retry": "never"}, "defaults": {"nonsense": "1"}}, ExpectedDigests())
    assert len(caught.value.problems) == 3 and "and 2 more" in caught.value.message
    assert not node.log.edits


async def test_an_option_without_effect_is_refused_unless_it_was_stored_once(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise a configuration saved with an older version could not be restored."""
    node = memory_cluster("n1")["n1"]
    alua = ArrayModel("NETAPP", "LUN", {}, alua=True)
    monkeypatch.setattr(node.writer.hosts, "array_of", lambda wwid: alua)
    document = {KEY: {"prio": "const"}}
    for write in (node.writer.change, node.writer.replace):
        with pytest.raises(EditRejected) as caught:
            await write(document, ExpectedDigests())
        assert caught.value.code == "detected-instead"
        written = await write(document, ExpectedDigests(), stored=True)
        assert [(p.code, p.severity) for p in written.warnings if p.option == "prio"] == [("detected-instead", "warning")]
        assert node.view.config.document[KEY] == {"prio": "const"}
        await node.writer.change({KEY: None}, ExpectedDigests())


async def test_an_edit_that_cannot_be_replicated_is_refused(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    text = "".join(f"# {n:090}\n" for n in range(limit("edit_bytes") // 90))
    with pytest.raises(PathmeshError) as caught:
        await node.writer.change({OVERRIDES: {"text": text}}, ExpectedDigests())
    assert caught.value.code in ("edit-too-large", "overrides-too-large"), caught.value
    assert not node.log.edits


async def test_replacing_removes_omitted_sections(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    await node.writer.change(
        {KEY: {"alias": "a"}, "defaults": {"polling-interval": "5"}, OVERRIDES: {"text": "# mine\n"}}, ExpectedDigests()
    )
    written = await node.writer.replace({WWID_PREFIX + B: {}}, ExpectedDigests())
    assert written.changed == ("defaults", WWID_PREFIX + A, WWID_PREFIX + B) or set(written.changed) == {"defaults", KEY, WWID_PREFIX + B}
    assert set(node.view.config.document) == {WWID_PREFIX + B, OVERRIDES}
    assert len(node.log.edits) == 2


async def test_the_difference_shows_both_documents(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    dry = await node.writer.change({KEY: {"alias": "a"}, OVERRIDES: {"text": "# mine\n"}}, ExpectedDigests(), dry_run=True)
    assert f"+wwid: {A}\n" in dry.diff and "+\talias a\n" in dry.diff and "+# mine\n" in dry.diff
    assert dry.edit is None and dry.dry_run and not node.log.edits
    assert dry.json()["changed"] == sorted([KEY, OVERRIDES])


async def test_an_unchanged_section_is_left_out_of_the_edit(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    await node.writer.change({KEY: {"alias": "a"}}, ExpectedDigests())
    assert (await node.writer.change({KEY: {"alias": "a"}, "defaults": None}, ExpectedDigests())).edit is None
    written = await node.writer.change({KEY: {"alias": "a"}, "defaults": {"polling-interval": "5"}}, ExpectedDigests())
    assert written.changed == ("defaults",)


async def test_a_key_in_conflict_can_only_be_written_by_resolve(memory_cluster: Any) -> None:
    cluster = await conflicting_cluster(memory_cluster)
    node = cluster["n1"]
    assert node.view.config.conflicts == (KEY,)
    with pytest.raises(ConflictOpen) as caught:
        await node.writer.change({KEY: {"alias": "three"}, "defaults": {"polling-interval": "5"}}, ExpectedDigests())
    assert caught.value.key == KEY and caught.value.code == "conflict-open"
    assert "`pathmesh conflicts`" in caught.value.hint and "--merge" not in caught.value.hint
    with pytest.raises(ConflictOpen):
        await node.writer.replace({}, ExpectedDigests(), may_empty=True)
    assert "defaults" not in node.view.config.document
    await node.writer.change({"defaults": {"polling-interval": "5"}}, ExpectedDigests())


async def test_both_sides_show_one_winner_and_a_resolution_clears_both(memory_cluster: Any) -> None:
    cluster = await conflicting_cluster(memory_cluster)
    documents = {str(cluster[n].view.config.document) for n in ("n1", "n2")}
    assert len(documents) == 1
    dots = [str(s.dot) for s in cluster["n2"].engine.replica.registers.siblings(KEY)]
    await cluster["n2"].writer.resolve(KEY, dots, take=None, value={"alias": "both"}, reason="talked")
    await cluster.converged()
    for name in ("n1", "n2"):
        assert cluster[name].view.config.conflicts == ()
        assert cluster[name].view.config.document[KEY] == {"alias": "both"}


async def test_an_overrides_conflict_is_not_resolved_to_a_blank_text(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    await cluster.converged()
    cluster.network.cut(cluster["n1"].key, cluster["n2"].key)
    for name in ("n1", "n2"):
        text = f"# {name}\ndevices {{\n}}\n"
        await cluster[name].writer.change({"overrides": {"text": text}}, ExpectedDigests())
    cluster.network.heal_all()
    await cluster.converged()
    node = cluster["n1"]
    dots = [str(s.dot) for s in node.engine.replica.registers.siblings("overrides")]
    assert len(dots) == 2
    for value in ({"text": ""}, {"text": "# nothing\n"}, {}):
        with pytest.raises(NoSection):
            await node.writer.resolve("overrides", dots, take=None, value=value, reason="")
    assert node.view.config.conflicts == ("overrides",)
    await node.writer.resolve("overrides", dots, take=None, value=None, reason="")
    assert node.view.config.conflicts == () and node.view.config.overrides == ""


async def test_concurrent_acceptances_can_be_resolved_too(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    await cluster.converged()
    cluster.network.cut(cluster["n1"].key, cluster["n2"].key)
    key, before = f"ack/n1/{A}", cluster["n1"].view.config.digest
    for name in ("n1", "n2"):
        await cluster[name].writer.record({key: {"paths": f"of {name}", "reason": "", "by": name, "expires": ""}})
    cluster.network.heal_all()
    await cluster.converged()
    node = cluster["n1"]
    siblings = node.engine.replica.registers.siblings(key)
    number = next(n for n, s in enumerate(siblings, 1) if s.author == "n2")
    written = await node.writer.resolve(key, [str(s.dot) for s in siblings], take=number, value=None, reason="")
    assert written.changed == (key,) and not node.engine.replica.registers.in_conflict(key)
    assert node.engine.replica.registers.value(key) == siblings[number - 1].value
    assert node.view.config.digest == before == written.digest


async def test_resolving_an_outdated_view_leaves_the_newer_sibling(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2", "n3")
    await cluster.converged()
    keys = {name: cluster[name].key for name in ("n1", "n2", "n3")}
    for a, b in (("n1", "n2"), ("n1", "n3"), ("n2", "n3")):
        cluster.network.cut(keys[a], keys[b])
    for name in keys:
        await cluster[name].writer.change({KEY: {"alias": name}}, ExpectedDigests())
    cluster.network.heal_all()
    await cluster.converged()
    siblings = cluster["n1"].engine.replica.registers.siblings(KEY)
    shown = [str(s.dot) for s in siblings if s.author != "n3"]
    await cluster["n1"].writer.resolve(KEY, shown, take=1, value=None, reason="")
    await cluster.converged()
    for name in keys:
        left = cluster[name].engine.replica.registers.siblings(KEY)
        assert {s.author for s in left} == {"n1", "n3"} and cluster[name].view.config.conflicts == (KEY,)


async def test_a_resolution_must_name_existing_siblings(memory_cluster: Any) -> None:
    node = (await conflicting_cluster(memory_cluster))["n1"]
    dots = [str(s.dot) for s in node.engine.replica.registers.siblings(KEY)]
    for bad, kind, code in (
        ([], UsageError, "bad-dots"),
        ([dots[0], dots[0]], UsageError, "bad-dots"),
        (["nonsense"], UsageError, "bad-dots"),
        (["ff" * 16 + ":9"], ConflictError, "stale-digest"),
    ):
        with pytest.raises(kind) as caught:
            await node.writer.resolve(KEY, bad, take=1, value=None, reason="")
        assert caught.value.code == code
    with pytest.raises(UsageError, match="between 1 and 2"):
        await node.writer.resolve(KEY, dots, take=3, value=None, reason="")
    with pytest.raises(UsageError, match="no open conflict"):
        await node.writer.resolve("defaults", dots, take=1, value=None, reason="")


async def test_a_node_without_write_permission_is_refused(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2", roles={"n2": Role.OBSERVER})
    with pytest.raises(PathmeshError) as caught:
        await cluster["n2"].writer.change({KEY: {}}, ExpectedDigests())
    assert caught.value.code == "forbidden" and not cluster["n2"].log.edits


async def test_no_write_is_accepted_after_the_stop(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    node.log.gate.clear()
    held = asyncio.ensure_future(node.writer.change({KEY: {}}, ExpectedDigests()))
    await asyncio.sleep(0)
    stopping = asyncio.ensure_future(node.runner.stop())
    await asyncio.sleep(0)
    node.log.gate.set()
    await stopping
    assert (await held).edit is not None, "the commit in flight is waited for"
    with pytest.raises(PathmeshError, match="stopping"):
        await node.writer.change({"defaults": {}}, ExpectedDigests())


async def test_a_conflict_of_acknowledgements_is_refused_and_resolved_like_any_other(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    await cluster.converged()
    key = f"ack/n1/{A}"
    cluster.network.cut(cluster["n1"].key, cluster["n2"].key)
    await cluster["n1"].writer.record({key: {"paths": "one"}})
    await cluster["n2"].writer.record({key: {"paths": "two"}})
    cluster.network.heal_all()
    await cluster.converged()
    node = cluster["n2"]
    assert node.view.config.conflicts == (key,)
    with pytest.raises(ConflictOpen):
        await node.writer.record({key: {"paths": "three"}})
    dots = [str(s.dot) for s in node.runner.engine.replica.registers.siblings(key)]
    with pytest.raises(UsageError):
        await node.writer.resolve(key, dots, take=None, value={"paths": "made up"}, reason="")
    await node.writer.resolve(key, dots, take=1, value=None, reason="")
    await cluster.converged()
    assert all(cluster[name].view.config.conflicts == () for name in ("n1", "n2"))


async def test_a_change_is_based_on_the_document_at_write_time(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    first = asyncio.ensure_future(node.writer.change({KEY: {"alias": "a"}}, ExpectedDigests()))
    second = asyncio.ensure_future(node.writer.change(lambda document: {KEY: {**document[KEY], "comment": "b"}}, ExpectedDigests()))
    await asyncio.gather(first, second)
    assert node.view.config.document[KEY] == {"alias": "a", "comment": "b"}


async def test_a_storage_on_an_unknown_node_causes_a_warning(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    written = await node.writer.change({"storage/san": {"type": "multipath", "nodes": "n1,nX"}}, ExpectedDigests())
    assert ["nX" in warning.message for warning in written.warnings] == [True]
    unrelated = await node.writer.change({KEY: {"alias": "a"}}, ExpectedDigests())
    assert unrelated.warnings == ()


async def test_no_node_rebuilds_a_lun_that_an_edit_does_not_change(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """Validation, the response, display and apply all reuse the LUNs that were already built."""
    other = "wwid/36001405a000000000000000000000077"
    built: list[Any] = []

    def count(document: Any, *more: Any) -> Model:
        built.extend(document)
        return build_model(document, *more)

    for module in [module for name, module in sys.modules.items() if name.startswith(("agent.", "apply."))]:
        if getattr(module, "build_model", None) is build_model:
            monkeypatch.setattr(module, "build_model", count)
    cluster = memory_cluster("n1", "n2")
    n1, n2 = cluster["n1"], cluster["n2"]
    await cluster.converged()

    async def cost(*changes: Any, **more: Any) -> int:
        """Count how often these writes build the other LUN, including the display and apply that follow."""
        built.clear()
        for change in changes:
            await n1.writer.change(change, ExpectedDigests(), **more)
        await cluster.converged()
        for node in (n1, n2):
            node.view.matrix.rows(MULTIPATH_MAP)
            config = node.view.config
            assert config.model == build_model(config.document, config.order)
        return built.count(other)

    assert await cost({other: {}}) > 0
    assert await cost({KEY: {"alias": "a"}, "storage/san": {"type": "multipath"}}) == 0
    assert await cost({KEY: {"alias": "b"}}, dry_run=True) == 0
    assert await cost({KEY: None}, {KEY: {"alias": "c"}}) == 0
    await n1.writer.record({f"ack/n1/{A}": {"paths": ""}})
    assert await cost() == 0 and not built, "keys outside the documents do not change the model"


async def test_the_model_is_rebuilt_if_another_edit_intervenes(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    n1, n2 = cluster["n1"], cluster["n2"]
    await cluster.converged()
    n1.log.gate.clear()
    write = asyncio.ensure_future(n1.writer.change({KEY: {"alias": "a"}}, ExpectedDigests()))
    await asyncio.sleep(0)
    await n2.writer.change({WWID_PREFIX + B: {"alias": "b"}}, ExpectedDigests())
    n1.log.gate.set()
    await write
    await cluster.converged()
    assert {wwid: lun.alias for wwid, lun in n1.view.config.model.luns.items()} == {A: "a", B: "b"}
    assert n1.view.config.model == n2.view.config.model


async def test_no_write_can_remove_a_lun_that_a_storage_depends_on(memory_cluster: Any) -> None:
    cluster = await conflicting_cluster(memory_cluster)
    writer = cluster["n1"].writer
    above = {"storage/san": {"type": "multipath"}, "storage/vm": {"type": "lvm", "vgname": "vg", "base": f"san:{A}"}}
    await writer.change(above, ExpectedDigests())
    dots = [str(sibling.dot) for sibling in cluster["n1"].runner.engine.replica.registers.siblings(KEY)]
    under = "because storage vm depends on it"
    with pytest.raises(EditRejected, match=under):
        await writer.resolve(KEY, dots, take=None, value=None, reason="")
    await writer.resolve(KEY, dots, take=1, value=None, reason="")
    with pytest.raises(EditRejected, match=under):
        await writer.change({KEY: None}, ExpectedDigests())
    with pytest.raises(EditRejected, match=under):
        await writer.replace(above, ExpectedDigests())
    await writer.change({KEY: None, "storage/vm": None}, ExpectedDigests())
    assert KEY not in cluster["n1"].view.config.document


async def test_warnings_and_errors_name_a_lun_by_its_alias(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    await node.writer.change({KEY: {"alias": "data"}}, ExpectedDigests())
    with pytest.raises(EditRejected) as caught:
        await node.writer.change({KEY: {"alias": "data", "no-path-retry": "often"}}, ExpectedDigests())
    assert caught.value.message.startswith(f"LUN data ({A}): ") and caught.value.problems[0].key == KEY
    removed = await node.writer.change({KEY: None}, ExpectedDigests())
    assert [warning.message.partition(":")[0] for warning in removed.warnings] == [f"LUN data ({A})"]


async def test_the_configuration_is_emptied_only_on_request(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    await node.writer.change({KEY: {}}, ExpectedDigests())
    with refused(node, "no-section"):
        await node.writer.replace({}, ExpectedDigests())
    await node.writer.replace({}, ExpectedDigests(), may_empty=True)
    assert not node.view.config.document


async def test_no_write_is_accepted_while_the_disk_hangs(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    writer = make_writer(node.engine, node.runner, node.view, hang_error=lambda: UnavailableError("the disk hangs", code="disk-hangs"))
    with refused(node, "disk-hangs", "nothing was written"):
        await writer.change({KEY: {}}, ExpectedDigests())


async def test_no_map_is_renamed_on_a_node_that_is_too_old(memory_cluster: Any) -> None:
    node = await reporting(memory_cluster, n1=[], n2=[Cell(NODE_FACTS, "node", "healthy"), lun_cell(wwid=A, alias="a")])
    await node.writer.change({KEY: {"alias": "a"}}, ExpectedDigests())
    with refused(node, NODE_TOO_OLD):
        await node.writer.change({KEY: {"alias": "b"}}, ExpectedDigests())


def test_taking_one_side_is_not_advised_for_a_section_that_may_be_merged() -> None:
    assert "--take" not in ConflictOpen(KEY).hint
    assert "`pathmesh resolve overrides --take N`" in ConflictOpen(OVERRIDES).hint
