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


def test_the_run_before_a_submission_has_the_linters_the_quick_run_the_rest_and_the_browser():
    expected = [step for phase in ("lint", "quick", "rest", "browser") for step in steps("--phase", phase)]
    assert sorted(steps("--before-submit")) == sorted(expected)


def run_with_stand_ins(directory, output, status=0):
    """Run the phase `browser` as an ordinary user. Each of its two steps prints `output`, in which $$ differs."""
    programs = {
        ".ci/run": (ROOT / ".ci/run").read_text(),
        ".ci/guest-parts": "",
        "bin/id": "#!/bin/sh\necho 1000",
        "scripts/setup": "#!/bin/sh",
        "scripts/test": f'#!/bin/sh\n[ "$PATHMESH_REPEAT_FLAKY" = 1 ] && echo "{output}" && exit {status}',
    }
    for name, text in programs.items():
        (directory / name).parent.mkdir(exist_ok=True)
        (directory / name).write_text(text + "\n")
        (directory / name).chmod(0o755)
    environment = {"PATH": f"{directory}/bin:/usr/bin:/bin", "PYTHON": sys.executable, "PATHMESH_NTFY": "unused", "TMPDIR": str(directory)}
    command = [directory / ".ci/run", "--phase", "browser"]
    return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=patient(60), check=False)


def test_three_flaky_files_pass_and_are_in_the_summary_with_the_budgets(tmp_path):
    done = run_with_stand_ins(tmp_path, "FLAKY shared.py passed\nFLAKY $$.py passed")
    assert done.returncode == 0, done
    *_, flaky, installation, browser, total = done.stdout.splitlines()
    assert flaky.startswith("FLAKY ")
    for name, line in (("installation", installation), ("browser", browser), ("in all", total)):
        assert re.match(rf".ci/run: {name} +\d+ s of +\d+ s", line)


def test_four_flaky_files_fail_although_each_step_has_only_two(tmp_path):
    done = run_with_stand_ins(tmp_path, "FLAKY a$$.py passed\nFLAKY b$$.py passed")
    assert done.returncode == 1 and "4 files are flaky" in done.stdout


def test_a_failed_step_fails_the_run(tmp_path):
    assert run_with_stand_ins(tmp_path, "1 failed", status=1).returncode == 1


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
