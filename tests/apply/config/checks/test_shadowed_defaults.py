"""An edit of `defaults` says which arrays keep their own values, and what it holds for beside the LUNs."""

from collections.abc import Sequence

import pytest

from apply.config.checks.shadowed_defaults import advise_defaults
from apply.config.host_facts import ArrayModel, NoHostFacts
from apply.config.model import build_model

NETAPP = ArrayModel(
    "NETAPP", "LUN", {"no_path_retry": "queue", "prio": "ontap", "path_checker": "tur", "features": "2 pg_init_retries 50"}, True
)
DGC = ArrayModel("DGC", "VRAID", {"prio": "emc", "detect_checker": "no"})
PURE = ArrayModel("PURE", "FlashArray", {"prio": "alua"})


class Attached(NoHostFacts):
    def __init__(self, *arrays: ArrayModel) -> None:
        self._arrays = arrays

    def arrays(self) -> Sequence[ArrayModel]:
        return self._arrays


def told(level: int, *arrays: ArrayModel, overrides: str = "", **defaults: str) -> list[tuple[str, str, str]]:
    options = {name.replace("_", "-"): value for name, value in defaults.items()}
    document = {"defaults": options, **({"overrides": {"text": overrides}} if overrides else {})}
    found = advise_defaults(build_model(document, {}, level), Attached(*arrays))
    return [(problem.option, problem.severity.value, f"{problem.message}; {problem.hint}") for problem in found]


def test_what_a_map_can_have_needs_no_word_once_it_reaches_the_luns() -> None:
    assert told(2, NETAPP, PURE, no_path_retry="5", failback="10", polling_interval="7") == []
    ((option, severity, text),) = told(1, NETAPP, PURE, no_path_retry="5")
    assert (option, severity) == ("no-path-retry", "warning")
    assert "NETAPP LUN (queue)" in text and "PURE" not in text and "--raise 2" in text


@pytest.mark.parametrize("level", [1, 2])
def test_arrays_that_keep_their_own_are_named(level: int) -> None:
    ((option, severity, text),) = told(level, DGC, PURE, prio="alua")
    assert (option, severity) == ("prio", "warning") and "DGC VRAID (emc)" in text and "PURE" not in text
    assert "pathmesh lun set LUN prio=" in text and "--raise" not in text
    assert told(level, NETAPP, path_checker="tur") == []
    assert "device section" in told(level, NETAPP, path_checker="directio")[0][2]


def test_without_a_word_of_the_daemon_it_is_told_that_arrays_may() -> None:
    ((_, severity, text),) = told(2, prio="alua")
    assert severity == "info" and "keeps that" in text


def test_what_holds_for_all_ports_says_so() -> None:
    assert ["boots from" in text for *_, text in told(2, NETAPP, dev_loss_tmo="60", fast_io_fail_tmo="9")] == [True, True]


def test_what_the_overrides_set_is_their_matter() -> None:
    assert told(2, NETAPP, prio="alua", dev_loss_tmo="60", overrides="overrides {\n\tprio const\n\tdev_loss_tmo 90\n}\n") == []


@pytest.mark.parametrize("level", [1, 2])
def test_arrays_with_alua_say_some_of_it_themselves(level: int) -> None:
    assert told(level, NETAPP, prio="alua", path_grouping_policy="group_by_prio") == []
    found = told(level, NETAPP, prio="const", path_grouping_policy="multibus")
    assert [option for option, *_ in found] == ["path-grouping-policy", "prio"] and all(
        "by ALUA" in text and "detection off" in text for *_, text in found
    )
    assert "ontap" in told(level, NETAPP, prio="const", detect_prio="no")[0][2]
