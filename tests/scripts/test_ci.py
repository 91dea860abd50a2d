"""The steps that `.ci/run` selects, as `--dry-run` prints them."""

import re
import shlex
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from scripts.cluster.patience import patient
from tests.folder_times import times_by_folder

ROOT = Path(__file__).parents[2]


def dry_run(*arguments):
    return subprocess.run([ROOT / ".ci/run", "--dry-run", *arguments], capture_output=True, text=True, timeout=patient(60), check=False)


def steps(*arguments):
    done = dry_run(*arguments)
    assert done.returncode == 0, done.stderr
    return [shlex.split(line) for line in done.stdout.splitlines()]


def parts():
    """Return the parts that the usage message lists."""
    return dry_run("--unknown").stderr.split("parts:")[1].split()


def nightly_tests():
    """Return the IDs of the nightly tests. Only the files that can have one are collected, which saves most of the time."""
    files = [path for path in ROOT.glob("tests/**/test_*.py") if path.parent == ROOT / "tests/host" or "nightly" in path.read_text()]
    command = [sys.executable, "-m", "pytest", "--collect-only", "-q", "-m", "nightly", *files]
    listing = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=patient(300), check=True).stdout
    return [line for line in listing.splitlines() if "::" in line]


def selects(step, test):
    """Return whether the paths in a pytest step include the test with this ID."""
    included = tuple(word for word in step if word.startswith("tests"))
    excluded = tuple(word.partition("=")[2] for word in step if word.startswith(("--ignore=", "--deselect=")))
    return test.startswith(included) and not test.startswith(excluded)


@pytest.mark.parametrize(
    "step",
    ["./scripts/lint", ".ci/lint-new-files", "./scripts/test", "./scripts/test --rest", ".ci/newest-python .ci/as-user ./scripts/test"],
)
def test_the_ordinary_run_has_the_linters_the_quick_run_and_the_other_tests_once(step):
    assert steps().count(step.split()) == 1


@pytest.mark.slow
def test_every_nightly_test_is_in_exactly_one_part():
    tests = nightly_tests()
    nightly_steps = [step for step in steps("--nightly") if "nightly" in step]
    assert tests
    for test in tests:
        assert sum(selects(step, test) for step in nightly_steps) == 1, f"{test} must be in one part of .ci/run or .ci/guest-parts"
    for step in nightly_steps:
        assert any(selects(step, test) for test in tests), f"{step} runs no test"


@pytest.mark.slow
def test_the_nightly_run_consists_of_all_parts():
    steps_of_parts = []
    for part in parts():
        own_steps = steps("--nightly", part)
        assert own_steps, part
        steps_of_parts += own_steps
    assert sorted(steps("--nightly")) == sorted(steps_of_parts)


def test_each_step_of_the_ordinary_run_is_in_exactly_one_phase():
    phases = dry_run("--unknown").stderr.split("phases:")[1].splitlines()[0].split()
    assert sorted(step for phase in phases for step in steps("--phase", phase)) == sorted(steps())


def test_the_times_of_all_stages_add_up_by_folder():
    durations = {"tests/a/b/c/d/test_x.py::test[a/b]": 4, "tests/a/b/c/test_y.py::test": 3, "tests/e/test_z.py::test": 1}
    reports = [SimpleNamespace(nodeid=test, duration=seconds) for test, seconds in durations.items()]
    assert [line.split() for line in times_by_folder(reports)] == [["7", "s", "tests/a/b/c"], ["8", "s", "in", "all"]]


@pytest.mark.parametrize(
    "arguments",
    [["--nightly", "guests"], ["--nightly", ""], ["--nightly", "suite", "browser"], ["suite"], ["--phase"], ["--phase", "suite"]],
)
def test_wrong_arguments_run_nothing(arguments):
    done = dry_run(*arguments)
    assert (done.returncode, done.stdout) == (2, "")


def test_the_help_describes_every_part():
    done = subprocess.run([ROOT / ".ci/run", "--help"], capture_output=True, text=True, timeout=patient(60), check=False)
    assert (done.returncode, done.stderr) == (0, "")
    described = re.findall(r"^  ([a-z][a-z-]*) +\S", done.stdout, re.MULTILINE)
    assert sorted(described) == sorted(parts())
