"""The PROBLEMS section for an older agent, whose status has no grouped problems."""

from agent.cli.screens.filters import NO_FILTER
from agent.cli.screens.status import status_screen
from agent.cli.screens.status_findings import FINDINGS_SHOWN
from agent.cli.terminal.console import Console


def status_text(**document):
    return "\n".join(status_screen(Console(), NO_FILTER, document))


def test_luns_whose_paths_are_being_learned_are_named():
    luns = [
        {"wwid": "36a", "alias": "fresh", "state": "healthy", "nodes": {"n1": {"state": "healthy", "reasons": ["paths-not-learned"]}}},
        {"wwid": "36b", "alias": "old", "state": "healthy", "nodes": {"n1": {"state": "healthy", "reasons": []}}},
    ]
    [note] = [line for line in status_text(luns=luns).splitlines() if "not learned yet" in line]
    assert note.endswith(": fresh")
    assert "not learned" not in status_text(luns=luns[1:])


def test_many_problems_of_one_kind_do_not_hide_another_kind():
    missing = [{"code": "vg-missing", "severity": "error", "message": f"storage s{number}"} for number in range(FINDINGS_SHOWN + 10)]
    text = status_text(findings=[*missing, {"code": "path-failed", "severity": "warning", "message": "pool on n2"}])
    assert "path-failed: pool on n2" in text and "and 11 more" in text
