"""The configuration files of ours in multipath's conf.d: installed whole or not at all, and never over somebody else's.

multipathd reads every name that ends in `.conf`, hidden ones too, so the temporary name ends in `.tmp`. A file is ours only if it carries
our marker and its bytes are what we last wrote; one that was edited since belongs to the editor. Copies of the last verified ones are
kept in the state directory, for going back.
"""

import contextlib
import errno
import os
import re
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path

from apply.files.render import NAMES, RenderedFile
from store import atomic_file
from store.codes.host import WRITE_FAILED
from store.errors import UnavailableError

_HINTS = {
    errno.EROFS: "the file system is mounted read-only",
    errno.ENOSPC: "the disk is full",
    errno.EACCES: "the agent has to run as root",
}
_TEMPORARY = re.compile(rf"(?:{'|'.join(map(re.escape, NAMES))})(?:\.[0-9])?{re.escape(atomic_file.TEMPORARY_SUFFIX)}")

Reach = Callable[[str], None]


class WriteFailed(UnavailableError):
    """A file of the configuration cannot be read, written or removed."""

    def __init__(self, path: Path, error: OSError) -> None:
        hint = _HINTS.get(error.errno or 0, "check the directory and the disk")
        super().__init__(f"{path}: {error.strerror}", code=WRITE_FAILED, hint=hint)


class DropIns:
    """The files in one conf.d directory, with their kept copies in `kept_dir`."""

    def __init__(self, conf_dir: Path, kept_dir: Path) -> None:
        self.conf_dir = conf_dir
        self.kept_dir = kept_dir
        self._prepared: dict[tuple[str, RenderedFile], Path] = {}

    def current(self) -> dict[str, bytes]:
        """Name and bytes of those that are there."""
        return {name: file.content for name, file in self.present().items()}

    def present(self) -> dict[str, RenderedFile]:
        """Those that are there."""
        return _read_all(self.conf_dir)

    def kept(self) -> dict[str, RenderedFile]:
        """The copies for going back, as far as they can be found: whether they are the right ones is for their hashes to say."""
        return _read_all(self.kept_dir)

    def prepare(self, files: Iterable[tuple[str, RenderedFile]]) -> None:
        """Have these wait under temporary names, so that `install` and `restore` need no room for them. Raises WriteFailed."""
        self.clear_temporaries()
        present = self.present()
        for number, (name, file) in enumerate(dict.fromkeys(files)):
            path, beside = self.conf_dir / name, self.conf_dir / f"{name}.{number}"
            try:
                atomic_file.make_directory(self.conf_dir, 0o755)
                linked = _linked(path, beside) if present.get(name) == file else None
                self._prepared[name, file] = linked or atomic_file.prepare(beside, file.content, file.mode)
            except OSError as error:
                raise WriteFailed(path, error) from error

    def install(self, name: str, wanted: RenderedFile, reach: Reach) -> None:
        """Put one file in place atomically; durable before return. Raises WriteFailed naming the path."""
        path = self.conf_dir / name
        try:
            atomic_file.make_directory(self.conf_dir, 0o755)
            if (prepared := self._prepared.pop((name, wanted), None)) is None:
                atomic_file.write(path, wanted.content, wanted.mode, before_rename=lambda: reach("apply.install.temporary"))
            else:
                reach("apply.install.temporary")
                prepared.rename(path)
                atomic_file.sync_directory(self.conf_dir)
        except OSError as error:
            raise WriteFailed(path, error) from error
        reach("apply.install.renamed")

    def remove(self, name: str) -> None:
        """Remove one file; an absent one is fine. Raises WriteFailed."""
        try:
            (self.conf_dir / name).unlink(missing_ok=True)
            if self.conf_dir.is_dir():
                atomic_file.sync_directory(self.conf_dir)
        except OSError as error:
            raise WriteFailed(self.conf_dir / name, error) from error

    def keep(self, files: Mapping[str, RenderedFile]) -> None:
        """Make `files` the copies for going back, and only them; durable before return. Raises WriteFailed."""
        _replace_all(self.kept_dir, files)

    def restore(self, files: Mapping[str, RenderedFile]) -> None:
        """Put `files` in place, and only them; durable before return. Raises WriteFailed."""
        present = self.present()
        for name in NAMES:
            if name in files and files[name] != present.get(name):
                self.install(name, files[name], lambda _: None)
        for name in reversed(NAMES):  # the names of others last: the main file would take them away
            if name not in files:
                self.remove(name)

    def clear_temporaries(self) -> None:
        """Remove what was prepared and not needed, and what an interrupted installation left."""
        self._prepared.clear()
        with contextlib.suppress(OSError):
            for name in filter(_TEMPORARY.fullmatch, os.listdir(self.conf_dir)):  # noqa: PTH208
                with contextlib.suppress(OSError):
                    (self.conf_dir / name).unlink()


def _linked(path: Path, beside: Path) -> Path | None:
    """A second, temporary name of a file, which takes no room; None if the file system has none to give."""
    link = beside.with_name(beside.name + atomic_file.TEMPORARY_SUFFIX)
    try:
        link.hardlink_to(path)
    except OSError:
        return None
    return link


def _replace_all(directory: Path, files: Mapping[str, RenderedFile]) -> None:
    path = directory
    try:
        atomic_file.make_directory(directory, 0o700)
        for name in filter(files.__contains__, NAMES):
            path = directory / name
            atomic_file.write(path, files[name].content, files[name].mode)
        for name in NAMES:
            path = directory / name
            if name not in files:
                path.unlink(missing_ok=True)
        atomic_file.sync_directory(directory)
    except OSError as error:
        raise WriteFailed(path, error) from error


def _read_all(directory: Path) -> dict[str, RenderedFile]:
    files = {}
    for name in NAMES:
        try:
            with (directory / name).open("rb") as file:
                files[name] = RenderedFile(file.read(), os.fstat(file.fileno()).st_mode & 0o777)
        except (FileNotFoundError, NotADirectoryError):
            continue
        except OSError as error:
            raise WriteFailed(directory / name, error) from error
    return files
