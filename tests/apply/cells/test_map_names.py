"""The stored and reported forms of kept names and local values."""

from collections.abc import Mapping
from pathlib import Path

import msgspec

from apply.cells.apply_outcome import ApplyDetail, ApplyOutcome
from apply.cells.audit.facts import Facts, read_facts
from apply.cells.map_names import MapNameFacts
from scripts.golden.host.kept_names import FILTERED_NAMES, GENERATED_NAMES, MAP_NAMES, OUTCOME, OUTCOME_WITH_STEP
from store.health.cells import Cell


def golden(name, kind, folder="kept_names-1"):
    return msgspec.msgpack.decode((Path(__file__).parents[2] / "data/golden" / folder / name).read_bytes(), type=kind)


def test_the_released_forms_are_read():
    assert golden("outcome.record", ApplyOutcome) == OUTCOME
    detail = golden("apply.cell", Cell).read(ApplyDetail)
    assert (detail.kept, detail.local_values) == (list(OUTCOME.kept.values()), list(OUTCOME.local_values))
    assert read_facts(golden("map-names.cell", Cell), MapNameFacts).facts == MAP_NAMES


def test_the_forms_with_steps_and_filters_are_read():
    assert golden("outcome.record", ApplyOutcome, "name_filters-1") == OUTCOME_WITH_STEP
    assert golden("apply.cell", Cell, "name_filters-1").read(ApplyDetail).kept == list(OUTCOME_WITH_STEP.kept.values())
    assert read_facts(golden("map-names.cell", Cell, "name_filters-1"), MapNameFacts).facts == FILTERED_NAMES


def test_the_released_types_read_the_forms_with_steps_and_filters():
    class ReleasedFacts(Facts, frozen=True):
        obstacles: Mapping[str, str] = {}
        local_aliases: Mapping[str, str] = {}

    assert read_facts(golden("map-names.cell", Cell, "name_filters-1"), ReleasedFacts).facts.obstacles == FILTERED_NAMES.obstacles


def test_the_form_with_generated_names_is_read():
    assert read_facts(golden("map-names.cell", Cell, "generated_names-1"), MapNameFacts).facts == GENERATED_NAMES
