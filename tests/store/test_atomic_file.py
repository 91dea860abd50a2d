"""Atomic file writes: a file is either complete or absent, whichever step fails."""

import os
from collections.abc import Callable
from pathlib import Path

import pytest

from store import atomic_file

WRITERS = [atomic_file.write, atomic_file.create]
FULL = OSError(28, "No space left on device")


@pytest.mark.parametrize("put", WRITERS)
@pytest.mark.parametrize("mode", [0o600, 0o644])
def test_a_file_has_its_content_and_its_mode_whatever_the_umask(tmp_path: Path, put: Callable[..., None], mode: int) -> None:
    before = os.umask(0o077)
    try:
        put(tmp_path / "file", b"content", mode)
    finally:
        os.umask(before)
    assert [path.name for path in tmp_path.iterdir()] == ["file"]
    assert (tmp_path / "file").read_bytes() == b"content"
    assert (tmp_path / "file").stat().st_mode & 0o777 == mode


def test_content_is_synced_before_the_rename_and_the_directory_before_returning(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    seen = []
    fsync, rename = os.fsync, os.rename

    def synced(fd: int) -> None:
        path = Path(f"/proc/self/fd/{fd}").readlink()
        seen.append(f"sync {path.name} {path.read_text() if path.is_file() else ''}".strip())
        fsync(fd)

    def renamed(source: Path, target: Path) -> None:
        seen.append("rename")
        rename(source, target)

    monkeypatch.setattr(os, "fsync", synced)
    monkeypatch.setattr(os, "rename", renamed)
    atomic_file.write(tmp_path / "file", b"12345", before_rename=lambda: seen.append("between"))
    assert seen == ["sync file.tmp 12345", "between", "rename", f"sync {tmp_path.name}"]


@pytest.mark.parametrize("put", WRITERS)
@pytest.mark.parametrize("call", ["fsync", "fchmod"])
def test_a_full_disk_leaves_everything_as_it_was(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, put: Callable[..., None], call: str
) -> None:
    if put is atomic_file.write:
        put(tmp_path / "file", b"former")
    before = {path.name: path.read_bytes() for path in tmp_path.iterdir()}

    def full(*_: object) -> None:
        raise FULL

    with monkeypatch.context() as broken:
        broken.setattr(os, call, full)
        with pytest.raises(OSError, match="No space"):
            put(tmp_path / "file", b"new")
    assert {path.name: path.read_bytes() for path in tmp_path.iterdir()} == before


def test_a_created_file_is_removed_if_its_directory_cannot_be_synced(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def full(_: Path) -> None:
        raise FULL

    monkeypatch.setattr(atomic_file, "sync_directory", full)
    with pytest.raises(OSError, match="No space"):
        atomic_file.create(tmp_path / "file", b"new")
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize("there", ["file", "directory", "dangling link"])
def test_create_does_not_replace_an_existing_path(tmp_path: Path, there: str) -> None:
    path = tmp_path / "name"
    match there:
        case "file":
            path.write_bytes(b"precious")
        case "directory":
            path.mkdir()
        case _:
            path.symlink_to("nowhere")
    before = path.lstat()
    with pytest.raises(FileExistsError) as caught:
        atomic_file.create(path, b"new")
    assert caught.value.filename == str(path)
    assert path.lstat() == before
    assert list(tmp_path.iterdir()) == [path]


def test_a_link_is_replaced_and_not_followed(tmp_path: Path) -> None:
    target = tmp_path / "target"
    target.write_bytes(b"precious")
    for name in ("file", "file.tmp"):
        (tmp_path / name).symlink_to(target)
    atomic_file.write(tmp_path / "file", b"new")
    assert target.read_bytes() == b"precious"
    assert not (tmp_path / "file").is_symlink()


@pytest.mark.parametrize("put", WRITERS)
def test_a_temporary_file_left_by_a_crash_does_not_block_a_write(tmp_path: Path, put: Callable[..., None]) -> None:
    (tmp_path / "file.tmp").write_bytes(b"half of something longer")
    put(tmp_path / "file", b"new")
    assert {path.name: path.read_bytes() for path in tmp_path.iterdir()} == {"file": b"new"}


def test_a_directory_is_created_once_with_its_parents(tmp_path: Path) -> None:
    directory = tmp_path / "a" / "b"
    atomic_file.make_directory(directory, 0o700)
    assert directory.stat().st_mode & 0o777 == 0o700
    directory.chmod(0o750)
    atomic_file.make_directory(directory, 0o700)
    assert directory.stat().st_mode & 0o777 == 0o750, "one that is there keeps its mode"
