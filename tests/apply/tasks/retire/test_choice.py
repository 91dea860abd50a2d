"""The choice of the devices to delete, on generated device tables that change between the steps and across restarts."""

from dataclasses import dataclass, field
from itertools import count
from pathlib import Path

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from apply.host.scsi.devices import Answer, Identity, ScsiDevice
from apply.tasks.inspection.paths import PathVerdict, is_listed_as_path, verdict
from apply.tasks.retire.choice import Choice, choose_devices, devices_to_ask
from apply.tasks.retire.record import RecordedPath, RetireRecord, decode_record, encode_record

WWID, SECOND, THIRD = (f"36001405{digit * 25}" for digit in "abc")
UNMAPPED = ""
PORTS, NUMBERS = 3, 2


@dataclass
class Kernel:
    """A model of an array and a host. The array has one disk per LUN number, and the host a device per port and number."""

    array: list[str]
    devices: dict[tuple[int, int], ScsiDevice] = field(default_factory=dict)
    silent_ports: set[int] = field(default_factory=set)
    boots: int = 0
    host_shift: int = 0
    instances: count = field(default_factory=lambda: count(1))

    def scan(self) -> None:
        """Create the missing devices. Each gets the first free name."""
        for port in sorted(set(range(PORTS)) - self.silent_ports, key=self._host):
            for number, wwid in enumerate(self.array):
                if wwid and (port, number) not in self.devices:
                    name = next(name for letter in "abcdef" if (name := f"sd{letter}") not in {d.name for d in self.devices.values()})
                    address = f"{self._host(port)}:0:0:{number}"
                    self.devices[port, number] = disk(name, address, f"port{port}", wwid, instance=next(self.instances))

    def _host(self, port: int) -> int:
        return (port + self.host_shift) % PORTS

    def answer(self, place: tuple[int, int]) -> Identity:
        port, number = place
        if port in self.silent_ports:
            return Identity(Answer.SILENT)
        return Identity(Answer.IDENTIFIED, frozenset({self.array[number]})) if self.array[number] else Identity(Answer.UNMAPPED)

    def apply(self, event: str, port: int, number: int, wwid: str) -> None:
        device = self.devices.get((port, number))
        if event == "export":
            self.array[number] = wwid
        elif event == "toggle port":
            self.silent_ports ^= {port}
        elif event == "scan":
            self.scan()
        elif event in ("reboot", "log in again"):
            self.devices, self.host_shift = {}, port
            if event == "reboot":
                self.boots, self.instances = self.boots + 1, count(1)
            self.scan()
        elif device and event == "lose":
            del self.devices[port, number]
        elif device and event == "toggle holder":
            self.devices[port, number] = device._replace(holders=() if device.holders else ("LVM-x",))
        elif device and event == "rescan" and (wwids := self.answer((port, number)).wwids):
            self.devices[port, number] = device._replace(wwids=wwids)


def disk(name: str, address: str, port: str, *wwids: str, instance: int = 1, holders: tuple[str, ...] = ()) -> ScsiDevice:
    return ScsiDevice(name, address, port, frozenset(wwids), 1 << 20, "running", holders, instance=instance)


KINDS = ["export", "toggle port", "scan", "reboot", "log in again", "lose", "toggle holder", "rescan", "ask", "delete"]
DISKS = st.sampled_from([WWID, SECOND, THIRD, UNMAPPED])
EVENTS = st.tuples(st.sampled_from(KINDS), st.integers(0, PORTS - 1), st.integers(0, NUMBERS - 1), DISKS)


@given(DISKS, st.lists(EVENTS, max_size=25))
@example(SECOND, [("export", 0, 0, THIRD)])
@example(SECOND, [("export", 0, 0, THIRD), ("ask", 0, 0, ""), ("toggle port", 1, 0, "")])
@example(SECOND, [("export", 0, 0, THIRD), ("rescan", 1, 0, ""), ("toggle port", 1, 0, "")])
@example(SECOND, [("export", 0, 0, SECOND), ("export", 0, 1, WWID), ("reboot", 1, 0, ""), ("toggle port", 2, 0, "")])
@example(SECOND, [("log in again", 1, 0, ""), ("toggle port", 0, 0, "")])
@example(SECOND, [("toggle holder", 1, 0, "")])
def test_no_device_of_another_lun_is_ever_deleted(neighbour: str, events: list[tuple[str, int, int, str]]) -> None:
    kernel = Kernel([WWID, neighbour])
    kernel.scan()
    journal = encode_record(RetireRecord().with_paths("0", (d for d in kernel.devices.values() if WWID in d.wwids), has_map=True))
    routes = {(d.address, d.target_port) for d in kernel.devices.values() if WWID in d.wwids}
    answered_otherwise: set[tuple[int, int]] = set()
    recorded_boot = 0
    for event, *arguments in [*events, ("delete", 0, 0, "")]:
        if event not in ("ask", "delete"):
            kernel.apply(event, *arguments)
            continue
        places = {device: place for place, device in kernel.devices.items()}
        if kernel.boots != recorded_boot:
            recorded_boot, routes = kernel.boots, {(d.address, d.target_port) for d in places if WWID in d.wwids}
        record = decode_record(journal).with_paths(str(kernel.boots), (d for d in places if is_listed_as_path(WWID, d)), has_map=False)
        answers = [(d, verdict(WWID, d, kernel.answer(places[d]))) for d in devices_to_ask(WWID, record, places)]
        record = record.with_reused(device for device, result in answers if result is PathVerdict.OTHER_DISK)
        journal, choice = encode_record(record), choose_devices(WWID, record, answers)
        answered_otherwise |= {(kernel.boots, d.instance) for d, _ in answers if kernel.answer(places[d]).wwids - {WWID}}
        for device in choice.delete:
            port, number = places[device]
            assert device.wwids == {WWID} and not device.holders
            if port in kernel.silent_ports:
                assert (device.address, device.target_port) in routes and (kernel.boots, device.instance) not in answered_otherwise
            else:
                assert kernel.array[number] in (WWID, UNMAPPED)
        working = {d for d, place in places.items() if d.wwids == kernel.answer(place).wwids == {WWID}}
        assert not choice.delete if choice.obstacles else working <= set(choice.delete)
        if event == "delete":
            kernel.devices = {place: device for place, device in kernel.devices.items() if device not in choice.delete}


def choose(recorded: ScsiDevice, now: ScsiDevice, identity: Identity, wwid: str = WWID) -> Choice:
    record = RetireRecord().with_paths("boot", [recorded], has_map=True)
    return choose_devices(wwid, record, [(device, verdict(wwid, device, identity)) for device in devices_to_ask(wwid, record, [now])])


@pytest.mark.parametrize(
    ("now", "deleted"),
    [
        (disk("sda", "1:0:0:1", "A", WWID), True),
        (disk("sdq", "1:0:0:1", "A", WWID, instance=9), True),
        (disk("sda", "2:0:0:1", "A", WWID, instance=9), False),
        (disk("sda", "1:0:0:1", "B", WWID), False),
        (disk("sda", "1:0:0:1", "A"), False),
        (disk("sda", "1:0:0:1", "A", WWID)._replace(state="transport-offline"), True),
        (disk("sda", "1:0:0:1", "A", WWID)._replace(state="blocked"), False),
        (disk("sda", "1:0:0:1", "A", WWID, holders=("md0",)), False),
    ],
)
def test_a_silent_device_must_match_its_record(now: ScsiDevice, deleted: bool) -> None:
    choice = choose(disk("sda", "1:0:0:1", "A", WWID), now, Identity(Answer.SILENT))
    assert (list(choice.delete), bool(choice.obstacles)) == ([now] if deleted else [], not deleted)


@pytest.mark.parametrize(("instance", "deleted"), [(1, True), (2, False)])
def test_a_silent_device_without_a_known_port_must_be_the_recorded_one(instance: int, deleted: bool) -> None:
    now = disk("sda", "1:0:0:1", "", WWID, instance=instance)
    assert bool(choose(disk("sda", "1:0:0:1", "", WWID), now, Identity(Answer.SILENT)).delete) is deleted


def test_a_wwid_that_only_udev_knows_is_neither_deleted_nor_taken_for_another_disk() -> None:
    device = disk("sda", "1:0:0:1", "A", "SVENDOR_serial", SECOND)
    choice = choose(device, device, Identity(Answer.IDENTIFIED, frozenset({SECOND})), "SVENDOR_serial")
    assert not choice.delete and not choice.other_disks and "does not report the LUN's WWID" in choice.obstacles[0]


@pytest.mark.parametrize("data", [b"", b"{", b"[]", b'{"paths": 3}', b'{"boot_id": "\xff"}'])
def test_a_damaged_record_starts_over(data: bytes) -> None:
    assert decode_record(data) == RetireRecord()


def test_the_first_format_of_the_record_is_read() -> None:
    paths = (RecordedPath("2:0:0:1", "iqn.2003-01.org.example:array,1", 4711), RecordedPath("3:0:0:1", "0x524a937000bb0211", 4712))
    data = (Path(__file__).parents[3] / "data/golden/retirement-1/record.json").read_bytes()
    assert decode_record(data) == RetireRecord(True, "5f0c2a91", paths, paths[1:], True, True, True)
    data = (Path(__file__).parents[3] / "data/golden/retirement-1/offline.json").read_bytes()
    assert decode_record(data).offline == paths[:1]


@pytest.mark.parametrize("answer", [Answer.SILENT, Answer.UNMAPPED])
def test_a_device_that_the_kernel_lists_as_another_disk_is_left_alone(answer: Answer) -> None:
    now = disk("sda", "1:0:0:1", "A", SECOND)
    assert choose(disk("sda", "1:0:0:1", "A", WWID), now, Identity(answer)) == Choice([], [now], [])


def test_a_device_that_answers_as_the_lun_but_is_listed_as_another_disk_is_an_obstacle() -> None:
    choice = choose(disk("sda", "1:0:0:1", "A", WWID), disk("sda", "1:0:0:1", "A", SECOND), Identity(Answer.IDENTIFIED, frozenset({WWID})))
    assert choice.obstacles and not choice.delete


def test_the_devices_of_an_earlier_boot_are_forgotten() -> None:
    before = (RecordedPath("1:0:0:1", "A", 1),)
    record = RetireRecord(started=True, boot_id="earlier", paths=before, reused=before, offline=before)
    now = disk("sda", "2:0:0:1", "A", WWID)
    assert record.with_paths("now", [now], has_map=False) == RetireRecord(started=True, boot_id="now", paths=(RecordedPath.of(now),))
