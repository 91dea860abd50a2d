"""Replica snapshots: round trips and rejection of tampered data."""

from collections.abc import Callable
from typing import Any

import msgpack
import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from store import limits
from store.replica.auth.authorization import CLUSTER_KEY
from store.replica.auth.members import MEMBER_PREFIX, MemberState, Role, member_value
from store.replica.checkpoint import Checkpoint
from store.replica.edits import LATE, SignedEdit, decode_edit
from store.replica.feature_level import LEVEL_KEY, MAX_LEVEL, level_value
from store.replica.replica import Replica
from store.replica.snapshot import ReplicaSnapshot, SnapshotError, make_snapshot, read_snapshot
from tests.support.edits import Scribe

Tamper = Callable[[dict[str, Any]], None]


def sample_replica() -> Replica:
    """Return a partly compacted replica with active and removed members, a conflict, a deletion and void edits."""
    replica: Replica = Scribe.replica(Scribe.founding("n1"))

    def write(author: str, changes: dict[str, Any], **more: Any) -> SignedEdit:
        edit: SignedEdit = Scribe.edit(author, changes, replica.registers.clock, lamport=replica.registers.lamport + 1, **more)
        replica.commit(edit)
        return edit

    for name, role in (("n2", Role.EDITOR), ("n3", Role.OBSERVER), ("n4", Role.ADMIN), ("n5", Role.ADMIN)):
        write("n1", {MEMBER_PREFIX + name: member_value(Scribe.member(name, role))})
    for n in range(6):
        write(("n1", "n2", "n5")[n % 3], {"defaults": {"x": str(n)}, f"wwid/{n % 4}": {"alias": str(n)}})
    write("n3", {MEMBER_PREFIX + "n3": member_value(Scribe.member("n3", Role.OBSERVER, MemberState.LEFT))})
    write("n4", {MEMBER_PREFIX + "n5": member_value(Scribe.member("n5", state=MemberState.RETIRED))})
    write("n2", {CLUSTER_KEY: None})
    write("n1", {"wwid/0": None})
    stable = dict(replica.registers.clock)
    one = Scribe.edit("n1", {"overrides": {"text": "one"}}, stable, lamport=replica.registers.lamport + 1)
    two = Scribe.edit("n2", {"overrides": {"text": "two"}}, stable, lamport=replica.registers.lamport + 1, life="a")
    replica.commit(one, two)
    write("n2", {"wwid/9": {"alias": "late"}}, kind=LATE, covers={"wwid/9": []}, life="a")
    compaction = replica.plan_compaction(stable)
    assert compaction is not None and compaction.removed
    replica.apply_compaction(compaction)
    write("n2", {CLUSTER_KEY: None})
    write("n4", {"defaults": {"x": "last"}})
    return replica


def trusted_keys(replica: Replica) -> dict[bytes, bytes]:
    return {actor: found[0].signing_key for actor, found in replica.authors.items()}


def read(data: bytes, trusted: dict[bytes, bytes] | None = None) -> ReplicaSnapshot:
    return read_snapshot(data, "c1", Scribe.verify, trusted or {})


def rebuilt(snapshot: ReplicaSnapshot) -> Replica:
    return Replica("c1", Scribe.verify, snapshot.log, snapshot.checkpoint)


def same_state(left: Replica, right: Replica) -> bool:
    def observable_state(replica: Replica) -> Any:
        registers, authors = replica.registers, replica._authors
        return (
            registers.clock, registers.lamport, registers.state_hash, {key: registers.siblings(key) for key in registers},
            registers.conflicts, replica.stable_clock,
            list(replica.raw_edits()), replica.authors, authors.removals, authors.unauthorized, replica.void_count,
        replica.registry.by_name,
            replica.unknown_kinds,
        )  # fmt: skip

    return bool(observable_state(left) == observable_state(right))


def test_a_snapshot_round_trips() -> None:
    replica = sample_replica()
    snapshot = read(make_snapshot(replica), trusted_keys(replica))
    assert same_state(rebuilt(snapshot), replica)
    assert snapshot.checkpoint.clock == replica.registers.clock
    assert make_snapshot(rebuilt(snapshot)) == make_snapshot(replica)


def test_a_snapshot_of_an_uncompacted_replica_round_trips() -> None:
    replica = Scribe.replica(Scribe.founding("n1"))
    assert same_state(rebuilt(read(make_snapshot(replica))), replica)


@pytest.mark.parametrize("collected", [True, False])
def test_edits_of_an_unknown_kind_are_not_applied_to_the_checkpoint(collected: bool) -> None:
    """A receiver that runs a later version must apply them itself."""
    replica = sample_replica() if collected else Scribe.replica(Scribe.founding("n1"))
    base = replica.checkpoint
    replica.commit(Scribe.edit("n1", {LEVEL_KEY: level_value(MAX_LEVEL + 1)}, replica.registers.clock))
    replica.commit(Scribe.edit("n1", {"defaults": {"x": "?"}}, replica.registers.clock, kind="later"))
    replica.commit(Scribe.edit("n1", {"wwid/1": {"x": "!"}}, replica.registers.clock))
    assert replica.unknown_kinds == 1
    snapshot = read(make_snapshot(replica), trusted_keys(replica))
    assert snapshot.checkpoint == (base or Checkpoint())
    assert same_state(rebuilt(snapshot), replica)


# -- tampering ----------------------------------------------------------------------------------------------------------------


def unpacked(data: bytes) -> dict[str, Any]:
    whole: dict[str, Any] = msgpack.unpackb(data, strict_map_key=False)
    whole["base"] = msgpack.unpackb(whole["base"], strict_map_key=False)[1]
    return whole


def packed(whole: dict[str, Any]) -> bytes:
    data: bytes = msgpack.packb(whole | {"base": msgpack.packb([1, whole["base"]])})
    return data


def refused(replica: Replica, tamper: Tamper, trusted: dict[bytes, bytes] | None = None) -> str:
    whole = unpacked(make_snapshot(replica))
    assert packed(whole) == make_snapshot(replica)
    tamper(whole)
    with pytest.raises(SnapshotError) as caught:
        read(packed(whole), trusted_keys(replica) if trusted is None else trusted)
    assert "\n" not in str(caught.value)
    return str(caught.value)


def at(whole: dict[str, Any], author: str, counter: int) -> int:
    return next(n for n, raw in enumerate(whole["log"]) if decode_edit(raw).dot == (Scribe.actor(author), counter))


def forge(
    whole: dict[str, Any], place: int, change: Callable[[dict[str, Any]], None], sign: Callable[[bytes], bytes] | None = None
) -> None:
    body, signature = msgpack.unpackb(whole["log"][place])
    inside = msgpack.unpackb(body, strict_map_key=False)
    change(inside)
    body = msgpack.packb(inside)
    whole["log"][place] = msgpack.packb([body, sign(body) if sign else signature])


def live_edit_index(whole: dict[str, Any], key: str) -> int:
    dot = tuple(whole["base"]["siblings"][key][0])
    return next(n for n, raw in enumerate(whole["log"]) if decode_edit(raw).dot == dot)


def test_a_forged_value_is_refused() -> None:
    def tamper(whole: dict[str, Any]) -> None:
        forge(whole, live_edit_index(whole, "defaults"), lambda e: e["changes"]["defaults"].update(x="forged"))

    assert "signature" in refused(sample_replica(), tamper)


def test_an_edit_signed_by_another_is_refused() -> None:
    def tamper(whole: dict[str, Any]) -> None:
        forge(whole, live_edit_index(whole, "defaults"), lambda e: None, lambda body: bytes(Scribe.sign("n2", body)))

    assert "signature" in refused(sample_replica(), tamper)


def test_a_changed_author_is_refused() -> None:
    def tamper(whole: dict[str, Any]) -> None:
        place = live_edit_index(whole, "overrides")
        forge(whole, place, lambda e: e.update(author="n4"))

    assert "signature" in refused(sample_replica(), tamper)


def test_an_invented_admin_is_refused() -> None:
    """No authorized member signed its admission."""
    replica = sample_replica()
    registration = Scribe.registration("n2", Scribe.member("mallory"), replica.registers.clock)

    def tamper(whole: dict[str, Any]) -> None:
        base, actor = whole["base"], Scribe.actor("mallory")
        whole["log"].append(registration.raw)
        base["clock"][Scribe.actor("n2")] += 1
        author = ["mallory", Scribe.signing_key("mallory"), "admin", registration.edit.lamport, list(registration.dot), "x" * 40]
        base["authors"][actor] = [author]
        base["siblings"][MEMBER_PREFIX + "mallory"] = [list(registration.dot)]
        base["lamport"] = registration.edit.lamport

    assert "authors" in refused(replica, tamper)


def test_a_raised_role_is_refused() -> None:
    def tamper(whole: dict[str, Any]) -> None:
        whole["base"]["authors"][Scribe.actor("n2")][0][2] = "admin"

    assert "authors" in refused(sample_replica(), tamper)


@pytest.mark.parametrize("name", ["n1", "n2", "n5"])
def test_an_author_without_admission_is_refused(name: str) -> None:
    replica = sample_replica()

    def tamper(whole: dict[str, Any]) -> None:
        by = tuple(whole["base"]["authors"][Scribe.actor(name)][0][4])
        whole["log"] = [raw for raw in whole["log"] if decode_edit(raw).dot != by]
        del whole["base"]["authors"][Scribe.actor(name)]

    refused(replica, tamper)


@pytest.mark.parametrize("what", ["come back", "made gone"])
def test_removals_must_be_proven(what: str) -> None:
    def tamper(whole: dict[str, Any]) -> None:
        endings = whole["base"]["endings"]
        if what == "come back":
            del endings[Scribe.actor("n5")]
        else:
            endings[Scribe.actor("n4")] = ["retired", endings[Scribe.actor("n5")][1]]

    assert "removed nodes" in refused(sample_replica(), tamper)


def test_a_forged_history_is_refused_by_a_node_that_knows_a_member() -> None:
    """The cluster, the names and the actors are the same, but the keys differ."""
    other = Scribe.replica(Scribe.founding("n1"))
    data = make_snapshot(other)
    assert read(data)
    trusted = {Scribe.actor("n1"): b"another key" * 3}
    with pytest.raises(SnapshotError, match="a different key"):
        read(data, trusted)
    with pytest.raises(SnapshotError, match="contains none"):
        read(data, {Scribe.actor("n7"): Scribe.signing_key("n7")})
    with pytest.raises(SnapshotError, match="another cluster"):
        read_snapshot(data, "c2", Scribe.verify, {})


def change_dot(whole: dict[str, Any], key: str, dot: Any) -> None:
    whole["base"]["siblings"][key] = [dot]


@pytest.mark.parametrize(
    "tamper",
    [
        lambda w: w["base"]["siblings"].update(defaults=[[b"\x00" * 16, 1]]),
        lambda w: w["base"]["siblings"].update(defaults=[[w["base"]["siblings"]["defaults"][0][0], 1]]),
        lambda w: w["base"]["siblings"].update(defaults=[]),
        lambda w: w["base"]["siblings"].update(defaults=w["base"]["siblings"]["defaults"] * 2),
        lambda w: w["base"]["siblings"].update(nothing=w["base"]["siblings"]["defaults"]),
        lambda w: w["base"]["siblings"].pop("overrides"),
        lambda w: w["base"]["siblings"]["overrides"].pop(),
        lambda w: w["base"]["siblings"]["overrides"].reverse(),
        lambda w: w["base"]["clock"].update({b"\x07" * 16: 3}),
        lambda w: w["base"]["clock"].popitem(),
        lambda w: w["base"]["floor"].clear(),
        lambda w: w["base"].update(floor={**w["base"]["clock"], b"\x01" * 16: 1}),
        lambda w: w["base"].update(lamport=0),
        lambda w: w["base"].update(lamport=2**53),
        lambda w: w["base"].update(voids=[]),
        lambda w: w["base"].update(beyond={}),
        lambda w: w["base"].update(clock=5),
        lambda w: w["log"].pop(),
        lambda w: w["log"].pop(0),
        lambda w: w["log"].reverse(),
        lambda w: w["log"].append(w["log"][0]),
        lambda w: w["log"].append(b"garbage"),
        lambda w: w["log"].clear(),
        lambda w: w.update(version=2),
        lambda w: w.update(format="something-else"),
        lambda w: w.pop("log"),
    ],
)  # fmt: skip
def test_an_inconsistent_snapshot_is_refused(tamper: Tamper) -> None:
    refused(sample_replica(), tamper)


def test_a_value_that_was_replaced_is_not_made_live_again() -> None:
    replica = Scribe.replica(Scribe.founding("n1"))
    for value in "12":
        replica.commit(Scribe.edit("n1", {"defaults": {"x": value}}, replica.registers.clock))

    def tamper(whole: dict[str, Any]) -> None:
        whole["base"]["siblings"]["defaults"] = [[Scribe.actor("n1"), 2]]

    assert "is not current" in refused(replica, tamper)


def test_an_inadmissible_edit_above_the_checkpoint_is_refused() -> None:
    replica = sample_replica()
    replica.commit(Scribe.edit("n1", {"defaults": {"x": "?"}}, replica.registers.clock, kind="later"))
    observed = Scribe.edit("n3", {"defaults": {"x": "1"}}, replica.registers.clock)
    forged = Scribe.edit("n4", {"defaults": {"x": "1"}}, replica.registers.clock, signer="n2")
    for bad in (observed, forged):

        def tamper(whole: dict[str, Any], bad: SignedEdit = bad) -> None:
            whole["log"].append(bad.raw)

        assert "no node would accept" in refused(replica, tamper)


def test_an_already_applied_edit_of_a_later_kind_is_refused() -> None:
    replica = Scribe.replica(Scribe.founding("n1"))
    replica.commit(Scribe.edit("n1", {LEVEL_KEY: level_value(MAX_LEVEL + 1)}, replica.registers.clock))
    later = Scribe.edit("n1", {"defaults": {"x": "?"}}, replica.registers.clock, kind="later")

    def tamper(whole: dict[str, Any]) -> None:
        whole["log"].append(later.raw)
        whole["base"]["clock"][Scribe.actor("n1")] = 3
        whole["base"]["lamport"] = 3

    assert "kind" in refused(replica, tamper)


def test_a_multiline_name_is_reported_on_one_line() -> None:
    data = make_snapshot(sample_replica()).replace(b"pathmesh-snapshot", b"pathmesh\nsnapsho\x1b")
    with pytest.raises(SnapshotError) as caught:
        read(data)
    assert str(caught.value).isprintable()


def test_the_size_is_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    data = make_snapshot(sample_replica())
    monkeypatch.setitem(limits.LIMITS, "snapshot_bytes", limits.Limit(len(data) - 1, "bytes", "", ""))
    with pytest.raises(SnapshotError, match="but the limit is"):
        read(data)


def assert_refused_or_harmless(replica: Replica, data: bytes) -> None:
    """Assert that the snapshot is refused, or contains only edits of the original replica."""
    try:
        snapshot = read(data, trusted_keys(replica))
    except SnapshotError as error:
        assert "\n" not in str(error)
        return
    mine = {signed.dot: signed.raw for signed in replica.edits()}
    assert {signed.dot: signed.raw for signed in snapshot.log}.items() <= mine.items()


@settings(max_examples=3 * settings().max_examples)
@given(st.lists(st.tuples(st.integers(0, 2**20), st.integers(0, 255)), min_size=1, max_size=4))
def test_damaged_bytes_are_refused_or_harmless(damage: list[tuple[int, int]]) -> None:
    replica = _cached_sample_replica()
    data = bytearray(make_snapshot(replica))
    for position, value in damage:
        data[position % len(data)] = value
    assert_refused_or_harmless(replica, bytes(data))


@given(st.integers(0, 2**20), st.binary(max_size=20))
def test_truncated_and_extended_bytes_are_refused(cut: int, tail: bytes) -> None:
    replica = _cached_sample_replica()
    data = make_snapshot(replica)
    changed = data[: cut % len(data)] + tail
    if changed != data:
        with pytest.raises(SnapshotError):
            read(changed)
    if tail:
        with pytest.raises(SnapshotError):
            read(data + tail)


@given(st.binary(max_size=200))
@example(b"")
@example(b"\xdd\xff\xff\xff\xff")
@example(b"\xdf\xff\xff\xff\xff")
@example(b"\x84\xa6format\xb1pathmesh-snapshot\xa3log\xdd\xff\xff\xff\xff")
@example(b"\x84\xa6format\xb1pathmesh-snapshot\xa4base\xc6\xff\xff\xff\xff")
@example(b"\x91" * 100_000)
def test_any_bytes_are_refused(data: bytes) -> None:
    with pytest.raises(SnapshotError):
        read(data)


JSON_LIKE = st.recursive(
    st.none() | st.booleans() | st.integers(-5, 2**60) | st.binary(max_size=20) | st.text(max_size=8),
    lambda inner: (
        st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=8) | st.binary(min_size=16, max_size=16), inner, max_size=3)
    ),
    max_leaves=8,
)


@settings(max_examples=2 * settings().max_examples)
@given(st.sampled_from([*Checkpoint.__struct_fields__]), JSON_LIKE)
def test_a_checkpoint_with_any_field_replaced_is_refused_or_harmless(name: str, value: Any) -> None:
    replica = _cached_sample_replica()
    whole = unpacked(make_snapshot(replica))
    whole["base"][name] = value
    assert_refused_or_harmless(replica, packed(whole))


@settings(max_examples=2 * settings().max_examples)
@given(st.data())
def test_a_checkpoint_with_one_dot_replaced_is_refused(data: st.DataObject) -> None:
    replica = _cached_sample_replica()
    whole = unpacked(make_snapshot(replica))
    siblings = whole["base"]["siblings"]
    key = data.draw(st.sampled_from(sorted(siblings)))
    place = data.draw(st.integers(0, len(siblings[key]) - 1))
    actor = data.draw(st.sampled_from(sorted(replica.registers.clock)))
    dot = [actor, data.draw(st.integers(1, replica.registers.clock[actor] + 1))]
    if dot != siblings[key][place]:
        siblings[key][place] = dot
        with pytest.raises(SnapshotError):
            read(packed(whole))


_cache: list[Replica] = []


def _cached_sample_replica() -> Replica:
    if not _cache:
        _cache.append(sample_replica())
    return _cache[0]
