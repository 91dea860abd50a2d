"""Places that local users share: what one takes, and what is left for the others."""

import os
from itertools import count

import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.access.clients import Client
from agent.access.quotas import Holder, Rank, Shares, holder_of
from store.errors import UsageError


def sixteen() -> Shares:
    return Shares(16, "chairs", code="no-chair", hint="stand")


def take_all(shares: Shares, holder: Holder) -> int:
    for taken in count():
        try:
            shares.take(holder)
        except UsageError:
            return taken
    raise AssertionError


def test_each_gets_half_of_what_the_others_leave_and_hears_who_holds_it() -> None:
    shares = sixteen()
    assert take_all(shares, Holder(Rank.READER, 1)) == 8
    with pytest.raises(UsageError, match="uid 1 holds 8 chairs, which is its share"):
        shares.take(Holder(Rank.READER, 1))
    assert [take_all(shares, Holder(Rank.READER, uid)) for uid in range(2, 6)] == [4, 2, 1, 1]
    with pytest.raises(UsageError, match="all 16 chairs for readers are taken, 8 by uid 1"):
        shares.take(Holder(Rank.READER, 9))
    shares.give_back(Holder(Rank.READER, 1))
    assert [take_all(shares, Holder(Rank.READER, uid)) for uid in (1, 9)] == [0, 1]


@given(st.lists(st.integers(1, 30)))
def test_readers_take_nothing_from_writers_and_neither_from_root(uids: list[int]) -> None:
    shares = sixteen()
    assert sum(take_all(shares, Holder(Rank.READER, uid)) for uid in uids) <= 16
    assert take_all(shares, Holder(Rank.WRITER, 99)) == 8
    assert sum(take_all(shares, Holder(Rank.WRITER, uid)) for uid in uids) <= 8
    assert take_all(shares, Holder(Rank.OWNER, 0)) == 16


def test_the_rank_follows_from_user_and_groups() -> None:
    other = Client(1, os.geteuid() + 1, frozenset({7}))
    assert [holder_of(other, gid).rank for gid in (7, 8, None)] == [Rank.WRITER, Rank.READER, Rank.READER]
    assert {holder_of(Client(1, uid, frozenset()), None).rank for uid in (0, os.geteuid())} == {Rank.OWNER}
