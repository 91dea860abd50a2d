"""The index of live keys: the count and hash of a range, and its split or key list."""

from itertools import pairwise

from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from gossip.repair.key_ranges import KeyIndex, split_offsets
from gossip.wire.messages import REPAIR_FAN, KeyRange
from store.replica.replica import Replica
from tests.support.edits import Scribe

KEYS = st.dictionaries(st.text("ab\u00e4\U0001f600", min_size=1, max_size=4), st.sampled_from([None, {"v": "1"}, {"v": "2"}]), max_size=80)
BOUND = st.text("ab\u00e4\U0001f600c", max_size=4)
WHOLE = settings(suppress_health_check=[HealthCheck.too_slow, HealthCheck.function_scoped_fixture])


def replica_of(values: dict[str, dict[str, str] | None]) -> Replica:
    found: Replica = Scribe.replica(Scribe.founding("n1"))
    if values:
        found.commit(Scribe.edit("n1", values, found.registers.clock))
    return found


@WHOLE
@given(KEYS, BOUND, BOUND)
def test_a_range_is_its_live_keys(values: dict[str, dict[str, str] | None], low: str, high: str) -> None:
    index = KeyIndex(replica_of(values))
    live = {k for k, v in values.items() if v is not None} | {"cluster/identity", "member/n1"}
    inside = sorted(k for k in live if k >= low and (not high or k < high))
    assert index.keys_in(low, high) == inside
    found = index.summarize(low, high)
    assert (found.low, found.high, found.count) == (low, high, len(inside))
    total = sum(int.from_bytes(index.hash_of(k) or b"", "big") for k in inside) % 2**256
    assert found.hash == total.to_bytes(32, "big")
    part = index.reply_for(3, KeyRange(low, high, len(inside) + 1, bytes(32)))
    assert (part.index, part.equal) == (3, False)
    assert index.reply_for(3, found).equal
    if len(inside) <= REPAIR_FAN:
        assert [k.key for k in part.keys] == inside
    else:
        assert part.keys == ()
        assert [r.low for r in part.split] == [low, *(r.high for r in part.split[:-1])]
        assert part.split[-1].high == high
        assert all(r == index.summarize(r.low, r.high) for r in part.split)
        assert [r.count for r in part.split] == [b - a for a, b in pairwise(split_offsets(len(inside)))]
        assert sum(r.count for r in part.split) == len(inside)


@WHOLE
@given(KEYS, KEYS)
def test_an_index_made_from_an_older_one_is_the_same(
    before: dict[str, dict[str, str] | None], after: dict[str, dict[str, str] | None]
) -> None:
    replica = replica_of(before)
    old = KeyIndex(replica)
    assert old.is_current(replica)
    if after:
        replica.commit(Scribe.edit("n1", after, replica.registers.clock))
        assert not old.is_current(replica)
    new, fresh = KeyIndex(replica, old), KeyIndex(replica)
    assert new.summarize("", "") == fresh.summarize("", "")
    assert [new.hash_of(key) for key in new.keys] == [fresh.hash_of(key) for key in fresh.keys]
    assert new.hash_of("no such key") is None


@WHOLE
@given(KEYS.filter(bool))
def test_a_lone_tombstone_is_not_indexed(values: dict[str, dict[str, str] | None]) -> None:
    replica = replica_of(values)
    whole = KeyIndex(replica).summarize("", "")
    collection = replica.plan_compaction(replica.registers.clock)
    if collection is not None:
        replica.apply_compaction(collection)
    assert KeyIndex(replica).summarize("", "") == whole
