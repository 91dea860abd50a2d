"""Global options, exit statuses, errors, lazy loading, and the modules that a run imports."""

import json
import os
import re
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import click
import pytest
from click.testing import CliRunner, Result

from agent.base.settings import file as settings
from agent.base.settings import schema
from agent.cli.root import root
from agent.cli.terminal import console
from scripts.cluster.patience import patient
from tests.agent.cli.command_tree import all_commands

Run = Callable[..., Result]
Spawn = Callable[..., "subprocess.CompletedProcess[str]"]


@pytest.mark.parametrize(("path", "command"), all_commands(), ids=lambda value: value if isinstance(value, str) else "")
def test_every_command_has_a_sentence_of_help(path: str, command: click.Command) -> None:
    first = (command.help or "").strip().split("\n\n")[0]
    assert first.endswith((".", ".)")), path
    for param in command.params:
        if isinstance(param, click.Option):
            assert (param.help or "").endswith("."), f"{path} {param.opts}"


def test_every_help_page_can_be_shown() -> None:
    for path, _ in all_commands():
        result = CliRunner().invoke(root, [*path.split()[1:], "--help"], prog_name="pathmesh")
        assert result.exit_code == 0, path
        assert result.stdout.startswith(f"Usage: {path} "), path
        assert "..." not in result.stdout.partition("\nCommands:\n")[2], f"{path}: a summary is cut off"


def test_help_names_the_exit_statuses_and_the_sections() -> None:
    text = CliRunner().invoke(root, ["--help-all"], prog_name="pathmesh").stdout
    assert "3 agent not reachable" in " ".join(text.split())
    assert all(f"\n{title}:\n" in text for title in root.sections)


def listed_commands(text: str) -> set[str]:
    return set(re.findall(r"^  ([a-z][a-z-]+)  ", text, re.MULTILINE))


def test_help_lists_the_everyday_commands_and_help_all_lists_all(run: Run) -> None:
    short, full = run("--help"), run("--help-all")
    assert (short.exit_code, full.exit_code) == (0, 0)
    assert listed_commands(short.stdout) == set(root.everyday) and len(short.stdout.splitlines()) <= 45
    assert {"check", "audit", "incidents", "conflicts", "resolve", "dump"} <= root.everyday
    assert short.stdout.endswith("Run `pathmesh --help-all` for all commands, options and exit statuses.\n")
    assert listed_commands(full.stdout) == set(root.import_paths)


def test_the_help_begins_as_the_readme_does(run: Run) -> None:
    description = " ".join(run("--help").stdout.split("\n\n")[1].split())
    readme = " ".join((Path(__file__).parents[3] / "README.md").read_text().split())
    assert "ZeroMQ" in description and readme.startswith(f"# Pathmesh {description}")


def test_the_help_of_node_lists_the_daily_commands_first(run: Run) -> None:
    daily, recovery = map(listed_commands, run("node", "--help").stdout.split("\nRecovery:\n"))
    assert {"ls", "maps", "maintenance"} <= daily and {"evict", "vote", "take-over"} <= recovery
    assert daily | recovery == {path.split()[2] for path, _ in all_commands() if path.startswith("pathmesh node ")}


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("member ls --json", "node members --json"),
        ("member retire n2 --reason sold", "node retire n2 --reason sold"),
        ("member fallen", "node revoked"),
        ("node fallen --confirm", "node revoked --confirm"),
        ("cluster anew", "cluster force-new"),
        ("san audit -o tsv", "audit -o tsv"),
        ("san accept 5f0c2a91 --revoke", "accept 5f0c2a91 --revoke"),
    ],
)
def test_a_removed_name_prints_the_new_command(run: Run, old: str, new: str) -> None:
    result = run(*old.split())
    assert result.exit_code == 2 and f"'pathmesh {new}'" in " ".join(result.stderr.split())
    assert run(*new.split(), "--help").exit_code == 0


@pytest.mark.parametrize(
    "args",
    [
        ("--json", "status"),
        ("status", "--json"),
        ("status", "-o", "json"),
        ("-o", "tsv", "status", "--output", "json"),
    ],
)
def test_global_options_work_before_or_after_the_command(run: Run, args: tuple[str, ...]) -> None:
    result = run(*args)
    assert result.exit_code == 0
    assert result.stdout.startswith('{"schema": 1')


def test_global_options_work_inside_a_group_too(run: Run) -> None:
    assert run("lun", "--json", "ls").stdout.startswith('{"digest": ')


def test_option_names_may_be_written_with_underscores(run: Run) -> None:
    assert run("defaults", "set", "a=1", "--dry_run").stderr.startswith("dry run:")


def test_a_socket_on_the_command_line_overrides_the_environment(run: Run, fake_agent: Any, tmp_path: Path) -> None:
    absent = {"PATHMESH_SOCKET": str(tmp_path / "absent")}
    assert run("status", env=absent).exit_code == 3
    assert run("--socket", fake_agent.socket, "status", env=absent).exit_code == 0
    assert run("status", "--socket", fake_agent.socket, env=absent).exit_code == 0


def test_the_socket_of_the_settings_file_is_used(run: Run, fake_agent: Any, tmp_path: Path) -> None:
    file = tmp_path / "p.toml"
    file.write_text(f'[api]\nsocket = "{fake_agent.socket}"\n', encoding="utf-8")
    no_socket = {"PATHMESH_SOCKET": None}
    assert run("status", "--config", str(file), env=no_socket).exit_code == 0
    assert run("status", env={**no_socket, "PATHMESH_CONFIG": str(file)}).exit_code == 0
    missing = run("--config", str(tmp_path / "absent.toml"), "status", env=no_socket)
    assert missing.exit_code == 1
    assert (
        missing.stderr == f"pathmesh: {tmp_path / 'absent.toml'}: no such settings file\n"
        "  step: Specify an existing file with `--config`, or omit the option\n"
    )


def test_the_shortcuts_match_the_settings_defaults() -> None:
    assert str(settings.DEFAULT_PATH) == console.DEFAULT_CONFIG
    assert str(schema.ApiSettings().socket) == console.DEFAULT_SOCKET


def test_a_missing_agent_is_status_3_with_a_hint(run: Run, tmp_path: Path) -> None:
    result = run("status", "--socket", str(tmp_path / "absent"))
    assert result.exit_code == 3
    assert result.stdout == ""
    first, hint = result.stderr.splitlines()
    assert first == f"pathmesh: no agent found: the socket {tmp_path / 'absent'} does not exist"
    assert hint.startswith("  step: ")


@pytest.mark.parametrize(
    ("args", "message"),
    [
        (("statsu",), r"'statsu'.*'status'"),
        (("lun", "ad"), r"'ad'.*'add'"),
        (("lun", "set"), "WWID"),
        (("status", "-o", "xml"), "--output.*xml"),
        (("status", "--bogus"), "--bogus"),
        (("defaults", "set", "foo"), "'foo' is not in the form OPTION=VALUE"),
        (("defaults", "set", "foo="), "'foo=' has no value"),
        (("defaults", "set", "a_b=1", "a-b=2"), "option 'a-b' is specified twice"),
        (("lun", "rm", "x", "--digest", "abc"), "--digest"),
        (("token", "create", "--ttl", "soon"), "--ttl"),
        (("config", "apply", "/does/not/exist"), "/does/not/exist: No such file or directory"),
        (("resolve", "defaults"), "use either --take or --value"),
    ],
)
def test_usage_errors_are_status_2_and_one_line(run: Run, fake_agent: Any, args: tuple[str, ...], message: str) -> None:
    result = run(*args)
    assert result.exit_code == 2
    assert re.match(f"pathmesh: .*{message}", result.stderr)
    assert len(result.stderr.splitlines()) == 2
    assert result.stderr.splitlines()[1].endswith("--help` for usage")
    assert fake_agent.writes() == []


def test_no_command_shows_the_help_with_status_2(run: Run) -> None:
    result = run()
    assert (result.exit_code, result.stdout) == (2, "")
    assert result.stderr.startswith("Usage: pathmesh")


def test_version(run: Run) -> None:
    result = run("--version")
    assert result.exit_code == 0
    assert result.stdout.startswith("pathmesh ")


def test_quiet_leaves_messages_out(run: Run) -> None:
    assert run("defaults", "set", "a=1").stderr.startswith("changed defaults")
    assert run("-q", "defaults", "set", "a=2").stderr == ""


def test_a_closed_pipe_causes_no_traceback(spawn: Spawn, fake_agent: Any) -> None:
    command = f"{sys.executable} -m agent.cli --socket {fake_agent.socket} matrix -o tsv | true; echo ${{PIPESTATUS[0]}}"
    result = subprocess.run(["bash", "-c", command], capture_output=True, text=True, timeout=patient(30), check=False)
    assert result.stderr == ""
    assert result.stdout.strip() in ("0", "141")


@pytest.mark.slow
@pytest.mark.parametrize("closed", ["<&-", ">&-", "2>&-", "<&- >&- 2>&-"])
def test_a_closed_stream_behaves_like_dev_null(fake_agent: Any, tmp_path: Path, closed: str) -> None:
    fake_agent.document = {f"wwid/{name}": {"alias": name} for name in ("a", "b")}
    less = tmp_path / "less.cfg"
    less.write_text("wwid: a\n\talias a\n", encoding="utf-8")
    program = f"{sys.executable} -m agent.cli --socket {fake_agent.socket}"
    command = f"{program} config apply {less} {closed} || exit; {program} config export {closed} || exit; {program} config apply - <&-"
    result = subprocess.run(["bash", "-c", command], capture_output=True, text=True, timeout=patient(30), check=False)
    assert "Traceback" not in result.stderr
    assert (result.returncode, list(fake_agent.document)) == (1, ["wwid/a"])
    assert "standard input: there is no entry in it" in result.stderr


HEAVY = ("click", "rich", "sqlalchemy", "zmq", "starlette", "cryptography", "nacl", "asyncio", "msgspec", "pathlib")
HEAVY += ("dataclasses", "inspect")  # Together they would add a fifth to the run time.
HEAVY += (
    "agent.responses",
    "charset_normalizer",
)


def test_status_imports_nothing_heavy(fake_agent: Any) -> None:
    program = (
        "import sys\nfrom agent.cli import main\n"
        f"sys.argv = ['pathmesh', '--socket', {fake_agent.socket!r}, 'status']\n"
        "try:\n    main()\nexcept SystemExit as left:\n    assert left.code == 0, left.code\n"
        f"print('loaded', sorted(set(sys.modules) & set({HEAVY!r})), [m for m in sys.modules if m.startswith('agent.cli.')])\n"
    )
    result = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=patient(30), check=False)
    assert result.returncode == 0, result.stderr
    loaded = result.stdout.splitlines()[-1]
    assert loaded.startswith("loaded [] ")
    assert "agent.cli.screens.status" in loaded
    assert "agent.cli.commands.lun" not in loaded


def test_the_status_screen_loads_the_table_of_codes_only_on_demand() -> None:
    program = "import sys, agent.cli.screens.status; assert 'store.codes.table' not in sys.modules"
    subprocess.run([sys.executable, "-c", program], timeout=patient(30), check=True)


def test_the_lun_commands_load_the_task_commands_only_on_demand() -> None:
    program = "import sys, agent.cli.commands.lun; assert 'agent.cli.commands.tasks' not in sys.modules"
    subprocess.run([sys.executable, "-c", program], timeout=patient(30), check=True)


NON_UTF8_ARGUMENT = "K\udcf6ln"
"""The argument `K\\xf6ln` as Python decodes it."""


@pytest.mark.parametrize(
    "words",
    [
        ("lun", "show", NON_UTF8_ARGUMENT),
        ("lun", "rm", "a", NON_UTF8_ARGUMENT),
        ("config", "history", NON_UTF8_ARGUMENT),
        ("config", "revert", NON_UTF8_ARGUMENT),
        ("matrix", "--resource", NON_UTF8_ARGUMENT),
        ("node", "maintenance", NON_UTF8_ARGUMENT, "on"),
        ("token", "revoke", NON_UTF8_ARGUMENT),
        ("lun", "set", "a", f"alias={NON_UTF8_ARGUMENT}"),
        ("lun", "set", "a", "alias=b", "--reason", NON_UTF8_ARGUMENT),
        ("join", NON_UTF8_ARGUMENT),
    ],
    ids=" ".join,
)
def test_an_argument_that_is_not_utf8_is_a_usage_error(run: Run, fake_agent: Any, words: tuple[str, ...]) -> None:
    result = run(*words)
    assert result.exit_code == 2
    assert result.stderr.startswith("pathmesh: the argument is not UTF-8: ") and "K\\xf6ln\n" in result.stderr
    assert fake_agent.requests == []


def test_an_argument_is_utf8_in_the_c_locale_too(run: Run, fake_agent: Any) -> None:
    fake_agent.document = {"wwid/a": {}}
    assert run("lun", "set", "a", "comment=K\udcc3\udcb6ln").exit_code == 0
    assert fake_agent.document["wwid/a"] == {"comment": "Köln"}


def test_a_file_name_may_be_any_bytes(run: Run, fake_agent: Any, tmp_path: Path) -> None:
    file = tmp_path / f"{NON_UTF8_ARGUMENT}.cfg"
    file.write_text("wwid: a\n")
    assert run("config", "apply", str(file)).exit_code == 0
    assert "K\\xf6ln.txt: No such file" in run("config", "apply", str(file.with_suffix(".txt"))).stderr


@pytest.mark.parametrize("encoding", ["ascii", "latin-1", "utf-8"])
def test_output_is_complete_in_any_terminal_encoding(fake_agent: Any, encoding: str) -> None:
    fake_agent.document = {"wwid/a": {"comment": "Köln – Süd"}}
    environment = {**os.environ, "PYTHONIOENCODING": encoding, "PATHMESH_SOCKET": fake_agent.socket}

    def output(*words: str) -> bytes:
        return subprocess.run([sys.executable, "-m", "agent.cli", *words], capture_output=True, env=environment, check=True).stdout

    assert output("config", "export") == "wwid: a\n\tcomment Köln – Süd\n\n".encode(), "a document is UTF-8"
    assert json.loads(output("lun", "ls", "--json"))["wwids"][0]["options"]["comment"] == "Köln – Süd"
    assert (b"K\xf6ln \\u2013 S\xfcd" if encoding == "latin-1" else "Köln – Süd".encode()) in output("lun", "ls", "-v")


@pytest.mark.parametrize("value", ["nan", "inf"])
@pytest.mark.parametrize("words", [("status", "--timeout"), ("status", "--interval"), ("config", "rollout", "--wait")])
def test_a_duration_must_be_a_finite_number(run: Any, words: tuple[str, ...], value: str) -> None:
    result = run(*words, value)
    assert result.exit_code == 2 and words[-1] in result.stderr
