"""A loop device whose query hangs must block no reader of users, and must not pass for unused."""

import os
import struct
import threading
from collections.abc import Iterator
from concurrent.futures import wait
from pathlib import Path
from types import SimpleNamespace

import pytest

from apply.volumes.inventory import loop_devices
from apply.volumes.inventory.reader import Inventory
from scripts.cluster.patience import patient
from store.threads import start_daemon
from tests.apply.volumes.device_uses import OF_MAPS, OF_PATHS, LunHost, objecting

UNREAD = ("/dev/loop0 (its backing file does not respond)",)


class LoopHost(LunHost):
    """A host on which the query of loop0 hangs until `server_back` is set, and then finds sda. loop1 is on sdb."""

    def __init__(self, root: Path) -> None:
        super().__init__(root)
        self.server_back, self.hanging = threading.Event(), threading.Event()
        self.asked: list[str] = []
        self.attach("loop0", 1)

    def attach(self, loop: str, sequence: int) -> None:
        self.write(f"dev/{loop}", loop)
        self.write(f"sys/block/{loop}/loop/backing_file", "/disk.img")
        self.write(f"sys/block/{loop}/diskseq", str(sequence))

    def ioctl(self, descriptor: int, request: int, buffer: bytes) -> bytes:
        loop = os.read(descriptor, 16).decode()
        self.asked.append(loop)
        if loop == "loop0":
            self.hanging.set()
            self.server_back.wait(patient(10))
        return struct.pack("=16xQ208x", os.makedev(8, 0 if loop == "loop0" else 16))

    def read(self, disk: str = "sda") -> tuple[list[str], tuple[str, ...]]:
        inventory = Inventory(self.root)
        return [use.name for use in inventory.uses(inventory.device(disk))], inventory.unread

    def restore_server(self) -> None:
        self.server_back.set()
        assert not wait([query.number for query in loop_devices._running.values()], 10).not_done


@pytest.fixture
def host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[LoopHost]:
    host = LoopHost(tmp_path)
    monkeypatch.setattr(loop_devices, "fcntl", SimpleNamespace(ioctl=host.ioctl))
    monkeypatch.setattr(loop_devices, "QUERY_SECONDS", 0.01)
    yield host
    host.restore_server()


@pytest.mark.anyio
async def test_every_caller_returns_and_objects_after_one_query(host: LoopHost) -> None:
    assert await objecting(host, OF_PATHS + OF_MAPS) == OF_PATHS + OF_MAPS
    host.restore_server()
    assert host.asked == ["loop0"]


def test_the_device_is_asked_again_once_its_query_has_returned(host: LoopHost, monkeypatch: pytest.MonkeyPatch) -> None:
    assert host.read() == ([], UNREAD)
    monkeypatch.setattr(loop_devices, "QUERY_SECONDS", 60.0)
    host.attach("loop1", 2)
    assert host.read("sdb") == (["loop1"], UNREAD), "the others are still read, and nothing waits for loop0 again"
    host.restore_server()
    assert (host.read(), host.asked.count("loop0")) == ((["loop0"], ()), 2)


def test_a_detached_device_is_forgotten(host: LoopHost, monkeypatch: pytest.MonkeyPatch) -> None:
    assert host.read() == ([], UNREAD) and host.hanging.wait(patient(10))
    (host.root / "sys/block/loop0/loop/backing_file").unlink()
    assert host.read() == ([], ())
    monkeypatch.setattr(loop_devices, "QUERY_SECONDS", 60.0)
    host.attach("loop0", 2)
    host.write("dev/loop0", "on sdb")
    assert host.read("sdb") == (["loop0"], ())


def test_a_second_reader_waits_for_a_query_that_is_not_overdue(host: LoopHost, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(loop_devices, "QUERY_SECONDS", 60.0)
    first = start_daemon("first", host.read)
    assert host.hanging.wait(patient(10))
    second = start_daemon("second", host.read)
    assert not wait([second], 0.05).done
    host.server_back.set()
    assert first.result(patient(10)) == second.result(patient(10)) == (["loop0"], ())


def test_a_device_is_unread_if_no_thread_can_ask_it(host: LoopHost, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(*args: object) -> None:
        raise RuntimeError

    monkeypatch.setattr(loop_devices, "start_daemon", refuse)
    assert host.read() == ([], ("/dev/loop0 (no thread is available)",))
