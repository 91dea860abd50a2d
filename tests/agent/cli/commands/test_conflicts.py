"""The `conflicts` and `resolve` commands."""

import json
from collections.abc import Callable
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest
from click.testing import Result
from hypothesis import given
from hypothesis import strategies as st

from agent.cli.base import CliUsageError
from agent.cli.commands.conflicts import _read_value
from agent.responses.config import ConflictsJson
from store.section_config import format_document, to_display_text
from tests.support.responses import complete

Run = Callable[..., Result]

LUN_A = "3624a9370e92ace0b12e941bf000cb4d5"
KEY = f"wwid/{LUN_A}"
ONE = "9f3a21c04b6d4f0e8a2b7c1d5e6f7081:17"
TWO = "0badcafe4b6d4f0e8a2b7c1d5e6f7081:17"
GONE = "ffadcafe4b6d4f0e8a2b7c1d5e6f7081:3"


def sibling(dot: str, value: dict[str, str] | None, *, winner: bool = False) -> dict[str, Any]:
    wall = "2026-07-03T12:00:00Z"
    author = "n1" if dot == ONE else "n2"
    return {"dot": dot, "lamport": 5, "author": author, "wall": wall, "reason": "r 1", "value": value, "winner": winner}


@pytest.fixture
def conflicting(fake_agent: Any) -> Any:
    fake_agent.document = {KEY: {"alias": "b"}, "storage/s": {"type": "lvm", "vgname": "v"}}
    fake_agent.conflicts = [
        {"key": KEY, "siblings": [sibling(ONE, {"alias": "a"}), sibling(TWO, {"alias": "b"}, winner=True)]},
        {"key": "storage/s", "siblings": [sibling(ONE, {"type": "lvm", "vgname": "w"}), sibling(GONE, None)]},
        {"key": "overrides", "siblings": [sibling(ONE, {"text": "x\ny\n"}), sibling(TWO, None)]},
    ]
    return fake_agent


def test_no_conflict_is_status_0(run: Run) -> None:
    result = run("conflicts")
    assert (result.exit_code, result.stdout, result.stderr) == (0, "", "no conflicts\n")


def test_conflicts_are_status_4_with_numbers_authors_and_values(run: Run, conflicting: Any) -> None:
    result = run("conflicts")
    assert result.exit_code == 4
    assert result.stdout.splitlines()[:6] == [
        KEY,
        '  1  9f3a21c0:17  by n1, 2026-07-03T12:00:00Z: "r 1"',
        "       alias a",
        '  2  0badcafe:17  by n2, 2026-07-03T12:00:00Z: "r 1"  applied',
        "       alias b",
        f"  To keep version N, run: pathmesh resolve {KEY} --take N",
    ]
    assert "       (removed)" in result.stdout.splitlines()


def test_the_output_explains_which_version_is_applied(run: Run, conflicting: Any) -> None:
    conflicting.conflicts[0]["why_applied"] = "it is the last\nin the order"
    assert (
        "  All nodes use version 2 until you resolve the conflict, because it is the last in the order."
        in run("conflicts").stdout.splitlines()
    )


def test_conflicts_are_status_4_as_json_and_tsv_too(run: Run, conflicting: Any) -> None:
    result = run("conflicts", "--json")
    assert result.exit_code == 4
    assert json.loads(result.stdout) == complete(ConflictsJson, {"conflicts": conflicting.conflicts})
    result = run("conflicts", "-o", "tsv")
    assert result.exit_code == 4
    assert result.stdout.splitlines()[2] == f'{KEY}\t2\t{TWO}\tyes\tn2\t2026-07-03T12:00:00Z\tr 1\t{{"alias": "b"}}'


@pytest.mark.parametrize("take", ["1", "9f3a:17", "9f3a21c0", "'9f3a21c0:17',", ONE])
def test_a_version_is_chosen_by_number_or_edit(run: Run, conflicting: Any, take: str) -> None:
    result = run("resolve", KEY, "--take", take, "--reason", "n1 is right")
    assert result.exit_code == 0
    assert conflicting.bodies == [{"dots": [ONE, TWO], "take": 1, "reason": "n1 is right"}] * 2
    assert conflicting.document[KEY] == {"alias": "a"}
    path = f"/v1/conflicts/wwid%2F{LUN_A}/resolve"
    assert conflicting.writes() == [("POST", f"{path}?dry_run=true"), ("POST", path)]
    assert f"changed {KEY}" in result.stderr


@pytest.mark.parametrize("take", ["0", "3", "x", "9f3a:18", ":17", "²"])
def test_an_unknown_version_is_a_usage_error(run: Run, conflicting: Any, take: str) -> None:
    result = run("resolve", KEY, "--take", take)
    assert result.exit_code == 2
    assert "specify a number from 1 to 2 or a change ID (9f3a21c0:17, 0badcafe:17)" in result.stderr
    assert conflicting.writes() == []


def test_an_ambiguous_version_lists_the_matches(run: Run, conflicting: Any) -> None:
    conflicting.conflicts[0]["siblings"][1]["dot"] = f"9f3a{TWO[4:]}"
    result = run("resolve", KEY, "--take", "9f3a:17")
    assert result.exit_code == 2
    assert f"'9f3a:17' matches more than one version: {ONE} and 9f3a{TWO[4:]}" in result.stderr


def test_the_lun_may_be_named_without_its_key(run: Run, conflicting: Any) -> None:
    conflicting.document = {KEY: {"alias": "a"}}
    for name in (KEY, KEY.removeprefix("wwid/")):
        assert run("resolve", name, "--take", "1", "--dry-run").exit_code == 0


def test_a_key_without_a_conflict_is_reported(run: Run, conflicting: Any) -> None:
    result = run("resolve", "defaults", "--take", "1")
    assert result.exit_code == 1
    assert result.stderr.startswith("pathmesh: defaults has no conflict\n")


@pytest.mark.parametrize(
    ("key", "text", "value"),
    [
        (KEY, "alias c\nno_path_retry 5\n", {"alias": "c", "no-path-retry": "5"}),
        (KEY, f"# mine\nwwid: {LUN_A}\n\talias c\n\tcomment a%3Ab\n\n", {"alias": "c", "comment": "a:b"}),
        (KEY, '{"alias": "c", "no_path_retry": "5"}', {"alias": "c", "no-path-retry": "5"}),
        (KEY, "null\n", None),
        ("storage/s", "vgname x\n", {"type": "lvm", "vgname": "x"}),
        ("storage/s", "multipath: s\n", {"type": "multipath"}),
        ("overrides", "devices {\n}\n", {"text": "devices {\n}\n"}),
    ],
)
def test_giving_a_value(run: Run, conflicting: Any, key: str, text: str, value: dict[str, str] | None) -> None:
    result = run("resolve", key, "--value", "-", input=text)
    assert result.exit_code == 0, result.stderr
    assert conflicting.bodies[0]["value"] == value


@pytest.mark.parametrize("text", ["", "\n \n", "# alias c\n"])
def test_a_blank_value_is_refused(run: Run, conflicting: Any, text: str) -> None:
    result = run("resolve", KEY, "--value", "-", input=text)
    assert result.exit_code == 1 and "standard input contains no value" in result.stderr
    assert conflicting.writes() == []


def test_dev_null_is_an_explicit_empty_value(run: Run, conflicting: Any) -> None:
    assert run("resolve", KEY, "--value", "/dev/null").exit_code == 0
    assert conflicting.bodies[-1]["value"] == {}
    assert run("resolve", "overrides", "--value", "/dev/null").exit_code == 0
    assert conflicting.bodies[-1]["value"] is None


@pytest.mark.parametrize(
    ("value", "said"),
    [("null", "removes"), ('{"alias": "b", "disable": "1"}', "disables"), ("alias c", "changes")],
)
def test_the_effect_of_a_resolution_on_its_lun_is_shown_first(run: Run, conflicting: Any, value: str, said: str) -> None:
    result = run("resolve", KEY, "--value", "-", input=value)
    assert result.exit_code == 0
    assert result.stderr.startswith(f"{said} 1 LUN: {LUN_A} (b)\n")
    assert conflicting.writes()[0][1].endswith("?dry_run=true")


@pytest.mark.parametrize(("key", "said"), [(KEY, f"removes 1 LUN: {LUN_A} (b)"), ("storage/s", "removes 1 storage: s")])
def test_a_removal_is_confirmed_on_a_terminal(run: Run, conflicting: Any, monkeypatch: pytest.MonkeyPatch, key: str, said: str) -> None:
    monkeypatch.setattr("agent.cli.writes.is_interactive", lambda: True)
    conflicting.conflicts[0]["siblings"][1]["value"] = None
    result = run("resolve", key, "--take", "2", input="n\n")
    assert result.exit_code != 0 and said in result.stderr and "Save this change?" in result.stderr
    assert [path.endswith("?dry_run=true") for _, path, *_ in conflicting.writes()] == [True]


@pytest.mark.parametrize(
    ("key", "text", "status", "message"),
    [
        (KEY, "wwid: 3600\n\talias c\n", 2, f"the value is for wwid/3600, not for {KEY}"),
        (KEY, "alias a\nalias b\n", 1, "line 2"),
        (KEY, '{"alias": [3]}', 2, "must map options to strings"),
        (KEY, '{"alias"', 2, "not valid JSON"),
    ],
)
def test_an_invalid_value_is_refused(run: Run, conflicting: Any, key: str, text: str, status: int, message: str) -> None:
    result = run("resolve", key, "--value", "-", input=text)
    assert result.exit_code == status
    assert message in result.stderr
    assert conflicting.writes() == []


def test_a_dry_run_is_passed_on(run: Run, conflicting: Any) -> None:
    assert run("resolve", KEY, "--take", "1", "--dry-run").exit_code == 0
    assert conflicting.writes()[0][1].endswith("/resolve?dry_run=true")
    assert conflicting.document[KEY] == {"alias": "b"}


def test_all_errors_in_a_value_are_reported_with_their_lines(run: Run, conflicting: Any) -> None:
    result = run("resolve", KEY, "--value", "-", input="# merged\n\nalias c\nprio\ncomment x\ndisable maybe\n")
    assert result.exit_code == 1
    assert result.stderr.splitlines() == [
        "pathmesh: line 4: the option 'prio' has no value (and 1 more)",
        "error: line 6: 'disable' must have no value, 0 or 1, not 'maybe'",
    ]


def test_a_value_in_json_is_read_as_the_api_reads_it(run: Run, conflicting: Any) -> None:
    assert run("resolve", KEY, "--value", "-", input='{"disable": false, "min_paths": 2}').exit_code == 0
    assert conflicting.bodies[-1]["value"] == {"disable": "no", "min-paths": "2"}


def test_a_value_may_begin_with_an_option_and_a_colon(run: Run, conflicting: Any) -> None:
    assert run("resolve", KEY, "--value", "-", input="alias: c\nprio alua\n").exit_code == 0
    assert conflicting.bodies[-1]["value"] == {"alias:": "c", "prio": "alua"}  # the agent parses the option names


_comments = st.text(st.characters(exclude_categories=("Cs",)), min_size=1)


@given(st.fixed_dictionaries({}, optional={"comment": _comments, "disable": st.just("1"), "alias": st.just("a")}), st.booleans())
def test_a_section_as_it_is_shown_is_read_back(options: dict[str, str], header: bool) -> None:
    text = to_display_text(format_document({KEY: options}))
    with TemporaryDirectory() as folder:
        file = Path(folder, "value")
        file.write_text(text if header or not options else text.partition("\n")[2], encoding="utf-8", newline="")
        assert _read_value(KEY, [], str(file)) == options


def test_a_deeply_nested_value_is_refused(tmp_path: Path) -> None:
    file = tmp_path / "value.json"
    file.write_text('{\n"alias": ' + "[" * 500_000)
    with pytest.raises(CliUsageError, match="nested too deeply"):
        _read_value("defaults", [], str(file))


def test_merge_and_take_cannot_be_combined(run: Run, conflicting: Any) -> None:
    assert run("resolve", KEY, "--merge", "--take", "1").exit_code == 2
    assert conflicting.writes() == []


def test_each_side_shows_its_changes_and_a_refused_merge_is_not_offered(run: Run, conflicting: Any) -> None:
    ancestors = ({"alias": "old", "comment": "c"}, {"type": "lvm", "vgname": "v"}, {"text": "x\n"})
    for conflict, ancestor in zip(conflicting.conflicts, ancestors, strict=True):
        conflict |= {"ancestor": {"known": True, "value": ancestor}, "merge": {"refusal": "of this", "draft": None}}
        conflict["siblings"][0]["winner"] = conflict["key"] != KEY
    screen = run("conflicts").stdout
    assert [line[7:] for line in screen.splitlines() if line.startswith(7 * " ")] == [
        "alias: old -> a  (not in effect)",
        "comment: c -> (not set)",
        "alias: old -> b",
        "comment: c -> (not set)",
        "vgname: v -> w",
        "removed the section  (not in effect)",
        *("changed the text", "@@ -1 +1,2 @@", " x", "+y"),
        "removed the section  (not in effect)",
    ]
    assert "--merge" not in screen and screen.count("because of this") == 3
