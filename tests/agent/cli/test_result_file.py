"""The option `--file` of `dump` and `config export`."""

import errno
import json
import os
import stat
import struct

import pytest

from tests.agent.cli.fake_server import Handler

ACL = "system.posix_acl_access"
ANYBODY = 0xFFFFFFFF
ONE_MORE_READER = struct.pack("<I" + "HHI" * 5, 2, 1, 6, ANYBODY, 2, 4, 4711, 4, 0, ANYBODY, 16, 4, ANYBODY, 32, 0, ANYBODY)
"""The ACL `u::rw,u:4711:r,g::-,m::r,o::-` in the kernel's format."""


@pytest.fixture
def file(tmp_path, fake_agent):
    fake_agent.document = {"wwid/a": {"comment": "Köln"}}
    (tmp_path / "nightly").mkdir()
    file = tmp_path / "nightly" / "saved"
    file.write_text("yesterday")
    return file


def assert_kept(file):
    assert file.read_text() == "yesterday"
    assert list(file.parent.iterdir()) == [file]


def set_acl(path, name):
    try:
        os.setxattr(path, name, ONE_MORE_READER)
    except OSError as error:
        pytest.skip(f"no ACLs here: {error}")


@pytest.mark.parametrize("line", ["dump", "dump --section status", "config export", "config export --json"])
def test_a_new_file_is_private_and_has_the_printed_result(run, file, line):
    file.unlink()
    result = run(*line.split(), "--file", str(file))
    assert (result.exit_code, result.stdout) == (0, "")
    assert file.read_bytes() == run(*line.split()).stdout_bytes
    assert stat.S_IMODE(file.stat().st_mode) == 0o600


def test_a_dump_with_unavailable_sections_replaces_the_file_and_no_other(run, file, monkeypatch):
    dump = {"unavailable": {"events": "the database is busy"}}
    monkeypatch.setattr(Handler, "_get_dump", lambda *_: dump)
    neighbour = file.with_suffix(".tmp")
    neighbour.write_text("unrelated")
    with file.open() as reader:
        assert run("dump", "--file", str(file)).exit_code == 0
        assert reader.read() == "yesterday"
    assert json.loads(file.read_text()) == dump
    assert neighbour.read_text() == "unrelated"


def test_the_mode_and_the_owner_are_kept(run, file):
    owner = (4711, 4712) if os.geteuid() == 0 else (os.geteuid(), os.getegid())
    os.chown(file, *owner)
    file.chmod(0o640)
    assert run("dump", "--file", str(file)).exit_code == 0
    status = file.stat()
    assert (status.st_uid, status.st_gid, stat.S_IMODE(status.st_mode)) == (*owner, 0o640)


def test_an_acl_is_kept(run, file):
    set_acl(file, ACL)
    assert run("dump", "--file", str(file)).exit_code == 0
    assert os.getxattr(file, ACL) == ONE_MORE_READER


def test_the_acl_of_the_directory_adds_no_reader(run, file):
    set_acl(file.parent, "system.posix_acl_default")
    assert run("dump", "--file", str(file)).exit_code == 0
    assert ACL not in os.listxattr(file)


@pytest.mark.parametrize(
    ("line", "status"), [("dump --section nothing", 2), ("dump --socket /absent", 3), ("config export --socket /absent", 3)]
)
def test_a_failed_command_keeps_the_file(run, file, line, status):
    assert run(*line.split(), "--file", str(file)).exit_code == status
    assert_kept(file)


@pytest.mark.parametrize(("call", "number", "cause"), [("fsync", errno.ENOSPC, "No space left"), ("fchown", errno.EPERM, "its owner")])
def test_a_failed_write_keeps_the_file(run, file, monkeypatch, call, number, cause):
    if call == "fchown":
        if os.geteuid() != 0:
            pytest.skip("only root can create a file of another user")
        os.chown(file, 4711, 4712)

    def fail(*_):
        raise OSError(number, os.strerror(number))

    monkeypatch.setattr(os, call, fail)
    result = run("config", "export", "--file", str(file))
    assert result.exit_code == 1
    assert result.stderr.startswith(f"pathmesh: cannot write {file}: {cause}")
    assert_kept(file)


@pytest.mark.parametrize("kind", ["link", "dangling link", "pipe", "directory"])
def test_only_a_regular_file_is_replaced(run, file, tmp_path, kind):
    special = tmp_path / "special"
    if kind == "pipe":
        os.mkfifo(special)
    elif kind == "directory":
        special.mkdir()
    else:
        special.symlink_to(file if kind == "link" else file.with_name("absent"))
    before = special.lstat()
    result = run("dump", "--file", str(special))
    assert result.exit_code == 1
    assert ("symbolic link" if "link" in kind else "not a regular file") in result.stderr
    assert special.lstat() == before
    assert_kept(file)


@pytest.mark.parametrize("name", ["", "-", "absent/"])
def test_a_path_without_a_file_name_is_a_usage_error(run, tmp_path, monkeypatch, name):
    monkeypatch.chdir(tmp_path)
    assert run("dump", "--file", name).exit_code == 2
