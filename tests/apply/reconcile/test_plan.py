"""Planning of an apply: the required changes and the forbidden ones."""

import re
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.config.model import Lun, Model
from apply.files.allow_list import AllowList
from apply.files.render import MAIN_DROP_IN, OVERRIDES_DROP_IN, RenderedFile, render_diff, render_drop_ins, sha256
from apply.reconcile.desired import (
    Changes,
    Choices,
    DesiredState,
    PlanHold,
    abbreviate_names,
    find_changes,
    ignore_header_changes,
    leaving_names,
    names_to_free,
    rollback_files,
    wanted_names,
    with_unrecorded_files,
)
from apply.reconcile.journal import CommittedFiles, Journal, JournalState, OwnedLine


def a_model(*luns: Lun, overrides: str = "", **defaults: str) -> Model:
    return Model(defaults=defaults, luns={lun.wwid: lun for lun in luns}, overrides=overrides, empty=not (luns or defaults or overrides))


def desired(model: Model, digest: str = "d", *, may_remove: bool = True, kept: Mapping[str, str] = {}) -> DesiredState:
    return DesiredState(
        digest, render_drop_ins(model, digest=digest, tools_version=(0, 9, 4)), model.enabled_wwids, may_remove, kept, model.empty
    )


def files(model: Model, digest: str = "d") -> dict[str, bytes]:
    return {name: file.content for name, file in desired(model, digest).rendered.files.items()}


def journal_state(present: dict[str, bytes], *owned: str) -> JournalState:
    committed = CommittedFiles({name: sha256(content) for name, content in present.items()})
    return JournalState(committed=committed, owned={wwid: OwnedLine(0.0, "d", True) for wwid in owned})


def plan(before: Model, after: Model, *owned: str, may_remove: bool = True, allowed: bytes = b"", kept: Mapping[str, str] = {}) -> Changes:
    present = files(before)
    wanted = desired(after, may_remove=may_remove, kept=kept)
    return find_changes(wanted, present, AllowList(allowed), journal_state(present, *owned))


A, B = Lun("361", alias="a"), Lun("362", alias="b")
NOTHING = a_model()


def test_the_aliases_of_removed_luns_come_from_the_verified_file() -> None:
    verified = desired(a_model(A, B, Lun("363"))).rendered.files
    assert leaving_names(desired(a_model(B)), verified, ()) == {"361": "a"}
    assert leaving_names(desired(NOTHING), verified, ()) == {"361": "a", "362": "b"}
    assert leaving_names(desired(NOTHING), verified, {"363"}) == {"361": "a", "362": "b", "363": "363"}, "our line stays as long"
    assert leaving_names(desired(a_model(Lun("364", alias="a"))), verified, ()) == {"362": "b"}, "the configuration gives it to another"
    assert leaving_names(desired(NOTHING), {}, ()) == {}


def test_retaining_only_the_alias_counts_as_removing_the_other_options() -> None:
    before = a_model(Lun("361", alias="a", options={"no_path_retry": "18"}), B)
    kept = render_drop_ins(a_model(B), digest="d", tools_version=(0, 9, 4), retained={"361": "a"})
    wanted = replace(desired(a_model(B), may_remove=False), rendered=kept)
    assert find_changes(wanted, files(before), AllowList(b""), journal_state(files(before))).hold is PlanHold.IGNORANT
    bare = {name: file.content for name, file in kept.files.items()}
    assert find_changes(wanted, bare, AllowList(b""), journal_state(bare)).hold is PlanHold.NOTHING
    assert find_changes(desired(a_model(B), may_remove=False), bare, AllowList(b""), journal_state(bare)).hold is PlanHold.IGNORANT


def test_a_first_installation() -> None:
    found = plan(NOTHING, a_model(A, overrides="blacklist {\n}\n"), may_remove=False)
    assert (list(found.install), found.append, found.hold) == ([MAIN_DROP_IN, OVERRIDES_DROP_IN], ("361",), PlanHold.NOTHING)


def test_nothing_to_do() -> None:
    found = plan(a_model(A), a_model(A), "361", allowed=b"/361/\n")
    assert not (found.has_changes or found.prune)


def test_a_file_is_not_rewritten_if_only_its_header_would_change() -> None:
    model, allowed = a_model(A, overrides="blacklist {\n}\n"), AllowList(b"/361/\n")
    present = files(model, "d1")
    remembered = journal_state(present, "361")
    wanted = ignore_header_changes(desired(model, "d2"), present, remembered)
    assert {name: file.content for name, file in wanted.rendered.files.items()} == present
    assert not find_changes(wanted, present, allowed, remembered).has_changes
    other = ignore_header_changes(desired(a_model(A, overrides="blacklist {\n\tdevnode x\n}\n"), "d3"), present, remembered)
    assert list(find_changes(other, present, allowed, remembered).install) == [OVERRIDES_DROP_IN]


def test_an_edited_header_makes_the_file_foreign() -> None:
    model = a_model(A)
    ours = files(model, "d1")
    edited = {MAIN_DROP_IN: ours[MAIN_DROP_IN].replace(b"# schema", b"# mine")}
    for digest in ("d1", "d2"):
        wanted = ignore_header_changes(desired(model, digest), edited, journal_state(ours, "361"))
        assert find_changes(wanted, edited, AllowList(b"/361/\n"), journal_state(ours, "361")).hold is PlanHold.FOREIGN


def test_foreign_lines_are_neither_added_nor_pruned() -> None:
    found = plan(a_model(A), a_model(B), allowed=b"/361/\n/362/\n")
    assert (found.append, found.prune) == ((), ())


def test_pruning_and_conflicts() -> None:
    found = plan(a_model(A, B), a_model(Lun("363")), "361", "362", allowed=b"/361/\n/362/\n", kept={"362": "in conflict"})
    assert (found.append, found.prune, found.retained) == (("363",), ("361",), {"362": "in conflict"})


def test_an_edited_file_is_left_alone() -> None:
    present = files(a_model(A))
    edited = {MAIN_DROP_IN: present[MAIN_DROP_IN] + b"# my note\n"}
    found = find_changes(desired(a_model(A)), edited, AllowList(b""), journal_state(present))
    assert (found.hold, found.foreign) == (PlanHold.FOREIGN, (MAIN_DROP_IN,))
    unknown = find_changes(desired(a_model(B)), present, AllowList(b""), JournalState())
    assert unknown.hold is PlanHold.FOREIGN
    to_remove = find_changes(desired(NOTHING), edited, AllowList(b""), journal_state(present))
    assert to_remove.foreign == (MAIN_DROP_IN,)
    same_bytes = find_changes(desired(a_model(A)), present, AllowList(b"/361/\n"), JournalState())
    assert same_bytes.hold is PlanHold.NOTHING


def test_the_hashes_of_an_open_journal_make_a_file_managed() -> None:
    present = files(a_model(A))
    journal = Journal("d", {MAIN_DROP_IN: (sha256(present[MAIN_DROP_IN]),)})
    assert find_changes(desired(a_model(B)), present, AllowList(b""), JournalState(journal=journal)).hold is PlanHold.NOTHING


@pytest.mark.parametrize(
    ("before", "after", "takes_away"),
    [
        (a_model(A), a_model(A, B), False),
        (a_model(A), a_model(Lun("361", alias="c")), False),
        (a_model(A), a_model(A, no_path_retry="5"), False),
        (a_model(no_path_retry="5"), a_model(no_path_retry="6"), False),
        (a_model(A, B), a_model(A), True),
        (a_model(A), a_model(Lun("361")), True),
        (a_model(Lun("361"), Lun("362")), a_model(Lun("361")), True),
        (a_model(A, no_path_retry="5"), a_model(A), True),
        (a_model(A, overrides="blacklist {\n}\n"), a_model(A), True),
        (a_model(A), NOTHING, True),
    ],
)
def test_a_node_without_permission_to_remove_removes_no_settings(before: Model, after: Model, takes_away: bool) -> None:
    assert plan(before, after, may_remove=False).hold is (PlanHold.IGNORANT if takes_away else PlanHold.NOTHING)
    assert plan(before, after, may_remove=True).hold is PlanHold.NOTHING


def test_a_node_without_permission_to_remove_prunes_nothing() -> None:
    found = plan(a_model(A), a_model(A), "361", "362", may_remove=False, allowed=b"/361/\n/362/\n")
    assert (found.prune, found.retained, found.hold) == ((), {}, PlanHold.NOTHING)
    assert plan(NOTHING, NOTHING, "362", may_remove=False).hold is PlanHold.IGNORANT


def test_names() -> None:
    assert wanted_names(desired(a_model(A, Lun("363"), Lun("364", alias="x", enabled=False)))) == {"361": "a", "363": "363"}
    assert wanted_names(desired(NOTHING)) == {}


@pytest.mark.parametrize(
    ("wanted", "live", "freed"),
    [
        ({"1": "b", "2": "a"}, {"1": "a", "2": "b"}, {"1", "2"}),
        ({"1": "b", "2": "c"}, {"1": "a", "2": "b"}, {"2"}),
        ({"1": "b", "2": "c", "3": "a"}, {"1": "a", "2": "b", "3": "c"}, {"1", "2", "3"}),
        ({"1": "b"}, {"1": "a"}, set()),
        ({"1": "a"}, {"1": "a"}, set()),
        ({"1": "b"}, {"1": "a", "9": "b"}, set()),
        ({"1": "b", "2": "c"}, {"2": "b"}, set()),
        ({"1": "2", "2": "x"}, {"1": "1", "2": "2"}, set()),
    ],
)
def test_reassigned_aliases_are_freed_first(wanted: dict[str, str], live: dict[str, str], freed: set[str]) -> None:
    assert names_to_free(wanted, live) == freed


@given(st.permutations(["a", "b", "c", "d"]), st.permutations(["a", "b", "c", "d"]))
def test_after_freeing_no_alias_is_still_used_by_another_map(before: list[str], after: list[str]) -> None:
    live = {f"36{n}": name for n, name in enumerate(before)}
    wanted = {f"36{n}": name for n, name in enumerate(after)}
    freed = names_to_free(wanted, live)
    neutral = {wwid: wwid if wwid in freed else name for wwid, name in live.items()}
    holders = {name: wwid for wwid, name in neutral.items()}
    assert all(holders.get(name, wwid) == wwid for wwid, name in wanted.items())


def test_messages_stay_short() -> None:
    assert abbreviate_names(["b", "a"]) == "a, b"
    assert abbreviate_names(map(str, range(9))) == "0, 1, 2, 3, 4 and 4 more"


def test_the_diff() -> None:
    conf_dir = Path("/etc/multipath/conf.d")
    before, after = files(a_model(A)), desired(a_model(Lun("361", alias="z")), "d").rendered
    text = render_diff(conf_dir, before, after)
    assert f"--- {conf_dir / MAIN_DROP_IN}\n+++ {conf_dir / MAIN_DROP_IN}\n" in text
    assert '-\t\talias "a"\n+\t\talias "z"\n' in text
    assert render_diff(conf_dir, before, desired(a_model(A)).rendered) == ""
    assert render_diff(conf_dir, {}, after).startswith("--- /dev/null\n+++ /etc")
    gone = render_diff(conf_dir, {MAIN_DROP_IN: b"no newline"}, desired(NOTHING).rendered)
    assert gone.endswith("-no newline\n\\ No newline at end of file\n")


GOOD, BAD, LOST = (RenderedFile(b"# Written by pathmesh. " + word, 0o600) for word in (b"good", b"bad", b"lost"))
VERIFIED = JournalState(committed=CommittedFiles({MAIN_DROP_IN: sha256(GOOD.content)}))
INTERRUPTED = JournalState(journal=Journal("d", {}, saved={MAIN_DROP_IN: sha256(GOOD.content)}))
FIRST_EVER = JournalState(journal=Journal("d", {}))


@pytest.mark.parametrize(
    ("remembered", "kept", "present", "back"),
    [
        (VERIFIED, {MAIN_DROP_IN: GOOD}, {MAIN_DROP_IN: GOOD}, {MAIN_DROP_IN: GOOD}),
        (VERIFIED, {MAIN_DROP_IN: GOOD}, {}, {MAIN_DROP_IN: GOOD}),
        (VERIFIED, {}, {MAIN_DROP_IN: GOOD}, {MAIN_DROP_IN: GOOD}),
        (VERIFIED, {MAIN_DROP_IN: BAD}, {MAIN_DROP_IN: GOOD}, {MAIN_DROP_IN: GOOD}),
        (VERIFIED, {MAIN_DROP_IN: BAD}, {MAIN_DROP_IN: LOST}, {MAIN_DROP_IN: LOST}),
        (VERIFIED, {MAIN_DROP_IN: BAD}, {}, {}),
        (VERIFIED, {MAIN_DROP_IN: GOOD, OVERRIDES_DROP_IN: BAD}, {MAIN_DROP_IN: GOOD}, {MAIN_DROP_IN: GOOD}),
        (INTERRUPTED, {MAIN_DROP_IN: GOOD}, {MAIN_DROP_IN: BAD, OVERRIDES_DROP_IN: BAD}, {MAIN_DROP_IN: GOOD}),
        (INTERRUPTED, {}, {MAIN_DROP_IN: BAD}, {MAIN_DROP_IN: BAD}),
        (FIRST_EVER, {}, {MAIN_DROP_IN: BAD}, {}),
        (JournalState(), {MAIN_DROP_IN: BAD}, {MAIN_DROP_IN: GOOD}, {MAIN_DROP_IN: GOOD}),
        (JournalState(), {}, {}, {}),
    ],
)
def test_the_files_that_a_rollback_restores(
    remembered: JournalState, kept: dict[str, RenderedFile], present: dict[str, RenderedFile], back: dict[str, RenderedFile]
) -> None:
    assert rollback_files(remembered, kept, present) == back


def test_a_file_unknown_to_the_records_survives_a_rollback_of_their_journal() -> None:
    """The records were copied with an open journal before the file existed. The file has been verified since."""
    verified = desired(a_model(A)).rendered.files
    old = JournalState(journal=Journal("d", {}, saved={}))
    known = with_unrecorded_files(old, verified, verified)
    assert find_changes(desired(a_model(B)), files(a_model(A)), AllowList(b""), known).hold is not PlanHold.FOREIGN
    assert rollback_files(known, verified, verified) == verified
    other = desired(a_model(Lun("361", alias="c")), may_remove=False)
    assert find_changes(other, files(a_model(A)), AllowList(b""), known).hold is PlanHold.IGNORANT, (
        "the file is newer than what is known here"
    )
    assert find_changes(replace(other, may_remove=True), files(a_model(A)), AllowList(b""), known).hold is PlanHold.NOTHING
    assert with_unrecorded_files(old, {}, verified) == known, "the checksum also identifies the file"
    bare = {name: replace(file, content=re.sub(rb"# sha256 .*\n", b"", file.content)) for name, file in verified.items()}
    assert with_unrecorded_files(old, {}, bare) is old, "as an older version wrote it"
    noted = replace(old, written={name: sha256(file.content) for name, file in bare.items()})
    assert with_unrecorded_files(noted, {}, bare).newer == {MAIN_DROP_IN}


@pytest.mark.parametrize(
    ("options", "conflict", "is_contested"),
    [
        ({}, {}, False),
        ({}, {"is_shared_contested": True}, True),
        ({}, {"is_interval_contested": True}, False),
        ({"no_path_retry": "12"}, {"is_shared_contested": True}, False),
        ({"no_path_retry": "12"}, {"is_interval_contested": True}, True),
    ],
)
def test_a_conflict_about_the_defaults_concerns_the_luns_that_inherit_their_queueing(options, conflict, is_contested):
    assert Choices({"361": Lun("361", options=options)}, **conflict).is_contested("361") == is_contested
