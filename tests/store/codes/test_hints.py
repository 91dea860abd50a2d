"""Placeholders and host names in hints."""

import re
import shlex
import subprocess
from pathlib import Path

import click
import pytest

from store.codes.finding import finding
from store.codes.hints import fill_if_unique, fill_placeholders
from store.codes.host import DAEMON_DOWN
from store.codes.table import CONDITIONS
from tests.agent.pasting import parse, step_faults

PATHMESH_COMMANDS = sorted({line for entry in CONDITIONS.values() for line in re.findall(r"(?:`|&& )pathmesh ([^`]+)`", entry.hint)})


@pytest.mark.parametrize("line", PATHMESH_COMMANDS)
def test_every_pathmesh_command_in_the_table_exists_with_its_options(line):
    parsed = parse(shlex.split(line))
    assert not isinstance(parsed, click.Group) or parsed.name in ("audit", "incidents")  # these groups also run on their own


def test_every_literal_command_in_the_source_parses():
    """This reaches the steps that no scenario prints."""
    steps = set()
    for package in ("agent", "apply", "gossip", "store"):
        for file in (Path(__file__).parents[3] / package).rglob("*.py"):
            without_docstrings = "".join(file.read_text().split('"""')[::2])
            steps.update(re.findall(r'(?:[Rr]un )?`pathmesh [^`{"\n]+`', without_docstrings))
    assert len(steps) > len(PATHMESH_COMMANDS)
    assert [fault for step in sorted(steps) for fault in step_faults([], step) if fault.startswith("does not parse")] == []


@pytest.mark.parametrize("line", ["lun acept LUN", "lun accept LUN --host NODE", "lun show"])
def test_a_wrong_command_in_a_hint_would_be_detected(line):
    with pytest.raises(click.UsageError):
        parse(shlex.split(line))


def test_placeholders_are_filled_in_commands_and_ordinary_text_is_kept():
    hint = "Check the LUN masking of NODE, then run `pathmesh lun accept LUN --node NODE`"
    assert (
        fill_placeholders(hint, {"LUN": "36a", "NODE": "n2"}) == "Check the LUN masking of n2, then run `pathmesh lun accept 36a --node n2`"
    )


@pytest.mark.parametrize("name", ["my disk", "a;b", "$(id)", "it's", "a`b`", "NODE", "*"])
def test_a_name_reaches_the_command_unchanged(name):
    [command] = re.findall(r"`([^`]*)`", fill_placeholders("Run `printf %s MAP`", {"MAP": name, "NODE": "n1"}))
    assert subprocess.run(["bash", "-c", command], capture_output=True, text=True, check=True).stdout == name


@pytest.mark.parametrize(("ids", "shown"), [([], "ID"), (["a1"], "a1"), (["a1", "a1"], "a1"), (["a1", "b2"], "ID")])
def test_only_a_unique_value_is_chosen_for_the_reader(ids, shown):
    assert fill_if_unique("`pathmesh status ID`", "ID", ids) == f"`pathmesh status {shown}`"


def name_host(hint, *nodes):
    return finding(DAEMON_DOWN, hint=hint, nodes=nodes).instructions()


def test_a_host_command_names_its_hosts():
    assert finding(DAEMON_DOWN, nodes=["n1", "n2"]).json()["hint"].startswith("Run `systemctl start multipathd` (on n1, n2)")
    assert name_host("see `pathmesh matrix` and `min-paths`", "n1") == "see `pathmesh matrix` and `min-paths`"
    assert name_host("Run `pathmesh apply` <place:over there> to check", "n1") == "Run `pathmesh apply` (on n1) to check"
    assert name_host("Run `pathmesh apply` <place:over there> to check") == "Run `pathmesh apply` over there to check"
    assert name_host("Run `pathmesh apply` <fixed:everywhere>", "n1") == "Run `pathmesh apply` everywhere"
    assert name_host("At NODE, run `pathmesh apply`", "n1") == "At NODE, run `pathmesh apply`"
    assert name_host("Run `nvme connect` on n1", "n1", "n2") == "Run `nvme connect` on n1", "the command has the address of n1"
    assert name_host("on n1: `pathmesh apply`", "n1") == "on n1: `pathmesh apply`"
    assert name_host("on n12 it works: `pathmesh apply`", "n1") == "on n12 it works: `pathmesh apply` (on n1)"


def test_a_node_that_the_admin_must_choose_is_not_replaced_by_the_reporting_node():
    assert finding(DAEMON_DOWN, hint="`pathmesh node retire NODE`", nodes=["n1"]).instructions() == "`pathmesh node retire NODE`"


def test_a_missing_report_does_not_lead_from_the_doctor_back_to_the_doctor():
    assert "pathmesh doctor" not in CONDITIONS["not-reported"].hint
