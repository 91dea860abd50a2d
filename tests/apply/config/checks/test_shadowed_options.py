"""Options of a LUN and of `defaults` that ALUA autodetection or an array's own settings shadow."""

from collections.abc import Mapping, Sequence

import pytest

from apply.config.checks.shadowed_options import advise_defaults, options_ignored_now
from apply.config.checks.validate import check_edit
from apply.config.host_facts import ArrayModel, NodeTools, NoHostFacts
from apply.config.model import build_model
from apply.options.option import ToolsVersion

A = "3600a098038314353763f505349676e35"
KEY = f"wwid/{A}"
SECTION = 'devices {{\n\tdevice {{\n\t\tvendor "NETAPP"\n\t\tproduct "LUN"\n\t\t{}\n\t}}\n}}\n'

NETAPP = ArrayModel(
    "NETAPP", "LUN", {"no_path_retry": "queue", "prio": "ontap", "path_checker": "tur", "features": "2 pg_init_retries 50"}, True
)
DGC = ArrayModel("DGC", "VRAID", {"prio": "emc", "detect_checker": "no"})
PURE = ArrayModel("PURE", "FlashArray", {"prio": "alua"})


class SingleArray(NoHostFacts):
    def __init__(self, array: ArrayModel | None, tools: ToolsVersion = (0, 11, 1)) -> None:
        self._array, self._tools = array, tools

    def array_of(self, wwid: str) -> ArrayModel | None:
        return self._array

    def oldest_tools(self) -> tuple[ToolsVersion, str]:
        return self._tools, "n3"


ALUA = SingleArray(ArrayModel("NETAPP", "LUN", {"prio": "ontap"}, alua=True))


def detection_findings(
    before: Mapping[str, Mapping[str, str]], after: Mapping[str, Mapping[str, str]], hosts: SingleArray = ALUA
) -> list[tuple[str, str]]:
    return [(p.severity.value, p.option) for p in check_edit(before, after, hosts) if p.code.startswith("detected-")]


@pytest.mark.parametrize(("option", "value", "same"), [("prio", "const", "alua"), ("path-grouping-policy", "multibus", "group_by_prio")])
def test_an_option_without_effect_is_refused(option: str, value: str, same: str) -> None:
    assert detection_findings({KEY: {}}, {KEY: {option: value}}) == [("error", option)]
    (problem,) = [p for p in check_edit({KEY: {}}, {KEY: {option: value}}, ALUA) if p.option == option]
    assert "NETAPP LUN" in problem.message and 'vendor "NETAPP" product "LUN" detect_' in problem.hint
    assert detection_findings({KEY: {}}, {KEY: {option: same}}) == []
    assert detection_findings({KEY: {}}, {KEY: {option: value}}, SingleArray(ArrayModel("LIO-ORG", "disk", {}))) == []
    assert detection_findings({KEY: {}}, {KEY: {option: value}}, SingleArray(None)) == [], "the array is unknown"


def test_a_stored_shadowed_option_does_not_block_other_edits() -> None:
    stored = {KEY: {"prio": "const", "path-grouping-policy": "multibus"}}
    assert detection_findings(stored, {KEY: stored[KEY] | {"no-path-retry": "5"}}) == []
    assert detection_findings({**stored, "defaults": {"detect-prio": "no"}}, stored) == [
        ("warning", "prio"),
        ("warning", "path-grouping-policy"),
    ]


@pytest.mark.parametrize(
    ("array", "overrides", "is_refused"),
    [
        ({"loaded_defaults": {"detect_prio": "no"}}, "", False),
        ({"loaded_overrides": {"detect_prio": "no"}}, SECTION.format("detect_prio yes"), False),
        ({"loaded_defaults": {"detect_prio": "no"}}, SECTION.format("detect_prio yes"), True),
        ({}, "defaults {\n\tdetect_prio no\n}\n", False),
        ({"revision": "4.0"}, SECTION.format('revision "^9"\n\t\tdetect_prio no'), True),
    ],
)
def test_every_section_that_can_turn_the_detection_off_counts(array, overrides, is_refused):
    hosts = SingleArray(ArrayModel("NETAPP", "LUN", {}, alua=True, **array))
    stored = {"overrides": {"text": overrides}} if overrides else {}
    assert detection_findings(stored, {**stored, KEY: {"prio": "const"}}, hosts) == [("error", "prio")] * is_refused


@pytest.mark.parametrize(
    ("use_tpg", "detected", "other"), [("no", "group_by_prio", "group_by_tpg"), ("yes", "group_by_tpg", "group_by_prio")]
)
def test_only_the_grouping_that_is_detected_has_an_effect(use_tpg, detected, other):
    stored = {"defaults": {"detect-pgpolicy-use-tpg": use_tpg}}
    assert detection_findings(stored, {**stored, KEY: {"path-grouping-policy": detected}}) == []
    assert detection_findings(stored, {**stored, KEY: {"path-grouping-policy": other}}) == [("error", "path-grouping-policy")]


def test_the_option_applies_when_detection_is_off() -> None:
    own = {KEY: {"prio": "const", "path-grouping-policy": "multibus"}}
    assert detection_findings({}, {**own, "defaults": {"detect-prio": "no"}}) == [], (
        "without ALUA's priorities nothing is detected of groups"
    )
    assert detection_findings({}, {**own, "overrides": {"text": SECTION.format("detect_prio no")}}) == []
    policy = {KEY: {"path-grouping-policy": "multibus"}}
    assert detection_findings({}, {**policy, "overrides": {"text": SECTION.format("detect_pgpolicy no")}}) == []
    assert detection_findings({}, {**policy, "overrides": {"text": SECTION.format("detect_pgpolicy no").replace("NETAPP", "PURE")}}) != []
    old = SingleArray(ArrayModel("NETAPP", "LUN", {}, alua=True), (0, 9, 4))
    assert detection_findings({}, own, old) == [("error", "prio"), ("warning", "path-grouping-policy")], "the older tools go by it"


@pytest.mark.parametrize(
    ("version", "backports", "codes"),
    [
        ((0, 9, 4), (), []),
        ((0, 9, 6), (), ["detected-on-some"]),
        ((0, 8, 7), ("detect_pgpolicy",), ["detected-on-some"]),
        (None, (), ["detected-on-some"]),
    ],
)
def test_an_option_that_works_on_all_nodes_is_no_problem(version, backports, codes):
    hosts = SingleArray(NETAPP, (0, 9, 4))
    hosts.node_tools = lambda: [NodeTools("n3", (0, 9, 4), frozenset()), NodeTools("n4", version, frozenset(backports))]
    model = build_model({KEY: {"path-grouping-policy": "multibus"}}, {})
    assert [finding.code for finding in options_ignored_now(model, hosts)] == codes


class AttachedArrays(NoHostFacts):
    def __init__(self, *arrays: ArrayModel) -> None:
        self._arrays = arrays

    def arrays(self) -> Sequence[ArrayModel]:
        return self._arrays


def advice(level: int, *arrays: ArrayModel, overrides: str = "", **defaults: str) -> list[tuple[str, str, str]]:
    options = {name.replace("_", "-"): value for name, value in defaults.items()}
    document = {"defaults": options, **({"overrides": {"text": overrides}} if overrides else {})}
    found = advise_defaults(build_model(document, {}, level), AttachedArrays(*arrays))
    return [(problem.option, problem.severity.value, f"{problem.message}; {problem.hint}") for problem in found]


def test_per_map_defaults_need_no_advice_once_they_reach_the_luns() -> None:
    assert advice(2, NETAPP, PURE, no_path_retry="5", failback="10", polling_interval="7") == []
    ((option, severity, text),) = advice(1, NETAPP, PURE, no_path_retry="5")
    assert (option, severity) == ("no-path-retry", "warning")
    assert "NETAPP LUN (queue)" in text and "PURE" not in text and "--raise 2" in text


@pytest.mark.parametrize("level", [1, 2])
def test_arrays_with_their_own_settings_are_listed(level: int) -> None:
    ((option, severity, text),) = advice(level, DGC, PURE, prio="alua")
    assert (option, severity) == ("prio", "warning") and "DGC VRAID (emc)" in text and "PURE" not in text
    assert "pathmesh lun set LUN prio=" in text and "--raise" not in text
    assert advice(level, NETAPP, path_checker="tur") == []
    assert "device section" in advice(level, NETAPP, path_checker="directio")[0][2]


def test_without_array_data_the_advice_is_generic() -> None:
    ((_, severity, text),) = advice(2, prio="alua")
    assert severity == "info" and "has a built-in value" in text


def test_advice_mentions_options_that_apply_to_all_ports() -> None:
    assert ["boot disk" in text for *_, text in advice(2, NETAPP, dev_loss_tmo="60", fast_io_fail_tmo="9")] == [True, True]


def test_options_set_in_the_overrides_get_no_advice() -> None:
    assert advice(2, NETAPP, prio="alua", dev_loss_tmo="60", overrides="overrides {\n\tprio const\n\tdev_loss_tmo 90\n}\n") == []


@pytest.mark.parametrize("level", [1, 2])
def test_alua_arrays_determine_some_options_themselves(level: int) -> None:
    assert advice(level, NETAPP, prio="alua", path_grouping_policy="group_by_prio") == []
    found = advice(level, NETAPP, prio="const", path_grouping_policy="multibus")
    assert [option for option, *_ in found] == ["path-grouping-policy", "prio"] and all(
        "through ALUA" in text and "disable the detection" in text for *_, text in found
    )
    assert "ontap" in advice(level, NETAPP, prio="const", detect_prio="no")[0][2]
