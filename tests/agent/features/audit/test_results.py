"""Folding, acceptances, and the rule that missing facts never pass."""

import json
from dataclasses import replace
from pathlib import Path

import msgspec
import pytest

from agent.cluster.san.caveats import caveat
from agent.features.audit.acceptances.covers import Acceptances, Place, acceptance_value
from agent.features.audit.checks.core.objects import HOSTS
from agent.features.audit.checks.core.results import run_check
from agent.features.audit.checks.table import CHECKS
from agent.features.audit.model.check import Check, Warn
from agent.features.audit.report.cluster import _add_san_findings
from agent.features.audit.report.document import report_json, status_of
from apply.cells.audit.facts import facts_cell, read_facts
from apply.cells.audit.files import FileFacts
from scripts.golden.host.audit import FILE_FACTS, WARNING
from store.codes.audit.files import HOST_PROBLEM, SETTING_MISSES_LUN
from store.codes.entry import Effect
from store.codes.table import CONDITIONS
from store.health.cells import AUDIT_FACTS, Cell
from tests.agent.features.audit.evidence import evidence_of

CHECK = Check(HOST_PROBLEM, "", "", lambda _: (), HOSTS, Effect.NONE, Effect.NONE, needs=(FileFacts,))


def outcome(*results, stored=None):
    return run_check(CHECK._replace(run=lambda _: results), evidence_of(n1=[FileFacts()]), Acceptances(stored or {}))


def accepting(*warnings):
    return {
        f"san/accepted/{item.id}": acceptance_value(CHECK.code, item.warning, item.places, "why") for item in outcome(*warnings).warnings
    }


def test_each_check_has_its_own_code():
    assert len({check.code for check in CHECKS} & CONDITIONS.keys()) == len(CHECKS)


@pytest.mark.parametrize("cure", ["`sed -i x`", "`umount x`", "`ping x`", "`e2fsck x` <place:on this node>"])
def test_a_cure_names_the_node_that_must_run_it(cure):
    result = outcome(Warn("n1", "x", cure))._replace(check=CHECK._replace(code=SETTING_MISSES_LUN))  # host problems bring complete hints
    report = report_json([result], evidence_of(n1=[]), cluster="san", refreshed=True)
    assert report["checks"][0]["warnings"][0]["cure"].endswith("x` (on n1)")


def test_a_lun_without_a_map_needs_a_map_before_more_paths():
    result = outcome()
    item = {"id": "1", "nodes": ["n1"], "luns": ["a"], "accepted": None, "severity": "warning", "hint": "Add paths"}
    findings = [item | {"message": "x", "code": "single-point-of-failure", "without_map": without_map} for without_map in (False, True)]
    _add_san_findings(result, {"findings": findings, "not_checked": []})
    assert ["multipath map" in item.warning.cure for item in result.warnings] == [False, True]


def test_equal_warnings_are_folded_without_mixing_their_luns():
    [folded] = outcome(Warn("n1", "x", luns="ab"), Warn("n2", "x", luns="ba"), Warn("n3", "x", luns="c")).warnings
    assert folded.places == [Place(("n1", "n2"), ("a", "b")), Place(("n3",), ("c",))]


def test_an_acceptance_covers_only_the_nodes_and_luns_that_were_shown():
    stored = accepting(Warn("n1", "x", luns="a"), Warn("n2", "x", luns="b"))
    assert status_of(outcome(Warn("n2", "x", luns="b"), stored=stored)) == "accepted"
    new, accepted = outcome(Warn("n1", "x", luns="ab"), Warn("n3", "x", luns="a"), stored=stored).warnings
    assert (new.acceptance, new.places) == (None, [Place(("n1",), ("b",)), Place(("n3",), ("a",))])
    assert accepted.acceptance.reason == "why" and accepted.id != new.id


def test_an_accepted_weakness_of_an_interface_covers_new_luns_until_it_breaks():
    warning = Warn("n1", "x", luns="a", key="eth0")
    for change, status in (({"luns": "ab"}, "accepted"), ({"key": "eth1"}, "warning"), ({"broken": True}, "warning")):
        assert status_of(outcome(warning._replace(**change), stored=accepting(warning))) == status


@pytest.mark.parametrize(
    "cells",
    [
        [],
        [facts_cell("files", FileFacts(), "out of date")],
        [Cell(AUDIT_FACTS, "files", "healthy", ("truncated",))],
        [Cell(AUDIT_FACTS, "files", "healthy", (), {"facts": {"errors": [5]}})],
    ],
)
def test_a_node_without_valid_facts_is_not_checked(cells):
    result = run_check(CHECK, evidence_of(n1=[FileFacts()], n2=cells), Acceptances({}))
    assert status_of(result) == "not-checked" and list(result.not_checked.values()) == [[Place(("n2",), ())]]


def test_no_check_passes_with_an_unreachable_or_a_silent_node():
    for evidence in (replace(evidence_of(n1=[FileFacts()]), skipped={"n2": caveat("test", "unreachable", "Start it")}), evidence_of(n1=[])):
        assert [check.code for check in CHECKS if status_of(run_check(check, evidence, Acceptances({}))) != "not-checked"] == []


def test_a_check_that_raises_is_not_checked():
    assert status_of(run_check(CHECK._replace(run=lambda _: 1 / 0), evidence_of(n1=[FileFacts()]), Acceptances({}))) == "not-checked"


def test_the_golden_files_are_read():
    golden = Path(__file__).parents[3] / "data/golden/audit_files-1"
    assert read_facts(msgspec.msgpack.decode((golden / "files.cell").read_bytes(), type=Cell), FileFacts) == (FILE_FACTS, "")
    assert status_of(outcome(WARNING, stored=json.loads((golden / "accepted.json").read_text()))) == "accepted"


@pytest.mark.parametrize(("node_count", "expected"), [(7, "all 7 nodes"), (8, "n1, n2, n3, n4, n5, n6 and 1 more")])
def test_a_warning_says_when_it_applies_to_all_nodes(node_count, expected):
    names = [f"n{number + 1}" for number in range(node_count)]
    result = outcome(*(Warn(name, "x") for name in names[:7]))
    report = report_json([result], evidence_of(**{name: [] for name in names}), cluster="san", refreshed=True)
    assert report["checks"][0]["warnings"][0]["where"] == expected
