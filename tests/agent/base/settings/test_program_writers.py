"""The users who can replace the alert program."""

import grp
import os
import pwd
import struct
import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest

from agent.base.settings.program_writers import protection_step
from agent.cli.root import root
from tests.support.command_line import runner

STRANGER = 4_000_001
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files away")


@pytest.fixture
def program(tmp_path: Path) -> Path:
    file = tmp_path / "hooks/bin/alert"
    file.parent.mkdir(parents=True)
    file.touch()
    for path in (file, *file.parents[:2]):
        path.chmod(0o755)
    return file


def set_members(monkeypatch: pytest.MonkeyPatch, *listed: str, primary: int = -1) -> None:
    """Let every group list these members, and give another user a primary group."""
    users = [
        SimpleNamespace(pw_name="agent", pw_uid=os.geteuid(), pw_gid=os.getegid()),
        SimpleNamespace(pw_name="other", pw_uid=STRANGER, pw_gid=primary),
    ]
    monkeypatch.setattr(pwd, "getpwall", lambda: users)
    monkeypatch.setattr(grp, "getgrgid", lambda _: SimpleNamespace(gr_mem=listed))


def follow(step: str) -> None:
    subprocess.run(["sh", "-ec", step.split("`")[1]], check=True)


@pytest.mark.parametrize("writable", ["hooks", "hooks/bin", "hooks/bin/alert", "links"])
def test_everything_on_the_way_counts_and_the_step_helps(program: Path, tmp_path: Path, writable: str) -> None:
    (tmp_path / "links").mkdir(0o755)
    (tmp_path / "links/alert").symlink_to("../hooks/bin/alert")
    start = tmp_path / "start"
    start.symlink_to(tmp_path / "links/alert")
    assert protection_step(start) == ""
    (tmp_path / writable).chmod(0o757)
    assert protection_step(start) == f"Run `chmod go-w {tmp_path / writable}`"
    program.chmod(0o777)
    follow(protection_step(start))
    assert protection_step(start) == ""


def test_the_sticky_bit_protects_only_the_entries_of_a_directory(program: Path) -> None:
    program.parent.chmod(0o1777)
    assert protection_step(program) == ""
    program.chmod(0o1777)
    assert protection_step(program)


def test_a_group_counts_only_if_it_has_another_member(program: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    program.parent.chmod(0o775)
    set_members(monkeypatch, "agent")
    assert protection_step(program) == ""
    set_members(monkeypatch, primary=program.parent.stat().st_gid)
    assert protection_step(program)
    set_members(monkeypatch, "other")
    assert protection_step(program)
    program.parent.chmod(0o755)
    assert protection_step(program) == ""


@pytest.mark.parametrize(("permissions", "is_safe"), [(5, True), (7, False)])
def test_an_acl_counts(program: Path, monkeypatch: pytest.MonkeyPatch, permissions: int, is_safe: bool) -> None:
    entries = [(0x01, 7, 0), (0x02, permissions, STRANGER), (0x04, 5, 0), (0x10, 7, 0), (0x20, 5, 0)]
    monkeypatch.setattr(os, "getxattr", lambda *_: struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *entry) for entry in entries))
    set_members(monkeypatch, "other")
    program.chmod(0o775)
    assert (protection_step(program) == "") is is_safe


@needs_root
def test_another_owner_counts(program: Path, tmp_path: Path) -> None:
    link = tmp_path / "hooks/link"
    link.symlink_to(program)
    os.lchown(link, STRANGER, -1)
    assert protection_step(link) == "", "a link cannot be changed, only replaced"
    link.parent.chmod(0o1777)
    for path in (link, program):
        os.lchown(path, STRANGER, -1)
        follow(protection_step(link))
        assert protection_step(link) == ""
    os.chown(program.parent, STRANGER, -1)
    assert protection_step(link).startswith(f"Move it out of {program.parent},")


def test_a_loop_of_links_is_an_error(tmp_path: Path) -> None:
    (tmp_path / "loop").symlink_to("loop")
    with pytest.raises(OSError, match="symbolic links"):
        protection_step(tmp_path / "loop")


def test_the_check_of_the_settings_only_warns(program: Path, tmp_path: Path) -> None:
    file = tmp_path / "pathmesh.toml"
    file.write_text(f'[alerts]\nprogram = "{program}"\n')
    command = ["--config", str(file), "--quiet", "settings", "check"]  # as in the package's postinst
    assert runner().invoke(root, command).output == ""
    program.chmod(0o777)
    result = runner().invoke(root, command)
    assert result.exit_code == 0 and f"chmod go-w {program}" in result.stderr
