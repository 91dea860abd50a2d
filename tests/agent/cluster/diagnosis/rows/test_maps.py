"""The diagnosis of a LUN across nodes: disk identity, size and usage."""

from typing import Any

import pytest

from store.codes.entry import Code, Severity
from store.codes.maps import FLAG_CODES
from store.codes.table import CODE_TABLE
from store.errors import format_precise_size
from store.health.cells import MULTIPATH_MAP, Cell
from store.health.matrix import CellState, Freshness, RollUp
from tests.agent.cluster.diagnosis.cells import MIB, A, seen


def states(row: Any) -> dict[str, str]:
    return {name: cell.state.value for name, cell in row.nodes.items()}


def test_one_disk_of_one_size_is_healthy(diagnose_row: Any) -> None:
    row = diagnose_row({"n1": seen(), "n2": seen(), "n3": seen(serials=["S1 "], vendor="pure")}, expected=("n1", "n2", "n3"))
    assert row.state is RollUp.HEALTHY and row.findings == ()


@pytest.mark.parametrize("other", [{"serials": ["S2"]}, {"product": "LUN C-Mode", "vendor": "NETAPP", "serials": []}])
def test_two_disks_behind_one_wwid_are_a_fault_on_all_that_see_them(diagnose_row: Any, other: dict[str, Any]) -> None:
    row = diagnose_row({"n1": seen(), "n2": seen(**other)}, expected=("n1", "n2"))
    assert row.state is RollUp.FAILED and states(row) == {"n1": "failed", "n2": "failed"}
    assert row.nodes["n1"].reasons == ("merged-luns",)
    [found] = row.findings
    assert (found.code, found.severity, found.nodes) == ("merged-luns", Severity.ERROR, ("n1", "n2"))
    assert "n1 PURE FlashArray serial number S1; n2 " in found.message and "Stop using the LUN" in found.hint


@pytest.mark.parametrize("other", [{"flags": ["merged-luns"]}, {"serials": ["S1", "S2"]}])
def test_two_disks_on_one_node_are_a_fault_of_the_lun(diagnose_row: Any, other: dict[str, Any]) -> None:
    row = diagnose_row({"n1": seen(), "n2": seen(**other)}, expected=("n1", "n2"))
    assert row.state is RollUp.FAILED and states(row) == {"n1": "healthy", "n2": "failed"}
    assert [(each.code, each.nodes) for each in row.findings] == [("merged-luns", ("n2",))]


def test_a_node_in_maintenance_is_not_compared_and_neither_is_the_size_of_an_offline_node(diagnose_row: Any) -> None:
    other = seen(serials=["S2"], size_bytes=MIB)
    assert diagnose_row({"n1": seen(), "n2": other}, expected=("n1", "n2"), in_maintenance=("n2",)).state is RollUp.HEALTHY
    row = diagnose_row({"n1": seen(), "n2": seen(size_bytes=MIB)}, expected=("n1", "n2"), away={"n2": Freshness.OFFLINE})
    assert row.state is RollUp.UNKNOWN and states(row) == {"n1": "healthy", "n2": "unknown"}


def test_a_grown_lun_is_degraded_on_nodes_that_see_the_old_size(diagnose_row: Any) -> None:
    row = diagnose_row({"n1": seen(size_bytes=192 * MIB), "n2": seen(), "n3": seen(size_bytes=192 * MIB)}, expected=("n1", "n2", "n3"))
    assert row.state is RollUp.DEGRADED and states(row) == {"n1": "healthy", "n2": "degraded", "n3": "healthy"}
    [found] = row.findings
    assert found.message == "nodes see different sizes: 128 MiB on n2; 192 MiB on n1, n3"
    assert found.instructions() == (
        f"Run `pathmesh lun resize {found.ids[0]}`. By hand: rescan all paths of the LUN on n2, then run `multipathd resize map pool`. "
        "If the rescan finds no larger size, the LUN may have shrunk: rescan it on the other nodes too"
    )


def test_a_node_that_reports_map_not_resized_gets_no_second_size_finding(diagnose_row: Any) -> None:
    row = diagnose_row({"n1": seen(size_bytes=192 * MIB), "n2": seen("degraded", "map-not-resized")}, expected=("n1", "n2"))
    assert [(each.code, each.nodes) for each in row.findings] == [("map-not-resized", ("n2",))]


def test_a_shrunk_lun_is_a_fault_and_no_hint_suggests_a_resize(diagnose_row: Any) -> None:
    row = diagnose_row({"n1": seen(size_bytes=192 * MIB), "n2": seen("failed", "lun-shrunk")}, expected=("n1", "n2"))
    assert row.state is RollUp.FAILED and [each.code for each in row.findings] == ["lun-shrunk"]
    assert "rescan" not in row.findings[0].hint.lower()


def test_an_unconfigured_map_in_use_has_the_state_of_its_paths(diagnose_row: Any) -> None:
    used = {"used_by": ["mount /srv"]}
    assert diagnose_row({"n1": seen("unexpected", health="healthy", **used)}).state is RollUp.HEALTHY
    assert diagnose_row({"n1": seen("unexpected", "path-failed", health="degraded", **used)}).state is RollUp.DEGRADED
    assert diagnose_row({"n1": seen("unexpected", "all-paths-failed", health="failed", **used)}).state is RollUp.FAILED
    assert diagnose_row({"n1": seen("unexpected", health="healthy", used_by=[])}).state is RollUp.UNUSED
    assert diagnose_row({"n1": seen("unexpected", "path-failed", health="degraded")}).state is RollUp.DEGRADED, "it may be in use"
    assert diagnose_row({"n1": seen("unexpected", "no-paths", health="failed", used_by=[])}).state is RollUp.UNUSED
    assert diagnose_row({"n1": seen("unexpected", "no-paths", health="failed")}).state is RollUp.FAILED, "it is not known to be unused"


def test_a_map_in_use_does_not_become_unused_while_its_node_is_offline(diagnose_row: Any) -> None:
    away = {"n1": Freshness.OFFLINE}
    assert diagnose_row({"n1": seen("unexpected", health="healthy", used_by=["mount /srv"])}, away=away).state is RollUp.UNKNOWN
    assert diagnose_row({"n1": seen("unexpected", health="healthy", used_by=[])}, away=away).state is RollUp.UNUSED
    assert diagnose_row({"n1": seen("unexpected", used_by=["mount /srv"])}, away=away, in_maintenance=("n1",)).state is RollUp.UNUSED


def test_a_removed_lun_with_queued_io_stays_failed_and_has_a_hint_to_release_it(diagnose_row: Any) -> None:
    row = diagnose_row({"n1": seen("unexpected", "all-paths-failed", health="failed", flags=["io-hangs"], used_by=[])})
    assert row.state is RollUp.FAILED and row.nodes["n1"].state is CellState.FAILED
    [hangs] = [each for each in row.findings if each.code == "io-hangs"]
    hint = hangs.instructions()
    assert "`multipathd disablequeueing map pool` on n1" in hint and "lost" in hint and "`multipath -f pool`" in hint
    [discard] = [step for step in hangs.all_steps().steps if "disablequeueing" in step.text]
    assert discard.role == "loses-data" and "loses" in discard.text


@pytest.mark.parametrize("flag", FLAG_CODES.entries)
def test_every_flag_is_reported_with_its_catalog_message(diagnose_row: Any, flag: Code) -> None:
    [found] = diagnose_row({"n1": seen(flags=[flag])}, expected=("n1",)).findings
    assert (found.code, found.message) == (flag, CODE_TABLE[flag].description) and found.ids == (A,) and found.nodes == ("n1",)


def test_findings_are_listed_worst_first_with_their_nodes(diagnose_row: Any) -> None:
    lost = ("path-lost", "single-path", "recovering")
    row = diagnose_row(
        {"n1": seen("degraded", *lost), "n2": seen("degraded", "path-lost"), "n3": seen("failed", "no-paths")}, expected=("n1",)
    )
    assert [(each.code, each.nodes) for each in row.findings] == [
        ("no-paths", ("n3",)),
        ("path-lost", ("n1", "n2")),
        ("single-path", ("n1",)),
    ]


def test_an_unknown_reason_from_another_version_is_reported_verbatim(diagnose_row: Any) -> None:
    [found] = diagnose_row({"n1": seen("failed", "of-a-newer-version")}, expected=("n1",)).findings
    assert (found.code, found.message, found.severity) == ("of-a-newer-version", "of-a-newer-version", "warning") and found.hint


@pytest.mark.parametrize(("state", "reason"), [("missing", "not-visible"), ("unknown", "daemon-down")])
def test_an_absent_lun_matters_where_it_is_expected(diagnose_row: Any, state: str, reason: str) -> None:
    cells = {"n1": Cell(MULTIPATH_MAP, A, state, (Code(reason),))}
    assert [each.code for each in diagnose_row(cells, expected=("n1",)).findings] == [reason]
    assert diagnose_row(cells).findings == ()


@pytest.mark.parametrize("nonsense", [None, 5, "text", [1, None], {"x": []}])
def test_a_malformed_detail_does_not_break_the_diagnosis(diagnose_row: Any, nonsense: Any) -> None:
    names = ("alias", "vendor", "product", "serials", "size_bytes", "flags", "health", "used_by", "products")
    row = diagnose_row({"n1": seen(), "n2": seen(**dict.fromkeys(names, nonsense))}, expected=("n1", "n2"))
    assert row.nodes["n1"].state in CellState


def test_sizes_are_formatted_precisely_enough_to_show_a_difference() -> None:
    assert [format_precise_size(size) for size in (512, 128 * MIB, 1536 * MIB, 2**40 + 2**33)] == [
        "512 B",
        "128 MiB",
        "1.5 GiB",
        "1.01 TiB",
    ]


@pytest.mark.parametrize(
    ("read_only", "named"),
    [
        ((False, True, False), ("n2",)),
        ((True, True, False), ("n1", "n2")),
        ((True, True, True), ()),
        ((True, None, None), ()),  # older versions do not report it
    ],
)
def test_a_map_that_is_read_only_on_some_nodes_is_a_warning_there(diagnose_row, read_only, named):
    cells = {f"n{number}": seen() if value is None else seen(read_only=value) for number, value in enumerate(read_only, 1)}
    row = diagnose_row(cells, expected=tuple(cells))
    assert [(each.code, each.nodes) for each in row.findings] == ([("map-read-only", named)] if named else [])
    assert row.state is (RollUp.DEGRADED if named else RollUp.HEALTHY)


@pytest.mark.parametrize(("used_by", "codes"), [([], []), (["mount /srv"], ["map-read-only"])])
def test_an_unconfigured_read_only_map_matters_only_if_it_is_in_use(diagnose_row, used_by, codes):
    unconfigured = {"health": "healthy", "used_by": used_by}
    row = diagnose_row(
        {"n1": seen("unexpected", read_only=False, **unconfigured), "n2": seen("unexpected", read_only=True, **unconfigured)}
    )
    assert [each.code for each in row.findings] == codes


def test_each_node_is_listed_with_its_own_flapping_paths(diagnose_row: Any) -> None:
    cells = {
        "n1": seen("degraded", "flapping", flapping_paths=["fc:a>x"]),
        "n2": seen("degraded", "flapping", flapping_paths=["fc:b>x", "fc:b>y"]),
        "n3": seen("degraded", "path-marginal", formerly_marginal_paths=["fc:c>x"]),
    }
    assert [(each.nodes, each.message) for each in diagnose_row(cells, expected=cells).findings] == [
        (("n3",), "path fc:c>x is still in the recovery time after being marginal"),
        (("n1",), "path fc:a>x is flapping"),
        (("n2",), "paths fc:b>x, fc:b>y are flapping"),
    ]


def test_slow_and_erring_paths_are_named(diagnose_row: Any) -> None:
    cells = {"n1": seen("degraded", "path-slow", slow_paths=["fc:a>x"]), "n2": seen("degraded", "path-errors", erring_paths=["fc:b>x"])}
    assert {(each.code, each.nodes, each.message) for each in diagnose_row(cells, expected=cells).findings} == {
        ("path-slow", ("n1",), "path fc:a>x is much slower than the rest of the path group"),
        ("path-errors", ("n2",), "path fc:b>x is causing I/O errors or timeouts"),
    }
