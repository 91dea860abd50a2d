"""The oracle, which computes siblings from the causal order both incrementally and from the definition."""

from random import Random

from hypothesis import given
from hypothesis import strategies as st

from scripts.simulation.checks.oracle import Oracle
from scripts.simulation.checks.tracked_edit import EditSet
from scripts.simulation.world import fake_keys
from store.document import Options
from store.replica.clocks import Dot
from store.replica.edits import CHANGE, LATE, RESOLVE, Edit, SignedEdit, encode_body, seal

A, B, C = (fake_keys.fake_actor(name) for name in "abc")


def signed(actor: bytes, counter: int, changes: dict[str, Options | None], lamport: int = 1, kind: str = CHANGE) -> SignedEdit:
    """Return a signed edit. The oracle ignores its context."""
    context = {actor: counter - 1} if counter > 1 else {}
    filler = {bytes([n]) * 16: 1 for n in range(1, lamport)}  # the context bounds the Lamport number
    values = {key: None if value is None else dict(value) for key, value in changes.items()}
    edit = Edit(
        actor=actor, counter=counter, context={**filler, **context}, lamport=lamport, author="x", wall=0.0, changes=values, kind=kind
    )
    body = encode_body(edit)
    return seal(edit, body, fake_keys.fake_sign(actor, body))


def test_seen_values_are_replaced_and_concurrent_values_stay() -> None:
    oracle = Oracle()
    first = oracle.register(signed(A, 1, {"k": {"v": "1"}}), 0, "a")
    left = oracle.register(signed(A, 2, {"k": {"v": "2"}}, 2), first.bit, "a")
    right = oracle.register(signed(B, 1, {"k": None}, 3), first.bit, "b")
    both = first.bit | left.bit | right.bit
    assert oracle.state(first.bit | left.bit).siblings == {"k": (left.number,)}
    assert oracle.state(both).siblings == {"k": (left.number, right.number)}
    assert oracle.winner("k", (left.number, right.number), both) is right
    assert oracle.deleted_by(both, "k") and not oracle.deleted_by(first.bit | left.bit, "k")
    assert oracle.clock(both) == {A: 2, B: 1}
    assert oracle.covered_by({A: 2}) == first.bit | left.bit


def test_resolutions_and_late_edits_replace_only_the_listed_dots() -> None:
    oracle = Oracle()
    one = oracle.register(signed(A, 1, {"k": {"v": "1"}}), 0, "a")
    two = oracle.register(signed(B, 1, {"k": {"v": "2"}}), 0, "b")
    seen = one.bit | two.bit
    resolve = oracle.register(signed(C, 1, {"k": {"v": "3"}}, 2, RESOLVE), seen, "c", covers={"k": frozenset({one.dot})})
    assert oracle.state(seen | resolve.bit).siblings == {"k": (two.number, resolve.number)}
    late = oracle.register(signed(C, 2, {"k": {"v": "4"}}, 3, LATE), seen | resolve.bit, "c", covers={"k": frozenset({two.dot})})
    assert oracle.state(seen | resolve.bit | late.bit).siblings == {"k": (resolve.number, late.number)}


def test_a_value_wins_over_a_deletion_once_the_level_is_raised() -> None:
    oracle = Oracle()
    keys = ("defaults", "storage/s", "wwid/1", "overrides", "member/n9")
    values = oracle.register(signed(A, 1, {key: {"v": "1"} for key in keys}), 0, "a")
    removals = oracle.register(signed(B, 1, dict.fromkeys(keys), 2), 0, "b")
    raised = oracle.register(signed(C, 1, {"cluster/level": {"level": "2"}}), 0, "c")
    both, numbers = values.bit | removals.bit, (values.number, removals.number)
    assert {oracle.winner(key, numbers, both) for key in keys} == {removals}
    assert [oracle.winner(key, numbers, both | raised.bit) for key in keys] == [values] * 3 + [removals] * 2
    assert oracle.winner("wwid/1", numbers[1:], both | raised.bit) is removals


def test_a_discarded_edit_frees_its_dot() -> None:
    oracle = Oracle()
    lost = oracle.register(signed(A, 1, {"k": {"v": "1"}}), 0, "a")
    oracle.withdraw(lost)
    again = oracle.register(signed(A, 1, {"k": {"v": "2"}}), 0, "a")
    assert oracle.by_dot[Dot(A, 1)] is again and again.bit != lost.bit
    assert oracle.covered_by({A: 1}) == again.bit


@st.composite
def histories(draw: st.DrawFn) -> list[tuple[int, list[int], str, int]]:
    """Draw each edit's author, how many edits of each author it has seen, its kind, and which of three keys it changes."""
    count = draw(st.integers(1, 12))
    return [
        (draw(st.integers(0, 2)), draw(st.lists(st.integers(0, 12), min_size=3, max_size=3)), draw(st.sampled_from([CHANGE, RESOLVE])), n)
        for n in draw(st.lists(st.integers(0, 2), min_size=count, max_size=count))
    ]


@given(histories(), st.randoms(use_true_random=False))
def test_the_incremental_result_matches_the_definition_in_every_causal_order(
    history: list[tuple[int, list[int], str, int]], random: Random
) -> None:
    oracle = Oracle()
    lanes: list[list[EditSet]] = [[], [], []]  # per author, the closure of each of its edits
    for number, (author, seen, kind, key) in enumerate(history):
        past: EditSet = lanes[author][-1] if lanes[author] else 0
        for lane, most in zip(lanes, seen, strict=True):
            past |= lane[min(most, len(lane)) - 1] if most and lane else 0
        edit = signed((A, B, C)[author], len(lanes[author]) + 1, {f"k{key}": {"v": str(number)}}, 1, kind)
        made = oracle.register(edit, past, "x", covers={} if kind == CHANGE else {"k0": frozenset()})
        lanes[author].append(past | made.bit)
    waiting = list(oracle.edits)
    state = oracle.state(0)
    while waiting:
        ready = [made for made in waiting if not made.past & ~state.edits]
        made = random.choice(ready)
        waiting.remove(made)
        state = oracle.after(state, made)
        fresh = Oracle(edits=oracle.edits, by_dot=oracle.by_dot, by_raw=oracle.by_raw, writers=oracle.writers)
        assert dict(fresh.state(state.edits).siblings) == dict(state.siblings)
