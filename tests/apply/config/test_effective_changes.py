"""Changes to the effective settings of LUNs that a new feature level or an edit causes."""

from collections.abc import Mapping
from dataclasses import replace

from apply.config.effective_changes import effective_changes, truncate_changes
from apply.config.host_facts import ArrayModel, NoHostFacts
from apply.config.model import build_model

A = "3600a098038314353763f505349676e35"
B = "3624a9370e92ace0b12e941bf000cb4d5"
C = "360014050000000100004000800000000"
DOCUMENT = {
    "defaults": {"no-path-retry": "5", "failback": "immediate", "prio": "alua", "dev-loss-tmo": "60"},
    f"wwid/{A}": {"alias": "pool-a"},
    f"wwid/{B}": {"no-path-retry": "12"},
    f"wwid/{C}": {},
}


class Attached(NoHostFacts):
    def in_effect(self, wwid: str) -> Mapping[str, str] | None:
        return {"no_path_retry": "queue", "failback": "immediate"} if wwid in (A, B) else None


def test_a_level_names_the_luns_that_change() -> None:
    before = build_model(DOCUMENT, {})
    after = replace(before, level=2)
    assert [str(effect) for effect in effective_changes(before, after, Attached())] == [
        f"{C}: failback immediate, no-path-retry 5",
        "pool-a: no-path-retry 5 instead of queue",
    ]
    assert list(effective_changes(after, replace(after, level=3), Attached())) == []


def test_an_edit_lists_the_luns_that_are_attached_or_were_configured() -> None:
    before, after = build_model({f"wwid/{B}": {}}, {}, 2), build_model({**DOCUMENT, f"wwid/{B}": {}}, {}, 2)
    assert [str(effect) for effect in effective_changes(before, after, Attached())] == [
        "pool-a: no-path-retry 5 instead of queue",
        f"{B}: no-path-retry 5 instead of queue",
    ]
    disabled = build_model({**DOCUMENT, f"wwid/{A}": {"disable": "1"}, f"wwid/{B}": {"disable": "1"}}, {}, 2)
    assert list(effective_changes(before, disabled, Attached())) == []


def test_the_list_of_changed_luns_is_limited() -> None:
    before = build_model({"defaults": {"no-path-retry": "5"}, **{f"wwid/3600a0980{n:024x}": {} for n in range(130)}}, {})
    found, more = truncate_changes(effective_changes(before, replace(before, level=2), NoHostFacts()))
    assert (len(found), more) == (100, 30)


class Arrays(NoHostFacts):
    """Host facts in which only the array of LUN A has its own settings."""

    def array_of(self, wwid: str) -> ArrayModel | None:
        return ArrayModel("V", wwid, {"no_path_retry": "queue", "prio": "ontap"} if wwid == A else {}, alua=wwid == A)

    def in_effect(self, wwid: str) -> Mapping[str, str]:
        return {"no_path_retry": "queue", "prio": "ontap"} if wwid == A else {"no_path_retry": "12", "prio": "const"}


def test_a_plain_default_changes_only_luns_whose_array_has_no_own_setting() -> None:
    luns = {f"wwid/{A}": {"alias": "a"}, f"wwid/{B}": {"alias": "b"}}
    before, after = luns | {"defaults": {"no-path-retry": "12"}}, luns | {"defaults": {"no-path-retry": "5", "prio": "random"}}
    reported = {
        level: [str(e) for e in effective_changes(build_model(before, {}, level), build_model(after, {}, level), Arrays())]
        for level in (1, 2)
    }
    changed = "b: no-path-retry 5 instead of 12, prio random instead of const"
    assert reported == {1: [changed], 2: ["a: no-path-retry 5 instead of queue", changed]}
    raised = effective_changes(build_model(after, {}, 1), build_model(after, {}, 2), Arrays())
    assert [str(e) for e in raised] == ["a: no-path-retry 5 instead of queue"]
