"""The `pathmesh explain` command."""

import json
import re
from pathlib import Path
from typing import Any

import pytest

from agent.cli.explanations.audit.conditions import CHECK_CONDITIONS
from agent.cli.explanations.details.table import CODE_DETAILS
from agent.cli.explanations.manual_pages import CODES_BY_PAGE, MANUAL_ROOTS, troubleshooting_page
from agent.cli.explanations.path_reasons import REASON_DETAILS, REASON_EVIDENCE
from agent.cli.explanations.usual_causes import USUAL_CAUSES
from agent.cli.screens.filters import LUN_STATES, NODE_STATES
from agent.cluster.diagnosis.reasons.wording import NAMES
from apply.cells.path_reasons import Reason
from scripts.reference.codes import reference
from store.codes.entry import Severity
from store.codes.maps import PATH_FAILED
from store.codes.table import CODE_TABLE, CONDITIONS


def test_a_code_is_explained_without_asking_the_agent(run: Any, fake_agent: Any) -> None:
    result, entry = run("explain", "path-failed", env={"COLUMNS": "60"}), CODE_TABLE[PATH_FAILED]
    assert (result.exit_code, fake_agent.requests) == (0, [])
    assert " ".join(result.stdout.split()) == (
        f"Code: path-failed Severity: warning Meaning: {entry.description} Causes: {USUAL_CAUSES[PATH_FAILED]} Steps: {entry.hint}. "
        f"Replace NODE with your own value. Details: {CODE_DETAILS[PATH_FAILED]} "
        f"Manual: {MANUAL_ROOTS[0]}/docs/troubleshooting/paths-down.md"
    )
    assert "`pathmesh node maps NODE`" in result.stdout, "a command is not wrapped"
    assert max(map(len, result.stdout.splitlines()[:-1])) <= 60


def test_a_check_of_the_audit_is_explained_with_its_conditions(run: Any) -> None:
    assert CHECK_CONDITIONS.keys() <= CONDITIONS.keys()
    assert f"Details: {CHECK_CONDITIONS['mtu-differs']}" in " ".join(run("explain", "mtu-differs").stdout.split())


def test_other_codes_have_details_too(run: Any) -> None:
    assert CODE_DETAILS.keys() <= CODE_TABLE.keys()
    assert CHECK_CONDITIONS.items() <= CODE_DETAILS.items(), "no entry replaces one of the audit"
    assert f"Details: {CODE_DETAILS['not-mergeable']}" in " ".join(run("explain", "not-mergeable").stdout.split())


def test_json_and_tsv_have_the_same_fields(run: Any) -> None:
    entry = CODE_TABLE[PATH_FAILED]
    body = json.loads(run("explain", "PATH_FAILED:", "-o", "json").stdout)
    assert body == {
        "code": "path-failed",
        "severity": "warning",
        "description": entry.description,
        "hint": entry.hint,
        "page": "docs/troubleshooting/paths-down.md",
        "causes": USUAL_CAUSES[PATH_FAILED],
    }
    assert run("explain", "path-failed", "-o", "tsv").stdout.splitlines() == ["\t".join(body), "\t".join(body.values())]


@pytest.mark.parametrize(
    ("code", "text"),
    [
        ("recovering", "No action is needed.\n"),
        ("single-path", "min-paths=1`.\n"),
        ("bad-wwid", "See the message and the step"),
        ("bad-wwid", "troubleshooting/README.md"),
        ("not-visible", "lun-missing.md"),
        ("write-failed", "change-not-applied.md"),
        ("reporter-offline", "node-offline.md"),
        ("edits-fell", "compromised-node.md"),
        ("no-admin", "disaster-recovery.md"),
    ],
)
def test_the_advice_and_the_page_depend_on_the_code(run: Any, code: str, text: str) -> None:
    assert text in run("explain", code).stdout


def test_every_troubleshooting_page_exists() -> None:
    repository = Path(__file__).parents[4]
    assert {page for page in map(troubleshooting_page, CODE_TABLE) if not (repository / page).is_file()} == set()


def test_exactly_the_warnings_and_errors_have_causes() -> None:
    assert USUAL_CAUSES.keys() == {code for code, entry in CONDITIONS.items() if entry.severity is not Severity.INFO}


def test_causes_are_one_to_three_sentences() -> None:
    assert [code for code, text in USUAL_CAUSES.items() if not text.endswith(".") or len(re.findall(r"\.(?: |$)", text)) > 3] == []


@pytest.mark.parametrize("code", ["recovering", "bad-wwid"])
def test_other_codes_show_no_causes(run: Any, code: str) -> None:
    assert "Causes:" not in run("explain", code).stdout
    assert json.loads(run("explain", code, "-o", "json").stdout)["causes"] == ""


def test_codes_with_their_own_page_exist() -> None:
    assert {code for codes in CODES_BY_PAGE.values() for code in codes} <= CODE_TABLE.keys()


@pytest.mark.parametrize(
    ("word", "rest"), [("path-faild", "; did you mean 'path-failed'"), ("skew", "; did you mean 'clock-skew'"), ("zzz", "\n"), ("", "\n")]
)
def test_an_unknown_code_is_a_usage_error_with_suggestions(run: Any, word: str, rest: str) -> None:
    result = run("explain", word)
    assert (result.exit_code, result.stdout) == (2, "")
    assert result.stderr.startswith(f"pathmesh: no such code {word!r}{rest}")


def test_only_installed_pages_are_shown(run: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    code = next(code for code, entry in CODE_TABLE.items() if "docs/how-to" in entry.hint)
    assert f"{MANUAL_ROOTS[0]}/docs/how-to" in run("explain", code).stdout
    monkeypatch.setattr("agent.cli.explanations.manual_pages.MANUAL_ROOTS", ())
    assert "Manual:" not in run("explain", "path-failed").stdout


def test_every_state_is_explained_even_if_a_code_has_its_name(run: Any) -> None:
    for state in {*LUN_STATES, *NODE_STATES}:
        assert run("explain", state).stdout.split()[:2] == ["State:", state]
    assert json.loads(run("explain", "failed", "--json").stdout)["code"] == "failed"


def test_an_option_is_explained_with_its_values_or_its_refusal(run: Any) -> None:
    meaning = json.loads(run("explain", "no_path_retry", "--json").stdout)["meanings"][0]
    assert meaning["default"] == "fail" and "queue" in meaning["values"]
    assert "not accepted" in run("explain", "polling-interval").stdout


def test_an_id_is_sent_to_status(run: Any) -> None:
    assert "`pathmesh status 3f2a91c0`" in run("explain", "3f2a91c0").stderr


@pytest.mark.parametrize("reason", Reason)
def test_a_reason_is_explained_under_its_name_in_json_and_on_the_screen(run: Any, reason: Reason) -> None:
    for name in (reason.value, NAMES[reason], f" {NAMES[reason].upper()}. "):
        text = " ".join(run("explain", name).stdout.split())
        assert text.startswith(f"Reason: {reason} (of a down path) Meaning: {NAMES[reason]}: {REASON_EVIDENCE[reason]}")
        assert REASON_DETAILS.get(reason, "") in text
        [meaning] = json.loads(run("explain", name, "--json").stdout)["meanings"]
        assert (meaning["kind"], meaning["name"]) == ("reason", reason)
    assert f"| `{reason}` | {NAMES[reason]} |" in reference()


def test_a_code_with_the_name_of_a_reason_is_still_explained(run: Any) -> None:
    shared = CODE_TABLE.keys() & set(Reason)
    assert "not-connected" in shared
    for code in shared:
        text = " ".join(run("explain", code).stdout.split())
        assert f"Code: {code} Severity: warning Meaning: {CODE_TABLE[code].description}" in text
        assert json.loads(run("explain", code, "--json").stdout)["description"] == CODE_TABLE[code].description
        assert run("explain", code, "-o", "tsv").stdout.startswith("code\tseverity\tdescription\thint\tpage\tcauses\n")
        assert "Code:" not in run("explain", NAMES[code]).stdout, "the words on the screen mean only the reason"


def test_a_misspelled_reason_is_suggested(run: Any) -> None:
    assert "did you mean 'left-fabric'" in run("explain", "left-fabrik").stderr
