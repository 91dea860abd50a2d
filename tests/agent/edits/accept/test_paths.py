"""Accepting the paths of a LUN, which must clear each warning whose hint recommends it."""

import re
from types import SimpleNamespace
from typing import Any

import pytest

from agent.cluster.diagnosis.rows.builder import diagnosed_rows
from agent.cluster.view.matrix.lun_naming import DisplayNames
from agent.edits.accept.paths import accept_paths
from apply.cells.remembered import Remembered
from apply.config.model import Lun
from apply.health import baseline as expected
from apply.health.baseline import AttachmentRecord, Baseline
from apply.health.collect import parse_acceptance
from store.codes.table import CODE_TABLE
from store.health.cells import MULTIPATH_MAP
from store.health.matrix import Expectation, Freshness, Row, RowInputs
from tests.apply.health.maps.views import LEARNED, W, a_map, cell, fc, model, poll, view

TWO_PATHS = [a_map(fc("sda"), fc("sdb"))]
NON_OPTIMIZED: dict[str, Any] = {"pri": 10}
NON_OPTIMIZED_PATHS = (fc("sda", **NON_OPTIMIZED), fc("sdb", **NON_OPTIMIZED))
SITUATIONS: list[tuple[str, Any, dict[str, Any]]] = [
    ("path-lost", [a_map(fc("sda"))], {}),
    ("fewer-than-peers", TWO_PATHS, {"peer_sizes": {W: (4, 4)}}),
    ("more-than-peers", TWO_PATHS, {"peer_sizes": {W: (1, 1)}}),
    ("unlike-peer", TWO_PATHS, {"peer_sizes": {W: (4,)}}),
    ("no-optimized", [a_map(*NON_OPTIMIZED_PATHS, hwhandler="1 alua")], {}),
    ("no-optimized", [a_map(*NON_OPTIMIZED_PATHS, hwhandler="1 alua")], {"learning": False}),
    ("no-optimized", [a_map(*NON_OPTIMIZED_PATHS)], {"peer_priorities": {W: 50}}),
]


def row_of(maps: Any, changes: dict[str, Any], baseline: Baseline) -> tuple[Row, Baseline]:
    [derived] = poll(view(maps, **changes), baselines={W: baseline})
    sources = RowInputs({"n1": {W: cell(derived)}}, {"n1": Freshness.FRESH})
    return diagnosed_rows(MULTIPATH_MAP, sources, {W: Expectation(frozenset({"n1"}), wanted=True)})[0], derived.baselines[W]


async def accepted(row: Row, baseline: Baseline) -> Baseline:
    """Accept the paths as the API does, and return the baseline after the node has read the edit."""
    written: dict[str, Any] = {}

    async def record(changes: Any, **_: Any) -> None:
        written.update(changes)

    cluster_view: Any = SimpleNamespace(
        matrix=SimpleNamespace(row_with_paths={W: row}.get, lun_names=DisplayNames),
        freshness_by_node=lambda: {"n1": Freshness.FRESH},
        cell=lambda *_: row.nodes["n1"].cell,
        remembered=lambda _: Remembered(),
        config=SimpleNamespace(model=view([]).model, expected={}, acks={}),
    )
    writer: Any = SimpleNamespace(record=record)
    await accept_paths(cluster_view, writer, W, ["n1"], by="n1", reason="", expires_seconds=None, dry_run=False)
    return expected.apply_acceptance(baseline, parse_acceptance(written[f"ack/n1/{W}"], "a:1"), 0.0)


@pytest.mark.anyio
@pytest.mark.parametrize(("code", "maps", "changes"), SITUATIONS)
async def test_accepting_ends_the_warning(code: str, maps: Any, changes: dict[str, Any]) -> None:
    row, baseline = row_of(maps, changes, LEARNED[W])
    assert code in [found.code for found in row.findings]
    assert row_of(maps, changes, await accepted(row, baseline))[0].findings == ()


@pytest.mark.anyio
async def test_accepting_ends_the_error_of_a_vanished_map() -> None:
    unconfigured = {"model": model(Lun("36other")), "expected": {}}
    row, baseline = row_of([], unconfigured, Baseline(LEARNED[W].identities, attachment=AttachmentRecord(faulted=True)))
    assert [found.code for found in row.findings] == ["map-vanished"]
    [after] = poll(view([], **unconfigured), baselines={W: await accepted(row, baseline)})
    assert not after.cells


def test_every_warning_of_a_map_that_recommends_accepting_is_covered() -> None:
    recommending = {code for code, entry in CODE_TABLE.items() if re.search("pathmesh (lun )?accept ", entry.hint)}
    of_the_audit = {"single-point-of-failure", "lun-missing-after-boot", "mount-outdated"}
    of_maps = {code for code in recommending - of_the_audit if not code.startswith(("controller-", "namespace-"))}
    assert of_maps == {"map-vanished", *(code for code, _, _ in SITUATIONS)}
