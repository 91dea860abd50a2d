"""Each mutant is judged by its own layers, and a run plays only the rounds that its results still need."""

from dataclasses import replace

import pytest

from scripts.hostlab.booting.array import Target
from scripts.hostlab.mutation import table
from scripts.hostlab.mutation.disks import Manager
from scripts.hostlab.mutation.generator import Change
from scripts.hostlab.mutation.results import Audit, Missing, Reboot, Results
from scripts.hostlab.mutation.rounds import WHOLE_HOST, Mutant, Round
from scripts.hostlab.mutation.scoring import Verdict, score
from scripts.hostlab.mutation.setups import HOSTS, Layer

MANAGER = Manager.IFUPDOWN
WWIDS = {setup.name: Target(setup.name, number).wwid() for number, setup in enumerate(HOSTS[MANAGER].setups, 1)}
ENTRY = Mutant(1, "volume", Layer.MOUNT, Change("edit", "/etc/fstab", "a nofail", "a nofai"))
LINK = Mutant(2, "unit", Layer.NETWORK, Change("remove", "/etc/network/interfaces.d/a"))
BOTH = Round(MANAGER, (ENTRY, LINK))
FAILS, GAP = "does-not-return", "not-checked"


def report(*layers, warnings=(), topics=("mounts", "chap")):
    """Return a report with layers of the form (setup, kind, result), and with warnings for these lists of LUNs."""
    users = [
        {"names": [], "luns": [WWIDS[setup]], "layers": [{"kind": kind, "result": result, "code": "of-a-layer"}]}
        for setup, kind, result in layers
    ]
    checks = [
        {"code": "of-a-layer", "warnings": [{"luns": []}] if layers else [], "not_checked": []},
        {"code": "other", "warnings": [{"luns": luns} for luns in warnings], "not_checked": [{"luns": []}]},
    ]
    return {"layers": users, "checks": checks, "strict": {"not_checked": []}, "cannot_see": [{"topic": topic} for topic in topics]}


def works(of, *lost):
    return {name: name not in lost for name in of.setups}


@pytest.mark.parametrize(
    ("audit", "verdicts"),
    [
        (report(), [Verdict.PASSED, Verdict.PASSED]),
        (report(("volume", "mount", FAILS)), [Verdict.RIGHT_LAYER, Verdict.PASSED]),
        (report(("volume", "address", FAILS), ("unit", "address", FAILS)), [Verdict.ELSEWHERE, Verdict.RIGHT_LAYER]),
        (report(("volume", "mount", GAP), ("unit", "service", FAILS)), [Verdict.NOT_CHECKED, Verdict.ELSEWHERE]),
        (report(warnings=[[WWIDS["unit"]]]), [Verdict.PASSED, Verdict.ELSEWHERE]),
        (report(warnings=[[]]), [Verdict.ELSEWHERE, Verdict.ELSEWHERE]),
    ],
)
def test_a_mutant_is_judged_by_the_layers_of_its_own_setup(audit, verdicts):
    scores = list(score(BOTH, 0, audit, works(BOTH, "volume")))
    assert [(each.failed, each.verdict) for each in scores] == list(zip([True, False], verdicts, strict=True))


def test_a_warning_for_a_setup_that_returns_does_not_cover_one_that_fails():
    alone = Round(MANAGER, (Mutant(1, WHOLE_HOST, Layer.MAP, Change("mask", "multipathd.service")),))
    audit = report(("luks", "service", FAILS))
    assert [each.verdict for each in score(alone, 1, audit, works(alone, "luks"))] == [Verdict.RIGHT_LAYER]
    assert [each.is_false_pass for each in score(alone, 1, audit, works(alone, "volume"))] == [True]


@pytest.mark.parametrize(
    ("mutant", "topics", "blind_spot"),
    [
        (ENTRY, ["mounts"], ""),
        (replace(ENTRY, secret="chap"), ["chap"], "chap"),
        (replace(ENTRY, secret="chap"), ["mounts"], ""),
    ],
)
def test_only_a_cause_that_the_report_lists_excuses_a_pass(mutant, topics, blind_spot):
    alone = Round(MANAGER, (mutant,))
    scores = list(score(alone, 0, report(topics=topics), works(alone, "volume")))
    assert [each.blind_spot for each in scores] == [blind_spot]
    assert bool(table.faults(scores)) == (not blind_spot)


@pytest.mark.parametrize(("status", "lost", "faults"), [(0, (), 0), (1, (), 6), (0, ("swap",), 1)])
def test_an_unchanged_setup_must_pass_and_return(status, lost, faults):
    unchanged = Round(MANAGER)
    assert len(table.faults(list(score(unchanged, status, report(), works(unchanged, *lost))))) == faults


def test_the_table_counts_outcomes_against_verdicts():
    text = table.render(list(score(BOTH, 1, report(("volume", "mount", FAILS), ("unit", "route", GAP)), works(BOTH, "volume"))))
    assert "| failed | 0 | 1 | 0 | 0 | 1 |\n| harmless | 0 | 0 | 0 | 1 | 1 |" in text


def recorded(directory, audit, *lost):
    results = Results(directory)
    results.save(BOTH, Audit("old", 0, audit))
    results.save(BOTH, Reboot(works(BOTH, *lost)))
    return results


def test_a_run_resumes_and_newer_code_needs_no_reboot(tmp_path):
    assert list(Results(tmp_path).review(BOTH)) == [Missing(BOTH, needs_reboot=True)]
    assert [each.mutant for each in recorded(tmp_path, report()).review(BOTH)] == [ENTRY, LINK]
    assert [each.mutant for each in Results(tmp_path, "old").review(BOTH)] == [ENTRY, LINK]
    assert list(Results(tmp_path, "new").review(BOTH)) == [Missing(BOTH, needs_reboot=False)]


@pytest.mark.parametrize(("only", "repeated"), [([2], [BOTH]), ([3], []), ([MANAGER], [Round(MANAGER)]), ([Manager.NETPLAN], [])])
def test_only_the_chosen_audits_are_repeated(tmp_path, only, repeated):
    unchanged, results = Round(MANAGER), recorded(tmp_path, report())
    results.save(unchanged, Audit("old", 0, report()))
    results.save(unchanged, Reboot(works(unchanged)))
    reviewed = [item for each in (BOTH, unchanged) for item in Results(tmp_path, "new", only).review(each)]
    assert [item for item in reviewed if isinstance(item, Missing)] == [Missing(each, needs_reboot=False) for each in repeated]


def test_a_round_whose_control_fails_is_rebooted_in_parts(tmp_path):
    assert list(recorded(tmp_path, report(), "luks").review(BOTH)) == [
        Missing(part, needs_reboot=True) for part in BOTH.split(Layer.NETWORK)
    ]


def test_a_round_whose_control_does_not_pass_is_audited_in_parts(tmp_path):
    results = recorded(tmp_path, report(("luks", "address", GAP)), "volume")
    assert list(results.review(BOTH)) == [Missing(part, needs_reboot=False) for part in BOTH.split(Layer.NETWORK)]
    for part in BOTH.split(Layer.NETWORK):
        results.save(part, Audit("old", 1, report(("volume", "mount", FAILS))))
    assert {each.mutant: each.failed for each in results.review(BOTH)} == {ENTRY: True, LINK: False}


def test_a_false_pass_is_confirmed_in_a_boot_of_its_own(tmp_path):
    confirmation, _ = recorded(tmp_path, report(), "volume").review(BOTH)
    assert confirmation == Missing(Round(MANAGER, (ENTRY,)), needs_reboot=True)
