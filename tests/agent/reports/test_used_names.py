"""The warnings of a write about the guests and files that use a name which it changes."""

import json
from pathlib import Path

import pytest

from agent.base.statedir.bootstrap import init_cluster
from agent.cli.terminal.problems import group_problems
from agent.cluster.view.reported_cells import GivenCells
from agent.edits.renames import find_renames
from agent.edits.writer import ExpectedDigests
from agent.reports.used_names import NO_REPORT, OLD_REPORT, findings_for, used_name_warnings
from apply.cells.audit.facts import facts_cell
from apply.cells.audit.names import NameFacts, UsedName
from apply.cells.map_names import MapNameFacts
from scripts.cluster.nodes import wait_for
from store.health.cells import MULTIPATH_MAP, NODE_FACTS, Cell
from tests.agent.features.audit.commands import checks, run
from tests.support.nodes import LiveNode, make_settings

A, B = "3624a93700000000000000000000000a1", "3624a93700000000000000000000000b2"
LOST, GIVEN, UNCHECKED = "used-name-lost", "used-name-given", "used-names-unchecked"


def using(name, map_name="", unknown=""):
    return facts_cell(NameFacts.SUBJECT, NameFacts([UsedName(name, ["VM 150"], map_name)], unknown))


def map_of(wwid, name, state="healthy"):
    return Cell(MULTIPATH_MAP, wwid, state, (), {"alias": name}, {}, 0.0)


def findings(before, changes, nodes, *, later=None, fresh=None, current=None):
    """Return the findings of a write. `nodes` has the cells before the write, and `later` those after it."""
    before, changes = ({f"wwid/{wwid}": options for wwid, options in luns.items()} for luns in (before, changes))
    renames = find_renames(before, changes, GivenCells(nodes))
    return findings_for(renames, GivenCells(later or nodes), fresh or nodes, current or nodes)


def codes(*arguments, **options):
    return [(finding.code, finding.key.removeprefix("wwid/")) for finding in findings(*arguments, **options)]


@pytest.mark.parametrize(
    ("old", "new", "name"),
    [
        ({"alias": "files"}, {"alias": "other"}, "files"),
        ({"alias": "files"}, {}, "files"),
        ({"alias": "files"}, None, "files"),
        ({"alias": "files"}, {"alias": "files", "disable": "1"}, "files"),
        ({}, {"alias": "files"}, A),
    ],
)
def test_a_lost_name_lists_its_users_with_their_nodes(old, new, name):
    [finding] = findings({A: old}, {A: new}, {"n1": [using(name, name)], "n2": [using("x")], "n3": [using(name)]})
    assert finding.code == LOST and finding.message.endswith("VM 150 on n1, n3")


@pytest.mark.parametrize(
    ("alias", "name", "map_name", "listed"),
    [
        ("files", "files-part1", "", True),
        ("files", "files1", "", True),
        ("vm1", "vm1p2", "", True),
        ("files", "files_1", "files", True),
        ("vm1", "vm10", "", False),
        ("files", "files1", "files1", False),
        ("files", "files-old", "", False),
    ],
)
def test_partitions_count_and_similar_names_do_not(alias, name, map_name, listed):
    assert bool(codes({A: {"alias": alias}}, {A: {"alias": "new"}}, {"n1": [using(name, map_name)]})) == listed


def test_a_used_name_that_another_lun_gets_is_reported():
    files, other = {"alias": "files"}, {"alias": "other"}
    assert codes({}, {B: files}, {"n1": [using("files-part1"), map_of(B, "files", "missing")]}) == [(GIVEN, B)]
    swapped = codes({A: files, B: other}, {A: other, B: files}, {"n1": [using("files", "files"), map_of(A, "files")]})
    assert swapped == [(LOST, A), (GIVEN, B)]


def test_a_node_that_has_already_applied_the_write_hides_nothing():
    before, later = [map_of(B, "other")], [map_of(B, "files"), using("files", "files")]
    assert codes({B: {"alias": "other"}}, {B: {"alias": "files"}}, {"n1": before}, later={"n1": later}) == [(GIVEN, B)]


def test_a_take_over_reports_only_the_nodes_on_which_the_name_changes():
    nodes = {"n1": [map_of(A, "files"), using("files", "files")], "n2": [map_of(A, "mpatha"), using("mpatha", "mpatha")]}
    nodes["n3"] = [map_of(A, "mpathb"), using("mpatha", "mpatha")]
    [finding] = findings({}, {A: {"alias": "files"}}, nodes)
    assert finding.code == LOST and finding.message.endswith("VM 150 on n2")


def test_a_monitoring_node_keeps_its_own_alias_and_has_no_apply_to_fail():
    own_files = facts_cell(MapNameFacts.SUBJECT, MapNameFacts(local_aliases={A: "files"}, generated={B: "/etc/multipath.conf, line 2"}))
    monitoring = Cell(NODE_FACTS, "node", "healthy", (), {"mode": "monitor"})
    cells = GivenCells({"n1": [monitoring, own_files, map_of(A, "files")], "n2": [own_files, map_of(A, "files")]})
    renames = find_renames({}, {f"wwid/{A}": {}, f"wwid/{B}": {}}, cells).with_local_names(cells)
    with_alias, with_generated_name = renames.changes
    assert renames.leaves_all_names(with_alias)
    assert [node for node in ("n1", "n2") if renames.fails_on(with_generated_name, node)] == ["n2"]


def test_a_write_that_changes_no_name_reports_nothing():
    nodes = {"n1": [using("files", "files"), using(B)], "older": []}
    assert codes({A: {"alias": "files"}}, {A: {"alias": "files", "comment": "x"}, B: {}}, nodes) == []


def test_nodes_without_a_complete_and_current_report_are_not_checked():
    nodes = {name: [using("files")] for name in ("good", "away", "late")} | {"older": [], "partial": [using("x", unknown="no pmxcfs")]}
    fresh = nodes.keys() - {"away"}
    lost, note = findings({A: {"alias": "files"}}, {A: {}}, nodes, fresh=fresh, current=fresh - {"late"})
    assert lost.message.endswith("on away, good, late")
    assert note.code == UNCHECKED and "good" not in note.message
    for text in (f"away ({NO_REPORT})", f"late ({OLD_REPORT})", "older (the node does not report", "partial (no pmxcfs)"):
        assert text in note.message


@pytest.mark.parametrize("code", [LOST, GIVEN])
def test_the_command_line_shows_the_users_of_every_lun(code):
    problems = [{"severity": "warning", "code": code, "key": f"wwid/{wwid}", "message": wwid} for wwid in (A, B)]
    assert group_problems(problems, verbose=False) == problems


@pytest.mark.anyio
@pytest.mark.parametrize(("facts", "asks"), [(None, True), (NameFacts(), False)])
async def test_a_new_lun_waits_only_for_a_node_that_has_just_started(memory_cluster, monkeypatch, facts, asks):
    node = memory_cluster("n1")["n1"]
    node.runner.observe([facts_cell(NameFacts.SUBJECT, facts)])

    async def poll(*_):
        node.runner.observe([using("files")])
        return {"n1"}

    monkeypatch.setattr("agent.reports.used_names.refresh_names", poll)
    result = await node.writer.change({f"wwid/{A}": {"alias": "files"}}, ExpectedDigests())
    assert [warning["code"] for warning in await used_name_warnings(node, result)] == ([GIVEN] if asks else [])


@pytest.mark.slow
def test_every_command_finds_a_guest_that_was_just_defined(tmp_path, monkeypatch):
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")

    def warnings(*words):
        result = json.loads(run(settings, *words, "--json"))
        listed = [warning for warning in result["warnings"] if warning["code"].startswith("used-name")]
        assert all("VM 150" in warning["message"] or warning["code"] == UNCHECKED for warning in listed)
        return [warning["code"] for warning in listed], result["edit"]

    with LiveNode(settings, luns=(A, B)) as node:
        assert warnings("lun", "add", A, "--alias", "files")[0] == []
        wait_for("the apply", node.applied)
        guests = settings.proxmox_dir / "nodes/n1/qemu-server"
        guests.mkdir(parents=True)
        (settings.proxmox_dir / "local").symlink_to(Path("nodes/n1"))
        (guests / "150.conf").write_text("scsi1: /dev/mapper/files,size=32G\n")

        for options in (["--dry-run"], []):
            assert "VM 150" in run(settings, "lun", "set", "files", "alias=old", *options, status=1)
        assert checks(settings, status=1)["name-without-map"]["status"] == "passed"
        (guests / "150.conf").unlink()
        listed, edit = warnings("lun", "set", "files", "alias=old")
        assert listed == []
        wait_for("the apply", node.applied)
        (guests / "150.conf").write_text("scsi1: /dev/mapper/files,size=32G\n")
        assert "VM 150" in str(checks(settings, status=1)["name-without-map"]["warnings"])
        assert "name-without-map" not in str(node.get("/v1/status"))

        file = tmp_path / "new.cfg"
        file.write_text(f"wwid: {B}\n\talias files\n")
        assert warnings("config", "import", file, "--dry-run")[0] == [GIVEN]
        assert warnings("config", "revert", edit, "--dry-run")[0] == [GIVEN]
        monkeypatch.setattr("agent.host.new_polls.answers_to", lambda *_: {})
        assert warnings("lun", "set", "old", "alias=files", "--dry-run")[0] == [GIVEN, UNCHECKED]
        assert warnings("lun", "add", B, "--alias", "files")[0] == [GIVEN]
