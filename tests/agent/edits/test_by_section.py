"""Incremental processing of changed sections, which must match processing the whole document."""

from dataclasses import replace
from random import Random
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from agent.cluster.view.config_text_cache import ConfigTextCache
from agent.cluster.view.config_view import ConfigView
from agent.edits import decision
from agent.edits.draft import ValidationContext, make_draft, make_small_draft, summarize_draft
from agent.edits.writer import ExpectedDigests
from apply.config.checks import validate
from apply.config.host_facts import ArrayModel, NoHostFacts, ReportedLun
from apply.config.model import build_model
from apply.config.model_cache import ModelCache
from apply.files.line_diff import DiffChunk, unified_chunk_diff
from store.document import config_keys
from store.replica.edits import Edit
from store.replica.feature_level import LEVEL_KEY, level_value
from store.replica.registers import RegisterMap
from store.section_config import config_digest, format_document, to_display_text

WWIDS = [*(f"36001405a{n:024x}" for n in range(12)), f"36001405A{0:024x}", "disk", "b\tad"]
LUNS = [f"wwid/{wwid}" for wwid in WWIDS]
KEYS = [*LUNS[:-1], "defaults", "overrides", "storage/san", "storage/vg", "storage/top"]
OPTIONS = {
    "alias": ["a", "b", "c1", "d", "e", "disk", "b d", "A"],
    "comment": ["x", "= ä: 5%"],
    "disable": ["1", "1", "0"],
    "nodes": ["n1", "n9"],
    "no-path-retry": ["queue", "5", "7", "bad"],
    "reservation-key": ["0x1", "file"],
    "prio": ["const", "iet"],
    "san-path-err-threshold": ["3"],
    "newer": ["1"],
}
OVERRIDES = ["overrides {\n no_path_retry 5\n prio alua\n}\n", 'blacklist {\n wwid ".*"\n}\n', "broken {"]
seeds = st.integers(0, 2**32).map(Random)


def section(random: Random, key: str) -> dict[str, str]:
    if key == "overrides":
        return {"text": random.choice(OVERRIDES)}
    if key == "defaults":
        return random.choice([{}, {"no-path-retry": "3"}, {"marginal-pathgroups": "fpin"}, {"prio": "const"}])
    if key == "storage/san":
        return {"type": "multipath", **random.choice([{}, {"wwids": ",".join(random.sample(WWIDS[:12], 5))}])}
    if key.startswith("storage/"):
        return {"type": "lvm", "vgname": "v", "base": f"{random.choice(['san', 'san', 'vg', 'top'])}:{random.choice(WWIDS[:12])}"}
    return {name: random.choice(values) for name, values in OPTIONS.items() if random.random() < (0.3 if name == "alias" else 0.12)}


def random_changes(random: Random, count: int, keys: list[str] = KEYS) -> dict[str, Any]:
    return {key: section(random, key) if random.random() < 0.7 else None for key in random.sample(keys, count)}


def write_into(registers: RegisterMap, changes: Any, actor: bytes = b"a", *, seen: bool = True) -> None:
    registers.apply(
        Edit(actor, registers.clock.get(actor, 0) + 1, dict(registers.clock) if seen else {}, registers.lamport + 1, "n1", 0.0, changes)
    )


@settings(max_examples=2 * settings().max_examples)
@given(seeds)
def test_an_incrementally_updated_view_equals_a_rebuilt_one(random: Random) -> None:
    registers, texts = RegisterMap(), ConfigTextCache()
    models = ModelCache(lambda: registers.level)
    write_into(registers, random_changes(random, 15))
    for step in range(12):
        changes = random_changes(random, random.choice([1, 1, 3]), [*KEYS, LUNS[-1], "ack/n1/x"])
        write_into(
            registers, {LEVEL_KEY: level_value(3)} if step == 8 else changes, random.choice([b"a", b"b"]), seen=random.random() < 0.7
        )
        registers = registers.copy() if step == 4 else registers
        view = ConfigView(registers, ["n1"], {}, models, texts=texts)
        rebuilt = ConfigView(
            RegisterMap(registers.clock, {key: registers.siblings(key) for key in registers}, level=registers.level), ["n1"], {}
        )
        assert (view.document, view.order, view.acks) == (rebuilt.document, rebuilt.order, rebuilt.acks)
        assert view.model == rebuilt.model and [*view.model.luns] == [*rebuilt.model.luns]
        assert view.digest == config_digest(rebuilt.document)


def test_luns_that_do_not_change_stay_the_same_objects() -> None:
    models, document = ModelCache(), {key: {"comment": "x"} for key in LUNS[:4]}
    first = models(document, {}).luns[WWIDS[0]]
    for key in (LUNS[1], LUNS[5], "defaults", "overrides", "storage/san"):
        models({}, {})  # a draft that is never committed
        document = {**document, key: section(Random(1), key)}
        assert models(document, {}).luns[WWIDS[0]] is first and models(document, {}) == build_model(document, {})


class FullHostFacts(NoHostFacts):
    """Host facts that contain data for every LUN."""

    def oldest_tools(self) -> Any:
        return (0, 7, 0), "n1"

    def lun_reports(self, wwid: str) -> Any:
        return [ReportedLun("n1", "V", "P", ("sda",), name="old")]

    def visible_wwids(self) -> Any:
        return WWIDS[:5]

    def proxmox_storages(self) -> Any:
        return dict.fromkeys(WWIDS, ("pve",))

    def array_of(self, wwid: str) -> Any:
        return ArrayModel("V", "P", {}, alua=True)


def diff_chunks(document: Any) -> list[DiffChunk]:
    return [DiffChunk(key, to_display_text(format_document({key: document[key]})).splitlines()) for key in config_keys(document)]


@pytest.mark.slow
@settings(max_examples=2 * settings().max_examples)
@given(seeds, st.booleans())
def test_validating_changed_sections_matches_validating_the_whole_document(random: Random, stored: bool) -> None:
    before = {key: value for key, value in random_changes(random, len(KEYS)).items() if value is not None}
    known = ValidationContext(FullHostFacts(), build_model, ConfigTextCache(), ["n1", "n2"])
    for _ in range(10):
        changes = random_changes(random, random.choice([1, 1, 2, 4]), [*LUNS, *KEYS[-3:]])
        small = make_small_draft(before, {}, changes, known, stored=stored)
        if small is not None:
            whole, reported = make_draft(before, changes, known, 10**6, stored=stored), summarize_draft(before, small, known)
            assert replace(small, excerpt=None) == whole and reported == summarize_draft(before, whole, known)
            assert reported.diff.splitlines() == [
                *unified_chunk_diff(diff_chunks(before), diff_chunks(whole.after), "config (now)", "config (after)")
            ]


@pytest.mark.parametrize(("bound", "value"), [("MAX_WWIDS", 3), ("MAX_CONFIG_BYTES", 150)])
def test_document_limits_are_not_validated_against_a_part(monkeypatch: pytest.MonkeyPatch, bound: str, value: int) -> None:
    edit = ({key: {} for key in LUNS[:3]}, {}, {LUNS[3]: {}}, ValidationContext(NoHostFacts(), build_model, ConfigTextCache(), []))
    assert make_small_draft(*edit) is not None
    monkeypatch.setattr(validate, bound, value)
    assert make_small_draft(*edit) is None


@pytest.mark.anyio
async def test_one_lun_among_many_is_written_without_validating_all(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    node = memory_cluster("n1")["n1"]
    await node.writer.replace({f"wwid/36001405b{n:024x}": {} for n in range(300)}, ExpectedDigests())
    monkeypatch.delattr(decision, "make_draft")
    for value in ({}, {"comment": "x" * 10_000}, {"alias": "other"}, None):
        written = await node.writer.change({LUNS[0]: value}, ExpectedDigests())
        assert written.edit is not None and written.digest == config_digest(node.view.config.document)


def test_removing_a_storage_makes_no_room_for_a_lun(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(validate, "MAX_WWIDS", 3)
    before = {**{key: {} for key in LUNS[:3]}, "storage/san": {"type": "multipath"}}
    changes, known = {LUNS[3]: {}, "storage/san": None}, ValidationContext(NoHostFacts(), build_model, ConfigTextCache(), [])
    made = make_small_draft(before, {}, changes, known) or make_draft(before, changes, known, 10**6)
    assert [problem.code for problem in made.errors] == ["too-many-luns"]
