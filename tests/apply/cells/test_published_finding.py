"""The findings in cells and records. Their steps arrive typed, and a hint without them is only quoted."""

import subprocess
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

from agent.host.tasks.passes import repeat_hint
from apply.cells.apply_outcome import ApplyOutcome
from apply.cells.node_facts import NodeFacts
from apply.cells.published_finding import PublishedFinding, merge_reports, read_notes
from apply.cells.tasks import TaskProgress
from apply.reconcile.maps import sizes
from apply.tasks.retire.refusals import with_dead_hint
from apply.tasks.task import Operation
from scripts.revisions import CHECKOUT, PREVIOUS_RELEASE
from store.codes.advice import Advice, Role, Step, as_advice
from store.codes.finding import Finding, decode_note, finding
from store.codes.host import WAITING_IO
from store.codes.retire import RETIRE_HAS_VOLUMES
from store.codes.table import CONDITIONS, advice_for
from store.health.detail import read_detail
from tests.store.codes.markers import LOSES_DATA

RISKY = Advice.of("Wait", Step("Or run `pathmesh lun retire 36a --dead`", Role.LOSES_DATA, retires="36a", nodes=("n1",)))


def released_file(path):
    shown = subprocess.run(["git", "show", f"{PREVIOUS_RELEASE}:{path}"], cwd=CHECKOUT, capture_output=True, text=True, check=False)
    if shown.returncode:
        pytest.skip(f"the revision {PREVIOUS_RELEASE} is not in the git history: fetch it first")
    return shown.stdout


def published_advice():
    """Return the table, because any error can bring its code's hint, and the steps with roles that an apply builds itself."""
    state, paths = SimpleNamespace(name="vm", size=2), {"sda": SimpleNamespace(size=1), "sdb": SimpleNamespace(size=3)}
    of_apply = [as_advice(build("36a", state, paths, "n1").advice) for build in (sizes._shrunk, sizes._partly_grown)]
    task = SimpleNamespace(wwid="36a", operation=Operation.RETIRE_DEAD)
    of_apply += [with_dead_hint(task, finding(RETIRE_HAS_VOLUMES)).advice, repeat_hint(task)]
    return [*(entry.advice for entry in CONDITIONS.values()), advice_for(WAITING_IO, MAP="vm", WWID="36a"), *of_apply]


def received(published):
    return read_detail(msgspec.msgpack.decode(msgspec.msgpack.encode(published.to_plain())), type(published))


def test_the_steps_survive_the_way_to_a_peer():
    for advice in (*published_advice(), RISKY):
        sent = tuple(step._replace(variants=()) for step in advice.steps)
        assert received(PublishedFinding("of-another-version").advised(advice)).advice.steps == sent


def test_each_published_command_that_loses_data_has_that_role():
    steps = [step for advice in published_advice() for step in advice.steps if LOSES_DATA.search(step.text)]
    assert steps and {step.role for step in steps} == {Role.LOSES_DATA}


def test_the_reasons_of_the_release_are_still_listed():
    path = "tests/agent/features/audit/released_reasons.txt"
    assert set(released_file(path).splitlines()) <= set((CHECKOUT / path).read_text().splitlines())


def test_the_steps_of_the_table_are_not_sent():
    published = PublishedFinding.of(finding(WAITING_IO))
    assert published.to_plain().keys() == {"code", "message", "hint"}
    assert received(published).to_finding() == finding(WAITING_IO)._replace(severity=published.to_finding().severity)
    assert PublishedFinding(WAITING_IO).advice is finding(WAITING_IO).advice


def test_the_parameters_reach_a_peer():
    published = received(PublishedFinding.of(finding(WAITING_IO, "{map}: {count}, {all}", map="vm", count=2, all=True)))
    assert dict(published.to_finding().parameters) == published.json()["parameters"] == {"map": "vm", "count": 2, "all": 1}


@pytest.mark.parametrize(
    "spans",
    [
        None,
        [],
        "first",
        [["first", 4]],
        [["first", 3], ["loses-data", 40]],
        [["first", 4], ["later-role", 39]],
        [["first", 4], ["by-hand", 39]],
        [["first", 4], ["first", 400]],
        [["first", -41], ["first", 39]],
    ],
)
def test_a_hint_whose_steps_are_missing_or_do_not_fit_is_only_quoted(spans):
    advice = read_detail({"hint": RISKY.text, "spans": spans, "values": [["a"], 3]}, PublishedFinding).to_finding().advice
    assert advice.steps == (Step(RISKY.text, Role.QUOTED),)


def test_a_quoted_hint_is_never_the_harmless_next_step():
    item = PublishedFinding(WAITING_IO, hint=RISKY.text).to_finding()
    assert item.instructions() == RISKY.text
    assert item.first_steps() == finding(WAITING_IO).first_steps()
    assert item._replace(advice=Advice.of(item.advice, "Look")).first_steps().text == "Look"
    [step] = item._replace(code="of-another-version").first_steps().steps
    assert step.role is Role.QUOTED and step.text != RISKY.text and step.text.endswith(RISKY.text) and not step.commands


def test_equal_reports_are_one_finding():
    item, other = Finding(WAITING_IO, "m", RISKY), Finding(WAITING_IO, "another", RISKY)
    merged = merge_reports([("n1", item), ("n2", other), ("n3", item)])
    assert merged == [item._replace(nodes=("n1", "n3")), other._replace(nodes=("n2",))]


def test_the_stored_sample_has_its_steps_and_parameters():
    folder = Path(__file__).parents[2] / "data/golden/typed_steps-1"
    expected = Finding(WAITING_IO, "2 wait", RISKY, parameters=(("count", 2),))
    [error] = msgspec.msgpack.decode((folder / "outcome.record").read_bytes(), type=ApplyOutcome).errors
    progress = msgspec.json.decode((folder / "progress.json").read_bytes(), type=TaskProgress)
    facts = msgspec.json.decode((folder / "facts.json").read_bytes(), type=NodeFacts)
    assert error.to_finding() == progress.to_finding() == expected and progress.commands_lose_data is True
    assert [decode_note(note).parameters for note in read_notes(facts.notes, facts.note_values)] == [(), expected.parameters]


def test_the_place_of_a_command_is_carried_beside_the_text():
    text = "Run `pvs` on that node. By hand: run `vgs` on each node"
    advice = Advice.of("Run `pvs` <place:on that node>", Step("run `vgs` <fixed:on each node>", Role.BY_HAND))
    published = msgspec.json.decode(msgspec.json.encode(PublishedFinding("x").advised(advice)), type=PublishedFinding)
    assert (published.hint, published.advice) == (text, advice)
