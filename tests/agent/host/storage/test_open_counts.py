"""Detection of processes that have a map open: an opener must be seen twice, and process scans are rare."""

from collections.abc import Collection, Mapping
from pathlib import Path

import pytest

from agent.host.storage import open_counts as module
from agent.host.storage.open_counts import OPENER_SCAN_POLLS, OpenerTracker
from apply.volumes.inventory.model import BlockDevice, Process
from apply.volumes.usage import HostUsage

pytestmark = pytest.mark.anyio

ONE, TWO = "253:0", "253:1"


def use(*numbers: str, **explained: int) -> HostUsage:
    devices = tuple(BlockDevice("dm", number, wwid=f"36{number}") for number in numbers)
    return HostUsage(devices, explained={number: explained.get(f"d{number[-1]}", 0) for number in numbers})


@pytest.fixture
def scans(monkeypatch: pytest.MonkeyPatch) -> list[frozenset[str]]:
    """Record the devices of each process scan. Only the device `ONE` has an opener."""
    calls: list[frozenset[str]] = []

    def openers(numbers: Collection[str], root: Path, but: Collection[int]) -> Mapping[str, tuple[Process, ...]]:
        calls.append(frozenset(numbers))
        return {number: (Process(7, "kvm", "100"),) if number == ONE else () for number in numbers}

    monkeypatch.setattr(module, "find_openers", openers)
    return calls


async def test_a_persistent_opener_is_named_at_the_second_scan(scans: list[frozenset[str]]) -> None:
    openers, host = OpenerTracker(Path("/")), use(ONE, TWO)
    await openers.update(host, {ONE: 1, TWO: 1})
    assert openers.uses == {} and openers.counted == frozenset() and scans == []
    await openers.update(host, {ONE: 1, TWO: 1, "253:77": 5})
    assert openers.uses == {ONE: ("open:kvm 100",), TWO: ("open:process",)}
    assert openers.counted == {ONE, TWO} and scans == [{ONE, TWO}]
    await openers.update(host, {ONE: 0, TWO: 1})
    assert openers.uses == {TWO: ("open:process",)}


async def test_a_device_that_was_just_opened_is_neither_used_nor_free(scans: list[frozenset[str]]) -> None:
    openers, host = OpenerTracker(Path("/")), use(ONE, TWO)
    for _ in range(2):
        await openers.update(host, {ONE: 0, TWO: 0})
    assert openers.counted == {ONE, TWO}
    await openers.update(host, {ONE: 1, TWO: 0})
    assert openers.uses == {} and openers.counted == {TWO}, "a guest may have started, or a process may only be probing the device"
    await openers.update(host, {ONE: 1, TWO: 0})
    assert openers.uses == {ONE: ("open:kvm 100",)} and openers.counted == {ONE, TWO}
    await openers.update(host, {ONE: 2, TWO: 0})
    assert openers.uses == {ONE: ("open:kvm 100",)} and openers.counted == {ONE, TWO}


async def test_a_hanging_child_of_the_agent_is_not_a_user(scans: list[frozenset[str]]) -> None:
    """No other opener is found for the second device, so its usage is unknown."""
    openers, host = OpenerTracker(Path("/")), use(ONE, TWO)
    for _ in range(3):
        await openers.update(host, {ONE: 2, TWO: 1}, frozenset({77}))
        assert TWO not in openers.uses and TWO not in openers.counted
    assert openers.uses == {ONE: ("open:kvm 100",)} and openers.counted == {ONE}
    for _ in range(2):
        await openers.update(host, {ONE: 1, TWO: 0})
    assert openers.uses == {ONE: ("open:kvm 100",)} and openers.counted == {ONE, TWO}


async def test_an_explained_open_count_is_not_an_opener(scans: list[frozenset[str]]) -> None:
    openers, host = OpenerTracker(Path("/")), use(ONE, d0=2)
    for _ in range(3):
        await openers.update(host, {ONE: 2})
    assert openers.uses == {} and openers.counted == {ONE} and scans == []


async def test_processes_are_scanned_rarely(scans: list[frozenset[str]]) -> None:
    openers, host = OpenerTracker(Path("/")), use(ONE)
    for _ in range(OPENER_SCAN_POLLS + 1):
        await openers.update(host, {ONE: 1})
    assert len(scans) == 1
    await openers.update(host, {ONE: 1})
    assert len(scans) == 2, "another one may have taken its place"
    await openers.update(host, {ONE: 2})
    assert len(scans) == 3, "one more"


async def test_an_unreadable_open_count_is_unknown_and_hides_nothing(scans: list[frozenset[str]]) -> None:
    openers, host = OpenerTracker(Path("/")), use(ONE, TWO)
    for _ in range(2):
        await openers.update(host, {ONE: 1, TWO: 0})
    for counts in ({}, {TWO: 0}):
        await openers.update(host, counts)
        assert openers.uses == {ONE: ("open:kvm 100",)} and openers.counted == frozenset()
    await openers.update(host, {ONE: 1, TWO: 0})
    assert openers.uses == {ONE: ("open:kvm 100",)} and openers.counted == {TWO}
    await openers.update(host, {ONE: 0, TWO: 0})
    assert openers.uses == {} and openers.counted == {ONE, TWO}
    await openers.update(use(TWO), {})
    assert openers.counted == frozenset()
