"""The hints that nodes publish as text. This version and a released one must find the same roles in them."""

import subprocess
from types import ModuleType, SimpleNamespace

import pytest

from apply.reconcile.maps import sizes
from apply.tasks.retire.refusals import with_dead_hint
from scripts.revisions import CHECKOUT, PREVIOUS_RELEASE
from store.codes.advice import Advice, Role, Step, as_advice
from store.codes.finding import finding
from store.codes.host import WAITING_IO
from store.codes.published import advice_from_text, step_with_commands
from store.codes.retire import RETIRE_HAS_VOLUMES
from store.codes.table import CONDITIONS, advice_for, hint_for


def released_file(path):
    shown = subprocess.run(["git", "show", f"{PREVIOUS_RELEASE}:{path}"], cwd=CHECKOUT, capture_output=True, text=True, check=False)
    if shown.returncode:
        pytest.skip(f"the revision {PREVIOUS_RELEASE} is not in the git history: fetch it first")
    return shown.stdout


@pytest.fixture(scope="module")
def released():
    """The module with which that release reads hints. It imports the others from this version."""
    module = ModuleType("released_hints")
    exec(released_file("store/codes/published.py"), module.__dict__)
    return module


def published_advice():
    """Return the table, because any error can bring its code's hint, and the steps with roles that an apply builds itself."""
    state, paths = SimpleNamespace(name="vm", size=2), {"sda": SimpleNamespace(size=1), "sdb": SimpleNamespace(size=3)}
    of_apply = [as_advice(build("36a", state, paths, "n1").advice) for build in (sizes._shrunk, sizes._partly_grown)]
    return [*(entry.advice for entry in CONDITIONS.values()), advice_for(WAITING_IO, MAP="vm", WWID="36a"), *of_apply]


def decisions(advice):
    return (
        advice.text,
        advice.first_steps().text,
        advice.offers_acceptance,
        advice.with_problem_ids(["a1"]).text,
        advice.with_problem_ids([]).text,
    )


def released_decisions(published, text):
    return decisions(published.advice_from_text("of-another-version", text))


def test_the_roles_survive_the_way_through_text():
    for advice in published_advice():
        assert decisions(advice_from_text("of-another-version", advice.text)) == decisions(advice)


def test_a_released_agent_finds_the_same_roles(released):
    for advice in published_advice():
        assert released_decisions(released, advice.text) == decisions(advice)


@pytest.mark.parametrize(
    "text",
    [
        "Wait.",
        "Restore it. If it is gone, run `pathmesh lun retire 36a --dead`. The apply continues",
        "Run `pathmesh lun resize 36a`. By hand: run `echo 1. A`. The apply continues",
        "If it is gone, run `pathmesh lun retire 36a --dead`",
        with_dead_hint(SimpleNamespace(wwid="36a"), finding(RETIRE_HAS_VOLUMES)).hint,
    ],
)
def test_a_reported_hint_is_read_as_the_release_reads_it(released, text):
    assert decisions(advice_from_text(WAITING_IO, text)) == released_decisions(released, text)


def test_the_reasons_of_the_release_are_still_listed():
    path = "tests/agent/features/audit/released_reasons.txt"
    assert set(released_file(path).splitlines()) <= set((CHECKOUT / path).read_text().splitlines())


def test_the_hint_of_the_table_gives_equal_findings_whether_or_not_a_node_sends_it():
    assert advice_from_text(WAITING_IO, hint_for(WAITING_IO)) == advice_from_text(WAITING_IO, "") == finding(WAITING_IO).advice


@pytest.mark.parametrize("text", ["Run `cut off. Here", "a.  B. c", "`", "By hand: x"])
def test_any_text_is_kept(text):
    assert advice_from_text("", text).text == text


def test_the_commands_of_a_node_decide_whether_their_step_loses_data():
    assert step_with_commands("Run `umount /a`") == Step("Run `umount /a`", Role.FIRST)
    assert Advice.of("Wait", step_with_commands("Run `umount /a`, then `fuser --kill /dev/x`")).first_steps().text == "Wait"
