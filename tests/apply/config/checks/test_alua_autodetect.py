"""A LUN's own `prio` and `path-grouping-policy` do nothing on arrays with ALUA: who sets them hears it."""

from collections.abc import Mapping

import pytest

from apply.config.checks.validate import check_edit
from apply.config.host_facts import ArrayModel, NoHostFacts
from apply.options.option import ToolsVersion

A = "3600a098038314353763f505349676e35"
KEY = f"wwid/{A}"
SECTION = 'devices {{\n\tdevice {{\n\t\tvendor "NETAPP"\n\t\tproduct "LUN"\n\t\t{}\n\t}}\n}}\n'


class Attached(NoHostFacts):
    def __init__(self, array: ArrayModel | None, tools: ToolsVersion = (0, 11, 1)) -> None:
        self._array, self._tools = array, tools

    def array_of(self, wwid: str) -> ArrayModel | None:
        return self._array

    def oldest_tools(self) -> tuple[ToolsVersion, str]:
        return self._tools, "n3"


ALUA = Attached(ArrayModel("NETAPP", "LUN", {"prio": "ontap"}, alua=True))


def told(before: Mapping[str, Mapping[str, str]], after: Mapping[str, Mapping[str, str]], hosts: Attached = ALUA) -> list[tuple[str, str]]:
    return [(p.severity.value, p.option) for p in check_edit(before, after, hosts) if p.code.startswith("detected-")]


@pytest.mark.parametrize(("option", "value", "same"), [("prio", "const", "alua"), ("path-grouping-policy", "multibus", "group_by_prio")])
def test_what_would_do_nothing_is_refused(option: str, value: str, same: str) -> None:
    assert told({KEY: {}}, {KEY: {option: value}}) == [("error", option)]
    (problem,) = [p for p in check_edit({KEY: {}}, {KEY: {option: value}}, ALUA) if p.option == option]
    assert "NETAPP LUN" in problem.message and 'vendor "NETAPP" product "LUN" detect_' in problem.hint
    assert told({KEY: {}}, {KEY: {option: same}}) == []
    assert told({KEY: {}}, {KEY: {option: value}}, Attached(ArrayModel("LIO-ORG", "disk", {}))) == []
    assert told({KEY: {}}, {KEY: {option: value}}, Attached(None)) == [], "nobody here knows the array"


def test_what_is_stored_stands_in_nobodys_way() -> None:
    stored = {KEY: {"prio": "const", "path-grouping-policy": "multibus"}}
    assert told(stored, {KEY: stored[KEY] | {"no-path-retry": "5"}}) == []
    assert told({**stored, "defaults": {"detect-prio": "no"}}, stored) == [("warning", "prio"), ("warning", "path-grouping-policy")]


def test_it_holds_where_detection_is_off() -> None:
    own = {KEY: {"prio": "const", "path-grouping-policy": "multibus"}}
    assert told({}, {**own, "defaults": {"detect-prio": "no"}}) == [], "without ALUA's priorities nothing is detected of groups"
    assert told({}, {**own, "overrides": {"text": SECTION.format("detect_prio no")}}) == []
    policy = {KEY: {"path-grouping-policy": "multibus"}}
    assert told({}, {**policy, "overrides": {"text": SECTION.format("detect_pgpolicy no")}}) == []
    assert told({}, {**policy, "overrides": {"text": SECTION.format("detect_pgpolicy no").replace("NETAPP", "PURE")}}) != []
    old = Attached(ArrayModel("NETAPP", "LUN", {}, alua=True), (0, 9, 4))
    assert told({}, own, old) == [("error", "prio"), ("warning", "path-grouping-policy")], "the older tools go by it"
