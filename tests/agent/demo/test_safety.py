"""The demo stays within its directory, and leaves no process behind."""

import fcntl
import os
import signal
import subprocess
import sys
import tempfile
from functools import partial
from pathlib import Path
from unittest.mock import Mock

import pytest

from agent.base.demo_agent import DEMO_AGENT_VARIABLE
from agent.base.settings.file import load_settings
from agent.base.settings.schema import effective_settings
from agent.base.settings.value_types import is_loopback
from agent.demo.changes import REFRESH_SECONDS
from agent.demo.directory import CLAIM_FILE, demo_directory
from agent.demo.run import end_with, prepare_cluster
from agent.demo.san import SimulatedSan
from agent.host.access import HostAccess
from agent.host.new_polls import CONFIRM_SECONDS
from apply.simulated.multipathd import SimulatedDaemon
from apply.simulated.tree.host import HostTree
from apply.tasks.inspection.stack import StackUsageCheck
from scripts.cluster.nodes import PATHMESH, START_SECONDS, wait_for
from store.errors import UsageError

DEMO = (PATHMESH, "demo")
DEMO_OF_A_CLONE = (sys.executable, "-m", "scripts.cluster.demo")


@pytest.fixture
def directory():
    with tempfile.TemporaryDirectory() as name:  # pytest's own directories are too long for sockets
        yield Path(name)


def test_a_node_uses_nothing_of_this_machine(directory, monkeypatch):
    for name in ("NOTIFY_SOCKET", "PATHMESH_FAILPOINT", "RUNTIME_DIRECTORY"):
        monkeypatch.setenv(name, "inherited")
    [node] = prepare_cluster(SimulatedSan(directory, 1), ()).nodes
    assert "inherited" not in node.launcher.environment.values() and DEMO_AGENT_VARIABLE in node.launcher.environment
    settings = load_settings(node.directory / "pathmesh.toml")
    values = [str(value) for table in effective_settings(settings).values() for value in table.values()]
    assert all(value.startswith(str(directory)) for value in values if value.startswith(("/", "@")))
    assert all(is_loopback(value.removeprefix("tcp://")) for value in values if ":" in value)
    access = HostAccess("n1", settings, Mock())
    guards, paths = access.reconcile_host(), access.paths
    assert isinstance(guards.in_use, StackUsageCheck) and not access.has_tools
    roots = [access.sysfs.root, access.task_host.root, guards.in_use.root, guards.sizes.root, guards.direct_use.keywords["root"]]
    roots.append(guards.open_paths.keywords["root"])
    assert all(path.is_relative_to(directory) for path in (*roots, paths.mapper, paths.sysfs, paths.root, paths.main_conf))
    assert paths.machine_id.is_relative_to(directory)
    assert access.notes() == ()
    (access.guarded_root / "proc").mkdir()
    (access.guarded_root / "proc/cmdline").write_text("nompath\n")
    assert access.notes() == ("disabled-cmdline",)


@pytest.mark.parametrize("setup", ["", "me5-iscsi", "direct-sas"])
def test_a_node_has_only_its_simulated_ports(directory, setup):
    san = SimulatedSan(directory, 1, setup=setup)
    [node] = prepare_cluster(san, ()).nodes
    HostTree(node.host_root).update(SimulatedDaemon(node.etc, node.luns, lambda: 0.0))
    access = HostAccess("n1", load_settings(node.directory / "pathmesh.toml"), Mock())
    assert {port.removeprefix("0x") for port in access.ports()} == {port.address for port in san.host_ports("n1")}


@pytest.mark.parametrize(("name", "error"), [(".", "not empty"), ("link", "not empty"), ("n1", "another user"), ("a\nb", "unprintable")])
def test_an_unsuitable_directory_is_left_alone(directory, name, error):
    (directory / "n1").mkdir()
    (directory / "n1").chmod(0o777)
    (directory / "link").symlink_to(directory)
    with pytest.raises(UsageError, match=error), demo_directory(directory / name, 1, keep=False):
        pass
    assert {path.name for path in directory.iterdir()} == {"n1", "link"}


@pytest.mark.parametrize(("keep", "left"), [(False, {"notes"}), (True, {"notes", "n1"})])
def test_only_the_files_of_the_demo_are_removed(directory, keep, left):
    with demo_directory(directory, 1, keep=keep):
        (directory / "notes").touch()
    assert {path.name for path in directory.iterdir()} == left


def test_a_refresh_that_timed_out_does_not_count():
    assert REFRESH_SECONDS <= CONFIRM_SECONDS


@pytest.mark.parametrize(("parent", "output"), [(os.getpid, b"started\n"), (os.getppid, b"")])
def test_a_child_starts_only_while_its_demo_is_its_parent(parent, output):
    assert subprocess.run(["echo", "started"], capture_output=True, preexec_fn=partial(end_with, parent())).stdout == output


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "number"), [(DEMO, signal.SIGINT), (DEMO, signal.SIGHUP), (DEMO, signal.SIGKILL), (DEMO_OF_A_CLONE, signal.SIGKILL)]
)
def test_a_signal_during_the_start_leaves_no_process(directory, command, number):
    def is_running(pid):
        try:
            return bool(Path(f"/proc/{pid}/cmdline").read_bytes())
        except OSError:
            return False

    with subprocess.Popen([*command, "--dir", directory / "d"]) as demo:
        try:
            host = int(wait_for("the first host", (directory / "d/n1/multipathd.sock.simulator").read_text, START_SECONDS))
        finally:
            os.kill(demo.pid, number)
    wait_for("the host has ended", lambda: not is_running(host))
    if number != signal.SIGKILL:
        assert (demo.returncode, list(directory.iterdir())) == (0, [])
    else:
        with (directory / "d" / CLAIM_FILE).open() as claim:
            fcntl.flock(claim, fcntl.LOCK_SH)  # A child that the demo has just forked shares its lock until it ends.
    with demo_directory(directory / "d", 1, keep=False) as reused:
        assert not list((reused / "n1").iterdir())
