"""`lun show` and `guest show` give each step once, and their short form hides no problem."""

import pytest

from agent.cli.commands.guest import _guest_lines
from agent.cli.errors import ApiError
from agent.cli.screens.disk_problems import fitted_path_lines
from agent.cli.screens.lun import show_lun
from agent.cli.screens.nvme import nvme_status_lines
from agent.cli.screens.state_labels import StateLabels
from agent.cli.screens.subsystem import show_subsystem
from agent.cli.terminal.console import Console
from agent.responses.status import LunDetailsJson, SubsystemDetailsJson
from tests.support.responses import complete

NQN, STEP = "nqn.a", "Restore the link"
FINDINGS = [{"code": code, "severity": "error", "ids": [], "message": "down", "hint": STEP} for code in ("all-paths-failed", "io-hangs")]
UNLISTED = {"code": "merged-luns", "severity": "error", "message": "two disks", "hint": "Stop the guests"}
PROBLEM = {"id": "0000000a", "severity": "error", "message": "Port A is down.", "hint": STEP, "ids": ["3600a", NQN]}
PROBLEM |= {"since": "2027-01-01T00:00:00Z", "since_before": False}
ELSEWHERE = PROBLEM | {"id": "0000000b", "message": "Another LUN is down.", "ids": ["3600b"]}


def console_with(*problems, verbose=False, status=200):
    def get(path):
        if status != 200:
            raise ApiError(status, "refused", code="not-found", problems=[])
        return {"problems": problems} if path == "/v1/problems" else {"symptoms": FINDINGS, "hint": "The step for the details"}

    console = Console()
    console.get, console.verbose = get, verbose
    return console


def node(state, controller):
    cell = {"state": state, "reasons": [], "flags": [], "missing_paths": [], "age_seconds": 1, "paths": {"usable": 0}}
    return cell | {"controllers": [{"id": "nvme:a", "state": controller}], "namespace_count": 0, "lost_namespace_count": 0}


def namespace(nsid, state, **on_nodes):
    cells = {name: {"state": of_node, "paths": {}} for name, of_node in on_nodes.items()}
    return {"nsid": nsid, "wwid": f"eui.{nsid}", "size_bytes": None, "state": state, "nodes": cells}


def subsystem(findings=FINDINGS):
    nodes = {"n1": node("failed", "connecting"), "n2": node("failed", "connecting"), "n3": node("failed", "live")}
    nodes["n4"] = node("unknown", "live")
    namespaces = [namespace(1, "healthy", n1="healthy"), namespace(2, "failed", n1="failed"), namespace(3, "failed", n1="failed")]
    namespaces += [namespace(4, "failed", n2="failed"), namespace(5, "partial", n2="failed")]
    return complete(SubsystemDetailsJson, {"nqn": NQN, "state": "failed", "nodes": nodes, "namespaces": namespaces, "findings": findings})


def lun(findings=FINDINGS):
    cells = {"n1": {"state": "degraded", "failed_paths": ["fc:a"]}, "n2": {"state": "failed", "missing_paths": ["fc:b"]}}
    cells["n1"]["flags"] = ["single-failure-domain"]
    return complete(LunDetailsJson, {"wwid": "3600a", "state": "partial", "nodes": cells, "findings": findings})


@pytest.fixture(params=["map", "subsystem"])
def show(request, capsys):
    def run(console, findings=FINDINGS, **fields):
        if request.param == "map":
            show_lun(console, "3600a", None, lun(findings) | fields)
        else:
            show_subsystem(console, subsystem(findings) | fields, NQN)
        return capsys.readouterr().out

    return run


def test_a_disk_has_its_own_problems_with_one_step_each(show):
    text = show(console_with(ELSEWHERE, PROBLEM))
    assert text.count(STEP) == 1 and PROBLEM["message"] in text and ELSEWHERE["message"] not in text and "io-hangs" not in text


def test_a_finding_of_no_listed_problem_is_not_hidden(show):
    text = show(console_with(PROBLEM), [*FINDINGS, UNLISTED])
    assert UNLISTED["message"] in text and UNLISTED["hint"] in text


def test_a_problem_hides_neither_the_guests_nor_a_node_that_lacks_the_disk(show):
    guests = {"running": [{"type": "vm", "id": 101, "name": None}], "omitted": 0, "complete": True}
    absence = {"node": "n9", "wwids": ["3600a"], "message": "it is not mapped", "hint": ""}
    text = show(console_with(PROBLEM), affects=[{"node": "n1", "storages": [], "guests": guests}], not_visible=[absence])
    assert "VM 101 on n1" in text and "n9: it is not mapped" in text


def test_verbose_keeps_every_symptom_with_its_step(show):
    text = show(console_with(PROBLEM, verbose=True))
    assert text.count(STEP) == 2 and "io-hangs" in text


def test_the_findings_stand_in_for_the_problems_that_have_just_ended_but_a_failure_is_an_error(show):
    text = show(console_with(status=404), [*FINDINGS, UNLISTED])
    assert STEP in text and UNLISTED["hint"] in text and "io-hangs" in text
    with pytest.raises(ApiError):
        show(console_with(status=503))


def test_a_map_keeps_its_flags_and_the_nodes_without_it_and_lists_the_worst_paths_first(capsys):
    no_map = {"nodes": ["n9"], "wwid": "3600a", "message": "it is blacklisted", "hint": "", "general_hint": ""}
    show_lun(console_with(PROBLEM), "3600a", None, lun() | {"no_map": [no_map]})
    text = capsys.readouterr().out
    assert "n9: it is blacklisted" in text
    assert "lost path on n2: fc:b\nfailed path on n1: fc:a\n" in text and "! on n1: single-failure-domain" in text


@pytest.mark.parametrize("verbose", [False, True])
def test_the_paths_of_a_silent_node_are_marked_as_old(capsys, verbose):
    health = lun()
    health["nodes"]["n1"] |= {"state": "unknown", "last": {"state": "degraded"}}
    show_lun(console_with(PROBLEM, verbose=verbose), "3600a", None, health)
    text = capsys.readouterr().out
    assert "failed path on n1 (last known): fc:a" in text and "lost path on n2: fc:b" in text


def test_the_paths_that_do_not_fit_are_counted():
    paths = {"n1": ["a", "b"], "n2": ["c"], "n3": ["d", "e"]}
    assert fitted_path_lines(Console(), paths, 3) == ["n1: a, b", "n2: c", "n3: d, e"]
    assert fitted_path_lines(Console(), paths, 2) == ["n1: a, b", "3 more paths with problems: add -v to list all"]
    assert fitted_path_lines(Console(), paths, -1) == ["5 paths with problems: add -v to list all"]


def test_a_subsystem_shows_the_requested_namespace_and_the_controllers_that_are_known_to_be_down(capsys):
    show_subsystem(console_with(PROBLEM), subsystem(), "/dev/disk/by-id/nvme-eui.3")
    text = capsys.readouterr().out
    assert "eui.3" in text and "eui.4" not in text
    assert [row for row in text.splitlines() if "nvme:a" in row] == ["connecting on n1: nvme:a", "connecting on n2: nvme:a"]


def status_rows(console):
    return [" ".join(row.split()) for row in nvme_status_lines(console, [subsystem()], 4, StateLabels([]))][3:]


def test_the_status_folds_only_nodes_and_namespaces_in_the_same_state():
    assert status_rows(Console()) == [
        "n1, n2: failed, 0/1 controllers live ()",
        "n3: failed, 1/1 controllers live ()",
        "n4: unknown, ?/1 controllers live ()",
        "failed namespaces 2, 3 failed on n1",
        "failed namespace 4 eui.4 - failed on n2",
        "partial namespace 5 eui.5 - failed on n2",
        "healthy namespace 1 eui.1 - on n1",
    ]
    assert len(status_rows(console_with(verbose=True))) == 4 + 5


def test_the_namespaces_that_do_not_fit_are_counted(monkeypatch):
    monkeypatch.setattr("agent.cli.screens.nvme.NAMESPACES_SHOWN", 1)
    assert status_rows(Console())[3:] == ["failed namespaces 2, 3 failed on n1", "and 3 more: run `pathmesh status -v` to list all"]


@pytest.mark.parametrize(("problems", "verbose", "steps"), [([PROBLEM], False, 1), ([], False, 2), ([PROBLEM], True, 2)])
def test_a_guest_has_its_problems_or_else_its_findings(problems, verbose, steps):
    guest = {"type": "vm", "id": 101, "name": "", "node": "n1", "current": True, "state": "failed", "disks": [], "volumes": []}
    guest |= {"problems": problems, "findings": FINDINGS, "targets": []}
    text = "\n".join(_guest_lines(console_with(verbose=verbose), guest))
    shows_problems = bool(problems) and not verbose
    assert (text.count(STEP), PROBLEM["id"] in text, "io-hangs" in text) == (steps, shows_problems, not shows_problems)


@pytest.mark.parametrize(("columns", "has_redundancy"), [(100, False), (120, True)])
def test_the_table_of_nodes_fits_the_terminal(capsys, monkeypatch, columns, has_redundancy):
    monkeypatch.setenv("COLUMNS", str(columns))
    cell = {"state": "degraded", "redundancy": "single", "paths": {"usable": 1, "expected": 4}, "queueing": "retry", "age_seconds": 1}
    cell["reasons"] = ["path-failed", "path-lost", "single-path"]
    show_lun(
        console_with(PROBLEM), "3600a", None, complete(LunDetailsJson, {"state": "degraded", "nodes": {"n3": cell}, "findings": FINDINGS})
    )
    text = capsys.readouterr().out
    assert max(map(len, text.splitlines())) <= columns and "path-failed, path-lost, single-path" in text and "one path left" in text
    assert ("REDUNDANCY" in text) == has_redundancy


def test_the_nodes_of_a_namespace_are_folded_if_their_table_does_not_fit(capsys):
    lost = namespace(2, "failed", n1="missing", n2="missing", n3="missing", n4="unknown")
    problems = [PROBLEM | {"id": f"0000000{number}"} for number in range(5)]
    screens = []
    for count in (1, 5):
        show_subsystem(console_with(*problems[:count]), subsystem() | {"namespaces": [lost]}, lost["wwid"])
        screens.append(capsys.readouterr().out.splitlines())
    roomy, crowded = screens
    assert any(line.startswith("NODE  NAMESPACE") for line in roomy) and len(crowded) <= 25
    assert {"namespace 2 is missing on n1, n2, n3", "namespace 2 is unknown on n4"} <= set(crowded)
