"""The commands that work without an agent."""

import json
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest
from click.testing import Result

from agent.base.settings.file import load_settings
from agent.base.settings.schema import Settings
from agent.base.settings.warnings import settings_findings
from gossip.join.messages import JoinReply
from gossip.join.token_text import decode_token_text, encode_token_text
from scripts.cluster.patience import patient
from store.errors import UnavailableError, UsageError

Run = Callable[..., Result]


class FakeModule(ModuleType):
    """A fake for the modules behind the commands. It records the arguments of each call and raises `error` if that is set."""

    def __init__(self, name: str) -> None:
        super().__init__(name)
        self.calls: list[tuple[Any, ...]] = []
        self.error: Exception | None = None
        self.status = 0

    def _call(self, *args: Any) -> int:
        self.calls.append(args)
        if self.error is not None:
            raise self.error
        return self.status

    init_cluster = run_daemon = _call

    def join_cluster(self, *args: Any) -> JoinReply:
        self._call(*args)
        return JoinReply(ok=True, code="ok", cluster_name="s\x1ban", sponsor="n1")


@pytest.fixture
def bootstrap(monkeypatch: pytest.MonkeyPatch) -> FakeModule:
    module = FakeModule("agent.base.statedir.bootstrap")
    monkeypatch.setitem(sys.modules, "agent.base.statedir.bootstrap", module)
    return module


@pytest.fixture
def daemon(monkeypatch: pytest.MonkeyPatch) -> FakeModule:
    module = FakeModule("agent.main")
    monkeypatch.setitem(sys.modules, "agent.main", module)
    return module


@pytest.fixture
def file(tmp_path: Path) -> Path:
    path = tmp_path / "pathmesh.toml"
    apart = f'[gossip]\nlisten = "tcp://127.0.0.1:7946"\n[multipath]\nmode = "manage"\nsocket = "{tmp_path}/none"\n'
    path.write_text(f'[node]\nname = "n7"\nstate_dir = "{tmp_path}/state"\n{apart}', encoding="utf-8")
    return path


def test_init_passes_on_settings_name_and_cluster(run: Run, bootstrap: FakeModule, file: Path) -> None:
    result = run("--config", str(file), "init", "--cluster", "san")
    assert result.exit_code == 0
    settings, name, cluster = bootstrap.calls[0]
    assert isinstance(settings, Settings)
    assert settings.source == file
    assert (name, cluster) == ("n7", "san")
    assert result.stderr.startswith("n7 is the first node of cluster san")


def test_a_name_on_the_command_line_wins(run: Run, bootstrap: FakeModule, file: Path) -> None:
    assert run("join", "pm1.secret", "--name", "n8", "--config", str(file)).exit_code == 0
    assert bootstrap.calls[0][1:] == ("pm1.secret", "n8")


@pytest.mark.parametrize("encoding", ["ascii", "utf-8-sig", "utf-16"])
def test_a_token_is_read_from_standard_input_as_it_was_saved(run: Run, bootstrap: FakeModule, file: Path, encoding: str) -> None:
    result = run("join", "-", "--config", str(file), input=f"{encode_token_text(b'secret')}\r\n".encode(encoding))
    assert result.exit_code == 0 and "\x1b" not in result.stderr
    assert decode_token_text(bootstrap.calls[0][1]) == b"secret"


@pytest.mark.parametrize(
    "pasted",
    [
        f"{encode_token_text(b'secret')}\n",
        f"{encode_token_text(b'secret')[:9]}\n{encode_token_text(b'secret')[9:]}\n",
        "pmj1.AA\n\n",
        "hello\n",
    ],
)
def test_a_terminal_is_read_until_the_token_is_complete_or_invalid(
    run: Run, bootstrap: FakeModule, file: Path, monkeypatch: pytest.MonkeyPatch, pasted: str
) -> None:
    monkeypatch.setattr("agent.cli.writes.is_interactive", lambda: True)
    result = run("join", "-", "--config", str(file), input=f"{pasted}systemctl start pathmesh\n")
    assert result.stderr.startswith("token: ") and bootstrap.calls[0][1].split() == pasted.split()


@pytest.mark.parametrize(
    "fault",
    [
        UsageError("set up before", code="already-member", hint="move it away"),
        UnavailableError("sponsor unreachable", code="join-unreachable"),
    ],
)
def test_a_node_that_cannot_be_created_is_status_1(run: Run, bootstrap: FakeModule, file: Path, fault: Exception) -> None:
    bootstrap.error = fault
    result = run("init", "--config", str(file))
    assert result.exit_code == 1
    assert result.stderr.startswith(f"pathmesh: {fault}\n")


def test_the_agents_status_is_the_exit_status(run: Run, daemon: FakeModule, file: Path) -> None:
    daemon.status = 7
    assert run("agent", "--config", str(file)).exit_code == 7
    assert daemon.calls[0][0].node.name == "n7"


def test_bad_settings_stop_the_agent_with_one_line(run: Run, daemon: FakeModule, file: Path) -> None:
    file.write_text("[log]\nlevle = 'info'\n", encoding="utf-8")
    result = run("agent", "--config", str(file))
    assert result.exit_code == 1
    assert result.stderr.splitlines() == [
        f"pathmesh: {file}: log.levle: unknown setting; [log] has level, format",
        "  step: Did you mean 'level'?",
    ]
    assert daemon.calls == []


def test_checking_good_settings(run: Run, file: Path) -> None:
    result = run("settings", "check", "--config", str(file))
    assert (result.exit_code, result.stdout, result.stderr) == (0, "", f"{file} is valid\n")
    assert "node.name                              n7" in run("settings", "check", "-v", "--config", str(file)).stdout
    body = json.loads(run("settings", "check", "--json", "--config", str(file)).stdout)
    assert body["problems"] == []
    assert body["settings"]["node"]["name"] == "n7"


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a file to another user")
@pytest.mark.parametrize("setting", ["notify", "webhook", "smtp_password_file"])
def test_a_secret_that_another_user_owns_is_a_warning(run: Run, file: Path, setting: str) -> None:
    secret = file.with_name("the secret")
    secret.write_text("https://chat.example/hook\n" if setting != "notify" else "json://chat.example/hook\n", encoding="utf-8")
    secret.chmod(0o600)
    mail = "mail_to = ['ops@example.org']\nsmtp = 'mail.example:587'\nsmtp_user = 'san'\n" if setting == "smtp_password_file" else ""
    file.write_text(f"[alerts]\n{mail}{setting} = '{secret}'\n", encoding="utf-8")
    os.chown(secret, 1234, 0)
    result = run("settings", "check", "--json", "--config", str(file))
    [warning] = json.loads(result.stdout)["warnings"]
    assert (result.exit_code, warning["key"]) == (0, f"alerts.{setting}") and "user 1234" in warning["message"]
    assert [finding.code for finding in settings_findings(load_settings(file))] == ["secret-file-owner"]
    subprocess.run(warning["hint"].split("`")[1], shell=True, check=True)
    assert settings_findings(load_settings(file)) == []


def test_a_public_url_without_a_listener_is_only_a_warning(run: Run, file: Path) -> None:
    def check(web: str, *options: str) -> Any:
        file.write_text(f"[web]\npublic_url = 'https://san.example'\n{web}", encoding="utf-8")
        return run("settings", "check", *options, "--config", str(file))

    result = check("")
    warning, hint, verdict = result.stderr.splitlines()
    assert warning == f"warning: web.public_url: has no effect, because the web page is off without web.listen ({file})"
    assert (result.exit_code, verdict) == (0, f"{file} is valid")
    body = json.loads(check("", "--json").stdout)
    assert (body["problems"], [warning["key"] for warning in body["warnings"]]) == ([], ["web.public_url"])
    assert check(hint.split("`")[1]).stderr == f"{file} is valid\n"
    invalid = check("listen = 480")
    assert invalid.exit_code == 1 and "warning" not in invalid.stderr


def test_checking_bad_settings_lists_all_errors(run: Run, file: Path) -> None:
    file.write_text("[log]\nlevle = 'info'\nformat = 3\n", encoding="utf-8")
    result = run("settings", "check", "--config", str(file))
    assert result.exit_code == 1
    assert result.stderr.splitlines() == [
        f"error: log.levle: unknown setting; [log] has level, format ({file})",
        "  step: Did you mean 'level'?",
        f'error: log.format: 3 is invalid; expected "console" or "json" ({file})',
    ]


def test_the_credentials_are_checked_too_and_never_shown(run: Run, file: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    credentials = tmp_path / "chap.toml"
    file.write_text(f"[multipath]\nchap_file = '{credentials}'\n", encoding="utf-8")
    credentials.write_text("[[login]]\ntarget = 'iqn.2001-05.com.example:a'\nportals = '10.0.1.10'\nusername = 'n1'\npassword = 4711\n")
    credentials.chmod(0o600)
    result = run("settings", "check", "--config", str(file))
    assert (result.exit_code, result.stdout) == (1, "")
    assert (
        result.stderr == f"error: multipath.chap_file: line 5: password must be a string. Use the form password = 'text' ({credentials})\n"
    )
    body = json.loads(run("settings", "check", "--json", "--config", str(file)).stdout)
    assert [problem["key"] for problem in body["problems"]] == ["multipath.chap_file"] and body["settings"] is not None
    credentials.write_text(credentials.read_text().replace("4711", "'4711'"))
    for verbose in ([], ["--verbose"], ["--json"]):
        result = run("settings", "check", *verbose, "--config", str(file))
        assert result.exit_code == 0 and "4711" not in result.output
    monkeypatch.setattr("os.access", lambda path, mode: mode == os.F_OK)
    result = run("settings", "check", "--config", str(file))
    assert result.exit_code == 0 and f"{credentials} was not checked" in result.stderr


def test_checking_a_missing_file(run: Run, tmp_path: Path) -> None:
    result = run("settings", "check", "--config", str(tmp_path / "absent"))
    assert result.exit_code == 1
    assert (
        result.stderr
        == f"pathmesh: {tmp_path / 'absent'}: no such settings file\n  step: Specify an existing file with `--config`, or omit the option\n"
    )


LUNS = """
[[lun]]
wwid = "360014050000000100004000800000000"
vendor = "LAB"
product = "SANDISK1"
rev = "4.0"
size_bytes = 67108864
[[lun.path]]
dev = "sda"
"""


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_the_simulated_host_reports_readiness_and_stops_cleanly(tmp_path: Path, number: signal.Signals) -> None:
    address, program = tmp_path / "mp.sock", tmp_path / "multipathd"
    (tmp_path / "etc").mkdir()
    (tmp_path / "luns.toml").write_text(LUNS, encoding="utf-8")
    command = [sys.executable, "-m", "agent.cli", "simulate-host", "--socket", str(address)]
    command += ["--etc-dir", str(tmp_path / "etc"), "--luns", str(tmp_path / "luns.toml"), "--program", str(program)]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as process:
        assert process.stderr is not None
        assert process.stderr.readline() == f"ready at {address}\n"
        assert program.exists()
        with socket.socket(socket.AF_UNIX) as client:
            client.connect(str(address))
        process.send_signal(number)
        assert process.wait(patient(10)) == 0
        assert process.stderr.read() == ""
    assert not address.exists()
    assert not program.exists()


def test_a_bad_lun_file_is_one_line(run: Run, tmp_path: Path) -> None:
    (tmp_path / "luns.toml").write_text("[[lun]]\nwwid = 3\n", encoding="utf-8")
    socket_path = str(tmp_path / "s")
    result = run("simulate-host", "--socket", socket_path, "--etc-dir", str(tmp_path), "--luns", str(tmp_path / "luns.toml"))
    assert result.exit_code == 1
    assert result.stderr.startswith(f"pathmesh: {tmp_path / 'luns.toml'}")
