"""Drop-in files, which are installed atomically and never replace a foreign file."""

import errno
import os
from pathlib import Path

import pytest

from apply.files.dropins import DropIns, WriteFailed
from apply.files.render import MAIN_DROP_IN, OVERRIDES_DROP_IN, RenderedFile, is_managed, sha256

MANAGED = b"# Written by pathmesh. Do not edit\n\ndefaults {\n}\n"


def no_failpoint(_: str) -> None:
    pass


def test_a_file_is_installed_with_its_mode_and_nothing_is_left_behind(tmp_path: Path) -> None:
    dropins = DropIns(tmp_path / "etc" / "conf.d", tmp_path / "kept")
    points: list[str] = []
    dropins.install(MAIN_DROP_IN, RenderedFile(MANAGED, 0o644), points.append)
    dropins.install(OVERRIDES_DROP_IN, RenderedFile(MANAGED, 0o600), points.append)
    assert dropins.installed_bytes() == {MAIN_DROP_IN: MANAGED, OVERRIDES_DROP_IN: MANAGED}
    assert points == ["apply.install.temporary", "apply.install.renamed"] * 2
    assert (tmp_path / "etc/conf.d").stat().st_mode & 0o777 == 0o755
    modes = {path.name: path.stat().st_mode & 0o777 for path in (tmp_path / "etc/conf.d").iterdir()}
    assert modes == {MAIN_DROP_IN: 0o644, OVERRIDES_DROP_IN: 0o600}


def test_the_temporary_name_is_one_that_multipathd_does_not_read(tmp_path: Path) -> None:
    seen: list[list[str]] = []
    dropins = DropIns(tmp_path, tmp_path / "kept")
    dropins.install(MAIN_DROP_IN, RenderedFile(MANAGED, 0o644), lambda _: seen.append(sorted(p.name for p in tmp_path.iterdir())))
    assert seen[0] == [MAIN_DROP_IN + ".tmp"]
    assert not seen[0][0].endswith(".conf")
    assert seen[1] == [MAIN_DROP_IN]


def test_a_left_over_temporary_is_no_obstacle_and_is_cleared(tmp_path: Path) -> None:
    (tmp_path / (MAIN_DROP_IN + ".tmp")).write_bytes(b"half")
    (tmp_path / "other.conf.tmp").write_bytes(b"somebody else's")
    dropins = DropIns(tmp_path, tmp_path / "kept")
    dropins.install(MAIN_DROP_IN, RenderedFile(MANAGED, 0o644), no_failpoint)
    (tmp_path / (OVERRIDES_DROP_IN + ".tmp")).write_bytes(b"half")
    dropins.clear_temporaries()
    assert sorted(p.name for p in tmp_path.iterdir()) == [MAIN_DROP_IN, "other.conf.tmp"]


def test_backup_and_restore(tmp_path: Path) -> None:
    dropins = DropIns(tmp_path / "conf.d", tmp_path / "kept")
    dropins.install(MAIN_DROP_IN, RenderedFile(MANAGED, 0o600), no_failpoint)
    dropins.save_backups({MAIN_DROP_IN: RenderedFile(MANAGED, 0o600)})
    assert dropins.backups() == dropins.installed() == {MAIN_DROP_IN: RenderedFile(MANAGED, 0o600)}
    dropins.install(MAIN_DROP_IN, RenderedFile(MANAGED + b"# bad\n", 0o644), no_failpoint)
    dropins.install(OVERRIDES_DROP_IN, RenderedFile(MANAGED, 0o644), no_failpoint)
    dropins.restore(dropins.backups())
    assert dropins.installed_bytes() == {MAIN_DROP_IN: MANAGED}
    assert (tmp_path / "conf.d" / MAIN_DROP_IN).stat().st_mode & 0o777 == 0o600
    dropins.save_backups({})
    assert dropins.backups() == {}
    dropins.restore(dropins.backups())
    assert dropins.installed_bytes() == {}


def test_removal(tmp_path: Path) -> None:
    dropins = DropIns(tmp_path / "conf.d", tmp_path / "kept")
    dropins.remove(MAIN_DROP_IN)
    dropins.install(MAIN_DROP_IN, RenderedFile(MANAGED, 0o644), no_failpoint)
    dropins.remove(MAIN_DROP_IN)
    assert dropins.installed_bytes() == {}


def test_a_file_is_managed_only_with_marker_and_hash() -> None:
    known = [sha256(MANAGED), sha256(b"defaults {\n}\n")]
    assert is_managed(MANAGED, known)
    assert not is_managed(MANAGED + b"# edited\n", known)
    assert not is_managed(b"defaults {\n}\n", known)
    assert not is_managed(MANAGED, [])


def test_failures_name_the_path(tmp_path: Path) -> None:
    (tmp_path / "conf.d").write_bytes(b"a file where the directory should be")
    dropins = DropIns(tmp_path / "conf.d", tmp_path / "kept")
    with pytest.raises(WriteFailed) as caught:
        dropins.install(MAIN_DROP_IN, RenderedFile(MANAGED, 0o644), no_failpoint)
    assert (caught.value.code, str(tmp_path / "conf.d" / MAIN_DROP_IN) in caught.value.message) == ("write-failed", True)
    assert dropins.installed_bytes() == {}


@pytest.mark.parametrize(
    ("number", "word"), [(errno.EROFS, "read-only"), (errno.ENOSPC, "full"), (errno.EACCES, "root"), (errno.EIO, "disk")]
)
def test_the_hint_fits_the_failure(number: int, word: str) -> None:
    assert word in WriteFailed(Path("/etc/x"), OSError(number, os.strerror(number))).hint
