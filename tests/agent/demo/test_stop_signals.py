"""A stop signal at the worst moments of the demo's start. Every child is replaced with a process that only waits."""

import fcntl
import os
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

import pytest
from click.testing import CliRunner

from agent.demo import nodes, stop_signals
from agent.demo.command import demo
from agent.demo.directory import demo_directory
from agent.demo.san import SimulatedSan


class Unhandled(BaseException):
    """A signal that would have killed the demo."""


class Start:
    """A demo whose first child calls `after_exec` before `Popen` has returned."""

    def __init__(self, parent):
        self.parent, self.children = parent, []
        self.after_exec = lambda: None

    def popen(self, _command, popen=subprocess.Popen, **options):
        self.children.append(popen(["sleep", "600"], **options))
        self.after_exec()
        return self.children[-1]

    def run(self):
        """Return the exit status, the children that still run, and the remaining files."""
        status = CliRunner().invoke(demo, ["--dir", str(self.parent / "d")]).exit_code
        return status, [child for child in self.children if child.poll() is None], list(self.parent.iterdir())


@pytest.fixture
def start(monkeypatch):
    def unhandled(*_):
        raise Unhandled

    monkeypatch.setattr(stop_signals, "_received", set())
    handlers = {number: signal.signal(number, unhandled) for number in stop_signals.STOP_SIGNALS}
    with tempfile.TemporaryDirectory() as name:  # pytest's own directories are too long for sockets
        start = Start(Path(name))
        monkeypatch.setattr(subprocess, "Popen", start.popen)
        monkeypatch.setattr(nodes, "START_SECONDS", 0)  # no host ever answers
        yield start
    for number, handler in handlers.items():
        signal.signal(number, handler)
    for child in start.children:
        child.kill()
        child.wait()


@pytest.mark.parametrize("number", stop_signals.STOP_SIGNALS)
def test_a_child_that_is_being_started_is_stopped(start, number):
    start.after_exec = lambda: signal.raise_signal(number)
    assert start.run() == (0, [], [])
    assert len(start.children) == 1


def test_a_signal_in_a_finalizer_is_not_lost(start):
    class Finalized:
        def __del__(self):
            signal.raise_signal(signal.SIGTERM)

    def after_exec():
        Finalized()
        (start.parent / "d/n1/multipathd.sock").touch()

    start.after_exec = after_exec
    assert start.run() == (0, [], [])
    assert len(start.children) == 1


def test_a_signal_before_the_first_child_leaves_no_file(start, monkeypatch):
    monkeypatch.setattr(SimulatedSan, "write", lambda _: signal.raise_signal(signal.SIGHUP))
    assert start.run() == (0, [], [])


@pytest.mark.parametrize("is_signalled", [True, False])
def test_a_failed_step_is_an_error_unless_a_signal_explains_it(start, monkeypatch, is_signalled):
    def fail(*_, **__):
        if is_signalled:
            signal.raise_signal(signal.SIGINT)
        raise nodes.NotReached("the command was interrupted")

    monkeypatch.setattr(nodes.Cluster, "start", fail)
    assert start.run() == ((0, [], []) if is_signalled else (1, [], [start.parent / "d"]))


def test_no_fault_is_written_while_the_files_are_removed(start, monkeypatch):
    remove = shutil.rmtree

    def remove_if_locked(path, **options):
        descriptor = os.open(start.parent, os.O_RDONLY)
        with pytest.raises(BlockingIOError):
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        os.close(descriptor)
        remove(path, **options)

    with monkeypatch.context() as patched, demo_directory(start.parent, 1, keep=False):
        patched.setattr(shutil, "rmtree", remove_if_locked)
    assert not list(start.parent.iterdir())
