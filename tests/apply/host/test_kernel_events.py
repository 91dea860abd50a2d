"""Reading and filtering kernel events."""

import errno
import os
import select
import socket
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import pytest

from apply.host.kernel_events import EVENT_BATCH_SIZE, KernelMonitor, drain_events, is_relevant_event, open_monitor
from scripts.cluster.patience import patient
from store.errors import UnavailableError


@dataclass
class FakeEvent:
    subsystem: str | None
    action: str | None
    sys_name: str
    device_type: str | None = "disk"


@pytest.mark.parametrize(
    ("event", "expected"),
    [
        (FakeEvent("block", "change", "dm-3"), True),
        (FakeEvent("block", "add", "sda"), True),
        (FakeEvent("block", "remove", "sdaab"), True),
        (FakeEvent("block", "change", "nvme0n1"), True),
        (FakeEvent("block", "add", "nvme0c1n1"), True),
        (FakeEvent("block", "add", "dasdb"), True),
        (FakeEvent("block", "add", "sda1", "partition"), False),
        (FakeEvent("block", "change", "sr0"), False),
        (FakeEvent("block", "change", "loop0"), False),
        (FakeEvent("block", "change", "zram0"), False),
        (FakeEvent("block", "bind", "sda"), False),
        (FakeEvent("block", None, "sda"), False),
        (FakeEvent("nvme", "change", "nvme0", None), True),
        (FakeEvent("nvme", "remove", "nvme0", None), True),
        (FakeEvent("nvme-subsystem", "add", "nvme-subsys0", None), True),
        (FakeEvent("net", "add", "sda", None), False),
        (FakeEvent(None, "add", "sda", None), False),
    ],
)
def test_relevant_events_are_recognized(event: FakeEvent, expected: bool) -> None:
    assert is_relevant_event(event) is expected


class FakeMonitor:
    """A fake monitor that returns or raises these results in order, and then returns None."""

    def __init__(self, *answers: Any, of: socket.socket | None = None) -> None:
        self.answers, self.of = list(answers), of

    def fileno(self) -> int:
        return self.of.fileno() if self.of is not None else -1

    def poll(self, timeout: float | None = None) -> Any:
        assert timeout == 0
        found = self.answers.pop(0) if self.answers else None
        if isinstance(found, OSError):
            raise found
        return found


LOOP, DISK = FakeEvent("block", "change", "loop0"), FakeEvent("block", "remove", "sda")


@pytest.mark.parametrize(
    ("answers", "expected"),
    [
        ([], False),
        ([LOOP], False),
        ([LOOP, DISK, LOOP], True),
        ([OSError(errno.ENOBUFS, "No buffer space available")], True),
        ([LOOP, OSError(errno.ENOBUFS, "No buffer space available")], True),
    ],
)
def test_reading_reports_whether_a_relevant_event_arrived(answers: list[Any], expected: bool) -> None:
    assert drain_events(FakeMonitor(*answers)) is expected


def test_the_devices_of_all_events_are_passed_on_and_lost_events_concern_all() -> None:
    names: list[str | None] = []
    drain_events(FakeMonitor(DISK, LOOP, FakeEvent("block", "change", "sdb"), OSError(errno.ENOBUFS, "lost")), names.append)
    assert names == ["sda", LOOP.sys_name, "sdb", None]


def test_an_event_storm_does_not_starve_other_tasks() -> None:
    queue = FakeMonitor(*[DISK] * 1000)
    assert drain_events(queue)
    assert len(queue.answers) == 1000 - EVENT_BATCH_SIZE


def test_a_broken_socket_raises() -> None:
    with pytest.raises(OSError, match="Bad file"):
        drain_events(FakeMonitor(OSError(errno.EBADF, "Bad file descriptor")))


@pytest.fixture
def pair() -> Iterator[tuple[socket.socket, socket.socket]]:
    """A connected UDP socket and its peer. Once the peer is closed, sending leaves an error pending on the socket."""
    one, other = socket.socket(socket.AF_INET, socket.SOCK_DGRAM), socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    with one, other:
        other.bind(("127.0.0.1", 0))
        one.connect(other.getsockname())
        one.setblocking(False)
        yield one, other


class NoErrnoMonitor:
    """A fake monitor that, like pyudev's, fails without an errno while an error is pending on the socket."""

    def __init__(self, of: socket.socket) -> None:
        self.of = of

    def fileno(self) -> int:
        return self.of.fileno()

    def poll(self, timeout: float | None = None) -> Any:
        poller = select.poll()
        poller.register(self.of, select.POLLIN)
        if any(mask & (select.POLLERR | select.POLLNVAL) for _, mask in poller.poll(0)):
            raise OSError("Error while polling fd")
        return None


def test_an_error_without_errno_is_cleared_from_the_socket(pair: tuple[socket.socket, socket.socket]) -> None:
    one, other = pair
    assert drain_events(FakeMonitor(OSError("Error while polling fd"), of=one)) is True, "no fault is pending: events may be lost"
    other.close()
    one.send(b"x")
    select.select([one], [], [], patient(5))
    monitor = NoErrnoMonitor(one)
    with pytest.raises(OSError, match="refused") as reported:
        drain_events(monitor)
    assert reported.value.errno == errno.ECONNREFUSED, "any other error is raised with its errno"
    assert drain_events(monitor) is False, "and it is off the socket"


def test_lost_events_without_errno_are_tolerated(monkeypatch: pytest.MonkeyPatch, pair: tuple[socket.socket, socket.socket]) -> None:
    class Full:
        def __init__(self, fileno: int) -> None:
            os.close(fileno)

        def __enter__(self) -> "Full":
            return self

        def __exit__(self, *_: object) -> None:
            return None

        def getsockopt(self, level: int, option: int) -> int:
            assert (level, option) == (socket.SOL_SOCKET, socket.SO_ERROR)
            return errno.ENOBUFS

    monkeypatch.setattr(socket, "socket", Full)
    assert drain_events(FakeMonitor(OSError("Error while polling fd"), of=pair[0])) is True
    assert pair[0].fileno() >= 0 and os.fstat(pair[0].fileno()), "the monitor keeps its socket"


def test_a_closed_socket_is_not_treated_as_lost_events() -> None:
    with pytest.raises(OSError, match="Bad file descriptor"):
        drain_events(FakeMonitor(OSError("File descriptor not open: 7")))


@pytest.mark.parametrize("fault", [ImportError("No library named udev"), OSError("Could not create udev monitor")])
def test_a_missing_libudev_is_reported(monkeypatch: pytest.MonkeyPatch, fault: Exception) -> None:
    pyudev = pytest.importorskip("pyudev")

    def fails() -> None:
        raise fault

    monkeypatch.setattr(pyudev, "Context", fails)
    with pytest.raises(UnavailableError) as reported:
        open_monitor()
    assert reported.value.code == "no-kernel-events"
    assert str(fault) in reported.value.message


def test_kernel_events_can_be_monitored_on_this_host() -> None:
    try:
        monitor: KernelMonitor = open_monitor()
    except UnavailableError as fault:
        pytest.skip(fault.message)
    assert monitor.fileno() >= 0
    assert drain_events(monitor) in (True, False)
