"""Detection of processes that have a map open: an opener must be seen twice, and process scans are rare."""

import pytest

from agent.host.storage.open_counts import OpenerTracker
from apply.cells.guests import Guest
from apply.volumes.inventory.model import BlockDevice, Process
from apply.volumes.inventory.open_files import OpenFiles, OpenFileScanner
from apply.volumes.usage import HostUsage

pytestmark = pytest.mark.anyio

ONE, TWO = "253:0", "253:1"


def use(*numbers: str, **explained: int) -> HostUsage:
    devices = tuple(BlockDevice("dm", number, wwid=f"36{number}") for number in numbers)
    return HostUsage(devices, explained={number: explained.get(f"d{number[-1]}", 0) for number in numbers})


def vm(vmid: int) -> Process:
    return Process(vmid, "kvm", str(vmid), Guest("vm", vmid))


class Processes(OpenFileScanner):
    """A host on which only the device `ONE` has an opener at first. `last` is the shared result, and `scans` counts the new ones."""

    def __init__(self) -> None:
        self.now = {ONE: (vm(100),)}
        self.last, self.scans = OpenFiles(), 0

    def read(self, *, fresh: bool) -> OpenFiles:
        if fresh:
            self.last, self.scans = OpenFiles(dict(self.now)), self.scans + 1
        return self.last


@pytest.fixture
def processes() -> Processes:
    return Processes()


async def test_a_persistent_opener_is_named_at_the_second_scan(processes: Processes) -> None:
    openers, host = OpenerTracker(processes), use(ONE, TWO)
    await openers.update(host, {ONE: 1, TWO: 1})
    assert openers.uses == {} and openers.counted == frozenset() and processes.scans == 0
    await openers.update(host, {ONE: 1, TWO: 1, "253:77": 5})
    assert openers.uses == {ONE: ("open:kvm 100",), TWO: ("open:process",)}
    assert openers.counted == {ONE, TWO} and processes.scans == 1
    await openers.update(host, {ONE: 0, TWO: 1})
    assert openers.uses == {TWO: ("open:process",)}


async def test_a_device_that_was_just_opened_is_neither_used_nor_free(processes: Processes) -> None:
    openers, host = OpenerTracker(processes), use(ONE, TWO)
    for _ in range(2):
        await openers.update(host, {ONE: 0, TWO: 0})
    assert openers.counted == {ONE, TWO}
    await openers.update(host, {ONE: 1, TWO: 0})
    assert openers.uses == {} and openers.counted == {TWO}, "a guest may have started, or a process may only be probing the device"
    await openers.update(host, {ONE: 1, TWO: 0})
    assert openers.uses == {ONE: ("open:kvm 100",)} and openers.counted == {ONE, TWO}
    await openers.update(host, {ONE: 2, TWO: 0})
    assert openers.uses == {ONE: ("open:kvm 100",)} and openers.counted == {ONE, TWO}


async def test_a_hanging_child_of_the_agent_is_not_a_user(processes: Processes) -> None:
    """No other opener is found for the second device, so its usage is unknown."""
    openers, host = OpenerTracker(processes), use(ONE, TWO)
    for _ in range(3):
        await openers.update(host, {ONE: 2, TWO: 1}, frozenset({77}))
        assert TWO not in openers.uses and TWO not in openers.counted
    assert openers.uses == {ONE: ("open:kvm 100",)} and openers.counted == {ONE}
    for _ in range(2):
        await openers.update(host, {ONE: 1, TWO: 0})
    assert openers.uses == {ONE: ("open:kvm 100",)} and openers.counted == {ONE, TWO}


async def test_a_guest_that_follows_a_hanging_child_is_found(processes: Processes) -> None:
    openers, host = OpenerTracker(processes), use(TWO)
    for _ in range(2):
        await openers.update(host, {TWO: 1}, frozenset({77}))
    processes.now = {TWO: (vm(101),)}
    await openers.update(host, {TWO: 1})
    assert openers.uses == {TWO: ("open:kvm 101",)}


async def test_an_explained_open_count_is_not_an_opener(processes: Processes) -> None:
    openers, host = OpenerTracker(processes), use(ONE, d0=2)
    for _ in range(3):
        await openers.update(host, {ONE: 2})
    assert openers.uses == {} and openers.counted == {ONE} and processes.scans == 0


async def test_processes_are_scanned_for_a_new_count_a_request_or_another_shared_result(processes: Processes) -> None:
    openers, host = OpenerTracker(processes), use(ONE)
    for _ in range(5):
        await openers.update(host, {ONE: 1})
    assert processes.scans == 1
    processes.last = OpenFiles({ONE: (Process(9, "lvm"), vm(100))})
    await openers.update(host, {ONE: 2}, frozenset({9}))
    await openers.update(host, {ONE: 1})
    assert processes.scans == 1 and openers.uses == {ONE: ("open:kvm 100",)}, "a probe costs no scan"
    for _ in range(2):
        await openers.update(host, {ONE: 2})
    assert processes.scans == 2
    processes.now = {ONE: (vm(101),)}
    await openers.update(host, {ONE: 2}, fresh=True)
    assert openers.uses == {ONE: ("open:kvm 101",)}
    processes.last, processes.now = OpenFiles({ONE: (Process(9, "dd"),)}), {ONE: (vm(102),)}
    await openers.update(host, {ONE: 2})
    assert openers.uses == {ONE: ("open:kvm 102",)}, "the shared result may be from a moment between two guests"


async def test_a_new_device_does_not_inherit_the_openers_of_its_number(processes: Processes) -> None:
    openers = OpenerTracker(processes)
    for _ in range(2):
        await openers.update(use(ONE), {ONE: 1})
    processes.now, other = {ONE: (vm(101),)}, HostUsage((BlockDevice("dm", ONE, uuid="other"),))
    await openers.update(other, {ONE: 1})
    assert openers.uses == {} and openers.counted == frozenset()
    await openers.update(other, {ONE: 1})
    assert openers.uses == {ONE: ("open:kvm 101",)}


async def test_between_polls_only_a_guest_is_a_new_user(processes: Processes) -> None:
    openers, host = OpenerTracker(processes), use(ONE, TWO)
    for _ in range(2):
        await openers.update(host, {ONE: 0, TWO: 0})
    processes.now = {ONE: (Process(8, "blkid"), vm(100)), TWO: (Process(9, "blockdev"),)}
    for _ in range(2):
        await openers.update_guests(host, {ONE: 2, TWO: 1})
        assert openers.uses == {ONE: ("open:kvm 100",)} and openers.counted == {ONE, TWO}
    processes.now[ONE] = (vm(100),)
    await openers.update(host, {ONE: 1, TWO: 1})
    assert openers.uses == {ONE: ("open:kvm 100",)} and openers.counted == {ONE}, "this is the first poll that sees the other process"
    await openers.update_guests(host, {ONE: 0, TWO: 0})
    assert openers.uses == {}


async def test_an_unreadable_open_count_is_unknown_and_hides_nothing(processes: Processes) -> None:
    openers, host = OpenerTracker(processes), use(ONE, TWO)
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
