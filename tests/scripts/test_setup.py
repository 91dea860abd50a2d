"""`./scripts/setup`: the environments that it repairs, and the files that it leaves alone."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from scripts.cluster.patience import patient

SCRIPT = Path(__file__).parents[2] / "scripts/setup"
FAKE_PIP = """
import os, pathlib, signal, sys, sysconfig

metadata = pathlib.Path(sysconfig.get_path("purelib"), "pathmesh-1.dist-info")
if not metadata.exists():
    metadata.mkdir()
    if "INTERRUPT" in os.environ:
        signal.signal(signal.SIGINT, signal.SIG_IGN)
        os.killpg(0, signal.SIGINT)
        sys.exit(1)
    pathlib.Path(sys.prefix, "bin/pathmesh").write_text(sys.prefix)
    (metadata / "INSTALLER").touch()
"""
"""Like pip, this skips a package that has metadata, writes the environment's path into a program, and exits with 1 after Ctrl-C."""


@pytest.fixture
def clone(tmp_path):
    clone = tmp_path / "a clone"
    files = {"pyproject.toml": "", "packaging/requirements.txt": "", "fakes/pip.py": FAKE_PIP, "fakes/ensurepip.py": ""}
    for name, text in (files | {"scripts/setup": SCRIPT.read_text()}).items():
        (clone / name).parent.mkdir(parents=True, exist_ok=True)
        (clone / name).write_text(text)
    return clone


def run_setup(clone, **variables):
    environment = {"PATH": os.environ["PATH"], "PYTHON": sys.executable, "PYTHONPATH": "fakes", "PIP_NO_INDEX": "1", **variables}
    command = ["bash", clone / "scripts/setup"]
    return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=patient(300), start_new_session=True)


def assert_installs(clone, **variables):
    done = run_setup(clone, **variables)
    assert done.returncode == 0, done.stderr
    assert (clone / ".venv/bin/pathmesh").read_text() == str(clone / ".venv")
    assert str(clone) in (clone / ".venv/bin/activate").read_text()


def test_a_sound_environment_is_left_alone_under_any_name(clone):
    assert_installs(clone)
    link = clone.with_name("link")
    link.symlink_to(clone)
    done = run_setup(link)
    assert (done.returncode, done.stderr) == (0, "")


def test_an_environment_with_only_its_directories_is_completed(clone):
    (clone / ".venv/lib").mkdir(parents=True)
    (clone / ".venv/lib64").symlink_to("lib")
    assert_installs(clone)


@pytest.mark.parametrize("missing", ["bin/activate", "bin/python", "lib"])
def test_a_damaged_environment_is_rebuilt_and_other_files_stay(clone, missing):
    assert_installs(clone)
    (clone / ".venv" / missing).rename(clone / "removed")
    (clone / ".venv/notes").touch()
    assert_installs(clone)
    assert (clone / ".venv/notes").exists()


def test_an_interrupted_installation_is_completed(clone):
    interrupted = run_setup(clone, INTERRUPT="1")
    assert interrupted.returncode == 130 and "could not" not in interrupted.stderr
    assert_installs(clone)


@pytest.mark.parametrize("is_moved", [True, False])
def test_a_moved_or_copied_environment_is_rebuilt_even_with_its_own_python(clone, is_moved):
    assert_installs(clone)
    other = shutil.copytree(clone, clone.with_name("other"), symlinks=True)
    if is_moved:
        shutil.rmtree(clone)
    assert_installs(other, PYTHON=str(other / ".venv/bin/python"))


def test_a_directory_that_is_no_environment_is_refused(clone):
    (clone / ".venv/bin").mkdir(parents=True)
    (clone / ".venv/bin/mine").touch()
    done = run_setup(clone)
    assert done.returncode == 1 and "is no virtual environment" in done.stderr
    assert (clone / ".venv/bin/mine").exists()


def test_an_environment_behind_a_link_is_not_rebuilt(clone):
    (clone / "shared/lib").mkdir(parents=True)
    (clone / "shared/lib/mine").touch()
    (clone / "shared/pyvenv.cfg").touch()
    (clone / ".venv").symlink_to("shared")
    done = run_setup(clone)
    assert done.returncode == 1 and "is a link" in done.stderr
    assert (clone / "shared/lib/mine").exists()


@pytest.mark.slow
def test_the_real_pip_is_restored_and_its_whole_error_is_shown(clone):
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", clone / ".venv"], check=True)
    (clone / "packaging/requirements.txt").write_text("click=8\n")
    done = run_setup(clone, PYTHONPATH="")
    assert done.returncode == 1 and "network" not in done.stderr
    assert "Invalid requirement" in done.stderr and "Did you mean ==" in done.stderr
