"""The tests on newer Pythons: which warnings fail a run, and which Python `.ci/newest-python` chooses."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from scripts.cluster.patience import patient

ROOT = Path(__file__).parents[2]
FAKE_MICROMAMBA = """#!/bin/sh
case "$*" in *'python<3.21'*) version=3.20 ;; *) version=3.21 ;; esac
while [ "$1" != --prefix ]; do shift; done
mkdir -p "$2/bin"
cat > "$2/bin/python3" << END
#!/bin/sh
if [ "\\$1" = -m ]; then echo "$WHEELS" | grep -q $version; else echo $version; fi
END
chmod +x "$2/bin/python3"
"""
WARNING_TESTS = """
import warnings

def test_deprecation():
    warnings.warn("old", DeprecationWarning)

def test_resource():
    warnings.warn("open", ResourceWarning)
"""


@pytest.mark.parametrize(("wheels", "status", "output"), [("3.20 3.21", 7, ["3.21"]), ("3.20", 7, ["3.20"]), ("", 1, [])])
def test_the_command_runs_once_on_the_newest_python_with_wheels(tmp_path, wheels, status, output):
    (tmp_path / "micromamba").write_text(FAKE_MICROMAMBA)
    (tmp_path / "micromamba").chmod(0o755)
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "WHEELS": wheels, "PYTEST_ADDOPTS": "-Werror"}
    command = [ROOT / ".ci/newest-python", "sh", "-c", '"$PYTHON"; printenv PYTEST_ADDOPTS; exit 7']
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=patient(60))
    assert (done.returncode, done.stdout.splitlines()[1:]) == (status, output)


@pytest.mark.parametrize(("is_ci", "failed"), [(False, ["resource"]), (True, ["deprecation", "resource"])])
def test_a_deprecation_warning_fails_only_in_ci(tmp_path, is_ci, failed):
    (tmp_path / "test_warnings.py").write_text(WARNING_TESTS)
    (tmp_path / "pyproject.toml").write_text((ROOT / "pyproject.toml").read_text())
    exports = re.findall(r"(?m)^export .*", (ROOT / ".ci/run").read_text()) if is_ci else []
    command = ["sh", "-c", "\n".join([*exports, '"$0" -m pytest test_warnings.py']), sys.executable]
    environment = {**os.environ, "PYTEST_ADDOPTS": "", "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=patient(120))
    assert re.findall(r"FAILED \S+::test_(\w+)", done.stdout) == failed, done.stdout
