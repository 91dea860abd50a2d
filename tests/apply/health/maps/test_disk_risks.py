"""The disk properties that a node remembers across restarts, and their acceptance by an admin."""

from collections.abc import Mapping
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.health.baseline import Acceptance, Baseline, apply_acceptance, decode_baseline, encode_baseline
from apply.health.disk_identity import DiskConfirmation, normalized
from apply.health.maps.derive import PollState, derive_map_cells
from apply.health.maps.disk_risks import DISK_PREFIX, SIZE_PREFIX, DiskAcceptance, confirmation_options, read_disk_acceptances, size_options
from apply.multipathd.topology import parse_paths
from store.health.cells import Cell
from tests.apply.health.maps.views import W, a_map, cell, fc, view

GIB = 2**30
BOTH = [a_map(fc("sda"), fc("sdb"))]


class Host:
    """One node whose LUN has two paths."""

    def __init__(self) -> None:
        self.memory = PollState()
        self.baselines: Mapping[str, Baseline] = {}
        self.accepted: dict[str, DiskAcceptance] = {}
        self.now = 0.0

    def poll(self, maps: Any, **changes: Any) -> Cell:
        """Poll three times, so that the hold-down has passed."""
        for _ in range(3):
            self.now += 1
            derived = derive_map_cells(view(maps, self.now, disk_acceptances=dict(self.accepted), **changes), self.memory, self.baselines)
            self.memory, self.baselines = derived.memory, derived.baselines
        return cell(derived)

    def see(self, gib: int = 64, map_gib: int | None = None, serials: str = "AA", array: str = "PURE,FA", **changes: Any) -> Cell:
        size = f"{gib}G" if gib else "0.0K"
        rows = "".join(f"{W}|0:0:0:1|{dev}|{size}|a|{serial}|{array}\n" for dev, serial in zip(("sda", "sdb"), serials, strict=True))
        return self.poll(BOTH, lun_paths=parse_paths(rows), sizes={W: (map_gib or gib) * GIB}, **changes)

    def restart(self) -> None:
        self.memory = PollState()
        self.baselines = {wwid: decode_baseline(encode_baseline(baseline)) or Baseline() for wwid, baseline in self.baselines.items()}


@pytest.fixture
def host() -> Host:
    return Host()


@pytest.mark.parametrize("learning", [True, False])
def test_a_lun_that_is_smaller_after_a_restart_has_shrunk_until_its_size_is_back(host: Host, learning: bool) -> None:
    host.see(64, learning=learning)
    host.restart()
    assert (shrunk := host.see(40)).state == "failed" and shrunk.reasons == ("lun-shrunk",)
    assert host.see(64, 40).reasons == ("map-not-resized",)
    assert host.see(64).state == "healthy"


def test_accepting_paths_accepts_neither_a_size_nor_a_disk(host: Host) -> None:
    host.see(64)
    host.baselines = {W: apply_acceptance(host.baselines[W], Acceptance("a:1", host.baselines[W].identities), 0.0)}
    assert host.see(40).reasons == ("lun-shrunk",)
    assert host.see(64, serials="AB").reasons == ("merged-luns",)


def test_size_zero_is_not_a_smaller_size(host: Host) -> None:
    host.see(64)
    assert host.see(0, 64).reasons == ()
    assert host.see(64).reasons == ()


def test_an_exact_size_is_not_smaller_than_the_same_size_rounded_up(host: Host) -> None:
    seen, exact = parse_paths(f"{W}|0:0:0:1|sda|2.0T|a|A|PURE,FA\n"), 2010 * GIB
    host.poll(BOTH, lun_paths=seen, sizes={W: 2048 * GIB})
    host.restart()
    assert host.poll(BOTH, lun_paths=seen, sizes={W: exact}, path_sizes={W: {"sda": exact}}).reasons == ()


@pytest.mark.parametrize(("fault", "code"), [({"gib": 40, "map_gib": 64}, "lun-shrunk"), ({"serials": "AB"}, "merged-luns")])
def test_a_risk_continues_while_the_node_cannot_see_the_disk(host: Host, fault: dict[str, Any], code: str) -> None:
    host.see()
    host.see(**fault)
    assert code in host.poll([a_map()]).reasons, "the map has lost its paths"
    assert code in host.poll([]).detail["flags"], "the map is gone"
    host.restart()
    assert code in host.poll(None).detail["flags"], "multipathd is down"
    assert host.see().state == "healthy"
    assert "flags" not in host.poll(None).detail


def test_a_node_reports_its_serial_number_while_multipathd_is_down_after_a_restart(host: Host) -> None:
    host.see(serials="BB")
    host.restart()
    assert host.poll(None).detail["serials"] == ["B"]


def test_an_accepted_size_ends_the_error_once_the_map_has_it_and_only_once(host: Host) -> None:
    host.see(64)
    host.accepted[W] = DiskAcceptance(size=40 * GIB, size_edit="a:1")
    assert host.see(64).detail["accepted_size"] == 40 * GIB, "the paths have not been rescanned"
    other = host.see(20, 64)
    assert other.reasons == ("lun-shrunk",) and "accepted_size" not in other.detail
    assert host.see(40, 64).reasons == ("lun-shrunk",), "the map still reaches past the end of the LUN"
    assert host.see(40).state == "healthy"
    host.see(64)
    host.restart()
    assert host.see(40).reasons == ("lun-shrunk",)


@pytest.mark.parametrize("array", ["NETAPP,INF-01-00", "LSI,INF-01-00", "DELL,MD38xxf", "LENOVO,DE_Series", "IBM,1746      FAStT"])
def test_e_series_arrays_report_one_serial_number_per_controller(host: Host, array: str) -> None:
    assert host.see(serials="AB", array=array).state == "healthy"


def test_a_confirmation_covers_only_its_lun_and_its_serial_numbers(host: Host) -> None:
    confirmed = DiskAcceptance(DiskConfirmation(frozenset("AB")))
    host.accepted["36other"] = confirmed
    assert host.see(serials="AB").reasons == ("merged-luns",)
    host.accepted[W] = confirmed
    assert host.see(serials="AB").state == "healthy"
    assert host.see(serials="AC").reasons == ("merged-luns",)


@given(st.lists(st.text()), st.lists(st.text()), st.integers(1, 2**63))
def test_acceptances_are_read_as_they_were_written(serials: list[str], products: list[str], size: int) -> None:
    confirmation = DiskConfirmation(normalized(serials), normalized(products))
    acks = {DISK_PREFIX + W: ("a:1", confirmation_options(confirmation)), SIZE_PREFIX + W: ("a:2", size_options(size))}
    assert read_disk_acceptances(acks) == {W: DiskAcceptance(confirmation, size, "a:2")}


@pytest.mark.parametrize("size", ["", "-1", "1e9", "9" * 5000])
def test_an_invalid_size_accepts_nothing(size: str) -> None:
    assert read_disk_acceptances({SIZE_PREFIX + W: ("a:1", {"bytes": size})}) == {}
