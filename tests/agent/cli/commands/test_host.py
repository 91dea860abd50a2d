"""The actions that `render --diff` lists in addition to the files, and the output of `apply`."""

from agent.cli.commands.host import _apply_lines, _other_changes
from agent.cli.terminal.console import Console
from agent.responses.host import ApplyJson
from tests.support.responses import complete


def test_every_planned_apply_action_has_a_line() -> None:
    body = {
        "allow_list": {"append": ["361"], "disable": ["362"], "deferred": [{"code": "prune-deferred", "message": "363 stays: in use"}]},
        "maps": {"known": False, "renamed": {"364": {"from": "a", "to": "b"}}, "made": ["361"], "released": ["362"]},
        "refused": [{"code": "alias-conflict", "message": "alias b is taken"}],
    }
    assert list(_other_changes(body)) == [
        "allow-list: + 361",
        "allow-list: - 362",
        "allow-list: 363 stays: in use",
        "map 364: renamed from a to b",
        "map 361: created",
        "map 362: removed when no longer in use",
        "maps: the effect is unknown, because multipathd is not responding",
        "rejected (alias-conflict): alias b is taken",
    ]


def test_apply_prints_the_note_that_it_waits_for() -> None:
    note = {"code": "prune-deferred", "message": "a LUN would be removed", "hint": "run `pathmesh apply --now`", "severity": "info"}
    lines = _apply_lines(Console(), complete(ApplyJson, {"state": "pending", "notes": [note]}))
    assert lines[-2:] == ["prune-deferred: a LUN would be removed", "  step: run `pathmesh apply --now`"]
