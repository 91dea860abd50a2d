"""Runs of collected tests, each in a fork of this process, so that no run sees the caches or the damage of another."""

import contextlib
import os
import pickle
import shutil
import signal
import tempfile
import time
from collections import defaultdict
from collections.abc import Generator, Iterable, Sequence
from pathlib import Path
from typing import Any, NamedTuple, NoReturn

import pytest

from scripts.mutation.switches import Switches


class Run(NamedTuple):
    """The indexes of the tests to run, the number of the condition to make false, and the timeout of each test in `seconds`."""

    tests: tuple[int, ...]
    disabled: int | None = None
    seconds: int = 0
    stops_at_failure: bool = True


class Result(NamedTuple):
    """The result of one test. `were_true` has the conditions that were true in it, or in the fixtures that it shares with others."""

    test: int
    passed: bool
    seconds: float
    were_true: frozenset[int]


Job = Generator[Run, list[Result], None]
"""A sequence of runs, in which each may depend on the results of the previous one."""


class _Recorder:
    """The pytest plugin of a fork."""

    def __init__(self, switches: Switches) -> None:
        self._switches = switches
        self._true_in_fixtures: defaultdict[str, set[int]] = defaultdict(set)
        self._has_failed = False

    def run(self, item: pytest.Item, following: pytest.Item | None) -> tuple[bool, frozenset[int]]:
        self._has_failed = False
        self._switches.were_true = set()
        item.ihook.pytest_runtest_protocol(item=item, nextitem=following)
        shared = (self._true_in_fixtures[name] for name in getattr(item, "fixturenames", ()))
        return not self._has_failed, frozenset(self._switches.were_true.union(*shared))

    @pytest.hookimpl(wrapper=True)
    def pytest_fixture_setup(self, fixturedef: pytest.FixtureDef[Any]) -> Generator[None, object, object]:
        earlier = self._switches.were_true
        own = self._switches.were_true = set()
        try:
            return (yield)
        finally:
            self._switches.were_true = earlier | own
            if fixturedef.scope != "function":
                self._true_in_fixtures[fixturedef.argname] |= own

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._has_failed |= report.failed


class Forks:
    """A pool that works on `count` jobs at a time."""

    def __init__(self, items: Sequence[pytest.Item], switches: Switches, count: int) -> None:
        self._items = items
        self._switches = switches
        self._count = count
        self._running: dict[int, tuple[Job, Run, Path]] = {}

    def complete(self, jobs: Iterable[Job]) -> None:
        """Run all jobs to their end."""
        try:
            for job in jobs:
                self._advance(job, None)
                while len(self._running) >= self._count:
                    self._finish_one()
            while self._running:
                self._finish_one()
        finally:
            for pid, (_, _, directory) in self._running.items():
                os.kill(pid, signal.SIGKILL)
                _clean_up(pid, directory)

    def _advance(self, job: Job, results: list[Result] | None) -> None:
        try:
            run = next(job) if results is None else job.send(results)
        except StopIteration:
            return
        directory = Path(tempfile.mkdtemp(prefix="m"))  # A short name, because the tests create sockets below it.
        (directory / "results").touch()
        pid = os.fork()
        if pid == 0:
            self._run_and_exit(run, directory)
        self._running[pid] = job, run, directory

    def _finish_one(self) -> None:
        ended = os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOWAIT)
        assert ended is not None
        if ended.si_pid not in self._running:  # A module of the tests has started this process.
            os.waitpid(ended.si_pid, 0)
            return
        job, run, directory = self._running.pop(ended.si_pid)
        results = _read_results(directory / "results")
        _clean_up(ended.si_pid, directory)
        has_stopped = run.stops_at_failure and any(not result.passed for result in results)
        if len(results) < len(run.tests) and not has_stopped:  # The next test has hung or crashed.
            results.append(Result(run.tests[len(results)], False, run.seconds, frozenset()))
        self._advance(job, results)

    def _run_and_exit(self, run: Run, directory: Path) -> NoReturn:
        try:
            os.setpgid(0, 0)
            nothing = os.open(os.devnull, os.O_RDWR)
            for stream in range(3):
                os.dup2(nothing, stream)
            tempfile.tempdir = os.environ["TMPDIR"] = str(directory)
            self._run(run, directory / "results")
        finally:
            os._exit(0)

    def _run(self, run: Run, output: Path) -> None:
        items = [self._items[test] for test in run.tests]
        recorder = _Recorder(self._switches)
        items[0].config.pluginmanager.register(recorder)
        self._switches.disabled = run.disabled
        with output.open("wb", buffering=0) as results:
            for test, item, following in zip(run.tests, items, [*items[1:], None], strict=True):
                signal.alarm(run.seconds)
                started = time.monotonic()
                passed, were_true = recorder.run(item, following)
                results.write(pickle.dumps(Result(test, passed, time.monotonic() - started, were_true)))
                if not passed and run.stops_at_failure:
                    return


def _read_results(file: Path) -> list[Result]:
    results = []
    with file.open("rb") as stream:
        while stream.peek(1):
            results.append(pickle.load(stream))
    return results


def _clean_up(pid: int, directory: Path) -> None:
    """End the processes that a run has left, and remove its files. The unreaped fork still reserves the ID of their group."""
    with contextlib.suppress(ProcessLookupError):
        os.killpg(pid, signal.SIGKILL)
    os.waitpid(pid, 0)
    shutil.rmtree(directory, ignore_errors=True)
