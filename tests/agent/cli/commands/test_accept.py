"""The text in which `pathmesh accept` shows its plan."""

from agent.cli.commands.accept import _detail_lines, _summary_lines


def silenced(where, ends):
    return {"kind": "paths", "where": where, "message": "lost", "paths": ["a > b"], "ends": ends}


def test_a_remaining_warning_has_the_id_of_the_status_or_names_the_audit():
    remaining = [{"id": "a", "problem": problem, "message": "weak", "hint": "", "uncovered": True} for problem in ("p", None)]
    assert list(_summary_lines({"silenced": [], "remaining": remaining})) == ["uncovers: p: weak", "uncovers in the audit: a: weak"]


def test_the_summary_has_a_few_lines_with_every_way_to_end_and_the_details_have_the_rest():
    plan = {
        "silenced": [*(silenced(f"n{number}", "Never") for number in range(20)), silenced("n20", "At the repair")],
        "remaining": [{"id": f"id{number}", "message": "weak", "hint": "Add paths", "uncovered": True} for number in range(9)],
    }
    assert list(_summary_lines(plan)) == [
        "silences: n0: lost",
        "silences: 19 more, which -v lists",
        "  Never.",
        "silences: n20: lost",
        "  At the repair.",
        *(f"uncovers: id{number}: weak" for number in range(3)),
        "remains: 6 more, which -v lists",
    ]
    details = "\n".join(_detail_lines(plan))
    assert (details.count("silences"), details.count("a > b"), details.count("Add paths")) == (21, 21, 9)
