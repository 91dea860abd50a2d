"""Detection of whether multipathd listens on its socket, or systemd does so for a stopped daemon."""

from pathlib import Path

import pytest

from apply.multipathd.socket_activation import ADDRESSES, ActivationProbe

ADDRESS = "@/org/kernel/linux/storage/multipathd"
OPEN = f"0000000024bba343: 00000002 00000000 00010000 0001 01   179 {ADDRESS}\n"
CONNECTED = f"0000000024bba343: 00000002 00000000 00000000 0001 03   179 {ADDRESS}\n"


class Proc:
    """A fake /proc with the files that the check reads."""

    def __init__(self, root: Path, unix: str = OPEN) -> None:
        self.root = root
        (root / "proc" / "net").mkdir(parents=True)
        (root / "run").mkdir()
        (root / "proc" / "net" / "unix").write_text("Num       RefCount Protocol Flags    Type St Inode Path\n" + unix)
        self.process(1, "systemd")
        (root / "proc" / "self" / "ns").mkdir(parents=True)
        self.in_namespace(4026531836)

    def in_namespace(self, number: int) -> None:
        """Set the PID namespace. The host's initial namespace always has the same number."""
        link = self.root / "proc" / "self" / "ns" / "pid"
        link.unlink(missing_ok=True)
        link.symlink_to(f"pid:[{number}]")

    def process(self, pid: int, name: str, state: str = "S", started: int = 700) -> None:
        (self.root / "proc" / str(pid)).mkdir(exist_ok=True)
        fields = " ".join([state, *map(str, range(4, 22)), str(started), "0"])
        (self.root / "proc" / str(pid) / "stat").write_text(f"{pid} ({name}) {fields}\n")

    def ended(self, pid: int) -> None:
        (self.root / "proc" / str(pid) / "stat").unlink()


def test_a_daemon_that_runs_is_asked_until_it_is_stopped(tmp_path: Path) -> None:
    host = Proc(tmp_path)
    host.process(801, "multipathd")
    listener = ActivationProbe(ADDRESS, tmp_path)
    assert [listener.is_stopped(), listener.is_stopped()] == [False, False]
    host.ended(801)
    assert listener.is_stopped()
    host.process(801, "bash", started=900)
    assert listener.is_stopped(), "another process has its pid"
    host.process(950, "multipathd")
    (tmp_path / "run" / "multipathd.pid").write_text("950")
    assert not listener.is_stopped()
    host.process(950, "multipathd", state="Z")
    assert listener.is_stopped(), "the process has exited but is not reaped yet"


@pytest.mark.parametrize(("unix", "stopped"), [(OPEN, True), ("", False), (CONNECTED, False), (OPEN.replace("multipathd", "other"), False)])
def test_a_socket_without_a_listener_is_left_to_refuse_the_connection(tmp_path: Path, unix: str, *, stopped: bool) -> None:
    Proc(tmp_path, unix)
    assert ActivationProbe(ADDRESS, tmp_path).is_stopped() is stopped


def test_where_the_hosts_processes_are_not_seen_the_daemon_is_asked(tmp_path: Path) -> None:
    host = Proc(tmp_path)
    assert ActivationProbe(ADDRESS, tmp_path).is_stopped()
    host.in_namespace(4026533001)
    assert not ActivationProbe(ADDRESS, tmp_path).is_stopped(), "a container has its own"
    assert ActivationProbe(ADDRESS, tmp_path, must_see_daemon=True).is_stopped()
    (tmp_path / "proc" / "self" / "ns" / "pid").unlink()
    assert not ActivationProbe(ADDRESS, tmp_path).is_stopped()


def test_any_other_socket_is_queried_directly(tmp_path: Path) -> None:
    Proc(tmp_path, OPEN.replace(ADDRESS, "/tmp/h1/multipathd.sock"))
    assert "/tmp/h1/multipathd.sock" not in ADDRESSES
    assert not ActivationProbe("/tmp/h1/multipathd.sock", tmp_path).is_stopped()


def test_the_daemon_is_queried_if_proc_is_unavailable(tmp_path: Path) -> None:
    assert not ActivationProbe(ADDRESS, tmp_path).is_stopped()
