"""`pathmesh check`, which must follow the monitoring plugin format even when it fails."""

from pathlib import Path
from typing import Any

import pytest

from agent.cli.client import AgentClient


def stub_response(monkeypatch: pytest.MonkeyPatch, body: object) -> None:
    monkeypatch.setattr(AgentClient, "get", lambda *_: body)


@pytest.mark.parametrize(
    "words", ["check --frob", "check more", "check --lun", "check --lun=", "check --node a --node b", "--timeout x check", "--frob check"]
)
def test_a_wrong_argument_is_unknown(run: Any, monkeypatch: pytest.MonkeyPatch, words: str) -> None:
    stub_response(monkeypatch, {"status": "OK", "summary": "well", "values": {}})
    done = run(*words.split())
    assert (done.exit_code, done.stderr, done.stdout.count("\n")) == (3, "", 1) and done.stdout.startswith("PATHMESH UNKNOWN - ")


def test_other_checks_keep_their_exit_status(run: Any) -> None:
    assert run("--frob", "settings", "check").exit_code == 2


def test_no_agent_is_unknown(run: Any, tmp_path: Path) -> None:
    for more, start in (((), "PATHMESH UNKNOWN - no agent"), (("--checkmk",), '3 "Pathmesh" - no agent')):
        done = run("--socket", str(tmp_path / "none"), "check", *more)
        assert done.exit_code == 3 and done.stdout.startswith(start)


@pytest.mark.parametrize("body", [[], {"status": "OK"}, {"status": "FINE", "summary": "", "values": {}}])
def test_an_answer_that_is_not_understood_is_unknown(run: Any, monkeypatch: pytest.MonkeyPatch, body: object) -> None:
    stub_response(monkeypatch, body)
    assert run("check").exit_code == 3


def test_no_text_breaks_the_line(run: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    stub_response(monkeypatch, {"status": "CRITICAL", "summary": "a|b\n" + "ä" * 2000, "values": {"luns": 1}})
    done = run("check")
    [line] = done.stdout.splitlines()
    assert done.exit_code == 2 and line.split("|")[1:] == [" luns=1;;;0"] and len(line.encode()) < 1024


def test_checkmk_output_includes_problems_without_a_lun(run: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    lun = {"id": "36", "status": "OK", "summary": "well", "values": {}}
    stub_response(monkeypatch, {"status": "CRITICAL", "summary": "n2: not applied", "values": {}, "luns": [lun]})
    assert run("check", "--checkmk").stdout == '0 "Pathmesh LUN 36" - well\n2 "Pathmesh" - n2: not applied\n'
    for part in ("--lun", "--storage"):
        assert run("check", "--checkmk", part, "a").stdout == '0 "Pathmesh LUN 36" - well\n'
