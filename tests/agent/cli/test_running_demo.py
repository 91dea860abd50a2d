"""The option --demo, the command `demo on`, and how the running demo is found. The fake agent plays the host's real agent."""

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
from agent.demo.directory import demo_directory
from agent.demo.san import STATE_FILE
from store.codes.table import CONDITIONS
from store.errors import UsageError
from tests.agent.features.incidents.night import running_night


@pytest.fixture
def new_demo(monkeypatch):
    """Return a function that marks a new directory as a demo. The marker's name hides the demos of other tests."""
    monkeypatch.setattr(running_demo, "MARKER", f"demo-{os.getpid()}.sock")
    monkeypatch.delenv(DIRECTORY_VARIABLE, raising=False)
    with ExitStack() as stack:

        def create():
            directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="a ä")))
            marker = stack.enter_context(socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET))
            marker.bind(str(directory / running_demo.MARKER))
            marker.listen()
            for name in ("n1", "n2"):
                (directory / name / "run").mkdir(parents=True)
                (directory / name / "pathmesh.toml").touch()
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
    for words in (f"--demo {command}", f"{command} --demo", f"demo on n1 {command}"):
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
    assert "node n1 of the demo is stopped" in run("--demo", "status").stderr
    assert not fake_agent.requests
    run("status", env={DIRECTORY_VARIABLE: str(directory)})
    assert fake_agent.requests


def test_a_missing_agent_leads_to_the_running_demo(new_demo, run, tmp_path, monkeypatch):
    absent = str(tmp_path / "absent")
    monkeypatch.setattr(Console, "_socket_path", lambda _: absent)
    assert "--demo" not in run("status", env={"PATHMESH_SOCKET": None}).stderr
    new_demo()
    result = run("status", env={"PATHMESH_SOCKET": None})
    assert result.exit_code == 3 and "step: A demo is running. To ask it, add --demo" in result.stderr
    assert "--demo" not in run("status", "--socket", absent).stderr


def test_the_error_of_a_stopped_node_names_the_commands_of_the_demo(new_demo, run):
    new_demo()
    for words, node in (("--demo status", "n1"), ("demo on n2 lun ls", "n2")):
        result = run(*words.split())
        assert result.exit_code == 3 and f"node {node} of the demo is stopped" in result.stderr
        assert f"`pathmesh demo start {node}`" in result.stderr and "`pathmesh demo on NODE COMMAND`" in result.stderr
        assert "systemctl" not in result.stderr


def test_demo_on_has_the_output_and_the_exit_status_of_its_command(new_demo, run, fake_agent):
    new_demo()
    directory, _ = new_demo()
    (directory / "n2/run/pathmesh.sock").symlink_to(fake_agent.socket)
    for command, status in (("lun ls --json", 0), ("lun rm nothing", 1), ("lun frob", 2)):
        direct = run(*command.split())
        on_n2 = run("demo", "on", "--dir", str(directory), "n2", *command.split(), env={"PATHMESH_SOCKET": None})
        assert (on_n2.exit_code, on_n2.stdout) == (status, direct.stdout)
        assert on_n2.stderr.replace("pathmesh demo on n2", "pathmesh") == direct.stderr


def test_demo_on_ignores_the_environment_of_the_real_node(new_demo, run, fake_agent, tmp_path):
    directory, _ = new_demo()
    real = {"PATHMESH_CONFIG": str(tmp_path / "real.toml")}
    assert f"{directory}/n2/pathmesh.toml is valid" in run("demo", "on", "n2", "settings", "check", env=real).stderr
    assert run("demo", "on", "n2", "leave", "--purge", env=real).exit_code == 3
    assert not fake_agent.requests


@pytest.mark.parametrize(
    "command",
    [
        *(f"demo on n2 {words}" for words in ("init", "join x", "agent", "restore b", "demo stop n9")),
        *(f"demo on n2 {words}" for words in ("--socket s status", "check --socket s", "audit --local --config c", "lun --config c ls")),
        "--socket s demo on n2 status",
        "demo on --config c n2 status",
    ],
)
def test_demo_on_refuses_setup_commands_and_other_targets(new_demo, run, fake_agent, tmp_path, monkeypatch, command):
    directory, _ = new_demo()
    (directory / "n2/pathmesh.toml").write_text("invalid, so that no setup command could get far")
    monkeypatch.chdir(tmp_path)
    result = run(*command.split())
    assert result.exit_code and "`pathmesh demo on` cannot be used with" in result.stdout + result.stderr
    assert not fake_agent.requests


@pytest.mark.parametrize("command", ["on n3 status", "on n1/../n2 status", "on / status", "stop n1 n3", "start n3"])
def test_an_unknown_node_is_refused(new_demo, run, command):
    new_demo()
    result = run("demo", *command.split())
    assert result.exit_code == 1 and "the demo has no node" in result.stderr and "Use one of n1, n2" in result.stderr


@pytest.mark.parametrize("action", ["stop", "start"])
def test_stop_and_start_need_a_running_demo(new_demo, run, action):
    result = run("demo", action, "n1")
    assert result.exit_code == 3 and "no demo is running" in result.stderr


@pytest.mark.parametrize("place", ["n2, n3", "n12, n3", "n2 and 3 more"])
def test_a_hint_for_several_nodes_names_none_of_them_in_its_command(place):
    console = Console()
    console.demo = True
    assert console.pastable(f"Run `pathmesh incidents` on {place}") == f"Run `pathmesh demo on NODE incidents` on {place}"


def test_hints_stay_on_the_node_of_demo_on():
    console = Console()
    console.demo, console.demo_node = True, Path("/demo/n3")
    assert console.pastable("Run `pathmesh apply --now`") == "Run `pathmesh demo on n3 apply --now`"


@pytest.mark.parametrize("asked", [None, Path("/demo/n3")])
@pytest.mark.parametrize(
    ("place", "node", "rest"),
    [
        ("on n2", "n2", ""),
        ("on n12.", "n12", "."),
        ("(on n2)", "n2", ""),
        ("on n2, not here", "n2", ", not here"),
        ("there", "NODE", " there"),
        ("on that node", "NODE", " on that node"),
    ],
)
def test_a_hint_for_another_node_names_it_once_and_does_not_ask_the_same_node_again(asked, place, node, rest):
    console = Console()
    console.demo, console.demo_node = True, asked
    assert console.pastable(f"Run `pathmesh incidents` {place}") == f"Run `pathmesh demo on {node} incidents`{rest}"
    assert console.pastable(f"Run `pathmesh apply && reboot` {place}") == f"Run `pathmesh demo on {node} apply && reboot` {place}"


@pytest.mark.parametrize(
    ("words", "meant"), [("status", "n1 status"), ("n2 lun ls", "n2 lun ls"), ("n2", "NODE COMMAND"), ("init", "NODE COMMAND")]
)
def test_an_unknown_command_of_the_demo_suggests_none_for_the_real_host(run, words, meant):
    result = run("demo", *words.split())
    assert result.exit_code == 2 and f"`pathmesh demo on {meant}`" in result.stderr and "pathmesh status" not in result.stderr


def test_demo_on_takes_a_command_with_the_name_of_the_program(new_demo, run):
    new_demo()
    assert "node n2 of the demo is stopped" in run("demo", "on", "n2", "pathmesh", "status").stderr


def test_a_used_directory_is_refused_with_its_cause(new_demo):
    directory, marker = new_demo()
    (directory / STATE_FILE).touch()
    marker.close()
    with pytest.raises(UsageError, match="files of another demo"), demo_directory(directory, 1, keep=False):
        pass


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
    assert "`pathmesh --demo " in hints and not re.findall(r"(?:`|&& |\| )pathmesh (?!--demo|demo on )[^`]*", hints)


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
    assert "'pathmesh --demo apply'" in run("--demo", "reload").stderr
