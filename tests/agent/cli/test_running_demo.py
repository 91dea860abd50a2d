"""The option --demo, and how the running demo is found. The fake agent plays the host's real agent."""

import os
import re
import socket
import tempfile
from contextlib import ExitStack
from pathlib import Path

import pytest

from agent.cli import running_demo
from agent.cli.errors import AgentUnreachable
from agent.cli.running_demo import DIRECTORY_VARIABLE, find_demo
from agent.cli.terminal.console import Console
from store.codes.table import CONDITIONS
from tests.agent.features.incidents.night import running_night


@pytest.fixture
def new_demo(monkeypatch):
    """Return a function that marks a new directory as a demo. The marker's name hides the demos of other tests."""
    monkeypatch.setattr(running_demo, "MARKER", f"demo-{os.getpid()}.sock")
    monkeypatch.delenv(DIRECTORY_VARIABLE, raising=False)
    with ExitStack() as stack:

        def create():
            directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="a ä")))
            marker = stack.enter_context(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
            marker.bind(str(directory / running_demo.MARKER))
            return directory, marker

        yield create


def test_one_running_demo_is_found_and_two_need_a_choice(new_demo, monkeypatch):
    first, marker = new_demo()
    assert find_demo() == first
    new_demo()
    with pytest.raises(AgentUnreachable, match="several demos"):
        find_demo()
    monkeypatch.setenv(DIRECTORY_VARIABLE, str(first))
    assert find_demo() == first
    marker.close()
    with pytest.raises(AgentUnreachable, match="no demo is running"):
        find_demo()


def test_the_demo_of_another_user_is_ignored(new_demo, monkeypatch):
    directory, _ = new_demo()
    monkeypatch.setattr(os, "geteuid", lambda: directory.stat().st_uid + 1)
    with pytest.raises(AgentUnreachable, match="no demo is running"):
        find_demo()


@pytest.mark.parametrize("command", ["status", "check", "doctor", "audit --local", "settings check", "lun rm vm-01", "backup b"])
def test_without_a_demo_nothing_falls_back_to_the_real_node(new_demo, run, fake_agent, tmp_path, monkeypatch, command):
    monkeypatch.chdir(tmp_path)
    for words in (f"--demo {command}", f"{command} --demo"):
        result = run(*words.split(), env={"PATHMESH_CONFIG": str(tmp_path / "real.toml")})
        assert result.exit_code == 3 and "no demo is running" in result.stdout + result.stderr
    assert not fake_agent.requests


@pytest.mark.parametrize(
    "command", ["--demo init", "join x --demo", "--demo restore b", "--demo agent", "--socket s status --demo", "--demo lun ls --config c"]
)
def test_setup_commands_and_other_targets_are_refused(new_demo, run, tmp_path, monkeypatch, command):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "b").touch()
    result = run(*command.split(), env={"PATHMESH_CONFIG": str(tmp_path / "real.toml")})
    assert result.exit_code == 2 and "--demo cannot be used with" in result.stderr


def test_only_the_option_selects_the_demo(new_demo, run, fake_agent):
    directory, _ = new_demo()
    assert f"{directory}/n1/run/pathmesh.sock" in run("--demo", "status").stderr
    assert not fake_agent.requests
    run("status", env={DIRECTORY_VARIABLE: str(directory)})
    assert fake_agent.requests


def test_hints_stay_in_the_demo(capsys):
    console = Console()
    console.demo = True
    console.lines(["Run `pathmesh lun rm a` or `pathmesh demo`, see /etc/pathmesh for more"])
    console.problem({"message": "m", "hint": "Run `pathmesh apply`"})
    output = capsys.readouterr()
    assert output.out == "Run `pathmesh --demo lun rm a` or `pathmesh demo`, see /etc/pathmesh for more\n"
    assert "`pathmesh --demo apply`" in output.err


def test_the_hint_of_every_code_stays_in_the_demo():
    console = Console()
    console.demo = True
    hints = " ".join(console.pastable(entry.hint) for entry in CONDITIONS.values())
    assert "`pathmesh --demo " in hints and not re.findall(r"(?:`|&& |\| )pathmesh (?!--demo)[^`]*", hints)


def test_hints_in_documents_stay_in_the_demo(run, tmp_path, monkeypatch):
    with running_night() as night:
        night.cluster.run("lun", "set", "vm-01", "reservation-key=0x1", "comment=see pathmesh status")
        night.fail("CT0.FC0")
        monkeypatch.setattr(Console, "_socket_path", lambda _: str(night.cluster.directory / "n1/api.sock"))
        config = run("--demo", "config", "show").stdout
        run("--demo", "audit", "--html", str(tmp_path / "audit.html"))
    assert "`pathmesh --demo lun set vm-01" in config and "see pathmesh status" in config
    assert set(re.findall(r"<code>pathmesh (\S+)", (tmp_path / "audit.html").read_text())) == {"--demo"}


def test_suggestions_stay_in_the_demo(new_demo, run):
    assert "'pathmesh --demo apply --now'" in run("--demo", "reload").stderr
