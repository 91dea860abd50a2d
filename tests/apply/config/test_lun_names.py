"""Resolution of a name to a LUN.

The order is: stored keys, aliases, visible WWIDs, WWID notations, and finally the device names of hosts.
"""

from collections.abc import Mapping

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.config.checks.unseen_luns import with_suggestions
from apply.config.importing.bindings_wwids import read_bindings, read_wwids
from apply.config.lun_names import LunNames, WwidDigits, closest_name
from apply.config.model import build_model
from apply.options.wwid import device_path, parse_wwid
from store.errors import UsageError
from tests.apply.config.visible_luns import VisibleLuns, hints

A = "3600140500000000c0000000000000003"
B = "3600140500000000d0000000000000004"
C = "3600140500000000e0000000000000005"
EUI = "0025385b71b0a1c2"
COLONS = ":".join(A[at : at + 2] for at in range(1, 33, 2))

NETAPP = "3600a098038314353763f505349676e35"
SIBLING = "3600a098038314353763f505349676e36"
NOTATIONS = [
    f"san:{NETAPP}",
    "3600a0980-3831-4353-763f-505349676e35",
    f"vml.0200010000{NETAPP[1:].upper()}4c554e20432d",
    f"san:0.0.1.scsi-{NETAPP}",
]


def names(
    *stored: str, aliases: Mapping[str, str] | None = None, seen: tuple[str, ...] = (), hosts: Mapping[str, Mapping[str, str]] | None = None
) -> LunNames:
    given_names = {wwid: alias for alias, wwid in (aliases or {}).items()}
    document = {f"wwid/{wwid}": {"alias": given_names[wwid]} if wwid in given_names else {} for wwid in stored}
    return LunNames(document, aliases or {}, lambda: frozenset(seen), lambda: hosts or {}, "n1")


@pytest.mark.parametrize(
    "text",
    [
        "data1",
        "/dev/mapper/data1",
        " data1,",
        "dm-name-data1",
        "/dev/disk/by-id/dm-name-data1",
        "/dev/mapper/data1-part1",
        f"LUN {A}:",
        f"| {A} |",
        A,
        A.upper(),
        A[1:],
        COLONS,
        device_path(A),
    ],
)
def test_a_lun_is_found_by_any_of_its_names(text: str) -> None:
    known = names(A, B, aliases={"data1": A, "data2": B})
    assert known.find(text) == known.find(text, writing=True) == known.resolve_new(text) == known.resolve_existing(text) == A


def test_an_exact_stored_key_takes_precedence() -> None:
    """Released versions stored such keys. They must be shown and removable, even if the real LUN is configured too."""
    known = names(COLONS, A, f"0X{B[1:]}", A[:-1])
    for literal in (COLONS, f"0X{B[1:]}", A[:-1]):
        assert known.find(literal, writing=True) == known.resolve_header(literal) == literal
    assert known.find(COLONS.upper()) == A


@given(st.text(min_size=1, max_size=60), st.lists(st.sampled_from([A, B, C, COLONS, "mpatha"]), unique=True))
def test_any_stored_key_takes_precedence(literal: str, others: list[str]) -> None:
    known = names(literal, *others, aliases={literal: A}, seen=(A, literal), hosts={"n1": {literal: B}, "n2": {literal: C}})
    assert (
        known.find(literal, writing=True)
        == known.resolve_existing(literal)
        == known.resolve_new(literal)
        == known.resolve_header(literal)
        == literal
    )


@given(st.one_of(st.text(max_size=140), st.sampled_from([A[:-1], EUI, f"0x{EUI}", "sdb", "/dev/mapper/x", "wwid=", "naa."])))
def test_any_input_is_resolved_or_clearly_refused(text: str) -> None:
    known = names(A, aliases={"data1": A}, seen=(B,), hosts={"n1": {"sdb": A}, "n2": {"sdb": B}})
    assert isinstance(known.resolve_existing(text), str) and isinstance(known.resolve_header(text), str)
    assert known.not_found_error(text).hint
    try:
        known.resolve_new(text)
    except UsageError as fault:
        assert fault.code in ("bad-wwid", "ambiguous-name") and fault.hint and "\n" not in fault.message


def test_an_eui_64_resolves_to_the_known_disk() -> None:
    assert names(seen=(f"2{EUI}",)).resolve_new(f"0x{EUI}") == names(f"2{EUI}").resolve_new(f"eui.{EUI}") == f"2{EUI}"
    assert names(seen=(f"eui.{EUI}",)).resolve_new(EUI.upper()) == names().resolve_new(f"eui.{EUI}") == f"eui.{EUI}"
    assert names(f"eui.{EUI}", seen=(f"2{EUI}",)).resolve_new(EUI) == f"eui.{EUI}"
    with pytest.raises(UsageError, match="could identify either"):
        names(seen=(f"eui.{EUI}", f"2{EUI}")).resolve_new(EUI)


def test_a_device_name_is_resolved_on_the_queried_node() -> None:
    hosts = {"n1": {"sdb": A, "mpatha": A, "dm-3": A}, "n2": {"sdb": B, "mpatha": A, "sdc": C}}
    known = names(hosts=hosts)
    for name in ("sdb", "/dev/sdb", "mpatha", "/dev/mapper/mpatha", "dm-3", "/dev/dm-3"):
        assert known.find(name) == A
    assert known.resolve_new("/dev/mapper/mpatha") == known.resolve_new("dm-3") == A
    with pytest.raises(UsageError) as caught:
        known.resolve_new("/dev/sdb")
    assert caught.value.code == "ambiguous-name" and f"{A} on n1, {B} on n2" in caught.value.message and A in caught.value.hint
    assert known.find("sdc") is None and known.hint("/dev/sdc") == f"This name refers to {C} on n2"


def test_a_duplicate_alias_cannot_be_used_for_a_write() -> None:
    document = {f"wwid/{wwid}": {"alias": "data"} for wwid in (A, B)}
    known = LunNames(document, {"data": B}, frozenset, dict, "n1")
    assert known.find("data") == B
    with pytest.raises(UsageError, match=f"alias of {A} and {B}"):
        known.find("data", writing=True)


@pytest.mark.parametrize(
    ("text", "hint"),
    [
        ("DATA1", f"Did you mean data1 ({A})?"),
        ("data11", f"Did you mean data1 ({A})?"),
        (f"{A[:20]}{A[21:]}", f"Did you mean {A}?"),
        (A[:-1] + "O", f"Did you mean {A}?"),
        (f"{B[:5]}{B[6]}{B[5]}{B[7:]}", f"Did you mean {B}?"),
        (A[:-4], "This is not a WWID: a WWID that begins with 36 must have 33 digits, but this one has 29"),
        ("something", "Run `pathmesh lun ls` to list the configured LUNs, or `pathmesh lun scan` to find others"),
    ],
)
def test_an_unknown_name_gets_a_suggestion(text: str, hint: str) -> None:
    assert names(A, aliases={"data1": A}, seen=(B,)).not_found_error(text).hint == hint


def test_a_lun_that_is_only_seen_is_not_called_missing() -> None:
    known = names(A, seen=(B,), hosts={"n1": {"sdb": B}})
    for name in (B, B[1:], "/dev/sdb"):
        refusal = known.not_found_error(name)
        assert refusal.message.startswith(f"LUN {B} is visible, but it is not configured") and f"lun add {B}" in refusal.hint


def test_a_mistyped_new_wwid_suggests_the_visible_one() -> None:
    with pytest.raises(UsageError) as caught:
        names(A, seen=(B,)).resolve_new(f"{B[:-1]}O")
    assert caught.value.code == "bad-wwid" and caught.value.hint == f"Did you mean {B}?"


def test_a_new_wwid_of_unusual_length_is_accepted_unchanged() -> None:
    short = f"{B[:20]}{B[21:]}"
    assert names(A, seen=(B,)).resolve_new(short) == short


def test_the_nearest_name() -> None:
    assert closest_name("vmpool-a", ["vmpool-b", "vmpool-A", "vm"]) == "vmpool-A"
    assert closest_name("a", ["b"]) is None and closest_name("", ["b"]) is None and closest_name("data1", []) is None


@given(st.text("gh.:-_/ ", min_size=1), st.lists(st.sampled_from(["", "-", ":", " "]), min_size=32, max_size=32), st.text("gh.:-_/ "))
def test_the_digits_are_found_whatever_separates_or_surrounds_them(before: str, separators: list[str], after: str) -> None:
    digits = "".join(digit + separator for digit, separator in zip(NETAPP[1:], separators, strict=True))
    assert WwidDigits([SIBLING, NETAPP]).contained_in(before + digits + after) == NETAPP


def test_other_kinds_of_wwid_are_found_and_weak_matches_are_not() -> None:
    digits = WwidDigits([NETAPP, "eui.0025385b71b0a1c2", "1IET_00010001", "1abc"])
    assert digits.contained_in("ns:00-25-38-5B-71-B0-A1-C2") == "eui.0025385b71b0a1c2"
    assert digits.contained_in("san:1IET_00010001") == "1IET_00010001"
    assert [digits.contained_in(text) for text in (NETAPP, SIBLING, "san:1abc", "")] == [None] * 4


@pytest.mark.parametrize("text", NOTATIONS)
def test_every_place_that_takes_a_wwid_suggests_the_visible_lun(text: str) -> None:
    assert hints({}, text, seen=(NETAPP, SIBLING)) == {text: f"Did you mean {NETAPP}, which is visible but not configured?"}
    assert hints({f"wwid/{NETAPP}": {}}, text, seen=(NETAPP, SIBLING)) == {text: f"Did you mean {NETAPP}, which is already configured?"}
    suggestion = f"Did you mean {NETAPP}?"
    assert names(seen=(NETAPP, SIBLING)).hint(text) == names(NETAPP).hint(text) == suggestion
    for importing in (read_wwids(f"/{text}/\n"), read_bindings(f"data {text}\n")):
        assert [note.hint for note in importing({}, VisibleLuns(NETAPP), build_model)[1]] == [suggestion]
    document = {"storage/san": {"type": "multipath", "wwids": text}, "storage/vg": {"type": "lvm", "vgname": "vg", "base": f"san:{text}"}}
    assert [problem.hint for problem in with_suggestions(build_model(document, {}).problems, VisibleLuns(NETAPP))] == [suggestion] * 2


def test_a_text_that_cannot_be_a_wwid_is_refused_with_the_suggestion() -> None:
    with pytest.raises(UsageError) as typed:
        names(seen=(NETAPP,)).resolve_new(f"LUN id/{NETAPP[1:]}")
    with pytest.raises(UsageError) as imported:
        parse_wwid(f"san/{NETAPP}")
    assert typed.value.hint == imported.value.hint == f"Did you mean {NETAPP}?"
