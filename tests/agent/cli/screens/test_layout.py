"""`status`, `lun ls` and `node maps` on a terminal with 80 columns."""

import re
from typing import Any

import pytest

from agent.cli.screens.filters import NO_FILTER
from agent.cli.screens.layout import wrap_lines
from agent.cli.screens.node_maps import maps_screen
from agent.cli.screens.status import status_screen
from agent.cli.terminal.console import Console
from agent.responses.cells import MapListJson
from tests.agent.cli.screens.statuses import PORT, failed_port, sample_status
from tests.support.responses import complete


@pytest.fixture(autouse=True)
def narrow_screen(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "80")


@pytest.mark.parametrize("aliases", [True, False])
def test_a_failed_port_fits_one_screen(aliases: bool) -> None:
    lines = list(status_screen(Console(), NO_FILTER, failed_port(aliases=aliases)))
    assert len(lines) <= 29 and max(map(len, lines)) <= 80, "\n".join(lines)
    assert lines[3] == "PROBLEMS"
    assert next(line for line in lines if re.match(r"n\d ", line)).startswith("n5 ")
    assert "and 3 more nodes: run `pathmesh node ls` to list all" in lines
    names = "vm-00, vm-01 and 38 more" if aliases else f"36{0:031} and 39 more"
    assert " ".join(" ".join(lines).split()).endswith(f"left degraded {names} n5: one path left (1/2)")


def test_long_problems_displace_only_the_nodes_that_run_normally() -> None:
    problem = {"id": "1", "severity": "warning", "code": "a", "message": "down " * 40, "hint": "Check " * 40, "since_before": False}
    problem |= {"since": "2027-01-01T00:00:00Z", "guests": [], "more_guests": 0, "guests_unknown": [], "storages": []}
    status = failed_port() | {"generated": problem["since"], "cluster_state": "partial"}
    status["nodes"][1]["state"], status["nodes"][2]["daemon"] = "offline", "stopped"

    def nodes_beside(problems: list[dict[str, Any]]) -> set[str]:
        lines = list(status_screen(Console(), NO_FILTER, sample_status(**status | {"problems": problems})))
        assert lines[0] == "cluster san  partly down" and len(lines) <= 25, "\n".join(lines)
        return {line.split()[0] for line in lines if re.match(r"n\d ", line)}

    assert "n5" in nodes_beside([problem])
    assert nodes_beside([problem, problem | {"hint": "Check " * 20}]) == {"n2", "n3"}


def test_verbose_lists_every_node_and_lun() -> None:
    console = Console()
    console.verbose = True
    lines = list(status_screen(console, NO_FILTER, failed_port()))
    assert lines.count(f"        failed path {PORT}") == 40 and sum(" online  admin " in line for line in lines) == 6


def test_wrapping_ignores_colours_and_keeps_commands_whole(monkeypatch: pytest.MonkeyPatch) -> None:
    line = "  \x1b[31merror\x1b[0m: restore it or run `pathmesh lun accept vm-01`. Then wait"
    monkeypatch.setenv("COLUMNS", "26")
    assert list(wrap_lines(Console(), [line, ""])) == [
        "  \x1b[31merror\x1b[0m: restore it or run",
        "      `pathmesh lun accept vm-01`.",
        "      Then wait",
        "",
    ]
    monkeypatch.delenv("COLUMNS")
    assert list(wrap_lines(Console(), [line * 3])) == [line * 3], "a pipe gets whole lines"


def test_further_rows_start_in_the_given_column(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "20")
    assert list(wrap_lines(Console(), ["label:  one two three four"], indent=8)) == ["label:  one two", "        three four"]


def test_a_duration_stays_on_one_row(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "12")
    assert list(wrap_lines(Console(), ["It fails. (7 s)"], indent=0)) == ["It fails.", "(7 s)"]


def test_the_longest_cells_of_a_table_continue_on_further_rows(monkeypatch: pytest.MonkeyPatch) -> None:
    header, rows = ("ID", "WHAT", "ALL GUESTS"), [("1", "port CT0.FC0 is down", "101, 102, 103"), ("2", "up", "")]
    monkeypatch.setenv("COLUMNS", "30")
    assert Console().wrapped_table(header, rows) == [
        "ID  WHAT          ALL GUESTS",
        "1   port CT0.FC0  101, 102,",
        "    is down       103",
        "2   up",
    ]
    monkeypatch.setenv("COLUMNS", "5")
    assert "CT0.FC0" in Console().wrapped_table(header, rows)[2]
    monkeypatch.delenv("COLUMNS")
    assert len(Console().wrapped_table(header, [[cell * 9 for cell in rows[0]]])) == 2, "a pipe gets whole rows"


def test_a_command_of_the_demo_fits_and_keeps_its_node(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setenv("COLUMNS", "32")
    console = Console()
    console.demo = True
    console.lines(wrap_lines(console, ["Then run `pathmesh doctor` on n2 or `pathmesh status`"], indent=0))
    assert capsys.readouterr().out.splitlines() == ["Then run", "`pathmesh demo on n2 doctor` or", "`pathmesh --demo status`"]


@pytest.mark.parametrize("length", [4, 20, 49, 50, 70])
def test_lun_ls_fits_80_columns(run: Any, fake_agent: Any, length: int) -> None:
    luns = fake_agent.status["luns"]
    fake_agent.document = {
        f"wwid/{lun['wwid']}": {"alias": letter * length, "comment": "long " * 20} for lun, letter in zip(luns, "ab", strict=True)
    }
    text = run("lun", "ls").stdout
    assert max(map(len, text.splitlines())) <= 80
    assert "a" * length in text and "b" * length in text and "degraded, one path left on n2" in text


def test_node_maps_shows_priorities_and_the_active_group() -> None:
    path = {"class": "active", "chk": "ready", "dm": "active"}
    groups = [
        {"group": 1, "active": False, "paths": [path | {"id": "fc:a>b", "dev": "sdb", "priority": 10}]},
        {"group": 2, "active": True, "paths": [path | {"id": "fc:a>c", "dev": "sdc", "priority": 50}]},
    ]
    entry = {"wwid": "36a", "alias": "vm-01", "state": "degraded", "path_groups": groups, "missing_paths": ["fc:a>d"]}
    assert list(maps_screen(Console(), complete(MapListJson, {"node": "n2", "age_seconds": 0.4, "maps": [entry]}))) == [
        "Maps on n2, reported 0.4 s ago",
        "",
        "vm-01  degraded  36a",
        "  GROUP       PRIO  DEVICE  STATE   CHECKER  DM      PATH",
        "  1           10    sdb     active  ready    active  fc:a>b",
        "  2 (active)  50    sdc     active  ready    active  fc:a>c",
        "  lost path fc:a>d",
    ]


@pytest.mark.parametrize("prefix", ["", "write-failed: "])
def test_a_long_word_in_the_last_column_does_not_widen_the_table(prefix: str) -> None:
    file = "/etc/multipath/conf.d/a-file-with-a-long-name-from-the-vendor.conf"
    rows = [["n2", "failed", f"{prefix}{file} exists"], ["n3", "not-applicable", "the node only monitors its host " * 3]]
    lines = Console().wrapped_table(("NODE", "STATE", "DETAILS"), rows)
    assert max(map(len, lines)) <= 80, "\n".join(lines)
    assert " ".join(lines[1:]).split() == " ".join(cell for row in rows for cell in row).split()
