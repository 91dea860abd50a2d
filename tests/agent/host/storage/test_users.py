"""The scans for the users of maps, when the kernel's open counts are late or unavailable."""

import threading
from pathlib import Path

import pytest

from agent.host.storage import users
from agent.host.storage.users import UserScanner
from apply.host.run_command import ProgramOutput
from apply.volumes.usage import parse_open_counts
from tests.agent.host.storage.guest_host import GuestHost

pytestmark = pytest.mark.anyio


class Kernel:
    """The ioctl and dmsetup of a host on which no process has the LUN `a` open."""

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        host = GuestHost(directory)
        host.describe(a="", b="guest = [{id = 104}]")
        self._counts = (host.root / "run/open-counts").read_text()
        self.answers = threading.Event()
        self.answers.set()
        self.refuses = False
        self.dmsetup_runs = 0
        monkeypatch.setattr(users, "read_open_counts", self._ioctl)
        self.scanner = UserScanner(host.root, self, None, 10.0, lambda: 0.0)

    def _ioctl(self, *_):
        if self.refuses:
            raise PermissionError
        self.answers.wait(10)
        return parse_open_counts(self._counts)

    async def run(self, *_, seconds):
        self.dmsetup_runs += 1
        return ProgramOutput(0, self._counts, "")

    async def wait_for_readers(self, _seconds):
        return frozenset()

    async def shows_unused_lun(self, polls: int) -> bool:
        for _ in range(polls):
            await self.scanner.poll()
        return self.scanner.uses["a"] == () and "a" not in self.scanner.uncertain


async def test_the_users_are_unknown_while_the_ioctl_hangs(tmp_path, monkeypatch):
    kernel = Kernel(tmp_path, monkeypatch)
    assert await kernel.shows_unused_lun(polls=2)

    kernel.answers.clear()
    with monkeypatch.context() as patch:
        patch.setattr(users, "OPEN_COUNT_TIMEOUT_SECONDS", 0.01)
        assert not await kernel.shows_unused_lun(polls=1)
    hanging = kernel.scanner._count_query
    assert not await kernel.shows_unused_lun(polls=2)
    assert kernel.scanner._count_query is hanging and kernel.dmsetup_runs == 0

    kernel.answers.set()
    await hanging
    assert await kernel.shows_unused_lun(polls=2)


async def test_dmsetup_counts_if_the_kernel_refuses_the_ioctl(tmp_path, monkeypatch):
    kernel = Kernel(tmp_path, monkeypatch)
    kernel.refuses = True
    assert await kernel.shows_unused_lun(polls=2) and kernel.dmsetup_runs == 2
