"""Slot quotas that divide a limited resource among local users."""

import os
from itertools import count

import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.base.access.clients import Client
from agent.base.access.quotas import SlotHolder, SlotQuota, UserTier, slot_holder_of
from store.errors import UsageError


def sixteen_slots() -> SlotQuota:
    return SlotQuota(16, "chairs", code="no-chair", hint="stand")


def acquire_all(quota: SlotQuota, holder: SlotHolder) -> int:
    for taken in count():
        try:
            quota.acquire(holder)
        except UsageError:
            return taken
    raise AssertionError


def test_a_user_gets_half_of_the_remaining_slots_and_the_refusal_names_the_holders() -> None:
    quota = sixteen_slots()
    assert acquire_all(quota, SlotHolder(UserTier.READER, 1)) == 8
    with pytest.raises(UsageError, match="uid 1 has reached its limit of 8 chairs"):
        quota.acquire(SlotHolder(UserTier.READER, 1))
    assert [acquire_all(quota, SlotHolder(UserTier.READER, uid)) for uid in range(2, 6)] == [4, 2, 1, 1]
    with pytest.raises(UsageError, match="all 16 chairs for readers are in use, 8 of them by uid 1"):
        quota.acquire(SlotHolder(UserTier.READER, 9))
    quota.release(SlotHolder(UserTier.READER, 1))
    assert [acquire_all(quota, SlotHolder(UserTier.READER, uid)) for uid in (1, 9)] == [0, 1]


@given(st.lists(st.integers(1, 30)))
def test_readers_cannot_starve_writers_and_neither_can_starve_root(uids: list[int]) -> None:
    quota = sixteen_slots()
    assert sum(acquire_all(quota, SlotHolder(UserTier.READER, uid)) for uid in uids) <= 16
    assert acquire_all(quota, SlotHolder(UserTier.WRITER, 99)) == 8
    assert sum(acquire_all(quota, SlotHolder(UserTier.WRITER, uid)) for uid in uids) <= 8
    assert acquire_all(quota, SlotHolder(UserTier.OWNER, 0)) == 16


def test_the_rank_follows_from_user_and_groups() -> None:
    other = Client(1, os.geteuid() + 1, frozenset({7}))
    assert [slot_holder_of(other, gid).tier for gid in (7, 8, None)] == [UserTier.WRITER, UserTier.READER, UserTier.READER]
    assert {slot_holder_of(Client(1, uid, frozenset()), None).tier for uid in (0, os.geteuid())} == {UserTier.OWNER}
