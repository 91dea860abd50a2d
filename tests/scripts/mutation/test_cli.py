"""`scripts/mutants` on a small project, and the list of survivors against the real one."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from scripts.cluster.patience import patient
from scripts.mutation.conditions import conditions_of
from scripts.mutation.guards import GUARDS, SURVIVORS, listed_survivors, modules_in

ROOT = Path(__file__).parents[3]
GUARD = """
def verdict(size, name=""):
    if size < 0 or name == "root":
        return "no"
    if size > 9:
        return "large"
    if size == 0:
        return "yes"
    if (half := size // 2) == 2:
        return "shared"
    if size == 7:
        return "far"
    if size == 1:
        print(half)
    if size == 3:
        return "alone"
    return "yes"

def count_down(number):
    while True:
        if number == 0:
            return "done"
        if number < 0:
            import os
            os._exit(1)
        number -= 1
"""
NEAR_TESTS = """
import pytest
from disks.guard import count_down, verdict

@pytest.fixture(scope="module")
def answer():
    return verdict(4)

def test_first_reader(answer): assert answer
def test_second_reader(answer): assert answer == "shared"
def test_negative(): assert verdict(-1) == "no"
def test_zero(): assert verdict(0) == "yes"
def test_crash(): assert count_down(2) == "done"

@pytest.mark.slow
def test_large(): assert verdict(10) == "large"

prepared = []
def test_prepare(): prepared.append(1)
def test_needs_the_previous_test(): assert verdict(3) and prepared
"""
FILES = {
    "disks/guard.py": GUARD,
    "tests/disks/test_guard.py": NEAR_TESTS,
    "tests/other/test_far.py": "from disks.guard import verdict\ndef test_far(): assert verdict(7) == 'far'\n",
    "tests/conftest.py": "from hypothesis import settings\nsettings.register_profile('unshrunk')\n",
    "pytest.ini": "[pytest]\nmarkers = slow\n",
    SURVIVORS: '["disks/guard.py"]\n"verdict: size == 1" = "Only prints."\n',
}


def mutants(directory, *arguments):
    for name, text in FILES.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)
    command = [sys.executable, "-m", "scripts.mutation.cli", *arguments]
    environment = {**os.environ, "PYTHONPATH": str(ROOT)}
    return subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, timeout=patient(60), check=False)


@pytest.mark.slow
def test_a_condition_is_caught_only_by_a_fast_test_that_passes_with_it(tmp_path):
    done = mutants(tmp_path, "disks")
    assert done.stdout.strip().splitlines() == [
        "disks/guard.py:3: never true: \"verdict: name == 'root'\"",
        'disks/guard.py:5: never true: "verdict: size > 9"',
        'disks/guard.py:7: not needed: "verdict: size == 0"',
        'disks/guard.py:15: not needed: "verdict: size == 3"',
        'disks/guard.py:23: never true: "count_down: number < 0"',
        "10 conditions: 4 caught, 1 listed with a reason, 5 without a test or a reason.",
    ], done.stderr
    assert done.returncode == 1


@pytest.mark.slow
def test_a_missing_path_is_refused(tmp_path):
    done = mutants(tmp_path, "disk")
    assert done.returncode == 2 and "disk is neither a module nor a folder" in done.stderr


def test_each_listed_survivor_exists_and_has_a_reason():
    assert all((ROOT / folder).is_dir() for folder in GUARDS)
    listed = listed_survivors(ROOT)
    modules = modules_in(ROOT, {ROOT / file for file, _ in listed})
    existing = {(condition.file, condition.name) for condition in conditions_of(ROOT, modules)}
    assert [entry for entry, reason in listed.items() if entry not in existing or not reason] == []
