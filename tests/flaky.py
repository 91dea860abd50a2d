"""The gate's repeat of files whose real-time tests have failed. `.ci/run` turns it on with `PATHMESH_REPEAT_FLAKY=1`.

A test runs in real time if it uses a browser or a guest, or if it or one of its fixtures sets a deadline with `patient`. Only such a
test can fail because the machine is busy. No other failure is repeated, and neither is a `LostWrite`, which one run is enough to prove.
"""

import os
import subprocess
import sys

import pytest

from scripts.cluster import patience
from scripts.cluster.lost_writes import LostWrite

VARIABLE = "PATHMESH_REPEAT_FLAKY"
MAX_FILES = 3
"""`.ci/run` also applies this limit to the sum of its steps."""
_REAL_TIME_MARKS = frozenset({"browser", "lab"})


class FlakyFiles:
    """A pytest plugin. Each process judges the failures of its tests, and the controlling process repeats the files."""

    def __init__(self):
        self._is_on = os.environ.pop(VARIABLE, "") == "1"  # Neither a repeat nor a test's own pytest may inherit it.
        self._failures = []
        self._real_time_fixtures = set()
        self._deadlines_before_test = 0

    def pytest_runtest_logstart(self):
        self._deadlines_before_test = patience.deadlines_so_far()

    @pytest.hookimpl(wrapper=True)
    def pytest_fixture_setup(self, fixturedef):
        before = patience.deadlines_so_far()
        try:
            return (yield)
        finally:
            if patience.deadlines_so_far() > before:
                self._real_time_fixtures.add(fixturedef)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self, item, call):
        report = yield
        if report.failed:
            has_lost_write = call.excinfo is not None and _has_lost_write(call.excinfo.value)
            report.may_repeat = self._runs_in_real_time(item) and not has_lost_write
        return report

    def _runs_in_real_time(self, item):
        if any(mark.name in _REAL_TIME_MARKS for mark in item.iter_markers()):
            return True
        fixtures = (definitions[-1] for definitions in item._fixtureinfo.name2fixturedefs.values())
        return patience.deadlines_so_far() > self._deadlines_before_test or not self._real_time_fixtures.isdisjoint(fixtures)

    def pytest_runtest_logreport(self, report):
        if report.failed:
            self._failures.append(report)

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_sessionfinish(self, session):
        yield
        # pytest also counts the errors of the collection.
        has_only_failed_tests = session.exitstatus == pytest.ExitCode.TESTS_FAILED and session.testsfailed == len(self._failures)
        if self._is_on and has_only_failed_tests and self._pass_when_repeated(session.config.rootpath):
            session.exitstatus = pytest.ExitCode.OK

    def _pass_when_repeated(self, root):
        first_failures = {}
        for report in self._failures:
            if not getattr(report, "may_repeat", False):
                print(f"Nothing is repeated, because this test has lost a write or does not run in real time: {report.nodeid}")
                return False
            first_failures.setdefault(report.nodeid.partition("::")[0], report)
        if len(first_failures) > MAX_FILES:
            print(f"Nothing is repeated, because {len(first_failures)} files have failed. The limit is {MAX_FILES}.")
            return False
        for file, report in first_failures.items():
            print(f"Repeating {file}.", flush=True)
            if subprocess.run([sys.executable, "-m", "pytest", "-m", "not nightly", file], cwd=root, check=False).returncode:
                print(f"{file} has failed twice.")
                return False
            print(f"FLAKY {file} passed when it was repeated. Its first failure: {report.nodeid}: {_first_line(report)}")
        return True


def _has_lost_write(error):
    """Return whether an error is a lost write, or has replaced one, as the error of a clean-up does."""
    if error is None:
        return False
    if isinstance(error, BaseExceptionGroup) and any(map(_has_lost_write, error.exceptions)):
        return True
    return isinstance(error, LostWrite) or _has_lost_write(error.__context__)


def _first_line(report):
    crash = getattr(report.longrepr, "reprcrash", None)
    return (crash.message if crash else report.longreprtext).partition("\n")[0][:300]
