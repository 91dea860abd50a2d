"""`pathmesh check`, which must follow the monitoring plugin format even when it fails."""

import grp
import os
import pwd
import socket
from pathlib import Path
from typing import Any

import pytest

from agent import __version__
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


@pytest.mark.parametrize("words", ["check -t 0.2", "check -t0.2", "check --timeout=0.2", "--timeout 0.2 check", "--timeout 9 check -t 0.2"])
def test_a_timeout_is_unknown(run: Any, tmp_path: Path, words: str) -> None:
    with socket.socket(socket.AF_UNIX) as silent:
        silent.bind(str(tmp_path / "s"))
        silent.listen()
        done = run("--socket", str(tmp_path / "s"), *words.split())
    assert (done.exit_code, done.stdout) == (3, f"PATHMESH UNKNOWN - no response from the agent at {tmp_path / 's'} within 0.2 s\n")


@pytest.mark.parametrize("seconds", ["0", "-1", "nan", "soon"])
def test_an_invalid_timeout_is_unknown(run: Any, seconds: str) -> None:
    done = run("check", "-t", seconds)
    assert done.exit_code == 3 and done.stdout.startswith("PATHMESH UNKNOWN - ") and "--timeout" in done.stdout


@pytest.mark.parametrize("option", ["-V", "--version"])
def test_the_version_is_not_a_successful_check(run: Any, option: str) -> None:
    done = run("check", option)
    assert (done.exit_code, done.stdout) == (3, f"pathmesh {__version__}\n")


def test_without_permission_the_line_names_the_group_of_the_socket(run: Any, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    def deny(*_: object) -> None:
        raise PermissionError(13, "Permission denied")

    def line() -> str:
        done = run("--socket", str(path), "check")
        assert done.exit_code == 3 and done.stdout.startswith(f"PATHMESH UNKNOWN - no permission to use the socket {path}; ")
        return str(done.stdout)

    monkeypatch.setattr(socket.socket, "connect", deny)
    path, gid = tmp_path / "s", os.getegid() or 1
    assert "its directory" in line()
    path.touch()
    os.chown(path, -1, gid)
    path.chmod(0o660)
    assert f"add the user {pwd.getpwuid(os.geteuid()).pw_name} to the group {grp.getgrgid(gid).gr_name}," in line()
    path.chmod(0o600)
    assert "api.mode" in line()
    if os.geteuid() == 0:
        os.chown(path, -1, 0)
        path.chmod(0o660)
        assert "api.group" in line()


def test_a_backslash_starts_no_new_line_in_checkmk(run: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    stub_response(monkeypatch, {"status": "WARNING", "summary": r"port rack\north is down", "values": {}})
    assert run("check", "--checkmk").stdout == '1 "Pathmesh" - port rack\N{SET MINUS}north is down\n'


def test_services_with_the_same_name_stay_apart(run: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    well = {"status": "OK", "summary": "well", "values": {}}
    names = {"part:1": 'port "a"\n', "part:2": "port 'a'|", "part:3": "port Süd"}
    stub_response(monkeypatch, {**well, "services": [{**well, "id": key, "name": name} for key, name in names.items()]})
    lines = run("check", "--checkmk", "--by-cause").stdout.splitlines()
    assert lines == [f'0 "Pathmesh port {name}" - well' for name in ("_a__ part:1", "_a__ part:2", "Süd")]


@pytest.mark.parametrize("words", ["", "--checkmk --lun a", "--checkmk --storage a", "--checkmk --frob"])
def test_a_wrong_check_by_cause_is_unknown(run: Any, monkeypatch: pytest.MonkeyPatch, words: str) -> None:
    stub_response(monkeypatch, {"status": "OK", "summary": "well", "values": {}, "services": []})
    done = run("check", "--by-cause", *words.split())
    assert done.exit_code == 3 and done.stdout.startswith('3 "Pathmesh cluster" - ')


def test_a_failed_check_by_cause_is_unknown(run: Any, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    done = run("--socket", str(tmp_path / "none"), "check", "--checkmk", "--by-cause")
    assert done.exit_code == 3 and done.stdout.startswith('3 "Pathmesh cluster" - no agent')
    stub_response(monkeypatch, {"status": "FINE", "summary": "", "values": {}, "services": []})
    assert run("check", "--checkmk", "--by-cause").exit_code == 3
