"""Divergence repair: each differing key is repaired on both sides or frozen on both, with few and small messages."""

import math
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Any

import msgspec
import pytest
from hypothesis import HealthCheck, assume, given, settings
from hypothesis import strategies as st

from gossip.causal_stability import clock_hash
from gossip.repair.divergence import DivergenceRepair, RepairStep
from gossip.repair.key_ranges import DELETION_HASH, KeyIndex
from gossip.wire import codec
from gossip.wire.messages import REPAIR_FAN, KeyDot, KeyRange, ListedKey, ListedSibling, RangePart, Ranges
from store.limits import LIMITS, Limit, limit
from store.replica.auth.members import Role
from store.replica.clocks import Dot
from store.replica.edits import LATE, RESOLVE, SignedEdit
from store.replica.feature_level import LEVEL_KEY, MAX_LEVEL, level_value
from store.replica.replica import Replica
from tests.support.edits import Scribe

SLOW_SETTINGS = settings(suppress_health_check=[HealthCheck.too_slow, HealthCheck.function_scoped_fixture])


def round_trip(ranges: Ranges) -> Ranges:
    header, body = codec.encode_message(ranges)
    assert len(body) <= limit("repair_message_bytes") + limit("edit_bytes")
    message = codec.decode_message(header, body)
    assert isinstance(message, Ranges)
    return message


@dataclass
class Side:
    """One side of a comparison, which restores the requested deletions immediately."""

    replica: Replica
    counters: Counter[str] = field(default_factory=Counter)
    frozen: frozenset[str] | None = None
    readmitted: int = 0

    def __post_init__(self) -> None:
        self.repair = DivergenceRepair(lambda: self.replica, self.counters)

    def receive(self, peer: str, ranges: Ranges) -> tuple[Ranges, ...]:
        step = self.repair.on_message(peer, ranges)
        assert step.frozen is not None or not step.readmit
        if step.frozen is not None:
            self.frozen = step.frozen
            self.readmitted += len(step.readmit)
            assert not step.frozen & step.readmit.keys()
            if step.readmit:
                self.replica = self.replica.with_restored_deletions(step.readmit)
        return step.send


def compare(a: Side, b: Side) -> int:
    """Start a comparison on both sides and return the number of messages."""
    count = 0
    a.frozen = b.frozen = None
    pending: list[tuple[Side, str, Ranges]] = [(b, "a", a.repair.start("b")), (a, "b", b.repair.start("a"))]
    while pending:
        side, peer, message = pending.pop(0)
        count += 1
        assert count < 50_000
        other = a if side is b else b
        pending += [(other, "b" if side is b else "a", round_trip(m)) for m in side.receive(peer, round_trip(message))]
    assert a.frozen is not None
    assert b.frozen is not None
    return count


def settle(a: Side, b: Side) -> int:
    """Repeat the comparison until nothing changes, as two agents do. Return the message count of the longest round."""
    worst = 0
    for _ in range(4):
        before = a.readmitted + b.readmitted
        worst = max(worst, compare(a, b))
        if a.readmitted + b.readmitted == before:
            return worst
    raise AssertionError("it does not come to an end")


def siblings(replica: Replica, key: str) -> dict[Dot, Any]:
    """Return the live siblings, ignoring a lone tombstone."""
    found = replica.registers.siblings(key)
    return {} if len(found) == 1 and found[0].value is None else {s.dot: s.value for s in found}


# -- making states differ ---------------------------------------------------------------------------------------------

SAME = ("plain", "conflict", "deleted")
HONEST = ("collected", "double", "crossed", "late", "resolved")
"""Differences that result from compacting a deletion too early."""
DAMAGE = ("lost", "emptied", "stale", "other value", "collected and lost", "collected and other value")
"""Differences that only damage on one side can explain."""
FATES = (*SAME, *HONEST, *DAMAGE)


class Pair:
    """Two replicas with the same edits that differ key by key. `fates` gives the kind of difference and its side (`a` or `b`).

    `n1` writes all keys first. Then `n1` deletes the keys that side `a` compacts, and `n2` those that side `b` compacts. Each side
    receives the other's deletions only after compacting. Most later edits by `n3` and `n4` are concurrent with the deletions.
    """

    def __init__(self, fates: Mapping[str, tuple[str, str]], *, batched: bool = False) -> None:
        self.fates = fates
        self.written: Counter[str] = Counter()
        keys = sorted(fates)
        setup = [Scribe.founding("n1")]
        for name in ("n2", "n3", "n4"):
            setup.append(Scribe.registration("n1", Scribe.member(name), {Scribe.actor("n1"): len(setup)}))
        for n in range(0, len(keys), 4096):
            setup.append(Scribe.edit("n1", {k: {"v": "0"} for k in keys[n : n + 4096]}, {Scribe.actor("n1"): len(setup)}))
        self.setup = setup
        self.past = {Scribe.actor("n1"): len(setup)}

        def with_fate(*wanted: str) -> list[str]:
            return [key for key in keys if fates[key][0] in wanted]

        def to_compact(side: str) -> list[str]:
            return [k for k in with_fate(*HONEST, *DAMAGE[-2:]) if fates[k][0] == "crossed" or fates[k][1] == side]

        step = limit("edit_keys") if batched else 1
        self.deletions = {"a": self.write("n1", to_compact("a"), None, step), "b": self.write("n2", to_compact("b"), None, step)}
        rest = self.write("n3", with_fate("collected", "conflict", "crossed", "stale", "other value", "lost", *DAMAGE[-2:]), {"v": "3"})
        rest += self.write("n4", with_fate("conflict", "lost", "collected and lost"), {"v": "4"})
        rest += self.write("n4", with_fate("deleted", "double"), None)
        # Edits that list the siblings they replace, and omit the deletion that they have seen.
        clock = Scribe.replica(*setup, *self.deletions["a"], *self.deletions["b"], *rest).registers.clock
        for key in with_fate("late", "resolved"):
            kind = LATE if fates[key][0] == "late" else RESOLVE
            rest.append(Scribe.edit("n4", {key: {"v": "5"}}, clock, kind=kind, covers={key: []}))
            clock = clock | {Scribe.actor("n4"): rest[-1].edit.counter}
        self.rest = rest
        self.truth = Scribe.replica(*setup, *self.deletions["a"], *self.deletions["b"], *rest)
        self.a = Side(self.damaged("a", self.made("a", "b")))
        self.b = Side(self.damaged("b", self.made("b", "a")))

    @property
    def replayable(self) -> list[SignedEdit]:
        """All real deletions."""
        return [*self.deletions["a"], *self.deletions["b"], *(s for s in self.rest if None in s.edit.changes.values())]

    def write(self, author: str, keys: Sequence[str], value: dict[str, str] | None, step: int = 1) -> list[SignedEdit]:
        """Return consecutive edits of one author on top of the setup, with `step` keys in each."""
        made: list[SignedEdit] = []
        actor = Scribe.actor(author)
        for n in range(0, len(keys), step):
            before = self.past.get(actor, 0) + self.written[author]
            context = self.past | ({actor: before} if before else {})
            made.append(Scribe.edit(author, dict.fromkeys(keys[n : n + step], value), context))
            self.written[author] += 1
        return made

    def made(self, own: str, other: str) -> Replica:
        replica: Replica = Scribe.replica(*self.setup)
        replica.commit(*self.deletions[own])
        compaction = replica.plan_compaction(replica.registers.clock)
        if compaction is not None:
            replica.apply_compaction(compaction)
        replica.commit(*self.deletions[other], *(self.edit_for_side(signed, own) for signed in self.rest))
        return replica

    def edit_for_side(self, signed: SignedEdit, side: str) -> SignedEdit:
        """Return this side's version of the edit, which differs if the author signed two edits with one dot."""
        changes = {
            key: {"v": "x"} if self.fates[key] in ((f, side) for f in DAMAGE if "other value" in f) else v
            for key, v in signed.edit.changes.items()
        }
        if changes == signed.edit.changes:
            return signed
        other: SignedEdit = Scribe.edit("n3", changes, signed.edit.context)
        return other

    def damaged(self, side: str, replica: Replica) -> Replica:
        """Return the replica with this side's damage in its checkpoint."""
        fates = {key: fate for key, (fate, at) in self.fates.items() if at == side}
        found: dict[str, tuple[Dot, ...]] = {}
        for key in replica.registers:
            dots = tuple(s.dot for s in replica.registers.siblings(key))
            fate = fates.get(key, "")
            if fate in ("lost", "collected and lost"):
                dots = tuple(dot for dot in dots if dot.actor != Scribe.actor("n3"))
            elif fate == "stale":
                dots = tuple(s.dot for s in self.setup if key in s.edit.changes)
            if fate != "emptied":
                found[key] = dots
        base = msgspec.structs.replace(replica.current_checkpoint(), siblings=found)
        return Replica(replica.cluster_id, replica.verify, list(replica.edits()), base)

    def check(self, before: Mapping[str, tuple[dict[Dot, Any], dict[Dot, Any]]]) -> None:
        """Check that honest differences are repaired, and that exactly the damaged keys are frozen and unchanged on both sides."""
        harmed = {key for key, (fate, _) in self.fates.items() if fate in DAMAGE}
        assert self.a.frozen == self.b.frozen == harmed
        for key in self.fates:
            now = siblings(self.a.replica, key), siblings(self.b.replica, key)
            assert now == (before[key] if key in harmed else (siblings(self.truth, key),) * 2), (key, self.fates[key])
        assert (self.a.replica.registers.state_hash == self.b.replica.registers.state_hash) == (not harmed)
        assert self.a.counters == self.b.counters == {}

    def run(self) -> int:
        before = {key: (siblings(self.a.replica, key), siblings(self.b.replica, key)) for key in self.fates}
        messages = settle(self.a, self.b)
        self.check(before)
        return messages


def max_messages(keys: int, differing: int) -> int:
    """Return the message bound: a question and an answer for each tree level, and a few for every 16 differing keys."""
    return 2 * 2 * (2 + math.ceil(math.log(max(keys, 2), REPAIR_FAN)) + 4 * math.ceil(differing / REPAIR_FAN))


FATE = st.tuples(st.sampled_from(FATES), st.sampled_from("ab"))


@pytest.mark.parametrize("side", "ab")
@pytest.mark.parametrize("fate", FATES)
@pytest.mark.parametrize("batched", [True, False])
def test_each_way_to_differ(fate: str, side: str, batched: bool) -> None:
    pair = Pair({"k": (fate, side), "other": ("plain", "a"), "third": ("conflict", "a")}, batched=batched)
    differ = siblings(pair.a.replica, "k") != siblings(pair.b.replica, "k")
    assert differ == (fate not in SAME)
    assert pair.run() <= 2 * 2 * 4


@SLOW_SETTINGS
@given(st.dictionaries(st.text(st.characters(exclude_categories=["Cs"]), min_size=1, max_size=6), FATE, max_size=60), st.booleans())
def test_any_mixture_of_keys(fates: dict[str, tuple[str, str]], batched: bool) -> None:
    assume(not any(key.startswith(("member/", "cluster/")) for key in fates))
    pair = Pair(fates, batched=batched)
    assert pair.run() <= max_messages(len(fates), len(fates))


@pytest.mark.slow
@pytest.mark.parametrize("place", [0, 1, 4_999, 9_999])
@pytest.mark.parametrize("fate", ["collected", "stale"])
def test_one_key_of_ten_thousand(place: int, fate: str) -> None:
    fates = {f"wwid/{n:08}": ("plain", "a") for n in range(10_000)}
    fates[f"wwid/{place:08}"] = (fate, "b")
    assert Pair(fates).run() <= 2 * 2 * 7


@pytest.mark.slow
@pytest.mark.parametrize("count", [1_000, pytest.param(10_000, marks=pytest.mark.nightly)])
def test_keys_that_all_differ(count: int) -> None:
    every = (*HONEST[:3], *DAMAGE)
    fates = {f"wwid/{n:08}": (every[n % len(every)], "ab"[n // 64 % 2]) for n in range(count)}
    pair = Pair(fates, batched=True)
    assert pair.run() <= 2 * 2 * count // 50


def test_a_side_that_has_lost_everything() -> None:
    fates = {f"wwid/{n:08}": ("emptied", "b") for n in range(3_000)}
    assert Pair(fates).run() <= 2 * 2 * 40


# -- a misbehaving peer ------------------------------------------------------------------------------------------------


def small_pair() -> Pair:
    names = [f"k{n:03}" for n in range(60)]
    return Pair({key: (FATES[n % len(FATES)], "ab"[n // len(FATES) % 2]) for n, key in enumerate(names)})


def answer_of(side: Side, question: Ranges) -> Ranges:
    (answer,) = side.repair.on_message("x", round_trip(question)).send
    return round_trip(answer)


def test_a_lost_answer_affects_nothing_else() -> None:
    pair = small_pair()
    answer_of(pair.b, pair.a.repair.start("b"))
    pair.run()


def test_answers_that_were_not_asked_for_do_nothing() -> None:
    pair = small_pair()
    first = pair.a.repair.start("b")
    answer = answer_of(pair.b, first)
    nobody = pair.a.repair.on_message("c", answer)
    assert nobody == RepairStep()
    (second,) = pair.a.repair.on_message("b", answer).send
    assert pair.a.repair.on_message("b", answer) == RepairStep()  # doubled on its way
    third = pair.a.repair.on_message("b", answer_of(pair.b, second))
    assert third.send or third.frozen is not None


def test_a_state_change_ends_the_comparison() -> None:
    pair = small_pair()
    answer = answer_of(pair.b, pair.a.repair.start("b"))
    clock = pair.a.replica.registers.clock
    pair.a.replica.commit(Scribe.edit("n1", {"new": {"v": "1"}}, clock))
    assert pair.a.repair.on_message("b", answer) == RepairStep()
    assert pair.a.counters == {"repairs_failed": 1}
    other = pair.a.repair.start("b")
    refused = answer_of(pair.b, other)
    assert refused.parts == ()
    assert pair.a.repair.on_message("b", refused) == RepairStep()


def test_nothing_is_compared_with_edits_of_unknown_kinds() -> None:
    pair = small_pair()
    for side in (pair.a, pair.b):
        side.replica.commit(Scribe.edit("n1", {LEVEL_KEY: level_value(MAX_LEVEL + 1)}, side.replica.registers.clock))
        side.replica.commit(Scribe.edit("n1", {"new": {"v": "1"}}, side.replica.registers.clock, kind="of a later version"))
    answer = answer_of(pair.b, pair.a.repair.start("b"))
    assert answer.parts == ()
    assert pair.a.repair.on_message("b", answer) == RepairStep()
    assert pair.a.counters == {"repairs_failed": 1}


def test_concurrent_comparisons_are_bounded() -> None:
    pair = small_pair()
    first = {f"p{n}": pair.a.repair.start(f"p{n}") for n in range(limit("repairs") + 2)}
    assert pair.a.counters == {"repairs_dropped": 2}
    alive = [peer for peer, question in first.items() if pair.a.repair.on_message(peer, answer_of(pair.b, question)).send]
    assert alive == [f"p{n}" for n in range(2, limit("repairs") + 2)]


def test_the_longest_keys_and_the_widest_question_fit() -> None:
    keys = [f"{n:04}" + "\U0001f600" * 296 for n in range(1_000)]
    replica = Scribe.replica(Scribe.founding("n1"))
    for n in range(0, 1_000, 100):
        replica.commit(Scribe.edit("n1", {key: {"v": "1"} for key in keys[n : n + 100]}, replica.registers.clock))
    side = Side(replica)
    bounds = ["", *keys[2::4], ""]
    ask = tuple(KeyRange(low, high, 0, bytes(32)) for low, high in pairwise(bounds))[: limit("repair_ranges")]
    question = round_trip(Ranges(1, clock_hash(replica.registers.clock), ask=ask))
    answer = answer_of(side, question)
    assert 0 < len(answer.parts) < len(ask)  # the rest is asked for again
    absent = tuple(KeyDot(key, Scribe.actor("n1"), 2**53) for key in keys[: limit("repair_ranges")])
    round_trip(Ranges(1, clock_hash(replica.registers.clock), ask=(), absent=absent))


def test_edits_of_any_size_fit_an_answer() -> None:
    replica = Scribe.replica(Scribe.founding("n1"))
    sizes = (200_000, 700_000, 10, 300_000, 100_000, 100_000)
    for size in sizes:
        replica.commit(Scribe.edit("n1", {f"k{n}": {"v": "x" * 50_000} for n in range(max(1, size // 50_000))}, replica.registers.clock))
    side = Side(replica)
    want = [(Scribe.actor("n1"), n) for n in range(1, len(sizes) + 2)]
    got = 0
    while want:
        answer = answer_of(side, Ranges(1, clock_hash(replica.registers.clock), want=tuple(want)))
        assert answer.edits
        got += len(answer.edits)
        want = want[len(answer.edits) :]
    assert got == len(sizes) + 1


def reply_to(question: Ranges, *parts: RangePart, edits: Sequence[bytes] = ()) -> Ranges:
    return round_trip(Ranges(question.number, question.clock, True, parts=parts, edits=tuple(edits)))


@pytest.mark.parametrize("what", ["forged", "void", "another key's", "no deletion", "no edit", "another edit"])
def test_an_invented_deletion_is_not_restored(what: str) -> None:
    one, two = Scribe.actor("n1"), Scribe.actor("n2")
    log = [Scribe.founding("n1"), Scribe.registration("n1", Scribe.member("n2", Role.EDITOR), {one: 1})]
    log.append(Scribe.registration("n1", Scribe.member("n3"), {one: 2}))
    log.append(Scribe.edit("n1", {"other": {"v": "1"}}, {one: 3}))
    log.append(Scribe.edit("n1", {"other": None}, {one: 4}))
    log.append(Scribe.edit("n2", {"k": None, "member/n1": None}, {one: 3}))
    log.append(Scribe.edit("n3", {"k": {"v": "1"}}, {one: 3}))
    asker = Side(Scribe.replica(*log))
    asker.replica.apply_compaction(asker.replica.plan_compaction(asker.replica.registers.clock))
    raws = {
        "forged": (Dot(one, 5), Scribe.edit("n1", {"k": None}, {one: 4}, signer="n2").raw),
        "void": (Dot(two, 1), log[5].raw),
        "another key's": (Dot(one, 5), log[4].raw),
        "no deletion": (Dot(one, 4), Scribe.edit("n1", {"k": {"v": "2"}}, {one: 3}).raw),
        "no edit": (Dot(one, 5), b"no edit"),
        "another edit": (Dot(one, 4), log[4].raw),
    }
    dot, raw = raws[what]
    answerer = KeyIndex(asker.replica)
    index = answerer.reply_for(0, KeyRange("", "", 0, bytes(32)))
    keys = tuple(ListedKey(k.key, bytes(32), (*k.siblings, ListedSibling(*dot, DELETION_HASH))) if k.key == "k" else k for k in index.keys)
    step = asker.repair.on_message("b", reply_to(asker.repair.start("b"), RangePart(0, False, keys=keys)))
    assert step.send[0].want == (dot,)
    step = asker.repair.on_message("b", reply_to(step.send[0], edits=[raw]))
    if what in ("no edit", "another edit"):
        assert step == RepairStep()
        assert asker.counters == {"repairs_failed": 1}
    else:
        assert step == RepairStep((), {}, frozenset({"k"}))


def even(lows: Sequence[str], counts: Sequence[int]) -> tuple[KeyRange, ...]:
    return tuple(KeyRange(low, high, count, b"h" * 32) for (low, high), count in zip(pairwise(lows), counts, strict=True))


LOWS = ["", *"bcdefghijklmnop", ""]
GOOD = even(LOWS, [2] * 16)
MALFORMED = {
    "nothing": (),
    "an index that was not asked for": (RangePart(1, True),),
    "one index twice": (RangePart(0, True), RangePart(0, True)),
    "too few keys to split": (RangePart(0, False, even(LOWS, [1] * 16)),),
    "an uneven split": (RangePart(0, False, even(LOWS, [1, 3] * 8)),),
    "a gap": (RangePart(0, False, (KeyRange("", "a", 2, bytes(32)), *GOOD[1:])),),
    "another beginning": (RangePart(0, False, (KeyRange("a", "b", 2, bytes(32)), *GOOD[1:])),),
    "another end": (RangePart(0, False, (*GOOD[:-1], KeyRange("p", "q", 2, bytes(32)))),),
    "no order": (RangePart(0, False, even(["", *"cbdefghijklmnop", ""], [2] * 16)),),
    "fifteen parts": (RangePart(0, False, even(LOWS[1:], [2] * 15)),),
    "keys out of order": (RangePart(0, False, keys=(ListedKey("b", bytes(32), ()), ListedKey("a", bytes(32), ()))),),
    "a key twice": (RangePart(0, False, keys=(ListedKey("b", bytes(32), ()), ListedKey("b", bytes(32), ()))),),
}


@pytest.mark.parametrize("what", MALFORMED)
def test_a_malformed_answer_ends_the_comparison(what: str) -> None:
    asker = small_pair().a
    assert asker.repair.on_message("b", reply_to(asker.repair.start("b"), *MALFORMED[what])) == RepairStep()
    assert asker.counters == {"repairs_failed": 1}


@pytest.mark.parametrize(
    "part",
    [
        RangePart(15, False, keys=(ListedKey("a", bytes(32), ()), ListedKey("b", bytes(32), ()))),
        RangePart(15, False, keys=(ListedKey("b", bytes(32), ()), ListedKey("x", bytes(32), ()))),
        RangePart(15, False, keys=(ListedKey("a", bytes(32), ()),)),
        RangePart(15, False, even(["", *"0123456789ABCDE", "b"], [2] * 16)),
    ],
)
def test_an_answer_must_be_consistent_with_earlier_answers(part: RangePart) -> None:
    asker = small_pair().a
    (question,) = asker.repair.on_message("b", reply_to(asker.repair.start("b"), RangePart(0, False, GOOD))).send
    assert question.ask[15].low == ""
    assert question.ask[15].high == "b"
    assert asker.repair.on_message("b", reply_to(question, part)) == RepairStep()
    assert asker.counters == {"repairs_failed": 1}


class Liar:
    """A peer that claims a huge number of differing keys, in well-formed answers."""

    def __init__(self, count: int) -> None:
        self.keys = [f"{n:08x}" for n in range(count)]

    def answer(self, question: Ranges) -> Ranges:
        parts = []
        for index, asked in enumerate(question.ask):
            inside = [key for key in self.keys if asked.low <= key and (not asked.high or key < asked.high)]
            if len(inside) <= REPAIR_FAN:
                dot = ListedSibling(bytes(16), 1, DELETION_HASH)
                parts.append(RangePart(index, False, keys=tuple(ListedKey(key, b"h" * 32, (dot,)) for key in inside)))
            else:
                places = [len(inside) * n // REPAIR_FAN for n in range(REPAIR_FAN + 1)]
                lows = [asked.low, *(inside[place] for place in places[1:-1])]
                ends = zip(lows, [*lows[1:], asked.high], places, places[1:], strict=False)
                parts.append(RangePart(index, False, tuple(KeyRange(low, high, b - a, b"h" * 32) for low, high, a, b in ends)))
        return Ranges(question.number, question.clock, True, parts=tuple(parts))


def test_a_liar_with_many_keys_wastes_its_own_time() -> None:
    pair = small_pair()
    liar = Liar(3_000)
    step, count = RepairStep((pair.a.repair.start("b"),)), 0
    while step.send:
        step = pair.a.repair.on_message("b", round_trip(liar.answer(round_trip(step.send[0]))))
        count += 1
    assert count <= 100
    assert step.readmit == {}
    assert step.frozen is not None
    assert len(step.frozen) <= 3_000 + len(pair.a.replica.registers.clock) + 100


def test_a_liar_with_too_many_keys_is_dropped_immediately() -> None:
    pair = small_pair()
    question = pair.a.repair.start("b")
    total = limit("repair_keys") + 16
    lows = ["", *"abcdefghijklmno", ""]
    split = tuple(KeyRange(low, high, total // 16, b"h" * 32) for low, high in pairwise(lows))
    assert pair.a.repair.on_message("b", Ranges(question.number, question.clock, True, parts=(RangePart(0, False, split),))) == RepairStep()
    assert pair.a.counters == {"repairs_failed": 1}


@pytest.fixture(scope="module")
def shared_pair() -> Pair:
    """Return a pair that is built once. The tests that use it change neither side."""
    return small_pair()


def corrupt(data: st.DataObject, answer: Ranges, pair: Pair) -> Ranges:
    """Return the answer with one field changed."""

    def some(values: Sequence[Any]) -> tuple[Any, ...]:
        return tuple(data.draw(st.lists(st.sampled_from(values), max_size=6))) if values else ()

    forged = Scribe.edit("n1", {"k003": None}, pair.past, signer="n9").raw
    raws = [*answer.edits, *(signed.raw for signed in pair.replayable), forged, b"no edit"]
    ranges = [r for part in answer.parts for r in part.split] or [KeyRange("", "", 17, bytes(32))]
    listed = [key for part in answer.parts for key in part.keys] or [ListedKey("k001", bytes(32), ())]
    parts = [*answer.parts, RangePart(0, True), RangePart(9, True), RangePart(0, False), RangePart(0, False, some(ranges), some(listed))]
    change: dict[str, Callable[[], Any]] = {
        "parts": lambda: some(parts),
        "edits": lambda: some(raws),
        "absent": lambda: some([*answer.absent, KeyDot("k001", bytes(16), 1)]),
        "number": lambda: data.draw(st.integers(0, 20)),
        "clock": lambda: bytes(32),
    }
    what = data.draw(st.sampled_from(["parts", "parts", "edits", "edits", "absent", "number", "clock"]))
    return msgspec.structs.replace(answer, **{what: change[what]()})


@SLOW_SETTINGS
@given(data=st.data())
def test_no_answer_crashes_or_deceives_the_asker(shared_pair: Pair, data: st.DataObject) -> None:
    """For any answers, only real deletions are restored and the comparison terminates."""
    asker, answerer = Side(shared_pair.a.replica), Side(shared_pair.b.replica)
    question = asker.repair.start("b")
    for _ in range(60):
        answer = answer_of(answerer, question)
        if data.draw(st.booleans()):
            answer = corrupt(data, answer, shared_pair)
        step = asker.repair.on_message("b", answer)
        if not step.send:
            break
        (question,) = step.send
    else:
        raise AssertionError("no end")
    real = {signed.raw for signed in shared_pair.replayable}
    assert all(signed.raw in real and signed.edit.changes[key] is None for key, signed in step.readmit.items())
    asker.replica.with_restored_deletions(step.readmit)


KEY = st.sampled_from(["", "k001", "k010", "k059", "z"]) | st.text(max_size=3)
ACTOR = st.binary(min_size=16, max_size=16)
COUNT = st.sampled_from([0, 1, 16, 17, 60]) | st.integers(0, 2**53)
HASH = st.sampled_from([bytes(32), DELETION_HASH])
SPLIT = st.lists(st.builds(KeyRange, KEY, KEY, COUNT, HASH), max_size=REPAIR_FAN).map(tuple)
LISTED = st.builds(ListedKey, KEY, HASH, st.lists(st.builds(ListedSibling, ACTOR, COUNT, HASH), max_size=3).map(tuple), st.booleans())
PART = st.builds(RangePart, st.integers(0, 3), st.booleans(), SPLIT, st.lists(LISTED, max_size=3).map(tuple))


@pytest.mark.slow
@SLOW_SETTINGS
@given(data=st.data(), answer=st.booleans())
def test_no_message_raises_an_exception(shared_pair: Pair, data: st.DataObject, answer: bool) -> None:
    side = Side(shared_pair.a.replica)
    question = side.repair.start("b")
    message = Ranges(
        question.number,
        question.clock,
        answer,
        ask=data.draw(SPLIT),
        parts=tuple(data.draw(st.lists(PART, max_size=3))),
        absent=tuple(data.draw(st.lists(st.builds(KeyDot, KEY, ACTOR, COUNT), max_size=3))),
        want=tuple(data.draw(st.lists(st.tuples(ACTOR, COUNT), max_size=3))),
        edits=tuple(data.draw(st.lists(st.binary(max_size=20), max_size=3))),
    )
    step = side.repair.on_message("b", round_trip(message))
    assert step.readmit == {}
    for reply in step.send:
        assert round_trip(reply).answer is not answer


def test_a_deletion_that_was_replaced_is_not_restored() -> None:
    """A peer that still reports the deletion is damaged or lying."""
    pair = Pair({"k": ("collected", "a")})
    clock = pair.a.replica.registers.clock
    newer = Scribe.edit("n4", {"k": {"v": "6"}}, clock)
    for side in (pair.a, pair.b):
        side.replica.commit(newer)
    assert siblings(pair.a.replica, "k") == siblings(pair.b.replica, "k") == {newer.dot: {"v": "6"}}
    base = pair.b.replica.current_checkpoint()
    back = {**base.siblings, "k": tuple(sorted((newer.dot, pair.deletions["a"][0].dot)))}
    log = sorted([*pair.b.replica.edits(), *pair.deletions["a"]], key=lambda s: s.edit.lamport)
    pair.b.replica = Replica(Scribe.cluster, Scribe.verify, {s.dot: s for s in log}.values(), msgspec.structs.replace(base, siblings=back))
    assert len(siblings(pair.b.replica, "k")) == 2
    compare(pair.a, pair.b)
    assert pair.a.frozen == pair.b.frozen == {"k"}
    assert pair.a.readmitted == pair.b.readmitted == 0


def test_a_deletion_above_the_stable_clock_cannot_have_been_compacted() -> None:
    """A side that does not report the deletion is therefore damaged."""
    pair = Pair({"k": ("conflict", "a"), "other": ("collected", "b")})
    deletion = Scribe.edit("n2", {"k": None}, pair.past | {Scribe.actor("n2"): 1})
    for side in (pair.a, pair.b):
        side.replica.commit(deletion)
    base = pair.b.replica.current_checkpoint()
    without = {**base.siblings, "k": tuple(dot for dot in base.siblings["k"] if dot != deletion.dot)}
    pair.b.replica = Replica(Scribe.cluster, Scribe.verify, list(pair.b.replica.edits()), msgspec.structs.replace(base, siblings=without))
    compare(pair.a, pair.b)
    assert pair.a.frozen == pair.b.frozen == {"k"}
    assert pair.b.readmitted == 1


def test_more_siblings_than_are_listed_are_frozen_if_they_differ() -> None:
    names = [f"m{n}" for n in range(limit("repair_siblings") + 6)]
    log = [Scribe.founding("n1")]
    for name in names:
        log.append(Scribe.registration("n1", Scribe.member(name), {Scribe.actor("n1"): len(log)}))
    past = {Scribe.actor("n1"): len(log)}
    log += [Scribe.edit(name, {"same": {"v": name}, "k": {"v": name}}, past) for name in names]
    one = Scribe.replica(*log)
    base = one.current_checkpoint()
    lacking = msgspec.structs.replace(base, siblings={**base.siblings, "k": base.siblings["k"][:-1]})
    a, b = Side(one), Side(Replica(Scribe.cluster, Scribe.verify, log, lacking))
    compare(a, b)
    assert a.frozen == b.frozen == {"k"}


@pytest.mark.slow
def test_an_oversized_comparison_continues_in_the_next_round(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(LIMITS, "repair_bytes", Limit(4_000, "bytes", "", ""))
    pair = Pair({f"k{n:04}": ("collected", "a") for n in range(1_500)})
    rounds = 0
    while pair.a.replica.registers.state_hash != pair.b.replica.registers.state_hash:
        before = pair.a.readmitted
        compare(pair.a, pair.b)
        assert before < pair.a.readmitted
        rounds += 1
    assert rounds > 1
    assert rounds - 1 <= pair.a.counters["repairs_cut"] <= rounds
    assert pair.a.frozen == pair.b.frozen == frozenset()
