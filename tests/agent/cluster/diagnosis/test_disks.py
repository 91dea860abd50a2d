"""The comparison of the disks that the nodes see behind one WWID."""

from typing import Any

import pytest

from store.codes.entry import Code, Severity
from store.health.cells import MULTIPATH_MAP, Cell, mark_unknown
from store.health.matrix import Freshness, RollUp
from tests.agent.cluster.diagnosis.cells import MIB, A, seen

BOTH = ("n1", "n2")
E_SERIES = {"vendor": "NETAPP", "product": "INF-01-00"}
CONFIRMED = {"confirmed_serials": ["S1", "S2"], "confirmed_products": ["FlashArray"]}
RISKS = [
    (seen("failed", "lun-shrunk"), "lun-shrunk"),
    (seen("failed", "merged-luns", serials=["S1", "S2"], flags=["merged-luns"]), "merged-luns"),
    (seen(serials=["S2"]), "merged-luns"),
    (seen("failed", "wrong-disk", serials=["S2"], flags=["wrong-disk"]), "wrong-disk"),
]


def errors(row: Any) -> list[str]:
    return [each.code for each in row.findings if each.severity is Severity.ERROR and each.code != "daemon-down"]


@pytest.mark.parametrize(("cell", "code"), RISKS)
@pytest.mark.parametrize("reporter", [Freshness.STALE, Freshness.SUSPECT, Freshness.OFFLINE, Freshness.UNHEARD])
def test_a_risk_continues_when_the_agent_that_saw_it_stops(diagnose_row: Any, cell: Cell, code: str, reporter: Freshness) -> None:
    for expected in (BOTH, ("n1",)):
        row = diagnose_row({"n1": seen(), "n2": cell}, expected=expected, away={"n2": reporter})
        assert (row.state, errors(row), row.nodes["n2"].state) == (RollUp.FAILED, [code], "unknown")


@pytest.mark.parametrize(("cell", "code"), RISKS)
def test_a_risk_continues_when_multipathd_stops(diagnose_row: Any, cell: Cell, code: str) -> None:
    last = {"state": cell.state, "reasons": list(cell.reasons), **cell.detail}
    for unknown in (Cell(MULTIPATH_MAP, A, "unknown", (Code("daemon-down"),), {"last": last}), mark_unknown(cell, "daemon-down")):
        row = diagnose_row({"n1": seen(), "n2": unknown}, expected=BOTH)
        assert (row.state, errors(row)) == (RollUp.FAILED, [code])


def test_a_risk_continues_when_the_map_disappears(diagnose_row: Any) -> None:
    missing = Cell(MULTIPATH_MAP, A, "missing", (Code("not-visible"),), {"flags": ["lun-shrunk"]})
    row = diagnose_row({"n1": seen(), "n2": missing}, expected=BOTH)
    assert (row.state, errors(row)) == (RollUp.FAILED, ["lun-shrunk", "not-visible"])


@pytest.mark.parametrize("cell", [cell for cell, _ in RISKS])
def test_the_last_report_of_a_node_that_left_does_not_count(diagnose_row: Any, cell: Cell) -> None:
    assert errors(diagnose_row({"n1": seen(), "n2": cell}, expected=("n1",), away={"n2": Freshness.LEFT})) == []


@pytest.mark.parametrize("detail", [E_SERIES, {"vendor": "NEXENTA", "product": "COMSTAR"}, CONFIRMED])
@pytest.mark.parametrize("serials", [(["S1", "S2"], ["S1", "S2"]), (["S1", "S2"], ["S2"]), (["S1"], ["S2"])])
def test_serial_numbers_of_controllers_are_one_disk(diagnose_row: Any, detail: dict[str, Any], serials: Any) -> None:
    row = diagnose_row({node: seen(serials=own, **detail) for node, own in zip(BOTH, serials, strict=True)}, expected=BOTH)
    assert (row.state, row.findings) == (RollUp.HEALTHY, ())


def test_a_listed_array_does_not_excuse_another_array_with_the_same_wwid(diagnose_row: Any) -> None:
    assert errors(diagnose_row({"n1": seen(serials=["S2", "S3"], **E_SERIES), "n2": seen()}, expected=BOTH)) == ["merged-luns"]


def test_a_serial_number_that_was_not_confirmed_is_an_error(diagnose_row: Any) -> None:
    row = diagnose_row({"n1": seen(serials=["S1", "S2"], **CONFIRMED), "n2": seen(serials=["S3"], **CONFIRMED)}, expected=BOTH)
    assert errors(row) == ["merged-luns"]


@pytest.mark.parametrize("cell", [cell for cell, code in RISKS if code == "merged-luns"])
def test_a_confirmation_also_covers_the_last_report_of_an_offline_node(diagnose_row: Any, cell: Cell) -> None:
    assert errors(diagnose_row({"n1": seen(**CONFIRMED), "n2": cell}, expected=BOTH, away={"n2": Freshness.OFFLINE})) == []


def test_a_differing_product_name_alone_is_a_warning(diagnose_row: Any) -> None:
    row = diagnose_row({"n1": seen(product="RAID 5"), "n2": seen(product="VRAID")}, expected=BOTH)
    [found] = row.findings
    assert (row.state, found.code, found.severity, found.nodes) == (RollUp.DEGRADED, "product-differs", Severity.WARNING, BOTH)
    assert "RAID 5" in found.message and "VRAID" in found.message


def test_a_node_that_still_uses_the_size_from_before_an_acceptance_is_the_one_at_risk(diagnose_row: Any) -> None:
    row = diagnose_row({"n1": seen(accepted_size=64 * MIB), "n2": seen(size_bytes=64 * MIB)}, expected=BOTH)
    [found] = row.findings
    assert (row.state, found.code, found.nodes) == (RollUp.FAILED, "lun-shrunk", ("n1",))
    assert "`multipathd resize map pool`" in found.instructions()
    assert diagnose_row({"n1": seen(accepted_size=64 * MIB), "n2": seen()}, expected=BOTH).findings == (), "it has grown again"


@pytest.mark.parametrize("expected", [(), BOTH], ids=["unconfigured", "disabled"])
def test_a_shrunk_lun_that_is_not_enabled_has_no_size_to_accept(diagnose_row: Any, expected: tuple[str, ...]) -> None:
    [found] = diagnose_row({"n1": seen("failed", "lun-shrunk", allowed=False), "n2": seen(allowed=False)}, expected=expected).findings
    assert "accept-size" not in found.hint and "on n1 and run `multipathd resize map pool`" in found.instructions()
    [found] = diagnose_row({"n1": seen("failed", "lun-shrunk", allowed=True), "n2": seen(allowed=True)}, expected=BOTH).findings
    assert "accept-size" in found.hint
