"""The two answers, the outage time, and the lines that show them."""

import json
import re
from dataclasses import replace

import pytest

from agent.cli.commands.audit import outline
from agent.cli.commands.audit.page import report_page
from agent.features.audit.acceptances.covers import Acceptances
from agent.features.audit.checks.core.results import NEEDS_CLUSTER, run_check
from agent.features.audit.model.check import NotChecked, Warn
from agent.features.audit.report.answers import blocks_reboot
from apply.cells.audit.boot import UNLIMITED, BootLunFacts, LunGroup
from apply.cells.audit.facts import facts_cell
from apply.cells.audit.failover import FailoverFacts, FailoverGroup, PathTimeouts
from store.codes.entry import Effect
from store.health.cells import NODE_FACTS, Cell
from tests.agent.api.schema_check import SchemaCheck
from tests.agent.cluster.problems.site import running_site
from tests.agent.features.audit.evidence import evidence_of
from tests.agent.features.audit.path_counts import FC, NVME, POD, A, disk, lun, namespace
from tests.agent.features.audit.path_counts import host as with_disks
from tests.agent.features.audit.reports import BY_CODE, DOUBT, GAP, SOUND, WARNING, giving, host, report_of, screen

B = "3600b"
FOUR = [f"fc:0x2100000e1e00010{own}>0x207000c0ff3a000{port}" for own, port in ((1, 1), (1, 3), (2, 2), (2, 4))]
ONE_BY_DESIGN = {"expected": 1, "expected_source": "configured"}
UNKNOWN_WAIT = "it is unknown how long I/O waits without a path"


def answers(report):
    return " ".join(report["answers"][question]["answer"] for question in ("failover", "reboot"))


@pytest.mark.parametrize(
    ("code", "result", "before", "accepted"),
    [
        ("initramfs-not-ready", WARNING._replace(reboot=Effect.DOUBTS), "yes cannot-tell", "yes yes"),
        ("initramfs-not-ready", WARNING, "yes no", "yes yes"),
        ("slow-failover", WARNING, "no yes", "no yes"),
        ("slow-failover", GAP, "cannot-tell yes", "cannot-tell yes"),
        ("single-point-of-failure", WARNING, "no yes", "no yes"),
        ("large-frames-lost", WARNING, "cannot-tell yes", "yes yes"),
        ("large-frames-lost", WARNING._replace(failover=Effect.REFUTES), "no yes", "no yes"),
        ("session-not-persistent", WARNING, "yes no", "yes yes"),
        ("session-not-persistent", GAP, "yes cannot-tell", "yes cannot-tell"),
        ("layer-not-persistent", DOUBT, "yes cannot-tell", "yes yes"),
        ("mount-missing-after-boot", WARNING, "yes no", "yes yes"),
        ("running-on-copy", WARNING, "yes cannot-tell", "yes yes"),
        ("host-problem", WARNING._replace(failover=Effect.NONE, reboot=Effect.NONE), "yes yes", "yes yes"),
        ("node-without-agent", Warn("pve9", "x"), "cannot-tell cannot-tell", "yes yes"),
        ("node-without-agent", NotChecked("pve9", "x"), "cannot-tell cannot-tell", "cannot-tell cannot-tell"),
    ],
)
def test_what_a_result_and_its_acceptance_mean(code, result, before, accepted):
    assert answers(report_of(giving(code, result))) == before
    report = report_of(giving(code, result), accept=True)
    assert answers(report) == accepted
    assert "Passed" not in screen(report) and "Passed." not in report_page(report)
    if before != accepted and result.node == "n1":
        assert "yes on n1 (apart from accepted findings)" in screen(report)


@pytest.mark.parametrize("accept", [False, True])
@pytest.mark.parametrize("result", [WARNING, GAP, DOUBT], ids=["warning", "gap", "doubt"])
@pytest.mark.parametrize("code", BY_CODE)
def test_the_answer_for_a_reboot_agrees_with_strict(code, result, accept):
    report = report_of(giving(code, result), accept=accept, strict_node="n1")
    passes = not report["summary"]["warning"] and not outline.blocking_checks(report)
    is_yes = report["answers"]["reboot"]["answer"] == "yes"
    assert is_yes == passes if BY_CODE[code].reboot is Effect.NEEDED else is_yes >= passes


def test_each_node_has_its_own_answer_and_the_worst_is_first():
    checks = giving("slow-failover", Warn("n2", "x")), giving("vg-hidden")
    report = report_of(*checks, skipped={"n3": "the node is in maintenance"}, n1=SOUND, n2=SOUND, empty=host())
    assert [(item["answer"], item["nodes"]) for item in report["answers"].values()] == [("no", ["n2"]), ("cannot-tell", ["n3"])]
    failover, reboot, *_ = screen(report).splitlines()
    assert failover.startswith("Failover: no on n2; cannot tell on n3; yes on n1. Reason for the doubt: the node is in maintenance.")
    assert reboot == "Reboot: cannot tell on n3; yes on n1, n2. The doubt has the same reason."
    assert failover.partition(".")[0] in report_page(report).partition("<h2>")[0]


def test_a_node_whose_facts_are_late_gets_no_yes():
    assert answers(report_of(skipped={"n1": "late"})) == "cannot-tell cannot-tell"


def test_a_node_without_facts_gets_no_yes():
    assert answers(report_of(*BY_CODE.values())) == "cannot-tell cannot-tell"


@pytest.mark.parametrize("daemon", ["running", "not-installed"])
def test_a_host_without_luns_gets_no_yes(daemon):
    report = report_of(giving("slow-failover"), giving("vg-hidden"), n1=host(daemon=daemon))
    assert answers(report) == "cannot-tell cannot-tell" and report["answers"]["reboot"]["nodes"] == ["n1"]
    assert screen(report).splitlines()[1] == "Reboot: cannot tell on n1, because no LUN was found."
    assert answers(report_of(giving("slow-failover"), n1=host(daemon=daemon), n2=SOUND)) == "yes yes"


def test_a_host_that_may_hide_its_luns_prevents_a_yes():
    assert report_of(giving("slow-failover"), n1=host(daemon="down"), n2=SOUND)["answers"]["failover"]["nodes"] == ["n1"]


@pytest.mark.parametrize(("facts", "answer"), [([FailoverFacts(simulated=True)], "yes"), ([], "cannot-tell")])
def test_native_nvme_needs_its_facts_but_no_multipath_tools(facts, answer):
    cells = [Cell(NODE_FACTS, "node", "healthy", (), {"daemon": "not-installed"}), namespace(*NVME), *facts]
    assert report_of(BY_CODE["slow-failover"], BY_CODE["requests-too-large"], n1=cells)["answers"]["failover"]["answer"] == answer


@pytest.mark.parametrize(
    ("item", "answer"),
    [
        (lun(*FC, classes="active standby"), "yes on n1."),
        (lun(*FC, classes="active failed"), "no on n1. Paths are down"),
        (lun(*FC, classes="active failed", used_by=None), "no on n1. Paths are down"),
        (lun(*FC, classes="active failed", used_by=()), "yes on n1."),
        (lun(*FC, classes="active marginal"), "cannot tell on n1. Paths are down"),
        (lun(*FC, state="unknown"), "cannot tell on n1."),
        (lun(*FOUR, classes="active active active failed"), "cannot tell on n1. Paths are down"),
        (lun(*FOUR, classes="active active failed failed"), "no on n1. Paths are down"),
        (lun(FC[0], counts={"expected": 2}), "no on n1."),
        (disk(FC[0], paths=2), "no on n1."),
        (lun(FC[0], counts=ONE_BY_DESIGN), "no on n1 (as intended)."),
        (lun(FC[0], counts=ONE_BY_DESIGN, used_by=POD), "yes on n1."),
    ],
)
def test_the_paths_count_even_if_no_check_warns(item, answer):
    assert screen(report_of(n1=with_disks(item, lun(*FC, wwid=B)))).startswith(f"Failover: {answer}")


@pytest.mark.parametrize(
    ("code", "result"), [("lun-on-one-controller", GAP), ("link-errors-growing", WARNING), ("node-without-agent", NotChecked("pve9", "x"))]
)
def test_a_doubt_about_failover_has_its_reason(code, result):
    harmless = giving("single-point-of-failure", NotChecked("n1", "y")), giving("vg-hidden", Warn("n1", "y"))
    report = report_of(*harmless, giving(code, result, result._replace(node="n2"), Warn("n2", "y")), n1=SOUND, n2=SOUND)
    assert report["answers"]["failover"]["reasons"][0] == "x"
    assert all(re.search(r"for the doubt( on pve9)?: x\.", form) for form in (screen(report).splitlines()[0], report_page(report)))
    assert report_of(*harmless)["answers"]["failover"]["reasons"] == []


@pytest.mark.parametrize(("code", "result"), [("vg-hidden", GAP), ("running-on-copy", WARNING)])
def test_each_doubt_about_a_reboot_has_its_reason(code, result):
    harmless = giving("slow-failover", NotChecked("n1", "y"))
    report = report_of(harmless, giving(code, result), skipped={"n2": "late"}, n1=SOUND, n2=SOUND)
    assert report["answers"]["reboot"]["doubts"] == {"n1": "x", "n2": "late"}
    for form in (screen(report).splitlines()[1], report_page(report)):
        assert "doubt on n1: x." in form and "doubt on n2: late." in form


def test_the_reasons_that_do_not_fit_are_announced():
    text = screen(report_of(skipped={f"n{number}": f"reason {number}" for number in range(2, 6)}))
    assert "on n4: reason 4. The reasons of the other nodes are listed below." in text


def test_paths_that_are_down_do_not_hide_the_reason_of_another_node():
    report = report_of(giving("slow-failover", NotChecked("n2", "x")), n1=host(lun(*FC, classes="active marginal")), n2=SOUND)
    assert "unreliable on n1. Reason for the doubt on n2: x." in screen(report)


def test_the_only_doubt_names_its_node_after_the_down_paths_of_another():
    report = report_of(giving("slow-failover", NotChecked("n2", "x")), n1=host(lun(*FC, classes="active failed")), n2=SOUND)
    assert list(report["answers"]["failover"]["doubts"]) == ["n2"]
    assert "unreliable on n1. Reason for the doubt on n2: x." in screen(report)


def test_a_check_that_needs_a_cluster_is_the_last_reason_for_a_local_doubt():
    report = report_of(BY_CODE["node-without-agent"], giving("local-file-broken", WARNING))
    assert report["answers"]["failover"]["reasons"] == ["x", NEEDS_CLUSTER.why]


def test_one_path_that_nothing_uses_is_no_evidence_for_a_yes():
    assert report_of(n1=with_disks(lun(FC[0], used_by=())))["answers"]["failover"]["by_node"] == {}


@pytest.mark.parametrize("strict_node", ["", "n1"])
def test_a_doubt_about_the_reboot_has_no_reassuring_verdict(strict_node):
    assert "san: The reboot " in screen(report_of(giving("layer-not-persistent", DOUBT), strict_node=strict_node))
    assert "san: No warnings, but " in screen(report_of(giving("slow-failover", GAP), strict_node=strict_node))


def test_a_gap_without_a_place_concerns_every_node():
    evidence = evidence_of(n1=SOUND)
    outcome = run_check(giving("vg-hidden"), evidence, Acceptances({}))
    assert [blocks_reboot(item, evidence, "n1") for item in (outcome, outcome.with_gap(NEEDS_CLUSTER))] == [False, True]


def test_strict_fails_for_a_node_that_was_not_examined():
    evidence = evidence_of(n1=SOUND)
    outcome = run_check(giving("vg-hidden"), evidence, Acceptances({}))
    assert blocks_reboot(outcome, evidence, "n2") and blocks_reboot(outcome, replace(evidence, skipped={"n1": None}), "n1")


@pytest.mark.parametrize(("daemon", "blocks"), [("not-installed", False), ("down", True)])
def test_only_a_host_without_the_tools_needs_no_checks_of_maps(daemon, blocks):
    assert bool(report_of(giving("map-not-persistent", GAP), strict_node="n1", n1=host(daemon=daemon))["strict"]["not_checked"]) == blocks


def test_a_yes_names_the_checks_beyond_the_host_that_were_not_made():
    report = report_of(giving("single-point-of-failure", GAP), giving("large-frames-lost"))
    assert screen(report).startswith("Failover: yes on n1. Not checked: controllers and fabrics.")


def times(queueing, *, used_by=("mount:/srv",), hold=5):
    """Return the cells of a host whose LUNs A and B queue for these times. `used_by` is that of B."""
    groups = [LunGroup(seconds, luns=[wwid]) for wwid, seconds in zip((A, B), queueing, strict=True)]
    failover = FailoverFacts([FailoverGroup((PathTimeouts("fc", 5, hold=hold),), True, luns=[A, B])])
    return host(lun(*FC), lun(*FC, wwid=B, used_by=used_by), BootLunFacts(groups), failover)


def native(transport):
    return host(namespace(*NVME), FailoverFacts([FailoverGroup((PathTimeouts(transport, 8, hold=600),), True, True, luns=["nqn.a"])]))


@pytest.mark.parametrize(
    ("cells", "sentences"),
    [
        (times((60, 60)), "If all paths fail, I/O errors begin after 65 s."),
        (times((UNLIMITED, UNLIMITED)), "If all paths fail, I/O waits without a time limit."),
        (times((UNLIMITED, 30)), f"If all paths fail, I/O errors begin after 35 s (first for {B} on n1)."),
        (times((60, 0)), f"If all paths fail, I/O errors begin after 5 s. I/O is not queued for {B} on n1."),
        (times((60, 0), used_by=None), f"If all paths fail, I/O errors begin after 5 s. I/O is not queued for {B} on n1."),
        (times((60, 0), used_by=()), "If all paths fail, I/O errors begin after 65 s."),
        (times((60, None)), f"If all paths fail, I/O errors begin after 65 s. For {B} on n1, {UNKNOWN_WAIT}."),
        ([*times((60, 60)), facts_cell("boot-luns", times((60, 60))[-2], "old")], f"For {A}, {B} on n1, {UNKNOWN_WAIT}."),
        ([*times((60, 60)), facts_cell("failover", times((60, 60))[-1], "old")], f"For {A}, {B} on n1, {UNKNOWN_WAIT}."),
        ([*times((60, 0)), lun(FC[0], wwid=B, used_by=POD)], "If all paths fail, I/O errors begin after 65 s."),
        (native("nvme"), "If all paths fail, I/O errors begin after 600 s."),
        (native("nvme-fc"), f"For nqn.a on n1, {UNKNOWN_WAIT}."),
    ],
)
def test_the_line_for_failover_has_the_shortest_outage_of_the_luns_in_use(cells, sentences):
    assert screen(report_of(n1=cells)).splitlines()[0] == f"Failover: yes on n1. {sentences}"


def test_the_shutdown_and_a_new_kernel_are_always_blind_spots():
    assert {"shutdown", "kernel"} <= {spot["topic"] for spot in report_of()["cannot_see"]}


@pytest.mark.slow
def test_a_cluster_answers_through_a_maintenance_and_an_outage():
    with running_site() as site:
        report = site.json("audit")
        assert answers(report) == "yes yes" and SchemaCheck().response("GET", "/v1/audit", report) == []
        assert not [check["code"] for check in report["checks"] if check["not_checked"] and BY_CODE[check["code"]].reboot is Effect.NEEDED]
        assert "What a reboot must restore" in site.text("audit", "-v") and "returns " not in site.text("audit")

        site.run("node", "maintenance", "n1", "on", "--reason", "reboot")
        assert site.json("audit")["answers"]["reboot"]["by_node"] == {"n1": "cannot-tell", "n2": "yes", "n3": "yes"}
        assert "Repeat the audit after the node's maintenance, or run" in " ".join(site.text("audit").split())
        strict = site.run("audit", "--strict", "-o", "json")
        assert (strict.returncode, json.loads(strict.stdout)["answers"]["reboot"]["answer"]) == (0, "yes")
        site.run("node", "maintenance", "n1", "off")

        assert site.run("san", "maintenance", "CT0", "on", "--even-if-unsafe", "--reason", "upgrade").returncode == 0
        site.fail("CT0")
        assert site.json("audit")["answers"]["failover"]["paths_down"] == ["n1", "n2", "n3"]
        assert not site.text("audit").startswith("Failover: yes")


def test_the_report_has_the_words_of_the_screen_with_their_keys_and_parameters() -> None:
    report = report_of(giving("slow-failover", GAP), n1=SOUND, n2=SOUND)
    failover = report["answers"]["failover"]
    assert failover["summary"] == [
        {"key": "cannot-tell", "text": "cannot tell on n1", "parameters": {"nodes": ["n1"]}},
        {"key": "yes", "text": "yes on n2", "parameters": {"nodes": ["n2"]}},
    ]
    assert failover["details"][0] == {"key": "doubt", "text": "Reason for the doubt: x.", "parameters": {"reason": "x"}}
    details = " ".join(phrase["text"] for phrase in failover["details"])
    assert screen(report).splitlines()[0] == f"Failover: cannot tell on n1; yes on n2. {details}"
    assert report["conclusion"] == {"key": "incomplete", "text": "No warnings, but 1 check could not be completed.", "parameters": {"n": 1}}
    assert report["conclusion"]["text"] in screen(report)
