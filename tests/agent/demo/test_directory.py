"""The directory of a demo after a kill, and at a depth that is too great for sockets."""

import os
import shutil
from pathlib import Path

import pytest

from agent.cli import running_demo
from agent.cli.running_demo import find_demo, short_path
from agent.demo import control
from agent.demo.directory import CLAIM_FILE, demo_directory
from agent.demo.san import STATE_FILE
from store.errors import UsageError


def killed_demo(parent, *, keep=False):
    """Return a directory as a killed demo leaves it: with all of its files, and without its lock."""
    with demo_directory(parent / "running", 2, keep=keep) as directory:
        (directory / STATE_FILE).touch()
        (directory / "n1/agent.log").touch()
        return shutil.copytree(directory, parent / "killed")


def files_in(directory):
    return {str(path.relative_to(directory)) for path in directory.rglob("*")}


def assert_refused(directory, message):
    before = files_in(directory)
    with pytest.raises(UsageError, match=message), demo_directory(directory, 1, keep=False):
        pass
    assert files_in(directory) == before


def test_a_killed_demo_is_replaced(tmp_path):
    directory = killed_demo(tmp_path)
    with demo_directory(directory, 1, keep=False):
        assert files_in(directory) == {CLAIM_FILE, "n1"}
    assert not files_in(directory)


def test_a_kept_demo_stays_whether_it_ended_or_was_killed(tmp_path):
    assert_refused(killed_demo(tmp_path, keep=True), "files of another demo")
    assert_refused(tmp_path / "running", "files of another demo")


@pytest.mark.parametrize("name", ["notes", "n3"])
def test_a_killed_demo_stays_beside_other_files(tmp_path, name):
    directory = killed_demo(tmp_path)
    (directory / name).mkdir()
    assert_refused(directory, "files of another demo")


def test_a_demo_that_is_still_starting_stays(tmp_path):
    with demo_directory(tmp_path, 1, keep=False):
        assert_refused(tmp_path, "already running")


def test_the_logs_of_a_failed_demo_stay(tmp_path):
    with pytest.raises(TimeoutError), demo_directory(tmp_path, 1, keep=False):
        raise TimeoutError
    assert_refused(tmp_path, "not empty")


@pytest.fixture
def deep(tmp_path):
    directory = tmp_path / ("d" * 120)
    yield directory
    short_path(directory).unlink(missing_ok=True)


@pytest.mark.parametrize("has_old_link", [False, True])
def test_a_deep_demo_is_found_through_its_link(deep, monkeypatch, has_old_link):
    for module in (running_demo, control):  # This name hides the demos of other tests.
        monkeypatch.setattr(module, "MARKER", f"demo-{os.getpid()}.sock")
    monkeypatch.delenv(running_demo.DIRECTORY_VARIABLE, raising=False)
    if has_old_link:
        short_path(deep).symlink_to(deep)
    with demo_directory(deep, 1, keep=True) as link, control.listening(link):
        assert_refused(deep, "already running")
        assert find_demo() == find_demo(deep) == link
    assert (deep / "n1").is_dir() and not link.is_symlink()


def test_a_link_to_another_place_is_neither_used_nor_removed(deep):
    short_path(deep).symlink_to(deep.parent)
    assert_refused(deep, "is in use")
    assert short_path(deep).readlink() == deep.parent


def test_the_link_of_another_user_is_not_used(deep, monkeypatch):
    def lstat(path):
        status = os.lstat(path)
        owner = status.st_uid + 1 if path == short_path(deep) else status.st_uid
        return os.stat_result((*status[:4], owner, *status[5:]))

    monkeypatch.setattr(Path, "lstat", lstat)
    assert_refused(deep, "is in use")
