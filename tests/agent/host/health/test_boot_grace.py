"""The grace period after boot, which distinguishes late resources from lost ones."""

import pytest

from agent.host.health.boot_grace import BootGrace
from apply.cells.apply_outcome import ApplyDetail, ApplyError, ApplyOutcome, ApplyState, apply_cell
from apply.cells.multipath_map import no_paths
from store.codes.entry import Code
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, STORAGE, Cell


def cell(state: str, *reasons: str, kind: str = STORAGE) -> Cell:
    return Cell(kind, "x", state, tuple(map(Code, reasons)), {"missing": ["10.0.0.1:3260"]})


@pytest.mark.parametrize(
    "incomplete",
    [
        cell("missing", "not-visible", kind=MULTIPATH_MAP),
        cell("missing", "vg-lun-lost"),
        cell("missing", "session-missing", "portal-unreachable"),
        cell("degraded", "session-missing"),
        cell("degraded", "proxmox-lun-degraded"),
        cell("failed", "proxmox-lun-lost"),
    ],
)
def test_a_resource_is_late_until_first_seen_and_lost_afterwards(incomplete: Cell) -> None:
    boot = BootGrace()
    for before in (incomplete, cell("unknown", kind=incomplete.kind)):
        [masked] = boot.mask([before], booting=True)
    [masked] = boot.mask([incomplete], booting=True)
    assert (masked.state, masked.reasons, masked.detail) == ("pending", ("host-starting",), incomplete.detail)
    assert boot.mask([incomplete], booting=False) == [incomplete], "now it is missing"
    there = {"path_list": [{"id": "a"}]}
    boot.mask([Cell(incomplete.kind, "x", "healthy", (), there)], booting=True)
    assert boot.mask([incomplete], booting=True) == [incomplete]


def a_map(*paths: str, state: str = "degraded", reasons: tuple[str, ...] = ("path-lost", "single-path"), failed: int = 0) -> Cell:
    detail = {"path_list": [{"id": path} for path in paths], "paths": {**no_paths(), "visible": len(paths), "failed": failed}}
    return Cell(MULTIPATH_MAP, "x", state, tuple(map(Code, reasons)), detail)


def states(*cells: Cell) -> list[str]:
    """Return the states of the cells from successive polls during boot."""
    boot = BootGrace()
    return [masked.state for cell in cells for masked in boot.mask([cell], booting=True)]


def test_paths_come_up_one_after_another() -> None:
    whole = a_map("a", "b", state="healthy", reasons=())
    assert states(a_map("a"), a_map("a"), whole, a_map("a")) == ["pending", "pending", "healthy", "degraded"], "b was there, and is lost"
    assert states(a_map("a"), a_map("b")) == ["pending", "degraded"]


def test_a_path_that_failed_is_no_late_one() -> None:
    dead = a_map("a", "b", state="failed", reasons=("path-failed", "all-paths-failed"), failed=2)
    assert states(dead, a_map("a", "b", failed=1), a_map("a", "b", reasons=("path-failed",), failed=1)) == [
        "failed",
        "degraded",
        "degraded",
    ]
    assert states(a_map("a", reasons=("merged-luns",), state="failed")) == ["failed"]
    hangs = a_map(state="failed", reasons=("path-lost", "no-paths"))
    assert states(hangs) == ["pending"]
    assert states(Cell(MULTIPATH_MAP, "x", "failed", hangs.reasons, hangs.detail | {"flags": ["io-hangs"]})) == ["failed"]
    assert states(a_map("a", state="unexpected")) == ["unexpected"]


def test_a_subsystem_whose_connections_are_not_made_yet() -> None:
    gone = Cell(NVME_SUBSYSTEM, "nqn.x", "failed", (Code("controller-lost"), Code("all-paths-failed")), a_map().detail)
    assert states(gone) == ["pending"]
    there = Cell(NVME_SUBSYSTEM, "nqn.x", "healthy", (), a_map("a").detail)
    assert states(gone, there, gone) == ["pending", "healthy", "failed"]


def test_a_namespace_is_late_only_until_it_has_been_there() -> None:
    detail = a_map("a").detail
    lost = Cell(NVME_SUBSYSTEM, "nqn.x", "failed", (Code("namespace-lost"),), detail | {"namespaces": []})
    there = Cell(NVME_SUBSYSTEM, "nqn.x", "healthy", (), detail | {"namespaces": [{"nsid": 1, "wwid": "eui.1"}]})
    assert states(lost, there, lost) == ["pending", "healthy", "failed"]


def test_a_namespace_path_that_is_not_scanned_yet_is_late_but_an_inaccessible_one_is_not() -> None:
    def subsystem(state: str, **paths: str) -> Cell:
        reasons = (Code("ana-inaccessible"),) if state == "degraded" else ()
        return Cell(NVME_SUBSYSTEM, "nqn.x", state, reasons, a_map("a", "b").detail | {"namespaces": [{"wwid": "eui.1", "paths": paths}]})

    one = subsystem("degraded", a="optimized")
    assert states(one, subsystem("healthy", a="optimized", b="optimized"), one) == ["pending", "healthy", "degraded"]
    assert states(subsystem("degraded", a="optimized", b="inaccessible")) == ["degraded"]
    on_standby = subsystem("degraded", a="optimized", b="inaccessible")
    assert states(Cell(NVME_SUBSYSTEM, "nqn.x", "degraded", on_standby.reasons, on_standby.detail | {"has_standby_paths": True})) == [
        "pending"
    ]


def test_a_disk_that_waits_for_udev_is_late() -> None:
    left_out = a_map("a", reasons=("path-left-out", "path-lost", "single-path"))
    assert states(left_out, a_map("a", "b", state="healthy", reasons=()), left_out) == ["pending", "healthy", "degraded"]


def failed_apply(*codes: str) -> Cell:
    return apply_cell(ApplyOutcome(ApplyState.FAILED, "digest", errors=tuple(ApplyError(Code(code), "", wwid="x") for code in codes)), 1.0)


@pytest.mark.parametrize("code", ["wwid-blacklisted", "wwid-create-failed"])
def test_an_apply_does_not_fail_for_a_late_map(code: str) -> None:
    boot, failed = BootGrace(), failed_apply(code)
    missing, present = cell("missing", "blacklisted", kind=MULTIPATH_MAP), a_map("a", "b", state="healthy", reasons=())
    for lun in (missing, present):
        _, masked = boot.mask([lun, failed], booting=True)
        detail = masked.read(ApplyDetail)
        assert (masked.state, masked.reasons, detail.state, detail.errors) == ("pending", (), "pending", [])
    _, mixed = boot.mask([present, failed_apply(code, "alias-conflict")], booting=True)
    assert mixed == failed_apply("alias-conflict")
    assert boot.mask([missing, failed], booting=True) == [missing, failed], "the map was there, and is lost"
    assert boot.mask([missing, failed], booting=False) == [missing, failed]
