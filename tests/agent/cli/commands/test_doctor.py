"""`pathmesh doctor`, with and without a running agent."""

import contextlib
import errno
import fcntl
import json
import socket
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest
from click.testing import Result

from agent.cli.root import root
from agent.responses.service import DoctorJson
from scripts.cluster.patience import patient
from tests.support.command_line import runner
from tests.support.responses import complete

Run = Callable[..., Result]
FINDING = {"code": "floor-blocked", "severity": "warning", "message": "n3 has not\nreceived them", "hint": "bring it back"}


def test_nothing_wrong_is_status_0(run: Run, fake_agent: Any) -> None:
    fake_agent.answers["/v1/doctor"] = {"node": "n1", "findings": []}
    result = run("doctor")
    assert (result.exit_code, result.stdout, result.stderr) == (0, "", "no problems found on n1\n")


def test_findings_are_status_1(run: Run, fake_agent: Any) -> None:
    fake_agent.answers["/v1/doctor"] = {"node": "n1", "findings": [FINDING]}
    result = run("doctor")
    assert result.exit_code == 1
    assert result.stdout.splitlines() == ["warning: floor-blocked: n3 has not received them", "  step: bring it back"]
    assert json.loads(run("doctor", "--json").stdout) == complete(DoctorJson, {"node": "n1", "findings": [FINDING]})
    assert run("doctor", "-o", "tsv").stdout.splitlines()[0] == "severity\tcode\tmessage\thint"


def test_a_recommendation_is_printed_and_keeps_status_0(run: Run, fake_agent: Any) -> None:
    advice = {"code": "recheck-wwid-off", "severity": "info", "message": "it is disabled", "hint": "enable it"}
    fake_agent.answers["/v1/doctor"] = {"node": "n1", "findings": [], "recommendations": [advice]}
    result = run("doctor")
    assert (result.exit_code, result.stdout.splitlines()) == (0, ["info: recheck-wwid-off: it is disabled", "  step: enable it"])


def test_without_an_agent_the_files_are_checked(tmp_path: Path) -> None:
    config = tmp_path / "pathmesh.toml"
    config.write_text(f'[node]\nstate_dir = "{tmp_path}/state"\nkeys_dir = "{tmp_path}/keys"\n[api]\nsocket = "{tmp_path}/api.sock"\n')
    result = runner().invoke(root, ["--config", str(config), "doctor"], prog_name="pathmesh")
    assert result.exit_code == 1
    first, *rest = result.stdout.splitlines()
    assert first.startswith("error: agent-unreachable: ") and "only this node's files were checked" in first
    assert any("key-missing" in line for line in rest) and any("not-a-member" in line for line in rest)


@pytest.mark.parametrize(("number", "code"), [(errno.ENOSPC, "disk-full"), (errno.EROFS, "database-read-only")])
def test_the_disk_that_keeps_the_agent_from_starting_is_reported(tmp_path: Path, number: int, code: str) -> None:
    config = tmp_path / "pathmesh.toml"
    config.write_text(f'[node]\nstate_dir = "{tmp_path}"\nkeys_dir = "{tmp_path}/keys"\n[api]\nsocket = "{tmp_path}/api.sock"\n')
    with patch("tempfile.TemporaryFile", side_effect=OSError(number, "")):
        result = runner().invoke(root, ["--config", str(config), "doctor"], prog_name="pathmesh")
    assert f"error: {code}: " in result.stdout and "Start the agent" not in result.stdout


@pytest.fixture
def hanging_agent(tmp_path, monkeypatch):
    """Hold a node's socket and lock without answering, and return a function that returns the findings of `doctor` by code."""
    monkeypatch.setattr("agent.cli.commands.doctor.FILE_CHECK_SECONDS", patient(20))
    config = tmp_path / "pathmesh.toml"
    config.write_text(f'[node]\nstate_dir = "{tmp_path}"\nkeys_dir = "{tmp_path}/keys"\n[api]\nsocket = "{tmp_path}/api.sock"\n')

    def doctor():
        result = runner().invoke(root, ["--config", str(config), "--timeout", "0.1", "doctor", "--json"])
        assert result.exit_code == 1
        return {finding["code"]: finding for finding in json.loads(result.stdout)["findings"]}

    with socket.socket(socket.AF_UNIX) as listener, (tmp_path / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        listener.bind(str(tmp_path / "api.sock"))
        listener.listen(1)
        yield doctor


@pytest.mark.parametrize(("earlier_clients", "symptom"), [(0, "no response"), (5, "no more connections")])
def test_a_hanging_agent_gets_the_command_that_restarts_it(hanging_agent, tmp_path, earlier_clients, symptom):
    for _ in range(earlier_clients):
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK) as client, contextlib.suppress(BlockingIOError):
            client.connect(str(tmp_path / "api.sock"))
    findings = hanging_agent()
    hang = findings["agent-unreachable"]
    assert "hangs" in hang["message"] and symptom in hang["message"]
    assert "`systemctl restart pathmesh`, but not while the root disk is dead" in hang["hint"]
    assert "key-missing" in findings and "already-running" not in findings


def test_no_restart_is_offered_while_the_files_hang_too(hanging_agent):
    disk_returns = threading.Event()
    with (
        patch("agent.reports.own_node.offline_doctor.check_offline", lambda _: disk_returns.wait(patient(30)) or []),
        patch("agent.cli.commands.doctor.FILE_CHECK_SECONDS", 0.1),
    ):
        findings = hanging_agent()
    disk_returns.set()
    assert findings.keys() == {"agent-unreachable", "disk-hangs"}
    assert "systemctl" not in str(findings) and "Do not restart" in findings["agent-unreachable"]["hint"]
