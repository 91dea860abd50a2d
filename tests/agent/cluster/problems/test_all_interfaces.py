"""For each kind of fault and for seeded pairs, `check`, the audit, `doctor`, the metrics and the alert have the problems of the status.

The problems of a pair must also agree with the true faults.
"""

import pytest

from tests.agent.cluster.problems.faults import PAIRS, SAMPLED_PAIRS, SETUPS, kinds_on, pair, site_with
from tests.agent.cluster.problems.truth_rules import violations
from tests.agent.reports.scrapes import PROBLEM_RULES, alerts_of, evaluate, lasting
from tests.agent.sequences import same_problems

pytestmark = pytest.mark.slow

ALWAYS = {("pure-fc", "dead LUN on one node"), ("me5-iscsi", "stopped agent"), ("nvme-tcp", "controller")}
KINDS = [
    pytest.param(setup, kind, marks=() if (setup, kind) in ALWAYS else pytest.mark.nightly) for setup in SETUPS for kind in kinds_on(setup)
]
MAX_IN_CHECK = 3


def assert_shown(command, text, problems):
    """Assert that a text has each problem with its ID, and calls exactly the right guests "without a disk"."""
    for problem in problems:
        assert problem["message"].removesuffix(".")[:200] in text and problem["id"] in text, f"{command} lacks {problem}: {text}"
    parts = [part.partition("Guest")[0].partition("guest")[0].partition("torage")[0] for part in text.split("without a disk: ")[1:]]
    shown = {guest for guest in (101, 102, 103) if any(f" {guest} (" in part for part in parts)}
    hurt = [[int(guest["id"]) for guest in problem["guests"] if guest["harm"] == "no-disk"] for problem in problems]
    assert {guest for guests in hurt for guest in guests[:2]} <= shown <= {guest for guests in hurt for guest in guests}, (command, text)


def assert_all_agree(site):
    problems = site.problems()
    notable = [problem for problem in problems if problem["severity"] != "info"]
    assert problems, "the faults have caused no problem"

    check = site.run("check")
    level = {"error": [2], "warning": [1, 3]}[notable[0]["severity"]] if notable else [0]
    assert check.returncode in level or (check.returncode == 3 and notable[0]["code"] == "daemon-down"), check.stdout
    assert_shown("check", check.stdout, notable[:MAX_IN_CHECK])

    report = site.json("audit", "--no-refresh")
    same_problems.in_audit(problems, report)
    audit = site.text("audit", "--no-refresh")
    assert_shown("the audit", audit, problems)
    assert all(f"{problem['severity']} {problem['message']}" in audit for problem in problems), audit

    for node in (name for name in site.hosts.node_names if (name, "agent") in site.cluster._tasks):
        doctor = site.json("doctor", on=node)
        same_problems.in_doctor(problems, doctor)
        assert_shown("doctor", site.text("doctor", on=node), doctor["problems"])
        same_problems.in_metrics(problems, site.run("metrics", on=node).stdout)

    for warning in (warning for item in report["checks"] for warning in item["warnings"]):
        assert site.json("status", warning["id"])["id"] in (warning["id"], *(problem["id"] for problem in problems))
        if len(ids := warning.get("problems", ())) == 1:
            own, of_problem = (site.run("accept", name, "--dry-run").returncode for name in (warning["id"], *ids))
            assert own == of_problem and (own == 0 or not warning["accept_command"]), warning

    for alert in site.inbox:
        if alert["problems"]:
            same_problems.in_subject(alert["problems"][0], alert)
        for problem in alert["problems"]:
            assert "remembers none" not in site.text("status", problem["id"]), problem
    if notable:
        same_problems.in_subject(notable[0], site.inbox[-1])


@pytest.mark.parametrize(("setup", "kind"), KINDS)
def test_one_fault(setup, kind):
    with site_with(setup, [kind]) as site:
        assert_all_agree(site)


@pytest.mark.parametrize("seed", [pytest.param(seed, marks=() if seed == 0 else pytest.mark.nightly) for seed in PAIRS])
def test_two_faults(seed):
    with site_with(*pair(seed), seed) as site:
        assert violations(site) == []
        assert_all_agree(site)
        problems = site.problems()
        scrapes = {node: site.run("metrics", on=node).stdout for node, process in site.cluster._tasks if process == "agent"}
    if seed in SAMPLED_PAIRS:
        evaluate(PROBLEM_RULES, lasting(scrapes), alerts_of(problems))
