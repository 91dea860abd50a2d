"""What alerts make of a LUN on its way back."""

from typing import Any

from agent.alerts.survey import Survey
from apply.cells.multipath_map import no_paths
from store.codes.entry import Code
from store.codes.maps import FLAPPING, PATH_FAILED, RECOVERING
from store.health.cells import MULTIPATH_MAP, Cell


def test_a_lun_that_recovers_is_no_news_and_one_that_flaps_is_not_well(lone: Any) -> None:
    survey = Survey(lone.node)

    def seen(state: str, usable: int, *reasons: Code) -> list[tuple[str, int]]:
        lone.observe(Cell(MULTIPATH_MAP, "3600a", state, reasons, {"paths": {**no_paths(), "usable": usable}}))
        return [(each.finding.code, each.paths.usable) for each in lone.run(survey.take()).troubles if each.paths]

    assert seen("degraded", 1, PATH_FAILED) == seen("degraded", 2, PATH_FAILED, RECOVERING) == [(PATH_FAILED, 1)]
    assert seen("healthy", 2, FLAPPING) == [(FLAPPING, 2)]
    assert seen("healthy", 2) == []
