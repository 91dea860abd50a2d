"""Events about expected paths, derived from two successive cells."""

from typing import Any

import pytest

from agent.cluster.events.path_events import path_events
from store.health.cells import MULTIPATH_MAP, Cell, pack

A, B, C = "fc:a>x", "fc:b>y", "fc:c>z"


def cell(baseline: Any = (), missing: Any = (), state: str = "healthy", source: str = "learned") -> Cell:
    detail = {"baseline": list(baseline), "missing_paths": list(missing), "paths": {"expected_source": source}}
    return Cell(MULTIPATH_MAP, "361", state, (), detail)


def events_between(was: Cell | None, now: Cell | None) -> list[tuple[str, str]]:
    return [(found.kind, found.text) for found in path_events(was, pack(now) if now is not None else None)]


@pytest.mark.parametrize(
    ("was", "now", "expected"),
    [
        (cell([A, B]), cell([A, B], [B], "degraded"), [("path-lost", f"path {B} lost")]),
        (cell([A, B], [B], "degraded"), cell([A, B], [B], "degraded"), []),
        (cell([A, B], [B], "degraded"), cell([A, B]), [("path-back", f"path {B} restored")]),
        (cell([A]), cell([A, B]), [("paths-expected", "expected paths changed from 1 to 2 (learned)")]),
        (
            cell([A, B], [B], "degraded"),
            cell([A], source="accepted"),
            [("paths-expected", "expected paths changed from 2 to 1 (accepted)")],
        ),
        (cell([A, B]), cell([A, B], [A, B], "missing"), [("path-lost", f"2 paths lost: {A}, {B}")]),
        (cell(), cell([A, B]), []),
        (cell([A, B]), cell(state="unknown"), []),
        (cell(state="unknown"), cell([A, B], [B], "degraded"), []),
        (None, cell([A], [A], "missing"), []),
        (cell([A]), None, []),
        (Cell(MULTIPATH_MAP, "361", "healthy", (), {"baseline": 7, "missing_paths": "x"}), cell([A]), []),
    ],
)
def test_path_changes_produce_events(was: Cell | None, now: Cell | None, expected: list[tuple[str, str]]) -> None:
    assert events_between(was, now) == expected


def test_very_many_paths_are_counted() -> None:
    names = [f"fc:{n:02}>x" for n in range(20)]
    [found] = path_events(cell(names), cell(names, names, "missing"))
    assert found.fields == {"paths": names[:8], "count": 20}
    assert found.text.endswith(" and 12 more")


def with_paths(first: str, second: str) -> Cell:
    detail = {"baseline": [A, B], "path_list": [{"id": A, "class": first}, {"id": B, "class": second}]}
    return Cell(MULTIPATH_MAP, "361", "degraded", (), detail, {"devs": {A: "sda", B: "sdb"}})


def test_a_failed_path_is_named_with_its_device_and_so_is_its_return() -> None:
    up, down = with_paths("active", "active"), with_paths("active", "failed")
    assert events_between(up, down) == [("path-failed", f"path {B} (sdb) failed")]
    assert events_between(down, with_paths("failed", "failed")) == [("path-failed", f"path {A} (sda) failed")]
    assert events_between(down, up) == [("path-back", f"path {B} restored")]
    assert events_between(down, with_paths("active", "suspect")) == []


def test_luns_that_share_a_change_name_their_own_devices() -> None:
    up, down = with_paths("active", "active"), with_paths("active", "failed")
    other = Cell(MULTIPATH_MAP, "362", "degraded", (), down.detail, {"devs": {B: "sdz"}})
    assert [events_between(up, new)[0][1] for new in (down, other)] == [f"path {B} (sdb) failed", f"path {B} (sdz) failed"]


def test_a_malformed_item_does_not_hide_the_other_paths() -> None:
    assert events_between(cell([A, B]), cell([A, B], [7, B], "degraded")) == [("path-lost", f"path {B} lost")]
