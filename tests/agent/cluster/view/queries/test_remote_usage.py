"""The check of other nodes' reports before writing to a LUN. Unknown usage does not count as free."""

from types import SimpleNamespace
from typing import Any

import pytest

from agent.cluster.view.queries.remote_usage import complete_answers, node_with_volume_group, remote_users
from apply.cells.tasks import LunInspection
from apply.tasks.writes.users import disk_users
from store.health.cells import MULTIPATH_MAP, STORAGE, Cell, pack
from store.health.matrix import Freshness

A = "3624a9370e92ace0b12e941bf000cb4d5"


def fake_view(reporter: Freshness, cell: Cell | None, kind: str = MULTIPATH_MAP) -> Any:
    """Return a fake cluster view on n1, in which n2 reports `cell`."""
    packed = pack(cell) if cell is not None else None
    mine = Cell(kind, A, "healthy", (), {"used_by": ["mount:/own"], "size_bytes": 5})
    cells = {"n1": mine, "n2": packed}
    return SimpleNamespace(
        namespaces=lambda node: {},
        freshness_by_node=lambda: {"n1": Freshness.FRESH, "n2": reporter},
        cell=lambda node, of, _: cells[node] if of == kind else None,
    )


def usage(reporter: Freshness, cell: Cell | None, wwid: str = A, ignored: Any = ()) -> tuple[tuple[str, ...], bool]:
    """Return the users on n2, and whether they are known."""
    [(node, users)] = remote_users(fake_view(reporter, cell), "n1", wwid, ignored).items()
    assert node == "n2" and users.known != bool(users.unknown)
    return tuple(users.others), users.known


def a_map(state: str = "healthy", *reasons: str, **detail: Any) -> Cell:
    return Cell(MULTIPATH_MAP, A, state, reasons, {"alias": None, **detail})


FREE, USED = a_map(used_by=[]), a_map(used_by=["mount:/srv", "dm:x"])


@pytest.mark.parametrize("cell", [FREE, a_map("unknown", "daemon-down", used_by=[]), a_map("missing", "not-visible")])
def test_a_fresh_report_without_users_counts_as_free(cell: Cell) -> None:
    assert usage(Freshness.FRESH, cell) == ((), True)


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
    assert usage(Freshness.FRESH, cell, wwid) == ((), False)


@pytest.mark.parametrize("wwid", [A, "2001b4d0a3f1c2e55"])
def test_an_absent_disk_is_not_in_use(wwid: str) -> None:
    assert usage(Freshness.FRESH, a_map("missing", "not-visible"), wwid) == ((), True)


@pytest.mark.parametrize("reporter", list(Freshness))
@pytest.mark.parametrize("state", ["healthy", "unknown", "failed"])
def test_reported_usage_counts_even_if_the_report_is_old(reporter: Freshness, state: str) -> None:
    assert usage(reporter, a_map(state, used_by=["mount:/srv"]))[0] == ("mount:/srv",)


@pytest.mark.parametrize("reporter", sorted(set(Freshness) - {Freshness.FRESH}))
@pytest.mark.parametrize("cell", [None, FREE, a_map("missing", "not-visible")])
def test_an_unreachable_node_may_be_using_the_lun(reporter: Freshness, cell: Cell | None) -> None:
    assert usage(reporter, cell) == ((), False)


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
    assert usage(Freshness.FRESH, cell) == ((), False)


def test_an_ignored_node_counts_only_if_it_currently_reports_usage() -> None:
    assert usage(Freshness.OFFLINE, USED, ignored=["n2"]) == ((), False)
    assert usage(Freshness.FRESH, USED, ignored=["n2"]) == (("mount:/srv", "dm:x"), True)


@pytest.mark.parametrize(
    ("reporter", "uses", "others"),
    [(Freshness.FRESH, ["open:kvm 100"], ["open:kvm 100"]), (Freshness.FRESH, ["pv:vms"], []), (Freshness.LEFT, ["open:kvm 100"], [])],
)
def test_a_node_without_an_inspection_is_unknown_but_its_fresh_report_counts(reporter: Freshness, uses: Any, others: Any) -> None:
    answers = complete_answers(fake_view(reporter, a_map(used_by=uses)), A, {"n1": LunInspection()})
    users = disk_users(answers["n2"])
    assert (users.known, list(users.others), answers["n1"]) == (False, others, LunInspection())
    assert ("at its last report (open:kvm 100)" in users.unknown[0]) == (reporter is Freshness.LEFT)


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
