"""The register map, checked against an oracle that knows only the causal order of edits."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from random import Random

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, precondition, rule

from store.document import ADMIN_TASK_PREFIX, Options
from store.replica.clocks import Dot
from store.replica.edits import CHANGE, LATE, RESOLVE, Edit
from store.replica.registers import RegisterMap, Sibling, is_retirement

KEYS = ("defaults", "overrides", "storage/san", "wwid/1", "wwid/2", "member/n9")
VALUE_WINS_KEYS = {"defaults", "storage/san", "wwid/1", "wwid/2"}
"""Keys for which a value wins over a concurrent deletion, from level 2 on."""
LEVEL = "cluster/level"
REPLICAS = 4
ACTORS = tuple(bytes([0x41 + n]) * 16 for n in range(REPLICAS))
VALUES: st.SearchStrategy[Options | None] = st.none() | st.sampled_from(["1", "2", "3"]).map(lambda v: {"x": v})


@dataclass(frozen=True)
class OracleEdit:
    """An edit as the oracle sees it, without clocks: its number, its ancestors and its changes."""

    id: int
    replica: int
    ancestors: frozenset[int]
    changes: Mapping[str, Options | None]
    named: Mapping[str, frozenset[int]]
    edit: Edit


class Oracle:
    """Computes the expected state of a set of edits from the ancestor relation alone."""

    def __init__(self) -> None:
        self.edits: list[OracleEdit] = []

    def lamport(self, known: Iterable[int]) -> int:
        return 1 + max((self.edits[e].edit.lamport for e in known), default=0)

    def replaces(self, later: OracleEdit, earlier: OracleEdit, key: str) -> bool:
        if earlier.id not in later.ancestors or key not in later.changes:
            return False
        return key not in later.named or earlier.id in later.named[key]

    def live(self, known: Iterable[int], key: str) -> set[int]:
        writers = [self.edits[e] for e in known if key in self.edits[e].changes]
        return {w.id for w in writers if not any(self.replaces(other, w, key) for other in writers)}

    def level(self, known: Iterable[int]) -> int:
        return max((int(value["level"]) for e in known if (value := self.edits[e].changes.get(LEVEL)) is not None), default=1)

    def winner(self, live: Iterable[int], key: str, level: int) -> int:
        values = [e for e in live if self.edits[e].changes[key] is not None]
        among = values if values and key in VALUE_WINS_KEYS and level > 1 else live
        return max(among, key=lambda e: (self.edits[e].edit.lamport, ACTORS[self.edits[e].replica]))

    def winners(self, known: Collection[int]) -> dict[str, int]:
        live_by_key = {key: self.live(known, key) for key in KEYS}
        return {key: self.winner(live, key, self.level(known)) for key, live in live_by_key.items() if live}

    def in_conflict(self, live: Iterable[int], key: str) -> bool:
        values = [self.edits[e].changes[key] for e in live]
        return any(v != values[0] for v in values)

    def order(self, known: Iterable[int], random: Random) -> list[OracleEdit]:
        """Return a random order in which every edit follows its ancestors."""
        left, done, order = set(known), set[int](), []
        while left:
            ready = sorted(e for e in left if self.edits[e].ancestors <= done)
            chosen = random.choice(ready)
            left.remove(chosen)
            done.add(chosen)
            order.append(self.edits[chosen])
        return order


class RegisterMachine(RuleBasedStateMachine):
    """Replicas that write edits and receive each other's edits in any causal order, any number of times."""

    def __init__(self) -> None:
        super().__init__()
        self.oracle = Oracle()
        self.register_maps = [RegisterMap() for _ in range(REPLICAS)]
        self.known: list[set[int]] = [set() for _ in range(REPLICAS)]

    def author(self, replica: int, changes: Mapping[str, Options | None], named: Mapping[str, frozenset[int]], kind: str) -> OracleEdit:
        known = frozenset(self.known[replica])
        context: dict[bytes, int] = {}
        for e in known:
            other = self.oracle.edits[e].edit
            context[other.actor] = max(context.get(other.actor, 0), other.counter)
        edits = self.oracle.edits
        edit = Edit(
            actor=ACTORS[replica],
            counter=sum(1 for e in known if edits[e].replica == replica) + 1,
            context=context,
            lamport=self.oracle.lamport(known),
            author=f"n{replica}",
            wall=0.0,
            changes={key: None if value is None else dict(value) for key, value in changes.items()},
            kind=kind,
            covers={key: [(edits[e].edit.actor, edits[e].edit.counter) for e in sorted(dots)] for key, dots in named.items()},
        )
        made = OracleEdit(len(edits), replica, known, changes, named, edit)
        edits.append(made)
        self.deliver_to(replica, made)
        return made

    def deliver_to(self, replica: int, made: OracleEdit) -> None:
        register_map, known = self.register_maps[replica], self.known[replica]
        before, predicted = self.oracle.winners(known), register_map.keys_changed_by_level(self.oracle.level({*known, made.id}))
        changed = register_map.apply(made.edit)
        known.add(made.id)
        after = self.oracle.winners(known)
        moved = {key for key in after if key not in made.changes and after[key] != before[key]}
        assert sorted(changed) == sorted(moved | made.changes.keys())
        assert moved == set(predicted) - made.changes.keys(), "keys_changed_by_level predicts the changed keys"

    @rule(replica=st.integers(0, REPLICAS - 1), changes=st.dictionaries(st.sampled_from(KEYS), VALUES, min_size=1, max_size=3))
    def change(self, replica: int, changes: dict[str, Options | None]) -> None:
        self.author(replica, changes, {}, CHANGE)

    @rule(replica=st.integers(0, REPLICAS - 1), value=VALUES, data=st.data())
    def resolve(self, replica: int, value: Options | None, data: st.DataObject) -> None:
        contested = [key for key in KEYS if self.oracle.in_conflict(self.oracle.live(self.known[replica], key), key)]
        if not contested:
            return
        key = data.draw(st.sampled_from(contested))
        before = self.oracle.live(self.known[replica], key)
        named = frozenset(data.draw(st.sets(st.sampled_from(sorted(before)), min_size=1)))
        made = self.author(replica, {key: value}, {key: named}, RESOLVE)
        after = {s.dot for s in self.register_maps[replica].siblings(key)}
        assert after == {self.oracle.edits[e].edit.dot for e in before - named} | {made.edit.dot}

    @rule(replica=st.integers(0, REPLICAS - 1), key=st.sampled_from(KEYS), value=VALUES, data=st.data())
    def come_late(self, replica: int, key: str, value: Options | None, data: st.DataObject) -> None:
        """Write a late edit. For a key in `covers` it replaces only the listed dots, if any. Otherwise it replaces all it has seen."""
        before = self.oracle.live(self.known[replica], key)
        named = frozenset(data.draw(st.sets(st.sampled_from(sorted(before))))) if before else frozenset()
        listed = data.draw(st.booleans())
        made = self.author(replica, {key: value}, {key: named} if listed else {}, LATE)
        after = {s.dot for s in self.register_maps[replica].siblings(key)}
        assert after == {self.oracle.edits[e].edit.dot for e in (before - named if listed else ())} | {made.edit.dot}

    @rule(replica=st.integers(0, REPLICAS - 1), level=st.none() | st.integers(1, 3))
    def raise_level(self, replica: int, level: int | None) -> None:
        """Write a level. A lower level or a deletion has no effect, because the level never decreases."""
        self.author(replica, {LEVEL: None if level is None else {"level": str(level)}}, {}, CHANGE)

    @precondition(lambda self: self.oracle.edits)
    @rule(replica=st.integers(0, REPLICAS - 1), data=st.data())
    def deliver(self, replica: int, data: st.DataObject) -> None:
        ready = [m.id for m in self.oracle.edits if m.id not in self.known[replica] and m.ancestors <= self.known[replica]]
        if ready:
            self.deliver_to(replica, self.oracle.edits[data.draw(st.sampled_from(ready))])

    @precondition(lambda self: self.oracle.edits)
    @rule(replica=st.integers(0, REPLICAS - 1), data=st.data())
    def deliver_again(self, replica: int, data: st.DataObject) -> None:
        if self.known[replica]:
            again = self.oracle.edits[data.draw(st.sampled_from(sorted(self.known[replica])))]
            before = self.register_maps[replica].state_hash
            assert self.register_maps[replica].apply(again.edit) == ()
            assert self.register_maps[replica].state_hash == before

    @precondition(lambda self: self.oracle.edits)
    @rule(replica=st.integers(0, REPLICAS - 1))
    def deliver_too_early(self, replica: int) -> None:
        early = [m for m in self.oracle.edits if m.id not in self.known[replica] and not m.ancestors <= self.known[replica]]
        for made in early:
            assert not self.register_maps[replica].is_deliverable(made.edit)
            with pytest.raises(ValueError, match="before its dependencies"):
                self.register_maps[replica].apply(made.edit)

    @invariant()
    def every_replica_matches_the_oracle(self) -> None:
        for register_map, known in zip(self.register_maps, self.known, strict=True):
            self.check(register_map, known)

    def check(self, register_map: RegisterMap, known: set[int]) -> None:
        edits = self.oracle.edits
        conflicts = []
        assert register_map.level == self.oracle.level(known)
        for key in KEYS:
            live = self.oracle.live(known, key)
            assert {s.dot for s in register_map.siblings(key)} == {edits[e].edit.dot for e in live}
            assert list(register_map.siblings(key)) == sorted(register_map.siblings(key), key=lambda s: s.dot)
            if not live:
                assert register_map.winner(key) is None
                continue
            won = register_map.winner(key)
            assert won is not None
            expected = edits[self.oracle.winner(live, key, register_map.level)]
            assert won.dot == expected.edit.dot
            assert register_map.value(key) == won.value == expected.changes[key]
            if self.oracle.in_conflict(live, key):
                conflicts.append(key)
            if not any(key in edits[e].named for e in known):
                # With ordinary edits only, all siblings are pairwise concurrent.
                assert not any(a in edits[b].ancestors for a in live for b in live)
            if all(edits[e].changes[key] is None for e in live):
                assert register_map.value(key) is None
        assert [key for key in register_map.conflicts if key != LEVEL] == sorted(conflicts)
        assert {key for key in KEYS if register_map.in_conflict(key)} == set(conflicts)
        assert register_map.lamport == self.oracle.lamport(known) - 1

    def teardown(self) -> None:
        """Check that every causal order, with duplicates, gives the same state, and that the stored form restores that state."""
        random = Random(len(self.oracle.edits))
        sets = [*self.known, set(range(len(self.oracle.edits)))]
        for known in sets:
            hashes = set()
            for _ in range(3):
                register_map = RegisterMap()
                order = self.oracle.order(known, random)
                for position, made in enumerate(order):
                    register_map.apply(made.edit)
                    assert register_map.apply(random.choice(order[: position + 1]).edit) == ()
                self.check(register_map, known)
                hashes.add(register_map.state_hash)
                stored = RegisterMap(
                    register_map.clock, {key: register_map.siblings(key) for key in register_map}, register_map.lamport, register_map.level
                )
                assert stored.state_hash == register_map.state_hash
                assert stored.conflicts == register_map.conflicts
                copy = register_map.copy()
                for key in list(copy):
                    if len(copy.siblings(key)) == 1 and copy.value(key) is None:
                        copy.drop_tombstone(key)
                        assert copy.siblings(key) == () and key not in list(copy)
                    else:
                        with pytest.raises(ValueError, match="must be a deletion"):
                            copy.drop_tombstone(key)
                assert copy.state_hash == register_map.state_hash
                assert copy.conflicts == register_map.conflicts
                assert (copy.clock, copy.lamport) == (register_map.clock, register_map.lamport)
                self.check(register_map, known)
            assert len(hashes) == 1
        by_hash: dict[bytes, object] = {}
        for register_map in self.register_maps:
            shown = {
                key: register_map.siblings(key)
                for key in (*KEYS, LEVEL)
                if len(register_map.siblings(key)) > 1 or register_map.value(key) is not None
            }
            assert by_hash.setdefault(register_map.state_hash, shown) == shown


RegisterMachine.TestCase.settings = settings(stateful_step_count=40)
TestRegisters = RegisterMachine.TestCase


def edit(
    actor: bytes, counter: int, changes: Mapping[str, Options | None], context: Mapping[bytes, int] | None = None, **more: object
) -> Edit:
    seen = dict(context or {}) | ({actor: counter - 1} if counter > 1 else {})
    fields: dict[str, object] = {
        "actor": actor, "counter": counter, "context": seen, "lamport": sum(seen.values()) + 1, "author": "n", "wall": 0.0,
        "changes": changes,
    }  # fmt: skip
    return Edit(**(fields | more))  # type: ignore[arg-type]


A, B, C = ACTORS[:3]


def test_concurrent_equal_values_are_no_conflict_but_stay_two_siblings() -> None:
    register_map = RegisterMap()
    register_map.apply(edit(A, 1, {"k": {"x": "1"}}))
    register_map.apply(edit(B, 1, {"k": {"x": "1"}}))
    assert len(register_map.siblings("k")) == 2
    assert register_map.conflicts == []


def test_a_deletion_against_a_change_is_a_conflict_and_the_greater_rank_wins() -> None:
    register_map = RegisterMap()
    register_map.apply(edit(A, 1, {"k": {"x": "1"}}))
    register_map.apply(edit(A, 2, {"k": None}, {A: 1}))
    register_map.apply(edit(B, 1, {"k": {"x": "2"}}, {A: 1}))
    assert register_map.conflicts == ["k"]
    assert register_map.value("k") == {"x": "2"}  # equal lamport numbers: the greater actor


@pytest.mark.parametrize(
    ("key", "stays"),
    [("wwid/1", True), ("storage/san", True), ("defaults", True), ("overrides", False), ("member/n9", False), ("ack/n1", False)],
)
def test_from_level_2_on_a_value_wins_over_a_concurrent_deletion(key: str, stays: bool) -> None:
    old, new, gone = {"x": "1"}, {"x": "2"}, None
    register_map = RegisterMap()
    register_map.apply(edit(A, 1, {key: old}))
    register_map.apply(edit(B, 1, {key: new}))
    register_map.apply(edit(C, 1, {key: gone}))
    assert register_map.value(key) is None and register_map.keys_changed_by_level(1) == ()
    assert register_map.keys_changed_by_level(2) == ((key,) if stays else ()) and register_map.value(key) is None
    assert set(register_map.apply(edit(A, 2, {LEVEL: {"level": "2"}}))) == {LEVEL, *([key] if stays else [])}
    assert register_map.value(key) == (new if stays else None), "of several values the greatest"
    assert register_map.keys_changed_by_level(2) == () and register_map.conflicts == [key]
    assert register_map.keys_changed_by_level(1) == (), "a level is never lowered"
    register_map.apply(edit(B, 2, {key: None}, {A: 1, C: 1}))
    assert register_map.value(key) is None, "who has seen all may remove it"


def test_a_lone_deletion_leaves_no_trace_in_the_hash() -> None:
    register_map = RegisterMap()
    register_map.apply(edit(A, 1, {"k": {"x": "1"}}))
    register_map.apply(edit(A, 2, {"k": None}))
    assert register_map.state_hash == RegisterMap().state_hash
    register_map.apply(edit(B, 1, {"k": None}))
    assert register_map.state_hash != RegisterMap().state_hash


@pytest.mark.parametrize("kind", [CHANGE, "later"])
def test_a_void_edit_only_advances_the_clock(kind: str) -> None:
    register_map = RegisterMap()
    assert register_map.apply(edit(A, 1, {"k": {"x": "1"}}, kind=kind), void=True) == ()
    assert register_map.clock == {A: 1}
    assert register_map.lamport == 1
    assert register_map.siblings("k") == ()


def test_covering_an_unseen_dot_resolves_nothing_in_either_order() -> None:
    """Otherwise the result would depend on the delivery order."""
    resolve = edit(A, 1, {"k": {"x": "1"}}, kind=RESOLVE, covers={"k": [(B, 1)]})
    other = edit(B, 1, {"k": {"x": "2"}})
    hashes = set()
    for order in ((resolve, other), (other, resolve)):
        register_map = RegisterMap()
        for made in order:
            register_map.apply(made)
        assert register_map.conflicts == ["k"]
        hashes.add(register_map.state_hash)
    assert len(hashes) == 1


def test_a_resolution_replaces_all_seen_siblings_of_unlisted_keys() -> None:
    register_map = RegisterMap()
    register_map.apply(edit(A, 1, {"k": {"x": "1"}, "l": {"x": "1"}}))
    register_map.apply(edit(B, 1, {"k": {"x": "2"}}))
    register_map.apply(edit(B, 2, {"k": {"x": "3"}, "l": {"x": "3"}}, {A: 1}, kind=RESOLVE, covers={"k": [(A, 1), (B, 1)]}))
    assert register_map.conflicts == []
    assert [s.dot for s in register_map.siblings("l")] == [Dot(B, 2)]


def test_swapping_two_values_is_one_edit() -> None:
    register_map = RegisterMap()
    register_map.apply(edit(A, 1, {"wwid/1": {"alias": "a"}, "wwid/2": {"alias": "b"}}))
    assert register_map.apply(edit(A, 2, {"wwid/1": {"alias": "b"}, "wwid/2": {"alias": "a"}})) == ("wwid/1", "wwid/2")
    assert register_map.value("wwid/1") == {"alias": "b"}
    assert register_map.value("wwid/2") == {"alias": "a"}
    assert set(register_map) == {"wwid/1", "wwid/2"}


def test_only_a_tombstone_without_siblings_can_be_dropped() -> None:
    register_map = RegisterMap()
    for key in ("k", "l"):
        with pytest.raises(ValueError, match=key):
            register_map.drop_tombstone(key)
        register_map.apply(edit(A, register_map.clock.get(A, 0) + 1, {key: None}))
    register_map.apply(edit(B, 1, {"l": None}))
    register_map.drop_tombstone("k")
    with pytest.raises(ValueError, match="the only value"):
        register_map.drop_tombstone("l")
    register_map.apply(edit(A, 3, {"k": {"x": "1"}}))
    other = RegisterMap()
    for made in (edit(A, 1, {"k": None}), edit(A, 2, {"l": None}), edit(B, 1, {"l": None}), edit(A, 3, {"k": {"x": "1"}})):
        other.apply(made)
    assert register_map.state_hash == other.state_hash


def test_a_deletion_counts_as_one_value() -> None:
    def sibling(n: int, value: Options | None) -> Sibling:
        return Sibling(Dot(A, n), n, "n", 0.0, "", value)

    def conflict(*values: Options | None) -> bool:
        return RegisterMap({A: 9}, {"k": tuple(sibling(n, value) for n, value in enumerate(values, 1))}).in_conflict("k")

    assert not conflict() and not conflict(None, None) and not conflict({"a": "1", "b": "2"}, {"b": "2", "a": "1"})
    assert conflict(None, {}) and conflict({"a": "1"}, {})


def test_the_winners_are_right_after_more_keys_have_changed_than_remain() -> None:
    register_map = RegisterMap()
    register_map.apply(edit(A, 1, {"wwid/1": {"x": "1"}, "wwid/2": {"x": "1"}}))
    assert len(register_map.winners().document) == 2
    register_map.apply(edit(A, 2, {"wwid/1": None}))
    register_map.drop_tombstone("wwid/1")
    register_map.apply(edit(A, 3, {"wwid/2": {"x": "2"}}))
    assert register_map.winners().document == {"wwid/2": {"x": "2"}}


@pytest.mark.parametrize(("key", "value", "retires"), [("wwid/1", None, True), ("wwid/1", {}, False), ("storage/san", None, False)])
def test_only_the_deletion_of_a_lun_is_a_retirement(key: str, value: Options | None, retires: bool) -> None:
    assert is_retirement(edit(A, 1, {f"{ADMIN_TASK_PREFIX}r1": {}, key: value}), key) is retires
