"""Maps that are not configured: learning their paths, and telling a clean detach from a failure."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from agent.cluster.diagnosis.rows.builder import diagnosed_rows
from agent.host.health.boot_grace import BootGrace
from apply.cells.apply_outcome import ApplyOutcome, ApplyState
from apply.cells.multipath_map import with_uses
from apply.config.model import Lun
from apply.health.baseline import Acceptance, Baseline, decode_baseline, encode_baseline
from apply.health.collect import _prepare_baselines
from apply.health.maps.attachments import DETACH_SECONDS, REATTACH_SECONDS, USAGE_WAIT_SECONDS
from apply.health.maps.derive import PollState, derive_map_cells
from apply.health.maps.inputs import MapUsage
from apply.multipathd.topology import DaemonPath
from store.health.cells import MULTIPATH_MAP, Cell
from store.health.matrix import Freshness, RowInputs
from tests.apply.health.maps.views import W, a_map, fc, model, view

GOLDEN = Path(__file__).parents[3] / "data/golden/attachments-1"
PATHS = [fc(dev) for dev in ("sda", "sdb", "sdc", "sdd")]
THREE_FAILED = [PATHS[0], *(fc(dev, dm_st="failed") for dev in ("sdb", "sdc", "sdd"))]
ALL_FAILED = [fc("sda", dm_st="failed"), *THREE_FAILED[1:]]


class Host:
    """A host with at most one unconfigured map, which is polled once per second."""

    def __init__(self, **context: Any) -> None:
        self.context = {"model": model(Lun("36other")), "expected": {}, "boot": "boot-1", **context}
        self.now, self.memory, self.awaits_usage = 0.0, PollState(), False
        self.baselines: Mapping[str, Baseline] = {}
        self.cells: list[Cell] = []

    def scan(self, in_use: bool | None, *, exists: bool = True) -> None:
        self.context["usage"] = MapUsage({} if in_use is None else {W: in_use}, frozenset({W} if exists else ()), self.now + 0.5)

    def poll(self, paths: list[DaemonPath] | None, after: float = 1.0) -> set[str]:
        """Poll a map with these paths, or no map. Return the codes of the cluster's problems."""
        self.now += after
        inputs = view([] if paths is None else [a_map(*paths, name="mpatha")], self.now, **self.context)
        derived = derive_map_cells(inputs, self.memory, _prepare_baselines(self.baselines, inputs))
        self.memory, self.baselines, self.awaits_usage = derived.memory, derived.baselines, derived.awaits_usage
        in_use = inputs.usage.in_use.get(W)
        self.cells = [cell if in_use is None else with_uses(cell, ["mount:/srv"] if in_use else []) for cell in derived.cells]
        reports = RowInputs({"n1": {cell.id: cell for cell in self.cells}}, {"n1": Freshness.FRESH, "n2": Freshness.FRESH})
        self.rows = diagnosed_rows(MULTIPATH_MAP, reports, {})
        return {finding.code for row in self.rows for finding in row.findings}

    def restart(self, boot: str = "boot-1") -> None:
        self.memory, self.context["boot"], self.context["usage"] = PollState(), boot, MapUsage()
        self.baselines = {wwid: decode_baseline(encode_baseline(entry)) or Baseline() for wwid, entry in self.baselines.items()}

    def accept(self, *identities: str, expires: float = 0.0) -> None:
        self.context["acceptances"] = {W: Acceptance("a:1", identities, expires)}


def attached(in_use: bool | None = True, **context: Any) -> Host:
    host = Host(**context)
    if in_use is not None:
        host.scan(in_use)
    assert not host.poll(PATHS) and not host.poll(PATHS)
    return host


def test_a_used_map_reports_its_lost_paths_until_they_are_accepted() -> None:
    host = attached()
    assert "path-failed" in host.poll(THREE_FAILED)
    assert host.poll(PATHS[:1]) == {"path-lost", "single-path"}
    assert all("pathmesh accept" in finding.hint for finding in host.rows[0].findings)
    detail = host.cells[0].detail
    assert (detail["alias"], detail["paths"]["usable"], detail["paths"]["expected"]) == ("mpatha", 1, 4)
    assert detail["missing_paths"] == ["fc:0xb>0xbbbb", "fc:0xc>0xcccc", "fc:0xd>0xdddd"]
    host.accept("fc:0xa>0xaaaa")
    assert not host.poll(PATHS[:1])


def test_monitor_mode_checks_an_unused_map_on_a_single_node() -> None:
    host = attached(False, monitor=True, model=model(Lun("36other"), expected_paths=8))
    [row] = host.rows
    assert (row.state, {node: cell.state for node, cell in row.nodes.items()}) == ("healthy", {"n1": "healthy"})
    assert host.poll(PATHS[:2]) == set()
    assert host.poll(PATHS[:2], after=DETACH_SECONDS) == {"path-lost"}, "the detach never finished"


def test_a_map_that_was_never_used_is_not_tracked() -> None:
    host = attached(None)
    assert len(host.baselines[W].identities) == 4, "unknown usage may be use"
    host.scan(False)
    assert not host.poll(THREE_FAILED) and not host.poll(None) and not host.baselines


@pytest.mark.parametrize("monitor", [False, True])
@pytest.mark.parametrize("one_by_one", [False, True])
def test_a_clean_detach_right_after_the_unmount_leaves_nothing(monitor: bool, one_by_one: bool) -> None:
    host = attached(monitor=monitor)
    for left in (3, 2, 1, 0) if one_by_one else ():
        assert not host.poll(PATHS[:left]) and not host.cells[0].detail["missing_paths"]
        assert host.awaits_usage == (left == 3)
        host.scan(False)
    assert not host.poll(None)
    host.scan(None, exists=False)
    assert not host.poll(None) and not (host.cells or host.baselines or host.memory.watches or host.memory.holds)


@pytest.mark.parametrize("scan_hangs", [False, True])
def test_a_working_path_that_is_removed_from_a_used_map_is_lost(scan_hangs: bool) -> None:
    host = attached()
    host.poll(PATHS[:3])
    if not scan_hangs:
        host.scan(True)
    assert host.poll(PATHS[:3], after=USAGE_WAIT_SECONDS if scan_hangs else 1) == {"path-lost"}


@pytest.mark.parametrize("recovers", [False, True])
def test_a_path_that_is_removed_while_it_is_blocked_is_lost(recovers: bool) -> None:
    host = attached(False, monitor=True)
    host.context["interrupted"] = {"sdd": False}
    assert not host.poll(PATHS)
    host.context["interrupted"] = {}
    if recovers:
        host.poll(PATHS)
    assert host.poll(PATHS[:3]) == (set() if recovers else {"path-lost"})


def test_an_nvme_path_that_is_blocked_by_its_disconnect_has_not_failed() -> None:
    host, paths = Host(monitor=True), [*PATHS[:3], replace(PATHS[3], dev="nvme0n1")]
    host.scan(False)
    assert not host.poll(paths) and not host.poll(paths)
    host.context["interrupted"] = {"nvme0n1": False}
    assert not host.poll(paths) and not host.poll(paths[:3])


@pytest.mark.parametrize("down", [THREE_FAILED[1:], []], ids=["failed", "lost"])
@pytest.mark.parametrize("one_by_one", [False, True])
def test_a_detach_is_clean_while_other_paths_are_down(down: list[DaemonPath], one_by_one: bool) -> None:
    host = attached(monitor=True)
    host.poll(THREE_FAILED)
    host.scan(False)
    assert host.poll([PATHS[0], *down])
    if one_by_one:
        host.poll(down)
        assert host.rows[0].state != "failed" and not host.poll(down)
    assert not host.poll(None) and not host.baselines


def test_a_detach_that_leaves_only_failed_paths_must_finish() -> None:
    host = attached(False, monitor=True)
    host.poll(THREE_FAILED)
    host.poll(THREE_FAILED[1:])
    assert "all-paths-failed" in host.poll(THREE_FAILED[1:], after=DETACH_SECONDS)


def vanished(cause: str) -> Host:
    host = attached(None if cause == "unknown usage" else True, needed=frozenset({W} if cause == "needed" else ()))
    if cause == "failed paths":
        host.scan(False)
        host.poll(ALL_FAILED)
        host.poll([])
    elif cause == "last path removed in use":
        host.poll(THREE_FAILED)
        assert "all-paths-failed" in host.poll(THREE_FAILED[1:])
        for in_use in (True, False):
            host.scan(in_use)
            host.poll(THREE_FAILED[1:])
    elif cause == "agent stopped":
        host.restart()
    host.poll(None)
    if cause != "unknown usage":
        host.scan(True if cause == "still open" else None, exists=cause == "still open")
    return host


@pytest.mark.parametrize("cause", ["failed paths", "last path removed in use", "unknown usage", "needed", "agent stopped", "still open"])
def test_an_unclean_disappearance_is_a_problem_until_it_is_accepted(cause: str) -> None:
    host = vanished(cause)
    assert host.poll(None) == {"map-vanished"} and host.cells[0].detail["alias"] == "mpatha"
    for boot in ("boot-1", "boot-2"):
        host.restart(boot)
        assert host.poll(None) == host.poll(None, after=30 * 86400) == {"map-vanished"}
    host.accept()
    assert not host.poll(None) and not host.poll(None) and not host.cells
    assert not host.poll(PATHS[:2]) and len(host.baselines[W].identities) == 2, "the next attachment starts afresh"


def test_an_accepted_disappearance_returns_when_the_acceptance_expires() -> None:
    host = vanished("failed paths")
    host.accept(expires=1e9 + 100)
    assert not host.poll(None) and host.poll(None, after=100) == {"map-vanished"}


def test_a_repaired_path_does_not_make_a_later_detach_unclean() -> None:
    host = attached()
    host.poll(ALL_FAILED)
    host.scan(False)
    assert not host.poll(PATHS) and not host.poll(None) and not host.baselines


def test_a_volume_that_is_not_attached_after_a_reboot_is_forgotten() -> None:
    host = attached()
    host.poll(ALL_FAILED)  # the network went down first
    host.restart("boot-2")
    assert not host.poll(None) and not host.poll(None, after=REATTACH_SECONDS) and not host.baselines


def test_a_map_that_returns_from_a_reboot_with_fewer_paths_is_reported_after_the_boot() -> None:
    host = attached()
    host.restart("boot-2")
    host.poll(None)
    host.scan(True)
    assert host.poll(PATHS[:2]) == {"path-lost"}
    assert [cell.state for cell in BootGrace().mask(host.cells, booting=True)] == ["pending"]


def test_the_map_of_a_storage_is_late_after_a_reboot_and_lost_only_once_it_was_back() -> None:
    host, grace = attached(needed=frozenset({W}), monitor=True), BootGrace()
    host.restart("boot-2")
    states = []
    for paths in (None, PATHS, PATHS, None):
        host.poll(paths)
        states += [cell.state for cell in grace.mask(host.cells, booting=True)]
    assert states == ["pending", "pending", "healthy", "failed"]


def test_the_map_of_a_lun_that_was_removed_from_the_configuration_may_go() -> None:
    host = attached(None, model=model())
    host.context["model"] = model(Lun("36other"))
    host.poll(THREE_FAILED)
    assert not host.poll(None) and len(host.baselines[W].identities) == 4


def test_a_map_that_an_apply_removes_may_go_although_no_poll_saw_it_configured() -> None:
    host = attached(None)
    host.context["outcome"] = ApplyOutcome(ApplyState.IN_SYNC, "d", removed=(W,))
    assert not host.poll(None) and W not in host.baselines


def test_the_first_stored_format_is_read() -> None:
    host = Host()
    host.baselines = {W: decode_baseline((GOLDEN / "baseline.record").read_bytes()) or Baseline()}
    assert host.poll(None) == {"map-vanished"} and host.cells[0].detail["missing_paths"] == ["fc:0xa>0xaaaa"]


@pytest.mark.parametrize("reported_before", [False, True])
def test_a_map_that_a_task_retires_has_not_vanished(reported_before: bool) -> None:
    host = attached()
    host.poll(ALL_FAILED)
    if reported_before:
        assert "map-vanished" in host.poll(None)
    host.context["retiring"] = frozenset({W})
    assert not host.poll(None) and not host.baselines
