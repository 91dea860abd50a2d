"""The gate repeats a file of real-time tests once, and nothing else. Each test runs pytest on a small project."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from scripts.cluster.patience import patient
from tests.flaky import MAX_FILES, VARIABLE

ROOT = Path(__file__).parents[1]
CONFTEST = """
from pathlib import Path
import pytest
from scripts.cluster.patience import patient
from tests.flaky import FlakyFiles

def pytest_configure(config):
    config.pluginmanager.register(FlakyFiles())
    config.addinivalue_line("markers", "lab: in a guest")

@pytest.fixture
def run(request):
    '''The number of this run of the test, from 1.'''
    with Path("runs").open("a") as runs:
        print(request.node.nodeid, file=runs)
    return Path("runs").read_text().splitlines().count(request.node.nodeid)

@pytest.fixture(scope="module")
def agent():
    patient(1)
"""
IMPORTS = "import pytest\nfrom scripts.cluster.patience import patient\nfrom scripts.cluster.lost_writes import judging_writes\n"
FLAKY = "def test_flaky(run):\n    patient(1)\n    assert run > 1, 'too slow'\n"

pytestmark = pytest.mark.slow


def run_pytest(directory, *files, options=(), repeat="1"):
    """Return the exit status, the FLAKY lines, and the names of the tests in the order of their runs."""
    (directory / "conftest.py").write_text(CONFTEST)
    (directory / "pytest.ini").touch()
    for number, text in enumerate(files):
        (directory / f"test_{number}.py").write_text(IMPORTS + text)
    environment = {**os.environ, VARIABLE: repeat, "PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    command = [sys.executable, "-m", "pytest", *options]
    done = subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, timeout=patient(60), check=False)
    flaky = [line for line in done.stdout.splitlines() if line.startswith("FLAKY")]
    return done.returncode, flaky, [test.partition("::")[2] for test in (directory / "runs").read_text().splitlines()]


def test_a_flaky_file_is_repeated_whole_and_alone_and_reported_with_its_first_failure(tmp_path):
    files = ("def test_before(run): pass\n" + FLAKY, "def test_elsewhere(run): pass\n")
    status, flaky, runs = run_pytest(tmp_path, *files, options=("-p", "xdist", "-n", "1"))
    assert status == 0
    assert flaky == ["FLAKY test_0.py passed when it was repeated. Its first failure: test_0.py::test_flaky: AssertionError: too slow"]
    assert runs == ["test_before", "test_flaky", "test_elsewhere", "test_before", "test_flaky"]


def test_a_guest_or_the_deadline_of_a_shared_fixture_means_real_time(tmp_path):
    shared = "def test_first(agent): pass\ndef test_second(agent, run): assert run > 1\n"
    status, flaky, _ = run_pytest(tmp_path, shared, "@pytest.mark.lab\ndef test_guest(run): assert run > 1\n", FLAKY)
    assert (status, len(flaky)) == (0, MAX_FILES)


def test_a_lasting_failure_fails(tmp_path):
    assert run_pytest(tmp_path, "def test_broken(run, agent): assert False\n") == (1, [], ["test_broken"] * 2)


def test_the_failure_of_an_ordinary_test_fails_even_in_a_file_of_real_time_tests(tmp_path):
    assert run_pytest(tmp_path, FLAKY + "def test_ordinary(run): assert run > 1\n") == (1, [], ["test_flaky", "test_ordinary"])


def test_a_lost_write_fails_even_if_the_clean_up_hides_it(tmp_path):
    test = """
def test_write(run, agent):
    try:
        with judging_writes():
            assert run > 1
    finally:
        if run == 1:
            raise TimeoutError
"""
    assert run_pytest(tmp_path, test) == (1, [], ["test_write"])


def test_too_many_files_fail(tmp_path):
    assert run_pytest(tmp_path, *[FLAKY] * (MAX_FILES + 1)) == (1, [], ["test_flaky"] * (MAX_FILES + 1))


def test_a_file_that_cannot_be_collected_fails(tmp_path):
    assert run_pytest(tmp_path, FLAKY, "import missing\n", options=["--continue-on-collection-errors"]) == (1, [], ["test_flaky"])


def test_nothing_is_repeated_outside_the_gate(tmp_path):
    assert run_pytest(tmp_path, FLAKY, repeat="") == (1, [], ["test_flaky"])
