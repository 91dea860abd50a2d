"""Arguments that are far too long or too large, for every parameter of every command that asks a real agent."""

import click
import pytest

from agent.cli.base import MAX_ARGUMENT_CHARS
from store.limits import limit
from tests.agent.cli.command_tree import all_commands
from tests.agent.features.incidents.night import running_night

LOCAL_COMMANDS = {"demo", "simulate-host", "init", "join", "agent", "restore", "backup", "record", "audit", "doctor", "settings"}
"""These use this host's files or start processes."""
OTHER_ARGUMENTS = {"state": "on", "type": "lvm", "options": "comment=a", "wwid": "vm-01", "name": "n1"}


def command_lines(value, *, types):
    """Yield each command with `value` in one of its parameters of these types."""
    for path, command in all_commands():
        words = path.split()[1:]
        if isinstance(command, click.Group) or words[0] in LOCAL_COMMANDS:
            continue
        arguments = [param for param in command.params if isinstance(param, click.Argument)]
        for chosen in command.params:
            if chosen.type.name not in types or chosen.name == "check":  # --check would run its value
                continue
            line = [] if chosen in arguments else [f"{chosen.opts[-1]}={value}"]
            for argument in arguments:
                if argument is chosen:
                    line.append(value)
                elif argument.required or chosen in arguments:
                    line.append(OTHER_ARGUMENTS.get(argument.name, "a1"))
            yield [*words, *line]


@pytest.fixture
def cluster():
    """A cluster for one test. While it runs, time is virtual, and would race ahead of the thread of `fake_agent`."""
    with running_night(nodes=1, luns=1) as night:
        yield night.cluster


def test_the_limit_is_that_of_the_agent():
    assert limit("parameter_chars") == MAX_ARGUMENT_CHARS


def test_a_huge_argument_gets_a_short_error(cluster, monkeypatch):
    monkeypatch.setenv("VISUAL", "true")
    huge = "x y" * 33_000
    lines = [[huge], ["lun", huge], ["status", f"--{huge}"], ["dump", huge], ["backup", huge], ["lun", "set", "vm-01", f"{huge}=1"]]
    lines += [["lun", "set", "vm-01", f"alias={huge}"], ["lun", "unset", "vm-01", huge]]
    lines += command_lines(huge, types={"text", "choice", "duration", "integer range"})
    faults = []
    for line in lines:
        done = cluster.run(*line, check=False)
        output = done.stdout + done.stderr
        if not done.returncode or len(output) > 1000 or "HTTP" in output:
            faults.append(([word[:20] for word in line], done.returncode, len(output), output[:100]))
    assert faults == []


@pytest.mark.parametrize("command", ["explain", "node retire"])
def test_a_long_name_is_not_echoed_in_full(cluster, command):
    done = cluster.run(*command.split(), "x" * 4000, check=False)
    assert "xxx...xxx" in done.stderr
    assert len(done.stderr) < 400


def test_no_end_of_a_shortened_token_is_shown(run):
    assert "secret" not in run("pmj1." + "secret" * 100).stderr


def test_a_long_comment_is_saved(cluster):
    comment = "x" * (MAX_ARGUMENT_CHARS + 1)
    cluster.run("lun", "set", "vm-01", f"comment={comment}")
    assert comment in cluster.run("config", "export").stdout


def test_a_number_with_more_digits_than_python_converts_is_a_usage_error(run):
    assert run("resolve", "defaults", "--take", "9" * 5000).exit_code == 2


@pytest.mark.parametrize("seconds", ["9999999999", "1e300"])
@pytest.mark.parametrize("command", ["status", "check"])
def test_a_huge_timeout_waits_for_the_answer(run, fake_agent, command, seconds):
    fake_agent.answers["/v1/check"] = {"status": "OK", "summary": "all is well", "values": {}}
    assert run(command, "--timeout", seconds).exit_code == 0
