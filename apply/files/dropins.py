"""Atomic installation of Pathmesh's drop-in files in multipath's conf.d. A foreign file is never overwritten.

multipathd reads every name that ends in `.conf`, including hidden ones, so temporary names end in `.tmp`. A file counts as managed
only if it has Pathmesh's marker and the bytes that Pathmesh last wrote. A file that was edited since then is foreign. Copies of the
last verified files are saved in the state directory for rollback.
"""

import contextlib
import errno
import os
import re
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path

from apply.files.render import DROP_IN_NAMES, PROTECTING_DROP_INS, RenderedFile
from store import atomic_file
from store.codes.host import WRITE_FAILED
from store.errors import UnavailableError

_HINTS = {
    errno.EROFS: "The file system is mounted read-only. Remount it read-write",
    errno.ENOSPC: "The disk is full. Free some space",
    errno.EACCES: "Run the agent as root",
}
_TEMPORARY = re.compile(rf"(?:{'|'.join(map(re.escape, DROP_IN_NAMES))})(?:\.[0-9])?{re.escape(atomic_file.TEMPORARY_SUFFIX)}")

FailpointHook = Callable[[str], None]


class WriteFailed(UnavailableError):
    """A configuration file cannot be read, written or removed."""

    def __init__(self, path: Path, error: OSError) -> None:
        hint = _HINTS.get(error.errno or 0, "Check the directory and the disk")
        super().__init__(f"{path}: {error.strerror}", code=WRITE_FAILED, hint=hint)


class DropIns:
    """The drop-ins in one conf.d directory, with their rollback copies in `backup_dir`."""

    def __init__(self, conf_dir: Path, backup_dir: Path) -> None:
        self.conf_dir = conf_dir
        self.backup_dir = backup_dir
        self._prepared: dict[tuple[str, RenderedFile], Path] = {}

    def installed_bytes(self) -> dict[str, bytes]:
        """Return the bytes of the installed drop-ins, by name."""
        return {name: file.content for name, file in self.installed().items()}

    def installed(self) -> dict[str, RenderedFile]:
        """Return the installed drop-ins, by name."""
        return _read_all(self.conf_dir)

    def existing_paths(self) -> list[Path]:
        """Return the paths of the installed drop-ins and of their temporary files. An unreadable directory counts as empty."""
        try:
            return sorted(path for path in self.conf_dir.iterdir() if path.name in DROP_IN_NAMES or _TEMPORARY.fullmatch(path.name))
        except OSError:
            return []

    def backups(self) -> dict[str, RenderedFile]:
        """Return the rollback copies that exist. The caller must verify them against their hashes."""
        return _read_all(self.backup_dir)

    def prepare(self, files: Iterable[tuple[str, RenderedFile]]) -> None:
        """Stage the files under temporary names, so that `install` and `restore` need no disk space. Raise WriteFailed on failure."""
        self.clear_temporaries()
        present = self.installed()
        for number, (name, file) in enumerate(dict.fromkeys(files)):
            path, staging_path = self.conf_dir / name, self.conf_dir / f"{name}.{number}"
            try:
                atomic_file.make_directory(self.conf_dir, 0o755)
                linked = _hard_link(path, staging_path) if present.get(name) == file else None
                self._prepared[name, file] = linked or atomic_file.prepare(staging_path, file.content, file.mode)
            except OSError as error:
                raise WriteFailed(path, error) from error

    def install(self, name: str, wanted: RenderedFile, on_step: FailpointHook) -> None:
        """Install one file atomically and durably. Raise WriteFailed, with the path, on failure."""
        path = self.conf_dir / name
        try:
            atomic_file.make_directory(self.conf_dir, 0o755)
            if (prepared := self._prepared.pop((name, wanted), None)) is None:
                atomic_file.write(path, wanted.content, wanted.mode, before_rename=lambda: on_step("apply.install.temporary"))
            else:
                on_step("apply.install.temporary")
                prepared.rename(path)
                atomic_file.sync_directory(self.conf_dir)
        except OSError as error:
            raise WriteFailed(path, error) from error
        on_step("apply.install.renamed")

    def remove(self, name: str) -> None:
        """Remove one file if it exists. Raise WriteFailed on failure."""
        try:
            (self.conf_dir / name).unlink(missing_ok=True)
            if self.conf_dir.is_dir():
                atomic_file.sync_directory(self.conf_dir)
        except OSError as error:
            raise WriteFailed(self.conf_dir / name, error) from error

    def save_backups(self, files: Mapping[str, RenderedFile]) -> None:
        """Durably replace the set of rollback copies with `files`. Raise WriteFailed on failure."""
        _replace_all(self.backup_dir, files)

    def restore(self, files: Mapping[str, RenderedFile]) -> None:
        """Durably install `files` and remove the other drop-ins. Raise WriteFailed on failure."""
        present = self.installed()
        for name in dict.fromkeys((*PROTECTING_DROP_INS, *DROP_IN_NAMES)):
            if name in files and files[name] != present.get(name):
                self.install(name, files[name], lambda _: None)
        for name in reversed(DROP_IN_NAMES):  # the friendly names go last: without them, the main file would rename those maps
            if name not in files:
                self.remove(name)

    def clear_temporaries(self) -> None:
        """Remove unused staged files and the leftovers of an interrupted installation."""
        self._prepared.clear()
        with contextlib.suppress(OSError):
            for name in filter(_TEMPORARY.fullmatch, os.listdir(self.conf_dir)):  # noqa: PTH208
                with contextlib.suppress(OSError):
                    (self.conf_dir / name).unlink()


def _hard_link(path: Path, staging_path: Path) -> Path | None:
    """Create a temporary hard link to a file, which needs no disk space. Return None if the link cannot be created."""
    link = staging_path.with_name(staging_path.name + atomic_file.TEMPORARY_SUFFIX)
    try:
        link.hardlink_to(path)
    except OSError:
        return None
    return link


def _replace_all(directory: Path, files: Mapping[str, RenderedFile]) -> None:
    path = directory
    try:
        atomic_file.make_directory(directory, 0o700)
        for name in filter(files.__contains__, DROP_IN_NAMES):
            path = directory / name
            atomic_file.write(path, files[name].content, files[name].mode)
        for name in DROP_IN_NAMES:
            path = directory / name
            if name not in files:
                path.unlink(missing_ok=True)
        atomic_file.sync_directory(directory)
    except OSError as error:
        raise WriteFailed(path, error) from error


def _read_all(directory: Path) -> dict[str, RenderedFile]:
    files = {}
    for name in DROP_IN_NAMES:
        try:
            with (directory / name).open("rb") as file:
                files[name] = RenderedFile(file.read(), os.fstat(file.fileno()).st_mode & 0o777)
        except (FileNotFoundError, NotADirectoryError):
            continue
        except OSError as error:
            raise WriteFailed(directory / name, error) from error
    return files
