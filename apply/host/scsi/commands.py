"""The SCSI commands that Pathmesh sends to a disk: INQUIRY for page 0x83, TEST UNIT READY and READ CAPACITY.

They change nothing. The kernel accepts them through the SG_IO ioctl (scsi/sg.h) on a whole disk that is open for reading, without
CAP_SYS_RAWIO. The calls block, on an unreachable path for several times the timeout.
"""

import ctypes
import fcntl
import os
import stat
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import NamedTuple

from apply.host.scsi.devices import Answer, Identity
from apply.host.vpd_page83 import VPD_PAGE_CODE, disk_wwids

SG_IO = 0x2285
COMMAND_TIMEOUT_MS = 3000
_NO_DATA, _FROM_DEVICE = -1, -3
_SENSE_BYTES = 96
_GOOD, _CHECK_CONDITION = 0x00, 0x02
_RECOVERED_ERROR, _ILLEGAL_REQUEST, _UNIT_ATTENTION = 1, 5, 6
_LUN_NOT_SUPPORTED = (_ILLEGAL_REQUEST, 0x25, 0x00)
_NO_LUN_QUALIFIER = 3
_NOT_CONNECTED_QUALIFIER = 1
"""NetApp and IBM report this for a free LUN number, but so does a port in the ALUA state `unavailable`."""
_TEST_UNIT_READY = bytes(6)
_FIRST_PAGE_BYTES = 255
"""Old devices read only one byte of the allocation length, so a longer page is requested only if the device announces one."""
_MAX_PAGE_BYTES = 4096
_MAX_TRIES = 4
"""A device reports each pending event, such as a changed capacity, by rejecting one command."""


class Reply(NamedTuple):
    """The result of a command. `data` is None if it failed. `sense` is the sense key, the additional code and its qualifier."""

    data: bytes | None
    sense: tuple[int, int, int] | None = None


SendCommand = Callable[[bytes, int], Reply]
"""Sends a command block to one disk, and reads at most this many bytes. Raises OSError."""


class SgIoHeader(ctypes.Structure):
    """The kernel's `struct sg_io_hdr`."""

    _fields_ = (
        ("interface_id", ctypes.c_int),
        ("dxfer_direction", ctypes.c_int),
        ("cmd_len", ctypes.c_ubyte),
        ("mx_sb_len", ctypes.c_ubyte),
        ("iovec_count", ctypes.c_ushort),
        ("dxfer_len", ctypes.c_uint),
        ("dxferp", ctypes.c_void_p),
        ("cmdp", ctypes.c_void_p),
        ("sbp", ctypes.c_void_p),
        ("timeout", ctypes.c_uint),
        ("flags", ctypes.c_uint),
        ("pack_id", ctypes.c_int),
        ("usr_ptr", ctypes.c_void_p),
        ("status", ctypes.c_ubyte),
        ("masked_status", ctypes.c_ubyte),
        ("msg_status", ctypes.c_ubyte),
        ("sb_len_wr", ctypes.c_ubyte),
        ("host_status", ctypes.c_ushort),
        ("driver_status", ctypes.c_ushort),
        ("resid", ctypes.c_int),
        ("duration", ctypes.c_uint),
        ("info", ctypes.c_uint),
    )


@contextmanager
def open_disk(node: Path, number: str) -> Iterator[SendCommand]:
    """Open a device node for commands. Raises OSError, also if the node is not the block device `number` (`major:minor`)."""
    file = os.open(node, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
    try:
        status = os.fstat(file)
        if not stat.S_ISBLK(status.st_mode) or f"{os.major(status.st_rdev)}:{os.minor(status.st_rdev)}" != number:
            raise OSError(f"{node} is not the block device {number}")
        yield partial(send_command, file)
    finally:
        os.close(file)


def send_command(file: int, command: bytes, length: int) -> Reply:
    """Send a command that reads at most `length` bytes. Raises OSError."""
    block, data, sense = (
        ctypes.create_string_buffer(command),
        ctypes.create_string_buffer(length),
        ctypes.create_string_buffer(_SENSE_BYTES),
    )
    header = SgIoHeader(
        interface_id=ord("S"),
        dxfer_direction=_FROM_DEVICE if length else _NO_DATA,
        cmd_len=len(command),
        mx_sb_len=_SENSE_BYTES,
        dxfer_len=length,
        dxferp=ctypes.addressof(data),
        cmdp=ctypes.addressof(block),
        sbp=ctypes.addressof(sense),
        timeout=COMMAND_TIMEOUT_MS,
    )
    fcntl.ioctl(file, SG_IO, header)
    codes = parse_sense(sense.raw[: header.sb_len_wr]) if header.status == _CHECK_CONDITION else None
    succeeded = not header.host_status and (header.status == _GOOD or (codes is not None and codes[0] == _RECOVERED_ERROR))
    return Reply(data.raw[: max(0, length - header.resid)] if succeeded else None, codes)


def parse_sense(sense: bytes) -> tuple[int, int, int] | None:
    """Return the codes of sense data in fixed or descriptor format. A deferred error belongs to another command, and yields None."""
    response = sense[0] & 0x7F if sense else 0
    if response == 0x70 and len(sense) >= 14:
        return sense[2] & 15, sense[12], sense[13]
    if response == 0x72 and len(sense) >= 4:
        return sense[1] & 15, sense[2], sense[3]
    return None


def ask_identity(send: SendCommand, vendor: str, product: str) -> Identity:
    """Ask a disk for its WWIDs. An incomplete page counts as no answer, because the missing part may contain the expected WWID."""
    reply = _inquire(send, _FIRST_PAGE_BYTES)
    if reply.data and _FIRST_PAGE_BYTES < _page_length(reply.data) <= _MAX_PAGE_BYTES:
        reply = _inquire(send, _page_length(reply.data))
    page = reply.data or b""
    qualifier = page[0] >> 5 if page else 0
    if reply.sense == _LUN_NOT_SUPPORTED or qualifier == _NO_LUN_QUALIFIER:
        return Identity(Answer.UNMAPPED)
    page_refused = reply.sense is not None and reply.sense[0] == _ILLEGAL_REQUEST
    is_stand_in = False
    if qualifier == _NOT_CONNECTED_QUALIFIER or page_refused:
        readiness = _send_with_retries(send, _TEST_UNIT_READY, 0)
        if readiness.sense == _LUN_NOT_SUPPORTED:
            return Identity(Answer.UNMAPPED)
        is_stand_in = not page_refused and readiness.data is not None
    wwids = disk_wwids(page, vendor, product) if len(page) >= _page_length(page) else ()
    return Identity(Answer.IDENTIFIED if wwids else Answer.SILENT, frozenset(wwids), is_stand_in)


def ask_capacity(send: SendCommand) -> int | None:
    """Ask a disk for its size in bytes. The short form of the command is for disks that reject the long one."""
    reply, width = _send_with_retries(send, bytes([0x9E, 0x10, *bytes(11), 32, 0, 0]), 32), 8
    if reply.sense is not None and reply.sense[0] == _ILLEGAL_REQUEST:
        reply, width = _send_with_retries(send, bytes([0x25, *bytes(9)]), 8), 4
    if reply.data is None or len(reply.data) < width + 4 or reply.data[:width] == b"\xff" * width:
        return None
    last_block, block_bytes = int.from_bytes(reply.data[:width], "big"), int.from_bytes(reply.data[width : width + 4], "big")
    return (last_block + 1) * block_bytes or None


def _inquire(send: SendCommand, length: int) -> Reply:
    return _send_with_retries(send, bytes([0x12, 0x01, VPD_PAGE_CODE, *length.to_bytes(2, "big"), 0]), length)


def _page_length(page: bytes) -> int:
    return 4 + int.from_bytes(page[2:4], "big")


def _send_with_retries(send: SendCommand, command: bytes, length: int) -> Reply:
    for _ in range(_MAX_TRIES):
        reply = send(command, length)
        if reply.sense is None or reply.sense[0] != _UNIT_ATTENTION:
            break
    return reply
