"""Checks that all paths of a map lead to the same disk, based on the size and identity that each path reports."""

from typing import Any

import msgspec
import pytest

from apply.cells.multipath_map import MapDetail
from apply.health.maps.same_disk import lun_number, observe_disk
from apply.multipathd.topology import parse_paths
from store.health.cells import Cell
from tests.apply.health.maps.views import W, a_map, cell, fc, only, poll, view

BOTH = [a_map(fc("sda"), fc("sdb"))]


def path_reports(first: str, second: str) -> dict[str, Any]:
    """Return poll inputs for two paths, each given as H:C:T:L, size, serial number, and vendor with product."""
    rows = [
        f"{W}|{hcil}|{dev}|{size}|a|{serial}|{name}\n"
        for dev, text in (("sda", first), ("sdb", second))
        for hcil, size, serial, name in [text.split()]
    ]
    return {"lun_paths": parse_paths("".join(rows))}


@pytest.mark.parametrize("second", ["1:0:0:1 64G SN1 PURE,FA", "1:0:0:9 64G SN2 PURE,FA", "1:0:0:1 32G SN1 PURE,FA"])
@pytest.mark.parametrize("exact", [{}, {"sda": 2**35}])
def test_a_reused_disk_summary_equals_a_fresh_one(second: str, exact: dict[str, int]) -> None:
    first = "0:0:0:1 64G SN1 PURE,FA"
    before = observe_disk(path_reports(first, "1:0:0:1 64G SN1 PURE,FA")["lun_paths"][W], {}, None, None)
    lun = path_reports(first, second)["lun_paths"][W]
    assert observe_disk(lun, exact, 2**36, before) == observe_disk(lun, exact, 2**36, None)


def diagnosis(found: Cell) -> tuple[str, tuple[str, ...], list[str]]:
    return found.state, found.reasons, found.detail["flags"]


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        ("0:0:0:1 64G SN1 PURE,FA", "1:0:0:1 64G SN1 PURE,FA", ("healthy", (), [])),
        ("0:0:0:1 64G SN1 PURE,FA", "1:0:0:1 64G SN2 PURE,FA", ("failed", ("merged-luns",), ["merged-luns"])),
        ("0:0:0:1 64G SN1 PURE,FA", "1:0:0:1 64G SN1 NETAPP,LUN", ("failed", ("merged-luns",), ["merged-luns"])),
        ("0:0:0:1 64G SN1 DGC,RAID5", "1:0:0:1 64G SN1 DGC,VRAID", ("degraded", ("product-differs",), [])),
        ("0:0:0:1 64G SN1 SITE-A,FA", "1:0:0:1 64G SN1 SITE-B,FA", ("healthy", (), [])),
        ("0:0:0:1 64G SN1 NEXENTA,COMSTAR", "1:0:0:1 64G SN2 NEXENTA,COMSTAR", ("healthy", (), [])),
        ("0:0:0:1 64G SN1 PURE,FA,6.3", "1:0:0:1 64G SN1 PURE,FA,6.4", ("healthy", (), [])),
        ("0:0:0:1 64G SN1 PURE,FA", "1:0:0:9 64G SN1 PURE,FA", ("healthy", (), ["mixed-lun-numbers"])),
        ("0:0:0:1 64G SN1 PURE,FA", "1:0:0:16385 64G SN1 PURE,FA", ("healthy", (), [])),
        ("0:0:0:1 64G SN1 PURE,FA", "1:0:0:9 64G SN2 PURE,FA", ("failed", ("merged-luns",), ["merged-luns", "mixed-lun-numbers"])),
        ("0:0:0:1 128G SN1 PURE,FA", "1:0:0:1 64G SN1 PURE,FA", ("degraded", ("path-sizes-differ",), [])),
        ("0:0:0:1 128G SN1 PURE,FA", "1:0:0:1 128G SN1 PURE,FA", ("degraded", ("map-not-resized",), [])),
        ("0:0:0:1 32G SN1 PURE,FA", "1:0:0:1 64G SN1 PURE,FA", ("failed", ("lun-shrunk",), [])),
        ("0:0:0:1 32G SN1 PURE,FA", "1:0:0:1 128G SN1 PURE,FA", ("failed", ("lun-shrunk",), [])),
        ("0:0:0:1 32G SN1 PURE,FA", "1:0:0:1 128G SN2 PURE,FA", ("failed", ("merged-luns",), ["merged-luns"])),
    ],
)  # fmt: skip
def test_one_disk_or_several(first: str, second: str, expected: tuple[str, tuple[str, ...], list[str]]) -> None:
    assert diagnosis(only(view(BOTH, sizes={W: 64 << 30}, **path_reports(first, second)))) == expected


def test_a_lun_that_grows_path_by_path_never_reads_as_one_that_shrank() -> None:
    """This also applies if the map was recreated from the first path meanwhile, so that the second path lags behind."""
    small, large = "0:0:0:1 64G SN1 PURE,FA", "1:0:0:1 128G SN1 PURE,FA"
    steps = [(small, small, 64), (large, small, 64), (large, small, 64), (large, small, 128), (large, large, 128)]
    polls = poll(*(view(BOTH, 100.0 * n, sizes={W: size << 30}, **path_reports(a, b)) for n, (a, b, size) in enumerate(steps)))
    assert [cell(one).state for one in polls] == ["healthy", "healthy", "degraded", "degraded", "degraded"]
    assert [cell(one).reasons for one in polls[2:4]] == [("path-sizes-differ",)] * 2
    assert cell(polls[4]).reasons == ("path-sizes-differ", "recovering")


def test_exact_kernel_sizes_reveal_differences_that_the_daemon_rounds_away() -> None:
    """multipathd prints `2.0T` both for 2 TiB and for 40 GiB more."""
    usual, more = 2 << 40, (2 << 40) + (40 << 30)
    reported = path_reports("0:0:0:1 2.0T SN1 PURE,FA", "1:0:0:1 2.0T SN1 PURE,FA")
    steps = [((usual, usual), usual), *[((more, usual), usual)] * 2, ((more, more), usual), ((more, more), more), ((more, usual), more)]
    polls = poll(
        *(
            view(BOTH, 100.0 * n, sizes={W: size}, path_sizes={W: dict(zip(("sda", "sdb"), paths, strict=True))}, **reported)
            for n, (paths, size) in enumerate(steps)
        )
    )
    found = [(cell(one).state, cell(one).reasons[:1]) for one in polls]
    assert found[1:4] == [("healthy", ()), ("degraded", ("path-sizes-differ",)), ("degraded", ("map-not-resized",))]
    assert found[5] == ("failed", ("lun-shrunk",))
    assert [path["size_bytes"] for path in cell(polls[1]).detail["path_list"]] == [more, usual]


def test_a_lun_that_shrank_stays_at_risk_when_its_map_is_cut_to_the_new_size() -> None:
    small, usual = "0:0:0:1 32G SN1 PURE,FA", "0:0:0:1 64G SN1 PURE,FA"
    steps = [(usual, 64), (small, 64), (small, 32), (small, 32)]
    polls = poll(*(view(BOTH, 10.0 * n, sizes={W: size << 30}, **path_reports(text, text)) for n, (text, size) in enumerate(steps)))
    assert [cell(one).state for one in polls] == ["healthy", "failed", "failed", "failed"]


def test_disk_details_are_reported_per_path_if_they_differ() -> None:
    alike = only(view(BOTH, **path_reports("0:0:0:1 64G SN1 PURE,FA", "1:0:0:1 64G SN1 PURE,FA")))
    reported = {"serials": ["SN1"], "vendors": ["PURE"], "products": ["FA"], "path_sizes": [64 << 30], "lun_numbers": [1]}
    assert {name: alike.detail[name] for name in reported} == reported
    assert all("serial" not in path and "lun_number" not in path for path in alike.detail["path_list"])
    other = only(view(BOTH, **path_reports("0:0:0:1 64G SN1 PURE,FA", "1:0:0:9 64G SN2 PURE,FA"))).read(MapDetail)
    assert [(path.serial, path.lun_number) for path in other.path_list] == [("SN1", 1), ("SN2", 9)]


def test_reported_disk_details_are_bounded() -> None:
    rows = "".join(f"{W}|{n}:0:0:{n}|sd{chr(97 + n)}|{n + 10}G|a|{n:02}{'x' * 999}|V{n},P{n}\n" for n in range(20))
    found = only(view(BOTH, lun_paths=parse_paths(rows))).detail
    names = ("serials", "vendors", "products", "path_sizes", "lun_numbers")
    assert [len(found[name]) for name in names] == [8] * 5
    assert len(found["serials"][0]) == 256


def test_a_map_without_listed_paths_reports_no_disk_details() -> None:
    assert "serials" not in only(view(BOTH)).detail


def test_lun_numbers() -> None:
    assert [lun_number(text) for text in ("0:0:0:7", "0:0:0:16391", "0:0:0:49409", "#:#:#:#", "")] == [7, 7, 49409, None, None]


def test_a_path_without_disk_details_is_not_a_different_disk() -> None:
    seen = path_reports("0:0:0:1 64G SN1 PURE,FA", "#:#:#:# 0 [undef] ##,##")
    found = only(msgspec.structs.replace(view(BOTH, sizes={W: 64 << 30}), **seen))
    assert diagnosis(found) == ("healthy", (), [])
