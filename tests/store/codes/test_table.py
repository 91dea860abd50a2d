"""The code table: completeness, translations and hints."""

import pytest

from store.codes import table
from store.codes.advice import NO_ADVICE, Advice
from store.codes.entry import CodeEntry, CodeGroup, Severity
from store.codes.maps import FLAG_CODES, IO_HANGS, MERGED_LUNS, MORE_THAN_PEERS, RECOVERING
from store.codes.storages import VG_LUN_LOST, VG_MISSING
from store.codes.table import CODE_GROUPS, CODE_TABLE, CONDITIONS, describe_code, hint_for, lookup_condition, needs_action, worst_first


@pytest.mark.parametrize(("code", "entry"), CONDITIONS.items(), ids=[*CONDITIONS])
def test_a_code_has_a_description_and_a_hint_if_it_needs_action(code: str, entry: CodeEntry) -> None:
    assert entry.description
    assert entry.hint or entry.severity is Severity.INFO
    for text in (entry.description, entry.hint):
        assert "\n" not in text and not text.endswith(".") and text.count("`") % 2 == 0


def test_hints_start_like_a_sentence() -> None:
    assert [code for code, entry in CONDITIONS.items() if entry.hint and not entry.hint[0].isupper()] == []


def test_descriptions_of_problems_fit_on_one_line() -> None:
    assert [code for code, entry in CONDITIONS.items() if needs_action(code) and len(entry.description) > 80] == []


def test_a_code_is_in_one_group() -> None:
    group = CodeGroup("x")
    group.info("a", "a")
    with pytest.raises(AssertionError):
        group.info("a", "a")
    assert len(CODE_TABLE) == sum(len(each.entries) for each in CODE_GROUPS)


def test_an_unknown_code_is_shown_as_it_is() -> None:
    assert lookup_condition("zz") is None and describe_code("zz") == "zz" and hint_for("zz") == ""
    assert describe_code(MERGED_LUNS) == f"merged-luns: {CODE_TABLE[MERGED_LUNS].description}"


def test_an_informational_code_needs_no_action() -> None:
    assert needs_action(MERGED_LUNS) and needs_action(VG_MISSING) and not needs_action(RECOVERING)
    assert needs_action("zz"), "another version may mean a fault"


def test_facts_replace_placeholders() -> None:
    assert "create-vg ID`" in hint_for(VG_MISSING) and "create-vg guests`" in hint_for(VG_MISSING, ID="guests")
    assert "lun show LUN`" in hint_for(VG_LUN_LOST, ID="guests"), "what is no fact stays"


def test_codes_are_sorted_worst_first() -> None:
    assert sorted(["zz", MORE_THAN_PEERS, "aa", IO_HANGS, MERGED_LUNS], key=worst_first) == [
        MERGED_LUNS,
        IO_HANGS,
        MORE_THAN_PEERS,
        "aa",
        "zz",
    ]
    assert sorted(FLAG_CODES.entries, key=worst_first) == [*FLAG_CODES.entries], "the flags stand in this order in the document"


def test_codes_of_rejections_and_validation_have_a_description_and_do_not_affect_any_output() -> None:
    for code in CODE_TABLE.keys() - CONDITIONS.keys():
        description = CODE_TABLE[code].description
        assert description and not description.endswith(".") and description.count("`") % 2 == 0
        assert (lookup_condition(code), describe_code(code), hint_for(code), needs_action(code)) == (None, code, "", True)
        assert worst_first(code)[:2] == worst_first("zz")[:2]


def test_a_group_gives_default_traits_that_a_code_can_override() -> None:
    group = CodeGroup("x", no_incident=True)
    usual, special = group.warning("a", "a", "a", stops_io=True), group.info("b", "b", no_incident=False)
    advice = Advice.of("a")._replace(default_of=usual)
    assert group.entries[usual] == CodeEntry(Severity.WARNING, "a", advice, stops_io=True, no_incident=True)
    assert group.entries[special] == CodeEntry(Severity.INFO, "b", NO_ADVICE._replace(default_of=special))
    with pytest.raises(TypeError, match="stop_io"):
        group.error("c", "c", "c", stop_io=True)


@pytest.mark.parametrize("trait", [name for name, default in CodeEntry._field_defaults.items() if default is False])
def test_each_trait_has_a_set_of_its_codes(trait: str) -> None:
    codes = {code for code, entry in CODE_TABLE.items() if getattr(entry, trait)}
    assert codes and getattr(table, trait.upper()) == codes


def test_a_problem_that_does_harm_is_never_excused() -> None:
    harmful = table.STOPS_IO | table.HANGS_IO | table.LACKS_DEVICE | table.RISKS_DATA
    excused = table.FOLLOWS_PATH_LOSS | table.FOLLOWS_RESTART | table.NO_INCIDENT | table.NOT_IN_EFFECT | table.HARMLESS_IN_TRIAL
    assert harmful & excused == set()
    assert {CONDITIONS[code].severity for code in harmful} == {Severity.ERROR}


def test_every_loss_of_a_disk_forbids_reassurance_and_only_errors_do() -> None:
    assert table.STOPS_IO | table.HANGS_IO | table.LACKS_DEVICE <= table.FORBIDS_REASSURANCE
    assert {CONDITIONS[code].severity for code in table.FORBIDS_REASSURANCE} == {Severity.ERROR}
