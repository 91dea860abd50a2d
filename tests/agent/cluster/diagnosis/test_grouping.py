"""Grouping of findings: a message is true of every LUN and node that it names, and like problems are reported once."""

from itertools import product

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.cluster.diagnosis.grouping import group_findings, with_path_labels
from scripts.reference.situations import lun_cell
from store.codes.finding import Subject, finding
from store.codes.maps import PATH_FAILED, REPORTER_OFFLINE, REPORTER_UNHEARD, SINGLE_PATH
from store.codes.storages import STORAGES_NOT_LOOKED_AT


def failed(wwid, *nodes):
    return finding(PATH_FAILED, about=Subject.LUN, ids=[wwid], nodes=nodes)


@given(st.sets(st.tuples(st.sampled_from("abcde"), st.sampled_from(["n1", "n2", "n3"]))))
def test_the_groups_contain_exactly_the_affected_pairs(pairs):
    grouped = group_findings([failed(wwid, node) for wwid, node in sorted(pairs)], str)
    assert sorted(pair for each in grouped for pair in product(each.ids, each.nodes)) == sorted(pairs)
    assert len(grouped) <= min(len({wwid for wwid, _ in pairs}), len({node for _, node in pairs}))


@pytest.mark.parametrize(
    ("code", "singular", "plural"),
    [
        (REPORTER_OFFLINE, "the node is offline", "the nodes are offline"),
        (REPORTER_UNHEARD, "the node has not reported yet", "the nodes have not reported yet"),
        (
            STORAGES_NOT_LOOKED_AT,
            "the node could not check its storage devices recently",
            "each node could not check its storage devices recently",
        ),
        (REPORTER_OFFLINE, "the node's report is too large", "the node's report is too large"),
    ],
)
def test_a_message_about_several_nodes_has_the_plural(code, singular, plural):
    findings = [finding(code, singular, nodes=[node]) for node in ("n2", "n3")]
    (one,) = group_findings(findings[:1], str)
    (both,) = group_findings(findings, str)
    assert (one.message, both.message, both.ungrouped_message) == (f"n2: {singular}", f"n2, n3: {plural}", singular)


def test_an_unrelated_fault_does_not_disappear_in_a_large_one():
    grouped = group_findings([*(failed(wwid, "n1") for wwid in "abcd"), failed("e", "n1", "n2")], str)
    assert [each.message.partition(":")[0] for each in grouped] == ["a, b, c and 2 more on n1", "e on n2"]


def test_dead_maps_are_one_finding_whose_command_is_for_the_first(diagnose_row):
    dead = [lun_cell("failed", "all-paths-failed", alias=f"mpath{number}", flags=["io-hangs"], health="failed") for number in range(30)]
    rows = [diagnose_row({"n1": msgspec.structs.replace(cell, id=f"36{number:02}")}) for number, cell in enumerate(dead)]
    [hangs] = [each for each in group_findings((each for row in rows for each in row.findings), str) if each.code == "io-hangs"]
    assert len(hangs.ids) == 30
    assert "`multipathd disablequeueing map mpath0` on n1" in hangs.instructions()
    assert hangs.instructions().endswith("Do the same for the other LUNs")


def test_a_command_uses_the_name_that_the_map_has_on_its_node(diagnose_row):
    row = diagnose_row(
        {name: lun_cell("degraded", "map-not-resized", alias=f"mpath-{name}") for name in ("n1", "n2")}, expected=("n1", "n2")
    )
    [both] = group_findings(row.findings, str)
    task = f"Run `pathmesh lun resize {both.ids[0]}`. By hand: "
    assert both.instructions() == task + "run `multipathd resize map mpath-n1` on n1. On n2, use `multipathd resize map mpath-n2` instead"
    assert both._replace(nodes=("n2",)).instructions() == task + "run `multipathd resize map mpath-n2` on n2"


def test_no_node_is_told_to_repeat_a_command_with_the_names_of_another(diagnose_row):
    cells = {f"n{number:02}": lun_cell("degraded", "map-not-resized", alias=f"map{number // 2}") for number in range(20)}
    [all_nodes] = group_findings(diagnose_row(cells, expected=tuple(cells)).findings, str)
    hint = all_nodes.instructions()
    assert "`multipathd resize map map0` on n00, n01. On n02, n03, use `multipathd resize map map1` instead" in hint
    assert "map8" in hint and "map9" not in hint and "`pathmesh node maps`" in hint and "the same" not in hint


def test_each_node_gets_its_own_path_device(diagnose_row):
    cells = {node: lun_cell("degraded", "path-left-out", left_out=[device]) for node, device in (("n1", "sdc"), ("n2", "sdf"))}
    [both] = group_findings(diagnose_row(cells, expected=("n1", "n2")).findings, str)
    on_n1, on_n2 = both.instructions().split(". On n2, use ")
    assert "add path sdc` on n1" in on_n1 and "/dev/sdf " in on_n2 and "add path sdf`" in on_n2 and "sdc" not in on_n2


def test_a_command_does_not_use_the_last_known_name_of_a_map(diagnose_row):
    row = diagnose_row({"n1": lun_cell("unknown", "daemon-down", alias="mpatha", flags=["lun-shrunk"])})
    [shrunk] = [each for each in group_findings(row.findings, str) if each.code == "lun-shrunk"]
    assert f"`multipathd resize map {row.id}`" in shrunk.instructions()


def test_a_command_that_is_the_same_on_all_nodes_names_them_once(diagnose_row):
    row = diagnose_row({name: lun_cell("degraded", "map-not-resized", alias="pool") for name in ("n1", "n2")}, expected=("n1", "n2"))
    [both] = group_findings(row.findings, str)
    assert both.instructions().endswith("run `multipathd resize map pool` on n1, n2")


def test_hints_keep_their_arguments_while_a_map_recovers(diagnose_row):
    row = diagnose_row({"n1": lun_cell("degraded", "path-left-out", "non-optimized-group", "path-lost", "recovering")}, expected=("n1",))
    assert [each.code for each in row.findings] == ["path-lost"]


def test_a_command_that_applies_to_all_nodes_is_not_to_be_repeated(diagnose_row):
    row = diagnose_row({name: lun_cell("degraded", "single-path") for name in ("n1", "n2")}, expected=("n1", "n2"))
    [both] = group_findings(row.findings, str)
    assert both.instructions().endswith("min-paths=1`")


def test_a_grouped_finding_keeps_its_message_without_the_names():
    [grouped] = group_findings([finding(PATH_FAILED, "sdc: timeout", nodes=[node]) for node in ("n1", "n2")], str)
    assert (grouped.message, grouped.ungrouped_message) == ("n1, n2: sdc: timeout", "sdc: timeout")


def test_a_command_names_the_lun_by_its_configured_alias():
    findings = [finding(SINGLE_PATH, about=Subject.LUN, ids=[wwid], nodes=["n1"]) for wwid in ("36a", "36b")]
    [both] = group_findings(findings, str, {"36a": "mail"})
    assert both.instructions() == (
        "Restore the other paths. If a LUN has one path by design, run `pathmesh lun set mail min-paths=1`. Do the same for the other LUNs"
    )
    [unnamed] = group_findings(findings, lambda _: "mpatha", {"36b": "wiki"})
    assert "`pathmesh lun set 36a min-paths=1`" in unnamed.instructions()


def test_labels_replace_only_the_parameter_with_the_paths():
    item = failed("a", "n1")._replace(message="{p1} is odd").reworded("{message}: {paths}", paths="p1")
    (grouped,) = with_path_labels(group_findings([item], str), lambda paths: paths.replace("p1", "hba0"))
    assert (grouped.message, grouped.parameters) == ("a on n1: {p1} is odd: hba0", (("paths", "p1"),))


@pytest.mark.parametrize(
    ("luns", "nodes", "parts"),
    [
        ("ab", ["n1"], ("a, b", "n1", "a")),
        ("", ["n1", "n2"], ("n1, n2", "", "n1")),
        ("", ["n1", "n2", "n3", "n4"], ("all 4 nodes", "", "")),
    ],
)
def test_a_grouped_message_keeps_its_parts(luns, nodes, parts):
    (grouped,) = group_findings([failed("a", *nodes)._replace(ids=tuple(luns))], str, node_count=4)
    assert (grouped.sentence.names, grouped.sentence.nodes, grouped.sentence.first_name) == parts
    assert grouped.message == grouped.sentence.text


def test_a_result_of_the_validation_keeps_its_position_beside_a_count_of_paths():
    item = failed("a", "n1").reworded("{paths} paths", paths=2)._replace(key="overrides", message="line 3: 2 paths")
    assert with_path_labels([item], str) == [item]
