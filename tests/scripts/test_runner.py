"""`./scripts/test`: the tests that each of its runs selects, and its exit status."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

SCRIPT = Path(__file__).parents[2] / "scripts" / "test"


@pytest.fixture
def project(tmp_path: Path) -> Path:
    """A project whose Python is a stub that only prints its arguments."""
    programs = {
        "scripts/setup": "",
        "tests/quick-run.txt": "# A comment\n\ntests/store\ntests/gossip/test_engine.py",
        ".venv/bin/python": 'echo "python $*"; echo "== 5 passed =="; exit "$TESTS"',
    }
    for name, text in programs.items():
        path = tmp_path / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"#!/bin/sh\n{text}\n")
        path.chmod(0o755)
    shutil.copy(SCRIPT, tmp_path / "scripts")
    return tmp_path


def run(project: Path, *arguments: str, tests: int = 0) -> tuple[int, list[str]]:
    environment = {**os.environ, "TESTS": str(tests)}
    command = [str(project / "scripts" / "test"), *arguments]
    done = subprocess.run(command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    return done.returncode, done.stdout.splitlines()


@pytest.mark.parametrize("status", [0, 1])
def test_the_quick_run_takes_its_list_and_ends_with_what_it_leaves_out(project: Path, status: int) -> None:
    returned, (command, summary, last) = run(project, tests=status)
    assert returned == status and summary == "== 5 passed =="
    assert command.endswith(" -m quick tests/store tests/gossip/test_engine.py")
    assert all(way in last for way in ("./scripts/lint", "./scripts/test --rest", ".ci/run"))


@pytest.mark.parametrize(
    ("option", "marks", "has_more_examples"),
    [
        ("--rest", "not (nightly or lab or browser or quick)", False),
        ("--slow", "not (nightly or lab or browser)", False),
        ("--all", "not (nightly or lab or browser)", True),
    ],
)
def test_the_longer_runs_select_by_marks(project: Path, option: str, marks: str, has_more_examples: bool) -> None:
    status, (command, _) = run(project, option)
    assert status == 0 and command.endswith(f"-m {marks}")
    assert ("--hypothesis-profile=thorough" in command) == has_more_examples
    assert run(project, option, tests=1)[0] == 1


def test_arguments_go_to_pytest(project: Path) -> None:
    assert run(project, "tests/store", "-k", "a b") == (0, ["python -m pytest tests/store -k a b", "== 5 passed =="])
    assert run(project, "--slow", "tests/store")[1][0] == "python -m pytest tests/store"
    assert run(project, "--all", "tests/store")[1][0] == "python -m pytest --hypothesis-profile=thorough tests/store"
    assert run(project, "--rest", "tests/store")[1][0].endswith("or quick) tests/store")
    assert run(project, "tests/store", tests=4)[0] == 4


def test_the_help_lists_the_runs_and_starts_none(project: Path) -> None:
    status, lines = run(project, "--help")
    assert status == 0 and any("--rest" in line for line in lines) and "== 5 passed ==" not in lines
