"""Printed commands: their quoting, checked with real shells, and its use throughout the source."""

import os
import re
import subprocess
from pathlib import Path

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from agent.cli.terminal.output import printable_line
from store.codes.hints import fill_placeholders
from store.shell import shell_command
from tests.store.command_scan import unquoted_commands

ROOT = Path(__file__).parents[2]
LABELS = ["Fabric A", "B$(echo x)", "`echo x`", "it's", '"', "a  b", "*", "~", "a\\n", "!!", "{a,b}", "ü", ""]


def pasted(shell: str, words: list[str]) -> list[str]:
    """Return the arguments that a program receives if the command is copied from a printed hint."""
    command = shell_command("printf", r"%s\0", *words)
    _, copied, _ = printable_line(f"Run `{command}` now").split("`")
    return os.fsdecode(subprocess.run([shell, "-c", copied], capture_output=True, check=True).stdout).split("\0")[:-1]


@given(st.lists(st.text("q7 '\"`$\\\n\t\x1b\u202e\udcff"), min_size=1))
@example([*LABELS, "a \n b", "\x03f"])
def test_bash_reads_any_word_literally(words: list[str]) -> None:
    assert pasted("bash", words) == words


def test_a_posix_shell_reads_printable_words_literally() -> None:
    assert pasted("sh", LABELS) == LABELS


@pytest.mark.parametrize("label", ["my NODE a", "it's NODE a", "a` NODE b"])
def test_a_quoted_value_contains_no_placeholder(label: str) -> None:
    command = shell_command("pathmesh", "resolve", label)
    assert fill_placeholders(f"`{command} NODE`", {"NODE": "n 1"}) == f"`{command} 'n 1'`"


def test_the_value_of_a_placeholder_never_becomes_an_option() -> None:
    assert fill_placeholders("`dmsetup resume MAP`, `ls /dev/mapper/MAP`", {"MAP": "-f"}) == "`dmsetup resume MAP`, `ls /dev/mapper/-f`"


@pytest.mark.parametrize(
    "source",
    [
        'f"Run `anything --with {name}`"',
        'f"To keep it, run: pathmesh resolve {key} --take N"',
        'f"multipathd del map {name}"',
        'f"`{shell_command(program)} {name}`"',
        '"pvresize " + name',
        '"Run `lvs %s`" % name',
        '"Run `lvs {}`".format(name)',
        '" ".join(["umount", name])',
        "shlex.quote(name)",
        "from shlex import join",
    ],
)
def test_the_scan_finds_an_unquoted_value(source: str) -> None:
    assert unquoted_commands(source) == [1]


@pytest.mark.parametrize("source", ['f"Run `lvs` on {node}, then `vgs`"', 'f"echo 1 > {shell_command(file)}"', 'f"pvresize failed: {why}"'])
def test_the_scan_accepts_prose_and_quoted_values(source: str) -> None:
    assert unquoted_commands(source) == []


@pytest.mark.slow
def test_every_printed_command_is_built_by_shell_command() -> None:
    files = {file for package in ("agent", "apply", "gossip", "store") for file in (ROOT / package).rglob("*.py")}
    files.remove(ROOT / "store/shell.py")
    places = [f"{file.relative_to(ROOT)}:{line}" for file in sorted(files) for line in unquoted_commands(file.read_text())]
    assert not places, "Build these commands with shell_command:\n" + "\n".join(places)


def test_the_web_page_inserts_no_text_into_a_command() -> None:
    """The page shows commands as the agent built them. Its only own variables are a feature level and an incident's hexadecimal ID."""
    source = "\n".join(file.read_text() for file in (ROOT / "agent/web/static").rglob("*.js"))
    commands = set(re.findall(r'\b(?:pathmesh|iscsiadm|dmsetup) [^\n"`“”]*\{[\w.]+', source))
    assert commands == {"pathmesh cluster level --raise {required", "pathmesh incidents show ${incident.id"}
