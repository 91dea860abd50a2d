"""`.ci/lint-new-files` with the real linters, in a small repository."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from scripts.cluster.patience import patient

ROOT = Path(__file__).parents[2]
MISTAKES = {
    "scripts/{}": "#!/usr/bin/env bash\nrm $1\n",
    "agent/web/static/{}.js": "export const count = misspelt + 1;\n",
    "scripts/{}.py": "import scripts.old\n\ncount: int = 'one'\n",
}

pytestmark = [pytest.mark.slow, pytest.mark.nightly]


@pytest.fixture
def repository(tmp_path):
    """A repository whose only commit has one mistake for each linter."""
    shutil.copytree(ROOT / ".ci", tmp_path / ".ci")
    shutil.copy(ROOT / "pyproject.toml", tmp_path)
    (tmp_path / ".venv").symlink_to(sys.prefix)
    for pattern, content in MISTAKES.items():
        file = tmp_path / pattern.format("old")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(content)
    for command in ("init", "add .", "-c user.name=test -c user.email=test@example.org commit -m old"):
        subprocess.run(["git", *command.split()], cwd=tmp_path, capture_output=True, check=True)
    return tmp_path


def lint(repository, commit="HEAD"):
    command = [repository / ".ci/lint-new-files", commit]
    environment = {**os.environ, "PATHMESH_REQUIRE_TOOLS": "1"}
    return subprocess.run(
        command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=patient(300), check=False
    )


@pytest.mark.parametrize(("pattern", "rule"), list(zip(MISTAKES, ["SC2086", "noUndeclaredVariables", "[assignment]"], strict=True)))
def test_a_mistake_fails_only_in_a_new_file(repository, pattern, rule):
    assert lint(repository).returncode == 0
    (repository / pattern.format("new")).write_text(MISTAKES[pattern])
    result = lint(repository)
    assert result.returncode == 1
    assert rule in result.stdout and pattern.format("new") in result.stdout
    assert pattern.format("old") not in result.stdout


def test_a_missing_history_is_no_pass(repository):
    assert lint(repository, "0123456789").returncode == 1


def test_a_missing_tool_is_no_pass(repository):
    (repository / ".venv").unlink()
    (repository / "scripts/new.py").touch()
    assert lint(repository).returncode == 1
