"""The check of other nodes' reports before writing to a LUN. Unknown usage does not count as free."""

from types import SimpleNamespace
from typing import Any

import pytest

from agent.view.remote_usage import node_with_volume_group, remote_users
from store.health.cells import MULTIPATH_MAP, STORAGE, Cell, pack
from store.health.matrix import Freshness

A = "3624a9370e92ace0b12e941bf000cb4d5"


def fake_view(reporter: Freshness, cell: Cell | None, kind: str = MULTIPATH_MAP) -> Any:
    """Return a fake cluster view on n1, in which n2 reports `cell`."""
    packed = pack(cell) if cell is not None else None
    mine = Cell(kind, A, "healthy", (), {"used_by": ["mount:/own"], "size_bytes": 5})
    cells = {"n1": mine, "n2": packed}
    return SimpleNamespace(
        freshness_by_node=lambda: {"n1": Freshness.FRESH, "n2": reporter}, cell=lambda node, of, _: cells[node] if of == kind else None
    )


def a_map(state: str = "healthy", *reasons: str, **detail: Any) -> Cell:
    return Cell(MULTIPATH_MAP, A, state, reasons, {"alias": None, **detail})


FREE, USED = a_map(used_by=[]), a_map(used_by=["mount:/srv", "dm:x"])


@pytest.mark.parametrize("cell", [FREE, a_map("unknown", "daemon-down", used_by=[]), a_map("missing", "not-visible")])
def test_a_fresh_report_without_users_counts_as_free(cell: Cell) -> None:
    assert remote_users(fake_view(Freshness.FRESH, cell), "n1", A) == ({}, {})


@pytest.mark.parametrize(
    ("cell", "wwid"),
    [
        (a_map("missing", "not-visible", "recovering"), A),
        (a_map("missing", "not-visible", "flapping"), A),
        (a_map("unknown", "not-visible"), A),
        *((a_map("missing", "not-visible"), wwid) for wwid in ("1IET_00010001", "eui.0025385b71b00001", "nvme.8086-46", "SATA_x")),
    ],
)
def test_a_disk_is_known_to_be_absent_only_if_the_kernel_would_report_its_wwid(cell: Cell, wwid: str) -> None:
    assert remote_users(fake_view(Freshness.FRESH, cell), "n1", wwid).unknown.keys() == {"n2"}


@pytest.mark.parametrize("wwid", [A, "2001b4d0a3f1c2e55"])
def test_an_absent_disk_is_not_in_use(wwid: str) -> None:
    assert remote_users(fake_view(Freshness.FRESH, a_map("missing", "not-visible")), "n1", wwid) == ({}, {})


@pytest.mark.parametrize("reporter", list(Freshness))
@pytest.mark.parametrize("state", ["healthy", "unknown", "failed"])
def test_reported_usage_counts_even_if_the_report_is_old(reporter: Freshness, state: str) -> None:
    found = remote_users(fake_view(reporter, a_map(state, used_by=["mount:/srv"])), "n1", A)
    assert found.used == {"n2": ("mount:/srv",)}


@pytest.mark.parametrize("reporter", sorted(set(Freshness) - {Freshness.FRESH}))
@pytest.mark.parametrize("cell", [None, FREE, a_map("missing", "not-visible")])
def test_an_unreachable_node_may_be_using_the_lun(reporter: Freshness, cell: Cell | None) -> None:
    found = remote_users(fake_view(reporter, cell), "n1", A)
    assert found.used == {} and found.unknown.keys() == {"n2"} and found.unknown["n2"]


@pytest.mark.parametrize(
    "cell",
    [
        None,
        a_map(),
        a_map("missing", "not-assembled"),
        a_map("missing", "blacklisted"),
        a_map("pending", "apply-in-progress"),
        a_map("unexpected"),
        *(a_map(used_by=garbage) for garbage in (None, 5, "x", {}, [5], ["x", None])),
    ],
)
def test_a_node_that_reports_no_usage_information_may_be_using_the_lun(cell: Cell | None) -> None:
    assert remote_users(fake_view(Freshness.FRESH, cell), "n1", A).unknown.keys() == {"n2"}


def test_an_ignored_node_counts_only_if_it_currently_reports_usage() -> None:
    for reporter in Freshness:
        for cell in (None, a_map(), FREE):
            assert remote_users(fake_view(reporter, cell), "n1", A, ["n2"]) == ({}, {})
    assert remote_users(fake_view(Freshness.OFFLINE, USED), "n1", A, ["n2"]) == ({}, {})
    assert remote_users(fake_view(Freshness.FRESH, USED), "n1", A, ["n2"]).used.keys() == {"n2"}


@pytest.mark.parametrize(
    ("reporter", "detail", "ignored", "found"),
    [
        (Freshness.FRESH, {"size_bytes": 5}, (), "n2"),
        (Freshness.OFFLINE, {"size_bytes": 5}, (), "n2"),
        (Freshness.FRESH, {"size_bytes": 5}, ("n2",), "n2"),
        (Freshness.OFFLINE, {"size_bytes": 5}, ("n2",), ""),
        (Freshness.FRESH, {}, (), ""),
        (Freshness.FRESH, {"size_bytes": "x"}, (), ""),
    ],
)
def test_an_existing_volume_group_on_another_node_is_found(
    reporter: Freshness, detail: dict[str, Any], ignored: tuple[str, ...], found: str
) -> None:
    assert node_with_volume_group(fake_view(reporter, Cell(STORAGE, A, "healthy", (), detail), STORAGE), "n1", A, ignored) == found
