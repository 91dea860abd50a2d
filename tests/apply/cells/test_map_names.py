"""The stored and reported forms of kept names and local values."""

from pathlib import Path

import msgspec

from apply.cells.apply_outcome import ApplyDetail, ApplyOutcome
from apply.cells.audit.facts import read_facts
from apply.cells.map_names import MapNameFacts
from scripts.golden.host.kept_names import MAP_NAMES, OUTCOME
from store.health.cells import Cell


def golden(name, kind):
    return msgspec.msgpack.decode((Path(__file__).parents[2] / "data/golden/kept_names-1" / name).read_bytes(), type=kind)


def test_the_released_forms_are_read():
    assert golden("outcome.record", ApplyOutcome) == OUTCOME
    detail = golden("apply.cell", Cell).read(ApplyDetail)
    assert (detail.kept, detail.local_values) == (list(OUTCOME.kept.values()), list(OUTCOME.local_values))
    assert read_facts(golden("map-names.cell", Cell), MapNameFacts).facts == MAP_NAMES
