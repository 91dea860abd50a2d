"""The linter that keeps the words of messages and hints out of all decisions."""

import pytest

from scripts.lint_wording import page_faults, python_faults, unused_exemptions


@pytest.mark.parametrize(
    "source",
    [
        '"pathmesh accept" in item.hint',
        "item.hint == hint_for(item.code)",
        "item.advice in (PLANNED_HINT, other)",
        'problem["hint"].startswith("Restore")',
        'problem.get("hint", "").lower().partition(" By hand: ")',
        "_PATTERN.search(item.instructions())",
        're.search("dead", warning.cure)',
        "_STANDARD_STEPS.get(problem.next_step)",
        'step.text != "Wait"',
        '"--dead" in item.advice.steps[0].template',
        'def f(item): words = item.hint; return "x" in words',
        'match item.hint:\n case "Wait": pass',
        "error.message == NO_PATHS_MESSAGE",
        'gap["reason"].endswith(_DOWN)',
        "any(note.endswith(OMITTED) for note in self.notes)",
        'is_down(item.message)\ndef is_down(text): return ends_down(text)\ndef ends_down(words): return words.endswith("down")',
        'finding(CODE, f"the map {name} is down")',
    ],
)
def test_a_reader_of_words_is_reported(source):
    assert [fault.partition(": ")[0] for fault in python_faults({"agent/a.py": source})] == ["agent/a.py:1"]


@pytest.mark.parametrize(
    "source",
    [
        'item.advice.key == "lun"',
        "item.hint or other",
        "hint is None",
        "nodes[item.advice].append(node)",
        "item.message == other.message",
        "entry.reason == Reason.LINK_DOWN",
        '"`" in step.template',
        'finding(CODE, "the map {map} is down", map=name)',
    ],
)
def test_other_uses_of_a_text_are_accepted(source):
    assert python_faults({"agent/a.py": source}) == []


def test_an_exemption_covers_only_its_function():
    source = 'def released_faults(message): return "x" in message\ndef other(message): return "x" in message'
    file = "agent/features/audit/acceptances/released_faults.py"
    assert [fault.partition(": ")[0] for fault in python_faults({file: source})] == [f"{file}:2"]


def test_an_exemption_without_its_function_is_reported():
    file = "agent/features/audit/acceptances/released_faults.py"
    assert any(file in fault for fault in unused_exemptions({file: "def other(): pass"}))
    assert not any(file in fault for fault in unused_exemptions({file: "def released_faults(): pass"}))


@pytest.mark.parametrize(
    ("source", "is_reported"),
    [
        ('problem.message.includes("down")', True),
        ("errorMessage?.toLowerCase().split(SPACE)", True),
        ("RETIRE.test(problem.hint)", True),
        ('note.message === "the node is offline"', True),
        ('problem.code.startsWith("path-")', False),
        ('problem.hint === ""', False),
    ],
)
def test_the_page_is_checked_too(source, is_reported):
    assert bool(page_faults({"agent/web/static/a.js": source})) is is_reported
