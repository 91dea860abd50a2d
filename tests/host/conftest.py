"""Fixtures for lab guests with a real kernel and multipathd. Tests are skipped with a reason if the lab is unavailable.

pytest-xdist runs two of these tests at a time. A test spends much of its time waiting for a boot, for multipathd or for kernel timers, so
a sequential run takes twice as long. Each test has its own guests, networks and directory. It must not use a fixed port, name or
directory on the machine, or depend on the tests of another file.
"""

import contextlib
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path

import pytest

from scripts.hostlab.booting import disk
from scripts.hostlab.booting.lab import BootingLab
from scripts.hostlab.image import usual, why_not
from scripts.hostlab.lab import populate_share, running
from scripts.hostlab.node import Node
from tests.host.requirements import skip_or_fail

HERE = Path(__file__).parent
LONGEST_FIRST = (
    "test_tasks.py",
    "test_manual.py",
    "test_reboots.py",
    "test_bystanders.py",
    "test_lun_writes.py",
    "test_iscsi.py",
    "test_dead_lun.py",
    "test_boot.py",
    "test_unrelated_edit.py",
    "test_generated_configurations.py",
    "test_changes_in_an_outage.py",
    "test_silent_outage.py",
)
"""The files whose tests take minutes, in the order in which they start. At the end of a run, they would leave the other cores idle.

pytest-xdist gives the first two tests to the same worker. They are the heaviest, so they should not run at the same time.
"""
LogOn = Callable[..., AbstractContextManager[list[Node]]]


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Add the `lab` marker to all tests in this directory, and move the longest of them to the front."""
    positions = {HERE / name: position for position, name in enumerate(LONGEST_FIRST)}
    items.sort(key=lambda item: positions.get(item.path, len(positions)))
    for item in items:
        if HERE in item.path.parents:
            item.add_marker(pytest.mark.lab)


@pytest.fixture
def release() -> str:
    """The multipath-tools release of the guests. Empty selects the default, and tests can parametrize it."""
    return ""


@pytest.fixture(autouse=True)
def real_host(release: str) -> None:
    """Skip the test without a lab, or fail if `PATHMESH_REQUIRE_LAB` is set."""
    skip_or_fail(why_not(release))


@pytest.fixture(scope="session")
def share(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The copy of the code that the guests of all tests run."""
    directory = tmp_path_factory.mktemp("share")
    populate_share(directory)
    return directory


@pytest.fixture
def guests(tmp_path: Path, release: str, share: Path) -> LogOn:
    """Return a context manager that boots the named guests and prints their agent and kernel logs on failure."""

    @contextmanager
    def boot(*names: str, systemd: bool = False) -> Iterator[list[Node]]:
        with running(tmp_path / "lab", list(names), release, systemd=systemd, share=share) as lab:
            nodes = [Node(guest) for guest in lab.guests]
            try:
                yield nodes
            except BaseException:
                _print_logs(nodes, "multipath -ll; dmesg | tail -30")
                raise
            finally:
                for node in nodes:
                    node.hang_up()

    return boot


@pytest.fixture
def booting(tmp_path: Path, release: str) -> Callable[..., AbstractContextManager[BootingLab]]:
    """Return a context manager that boots the named guests like real hosts, yields their lab, and prints their logs on failure."""
    skip_or_fail(disk.why_not(release or usual()))

    @contextmanager
    def boot(*names: str, kind: type[BootingLab] = BootingLab) -> Iterator[BootingLab]:
        with running(tmp_path / "lab", list(names), release, kind=kind) as lab:
            assert isinstance(lab, BootingLab)
            try:
                yield lab
            except BaseException:
                _print_logs(lab.hosts, "systemctl --failed; systemctl list-jobs; multipath -ll; journalctl -b -p warning -n 40")
                raise

    return boot


def _print_logs(nodes: Sequence[Node], host_state: str) -> None:
    for node in nodes:
        print(f"==== {node.name}: console\n{node.guest.console()[-1500:]}")
        with contextlib.suppress(OSError, AssertionError):
            print(f"==== {node.name}: agent\n{node.log()[-3000:]}")
        with contextlib.suppress(OSError, AssertionError):
            print(f"==== {node.name}: host\n{node.guest.run(host_state).out}")
