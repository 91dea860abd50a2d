"""The data structures of the Identify command."""

import ctypes
import struct

import pytest

from apply.host import nvme_identify
from apply.host.kernel.nvme_records import ControllerAnswer, Namespace, NamespaceAnswer
from apply.tasks.inspection.controllers import path_verdict
from apply.tasks.inspection.paths import PathVerdict

UUID, NGUID = bytes(range(1, 17)), bytes(range(17, 33))


@pytest.mark.parametrize(("format_byte", "index"), [(0x11, 1), (0x21, 17)])
def test_a_controller_is_asked_for_sizes_and_identifiers(tmp_path, monkeypatch, format_byte, index):
    namespace = bytearray(4096)
    namespace[:8] = struct.pack("<Q", 1000)
    namespace[26] = format_byte
    namespace[104:120] = NGUID
    namespace[130 + 4 * index] = 12
    replies = {(2, 0): struct.pack("<II", 1, 7), (0, 1): bytes(namespace), (3, 1): b"\4\1\0\0\0\3\20\0\0" + UUID, (0, 2): b""}

    def ioctl(descriptor, request, command):
        opcode, nsid, address, length, structure, timeout = (
            int.from_bytes(command[start:end], "little") for start, end in ((0, 4), (4, 8), (24, 32), (36, 40), (40, 44), (64, 68))
        )
        assert (request, len(command), opcode, length, timeout) == (0xC0484E41, 72, 6, 4096, 0)
        reply = replies.get((structure, nsid))
        ctypes.memmove(address, reply or b"", len(reply or b""))
        return 0x400B if reply is None else 0

    (tmp_path / "dev").mkdir()
    (tmp_path / "dev/nvme0").touch()
    monkeypatch.setattr(nvme_identify.fcntl, "ioctl", ioctl)
    wwids = frozenset({"uuid.01020304-0506-0708-090a-0b0c0d0e0f10", f"eui.{NGUID.hex()}"})
    expected = ControllerAnswer({1: NamespaceAnswer(1000 * 4096, wwids), 2: NamespaceAnswer(0)}, frozenset({1, 7}))
    assert nvme_identify.ask_controller(tmp_path, "nvme0", [1, 2, 3]) == expected


@pytest.mark.parametrize(
    ("wwid", "reported", "verdict"),
    [
        ("uuid.a", {"uuid.a", "eui.1"}, PathVerdict.THIS_LUN),
        ("uuid.a", {"uuid.b", "eui.1"}, PathVerdict.OTHER_DISK),
        ("uuid.a", {"eui.1"}, PathVerdict.SILENT),
        ("nvme.0000-31-32-00000001", set(), PathVerdict.UNVERIFIABLE),
    ],
)
def test_only_the_same_kind_of_identifier_proves_which_disk_answers(wwid, reported, verdict):
    assert path_verdict(Namespace(1, wwid, 512, {}), ControllerAnswer({1: NamespaceAnswer(512, frozenset(reported))})) is verdict
