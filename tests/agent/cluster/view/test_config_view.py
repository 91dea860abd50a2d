"""The configuration as readers see it."""

from typing import Any

from agent.cluster.view.config_view import ConfigView
from store.document import OVERRIDES
from store.replica.feature_level import LEVEL_KEY, level_value
from store.section_config import apply_digest, config_digest, text_digest
from tests.support.edits import Scribe

A = "3624a9370e92ace0b12e941bf000cb4d5"
B = "360014050000000100004000800000000"


def view(*edits: Any, members: tuple[str, ...] = ("n1", "n2")) -> ConfigView:
    return ConfigView(Scribe.replica(*edits).registers, members, {})


def edits_of(*changes: Any) -> list[Any]:
    founding = Scribe.founding("n1")
    return [founding, *(Scribe.edit("n1", each, {Scribe.actor("n1"): n}) for n, each in enumerate(changes, 1))]


def test_an_empty_configuration() -> None:
    config = view()
    assert config.document == {} and config.text == "" and config.overrides == ""
    assert config.digest == config_digest({}) == text_digest("") and config.overrides_digest == text_digest("")
    assert config.apply_digest == apply_digest(config.digest, config.overrides_digest)
    assert config.problems == () and config.expected == {} and config.model.empty


def test_members_and_acks_are_in_no_document() -> None:
    ack = {"paths": "a\nb", "reason": "why"}
    config = view(*edits_of({f"wwid/{A}": {"alias": "a"}}, {f"ack/n1/{A}": ack}, {OVERRIDES: {"text": "# x\n"}}))
    assert set(config.document) == {f"wwid/{A}", OVERRIDES}
    [(key, (dot, value))] = config.acks.items()
    assert key == f"ack/n1/{A}" and value == ack and dot == f"{Scribe.actor('n1').hex()}:3"
    assert config.text == f"wwid: {A}\n\talias a\n\n"
    assert config.digest == text_digest(config.text) and config.overrides == "# x\n"


def test_a_deleted_section_is_not_in_the_view() -> None:
    config = view(*edits_of({f"wwid/{A}": {"alias": "a"}, OVERRIDES: {"text": "x"}}, {f"wwid/{A}": None, OVERRIDES: None}))
    assert config.document == {} and config.order == {} and config.digest == config_digest({})


def test_conflicts_are_shown_and_do_not_depend_on_the_order() -> None:
    first, second = Scribe.founding("n1"), Scribe.registration("n1", Scribe.member("n2"), {Scribe.actor("n1"): 1})
    seen = {Scribe.actor("n1"): 2}
    keys = (f"wwid/{A}", OVERRIDES, f"ack/n1/{A}")
    concurrent = [Scribe.edit(n, {key: {"text": n} for key in keys}, seen) for n in ("n1", "n2")]
    config = view(first, second, *concurrent)
    assert set(config.conflicts) == set(keys)
    other = view(first, second, *reversed(concurrent))
    assert (other.conflicts, other.document, other.acks) == (config.conflicts, config.document, config.acks)


def test_of_two_equal_aliases_the_later_one_is_left_out() -> None:
    config = view(*edits_of({f"wwid/{A}": {"alias": "same"}}, {f"wwid/{B}": {"alias": "same"}}))
    assert (config.model.luns[A].alias, config.model.luns[B].alias) == ("same", None)
    assert [p.code for p in config.problems] == ["duplicate-alias"]
    assert "same" in config.text, "the digest is of what was written"


def test_expected_nodes_follow_the_storages() -> None:
    changes = {
        f"wwid/{A}": {},
        "storage/san": {"type": "multipath"},
        "storage/vg": {"type": "lvm", "base": f"san:{A}", "vgname": "v", "nodes": "n2"},
    }
    config = view(*edits_of(changes))
    assert config.expected[A].nodes == {"n2"} and config.expected[A].source == "storage-chain"


def test_a_view_is_a_snapshot() -> None:
    replica = Scribe.replica(*edits_of({f"wwid/{A}": {"alias": "a"}}))
    config = ConfigView(replica.registers, ["n1"], {})
    clock = dict(config.clock)
    replica.commit(Scribe.edit("n1", {f"wwid/{A}": None}, {Scribe.actor("n1"): 2}))
    assert config.clock == clock and f"wwid/{A}" in config.document and A in config.text


def test_a_level_that_renders_differently_changes_the_apply_digest() -> None:
    levels = [view(*edits_of({f"wwid/{A}": {}}, *({LEVEL_KEY: level_value(n)} for n in found))) for found in ((), (2,), (3,))]
    first, second, third = levels
    assert first.digest == second.digest and [config.model.level for config in levels] == [1, 2, 3]
    assert first.apply_digest == apply_digest(first.digest, first.overrides_digest), "as it was released"
    assert second.apply_digest not in ("", first.apply_digest) and third.apply_digest == second.apply_digest


def test_level_4_has_its_own_apply_digest_and_level_3_keeps_the_released_one() -> None:
    third, fourth = (view(*edits_of({f"wwid/{A}": {}}, {LEVEL_KEY: level_value(n)})) for n in (3, 4))
    assert third.apply_digest == apply_digest(third.digest, third.overrides_digest, 2)
    assert fourth.digest == third.digest and fourth.apply_digest == apply_digest(third.digest, third.overrides_digest, 4)
