"""The Identify command, which asks an NVMe controller about a namespace without changing what the kernel has cached.

The data structures are from the NVMe base specification (section "Identify command"), and the ioctl is from linux/nvme_ioctl.h.
"""

import array
import fcntl
import os
import struct
import uuid
from collections.abc import Callable, Collection, Iterator
from functools import partial
from pathlib import Path

from apply.host.kernel.nvme_records import ControllerAnswer, NamespaceAnswer

_ADMIN_COMMAND = 0xC0484E41
_COMMAND = struct.Struct("=B3xI16xQ4xII28x")
"""The opcode, the NSID, the buffer's address and length, and the first command word of `struct nvme_passthru_cmd`.

The timeout stays at the kernel's default, because the kernel resets a controller when a command times out.
"""
_IDENTIFY = 0x06
_NAMESPACE, _ACTIVE_LIST, _DESCRIPTORS = 0, 2, 3
_DATA_BYTES = 4096
_FORMAT_BYTE, _FORMATS_START = 26, 128
_NGUID, _EUI64 = slice(104, 120), slice(120, 128)
_EUI64_TYPE, _NGUID_TYPE, _UUID_TYPE = 1, 2, 3

Identify = Callable[[int, int], bytes | None]
"""Returns the data structure with a number for an NSID, or None if the controller rejects the command. Raises OSError."""


def ask_controller(root: Path, controller: str, nsids: Collection[int]) -> ControllerAnswer:
    """Ask the controller with a name such as `nvme0`. This call blocks. Raises OSError, also if the controller is not live."""
    descriptor = os.open(root / "dev" / controller, os.O_RDONLY | os.O_CLOEXEC)
    try:
        return read_answers(partial(_identify, descriptor), nsids)
    finally:
        os.close(descriptor)


def read_answers(identify: Identify, nsids: Collection[int]) -> ControllerAnswer:
    """Return a controller's answers about these namespaces."""
    active = frozenset(nsid for (nsid,) in struct.iter_unpack("<I", identify(_ACTIVE_LIST, 0) or b"") if nsid)
    answers = {}
    for nsid in nsids:
        data = identify(_NAMESPACE, nsid)
        if data is None:
            continue
        size = _size_bytes(data)
        descriptors = identify(_DESCRIPTORS, nsid) if size else None
        identifiers = [(_NGUID_TYPE, data[_NGUID]), (_EUI64_TYPE, data[_EUI64]), *_parse_descriptors(descriptors or b"")]
        answers[nsid] = NamespaceAnswer(size, frozenset(_wwid(kind, value) for kind, value in identifiers) - {""})
    return ControllerAnswer(answers, active)


def _identify(descriptor: int, structure: int, nsid: int) -> bytes | None:
    data = array.array("B", bytes(_DATA_BYTES))
    command = bytearray(_COMMAND.pack(_IDENTIFY, nsid, data.buffer_info()[0], _DATA_BYTES, structure))
    status = fcntl.ioctl(descriptor, _ADMIN_COMMAND, command)
    return None if status else data.tobytes()


def _size_bytes(data: bytes) -> int:
    blocks = int.from_bytes(data[:8], "little")
    # The index of the block format is in bits 0 to 3, and continues in bits 5 and 6.
    index = (data[_FORMAT_BYTE] & 0x0F) | ((data[_FORMAT_BYTE] & 0x60) >> 1)
    return blocks << data[_FORMATS_START + 4 * index + 2]


def _parse_descriptors(data: bytes) -> Iterator[tuple[int, bytes]]:
    start = 0
    while start + 4 <= len(data) and (length := data[start + 1]):
        yield data[start], data[start + 4 : start + 4 + length]
        start += 4 + length


def _wwid(kind: int, value: bytes) -> str:
    if not any(value):
        return ""
    if kind == _UUID_TYPE and len(value) == 16:
        return f"uuid.{uuid.UUID(bytes=value)}"
    return f"eui.{value.hex()}" if kind in (_EUI64_TYPE, _NGUID_TYPE) else ""
