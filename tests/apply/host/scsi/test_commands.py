"""INQUIRY and READ CAPACITY, against a replacement for the SG_IO ioctl."""

import ctypes
from functools import partial

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.host.scsi.commands import SG_IO, Reply, SgIoHeader, ask_capacity, ask_identity, parse_sense, send_command
from apply.host.scsi.devices import Answer, Identity
from apply.host.vpd_page83 import disk_wwids
from tests.apply.host.scsi.fake_sysfs import NAA, WWID, designator, page

PAGE = page(designator(3, NAA))


def fixed(key, code, qualifier=0, response=0x70):
    return {"sense": bytes([response, 0, key, 0, 0, 0, 0, 10, 0, 0, 0, 0, code, qualifier, 0, 0, 0, 0])}


class Disk:
    """Answers the ioctl with the queued replies, and records the commands."""

    def __init__(self):
        self.replies, self.commands, self.send = [], [], partial(send_command, -1)

    def ioctl(self, file, request, header):
        assert (request, header.interface_id, header.dxfer_direction) == (SG_IO, ord("S"), -3 if header.dxfer_len else -1)
        self.commands.append(ctypes.string_at(header.cmdp, header.cmd_len).hex())
        reply = self.replies.pop(0)
        data, sense = reply.get("data", b"")[: header.dxfer_len], reply.get("sense", b"")
        ctypes.memmove(header.dxferp, data, len(data))
        ctypes.memmove(header.sbp, sense, len(sense))
        header.resid, header.sb_len_wr = header.dxfer_len - len(data), len(sense)
        header.status, header.host_status = reply.get("status", 2 if sense else 0), reply.get("host_status", 0)


@pytest.fixture
def disk(monkeypatch):
    disk = Disk()
    monkeypatch.setattr("apply.host.scsi.commands.fcntl", disk)
    return disk


def test_the_header_has_the_size_of_the_kernels():
    assert ctypes.sizeof(SgIoHeader) == {8: 88, 4: 64}[ctypes.sizeof(ctypes.c_void_p)]


@pytest.mark.parametrize(
    ("reply", "answer"),
    [
        ({"data": PAGE}, Answer.IDENTIFIED),
        ({"data": PAGE, **fixed(1, 0x17)}, Answer.IDENTIFIED),
        ({"data": page(designator(3, NAA), first_byte=0x20)}, Answer.IDENTIFIED),
        (fixed(5, 0x25), Answer.UNMAPPED),
        (fixed(5, 0x25, response=0xF0), Answer.UNMAPPED),
        ({"sense": bytes([0x72, 5, 0x25, 0, 0, 0, 0, 0])}, Answer.UNMAPPED),
        ({"data": page(first_byte=0x7F)}, Answer.UNMAPPED),
        ({"data": page(first_byte=0x20)}, Answer.SILENT),
        (fixed(5, 0x25, response=0x71), Answer.SILENT),
        (fixed(5, 0x24), Answer.SILENT),
        (fixed(2, 0x04, 0x0B), Answer.SILENT),
        ({"data": PAGE, "host_status": 14}, Answer.SILENT),
        ({"data": PAGE, "status": 8}, Answer.SILENT),
        ({"data": page(designator(1, b"LAB", binary=False), designator(3, NAA))[:-1]}, Answer.SILENT),
        ({"data": page(designator(3, NAA, association=1))}, Answer.SILENT),
        ({}, Answer.SILENT),
    ],
)
def test_only_a_clear_reply_identifies_a_disk_or_its_absence(disk, reply, answer):
    disk.replies = [reply, fixed(2, 0x04, 0x0C)]  # the ALUA state `unavailable`
    assert ask_identity(disk.send, "", "") == Identity(answer, frozenset({WWID} if answer is Answer.IDENTIFIED else ()))
    assert disk.commands[0] == "12018300ff00"


@pytest.mark.parametrize("reply", [{"data": page(first_byte=0x3F)}, {"data": page(designator(3, NAA), first_byte=0x20)}, fixed(5, 0x24)])
def test_a_doubtful_reply_means_unmapped_if_test_unit_ready_confirms_it(disk, reply):
    disk.replies = [reply, fixed(6, 0x3F, 0x0E), fixed(5, 0x25)]
    assert ask_identity(disk.send, "", "") == Identity(Answer.UNMAPPED)
    assert disk.commands[1:] == ["000000000000"] * 2


@pytest.mark.parametrize(
    ("reply", "readiness", "is_stand_in"),
    [
        ({"data": page(designator(1, b"LIO-ORG RAMDISK-MCP:", binary=False), first_byte=0x3F)}, {}, True),
        ({"data": page(first_byte=0x3F)}, {}, True),
        ({"data": page(first_byte=0x3F)}, fixed(2, 0x04, 0x0C), False),
        (fixed(5, 0x24), {}, False),
    ],
)
def test_a_ready_device_without_a_connected_disk_is_a_stand_in(disk, reply, readiness, is_stand_in):
    disk.replies = [reply, readiness]
    assert ask_identity(disk.send, "", "").is_stand_in is is_stand_in


def test_a_long_page_is_read_completely(disk):
    disk.replies = [{"data": page(designator(8, b"x" * 248, association=2), designator(3, NAA))}] * 2
    assert (ask_identity(disk.send, "", "").wwids, disk.commands[1]) == ({WWID}, "120183011400")


def test_the_capacity_is_asked_again_after_the_notice_that_it_has_changed(disk):
    disk.replies = [fixed(6, 0x2A, 9), {"data": (2**33 - 1).to_bytes(8, "big") + (4096).to_bytes(4, "big")}]
    assert (ask_capacity(disk.send), disk.commands) == (2**45, ["9e100000000000000000000000200000"] * 2)


@pytest.mark.parametrize(("data", "size"), [("0001ffff00000200", 64 << 20), ("ffffffff00000200", None), ("0001ffff", None)])
def test_an_old_disk_gets_the_short_form_of_read_capacity(disk, data, size):
    disk.replies = [fixed(5, 0x20), {"data": bytes.fromhex(data)}]
    assert (ask_capacity(disk.send), disk.commands[1]) == (size, "25000000000000000000")


def test_endless_notices_end_without_an_answer(disk):
    disk.replies = [fixed(6, 0x29)] * 10
    assert ask_capacity(disk.send) is None and disk.replies


def test_every_designator_of_the_disk_yields_a_wwid():
    t10, local = designator(1, b"Linux   scsi_debug      2000", binary=False), designator(3, bytes.fromhex("33333330000007d0"))
    assert disk_wwids(page(t10, local, designator(3, NAA, association=1))) == ("333333330000007d0", "1Linux_scsi_debug_2000")
    name, eui = designator(8, b"naa.5000C50000000001\0\0\0\0", binary=False), designator(2, bytes(range(8)))
    assert disk_wwids(page(eui, name, designator(3, NAA)))[:3] == (WWID, "35000c50000000001", "20001020304050607")
    qemu = page(designator(0, b"drive-scsi0", binary=False))
    assert disk_wwids(qemu, "QEMU", "QEMU HARDDISK") == ("0QEMU_QEMU_HARDDISK_drive-scsi0",)


DESIGNATORS = st.builds(designator, st.integers(0, 15), st.binary(max_size=24), association=st.integers(0, 3), binary=st.booleans())


@given(st.binary(max_size=64) | st.lists(DESIGNATORS, max_size=5).map(lambda parts: page(*parts)))
def test_any_reply_yields_an_answer_with_printable_wwids(data):
    identity = ask_identity(lambda command, length: Reply(data, parse_sense(data)), "LAB", "DISK")
    assert bool(identity.wwids) == (identity.answer is Answer.IDENTIFIED)
    assert all(wwid.isascii() and wwid.isprintable() and " " not in wwid for wwid in identity.wwids)
