"""The simulator's files in a directory that an agent may read at any time, and to which others may add files."""

import json
import logging
import os
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

RECORDS = "run/simulated"
"""The directory with the list of the entries that each writer has written. It lets a restarted simulator continue."""
_PERMANENT = ("", "sys/block")

Entries = dict[str, str | Path]
"""The content of a tree by relative path: the text of a file, or the target of a symbolic link."""

log = logging.getLogger(__name__)


class TreeWriter:
    """The writer of one part of a tree. It touches an entry only when its own value for that entry changes.

    A file that another program has overwritten therefore stays until then. An entry that the other program created first is replaced at
    that time too, but is never removed.
    """

    def __init__(self, root: Path, part: str) -> None:
        self.root = root.absolute()
        self._record = f"{RECORDS}/{part}.json"
        self._foreign: set[str] = set()
        self.entries: Entries = {}
        """The entries of the last call, or those that an earlier simulator has left."""
        with suppress(OSError, ValueError):
            record = json.loads((self.root / self._record).read_bytes())
            self.entries = {name: Path(content[0]) if isinstance(content, list) else content for name, content in record.items()}

    def write(self, entries: Entries) -> None:
        """Make this part contain exactly these entries, which are added in their order. A failure is logged."""
        if entries == self.entries:
            return
        before, self.entries, errors = self.entries, dict(entries), []
        for name in reversed([name for name in before if name not in entries]):
            if name in self._foreign:
                self._foreign.remove(name)
            else:
                self._remove(name)
        for name, content in entries.items():
            if (old := before.get(name)) is content or old == content:
                continue
            try:
                self._put(name, content, is_new=old is None)
            except OSError as error:
                errors.append(error)
                del self.entries[name]  # the next call tries again
        try:
            self._save_record()
        except OSError as error:
            errors.append(error)
        if errors:
            log.error("cannot write %d files of the simulated host: %s", len(errors), errors[0])

    def renew(self, name: str) -> None:
        """Make the next `write` replace an entry, even if its content is the same."""
        self.entries[name] = "\0"

    def _put(self, name: str, content: str | Path, *, is_new: bool) -> None:
        if not is_new:
            self._replace(name, content)
            self._foreign.discard(name)
        elif name.startswith("sys/devices/"):
            # A new device is not visible before a later link leads to it. Creating its files in place halves the system calls.
            try:
                _create(f"{self.root}/{name}", content)
            except FileExistsError:
                self._foreign.add(name)
        elif os.path.lexists(f"{self.root}/{name}"):
            self._foreign.add(name)
        else:
            self._replace(name, content)

    def _replace(self, name: str, content: str | Path) -> None:
        """Write an entry atomically."""
        file, temporary = self.root / name, self.root / RECORDS / "new"
        temporary.unlink(missing_ok=True)
        _create(str(temporary), content)
        try:
            temporary.replace(file)
        except FileNotFoundError:
            file.parent.mkdir(parents=True, exist_ok=True)
            temporary.replace(file)

    def _remove(self, name: str) -> None:
        with suppress(OSError):  # stop at the first directory that is not empty
            (self.root / name).unlink(missing_ok=True)
            while (name := name.rpartition("/")[0]) not in _PERMANENT:
                (self.root / name).rmdir()

    def _save_record(self) -> None:
        own = {name: content if isinstance(content, str) else [str(content)] for name, content in self.entries.items()}
        for name in self._foreign:
            own.pop(name, None)
        self._replace(self._record, json.dumps(own))


def _create(file: str, content: str | Path) -> None:
    """Create a file or a link, and its directory. Raises FileExistsError if the name is taken."""
    try:
        _create_in_directory(file, content)
    except FileNotFoundError:
        Path(file).parent.mkdir(parents=True, exist_ok=True)
        _create_in_directory(file, content)


def _create_in_directory(file: str, content: str | Path) -> None:
    if isinstance(content, Path):
        os.symlink(content, file)  # noqa: PTH211
        return
    with open(file, "xb", buffering=0) as stream:  # noqa: PTH123 (building a Path costs as much as the system call)
        stream.write(content.encode("utf-8", "surrogateescape"))


def attributes(directory: str, values: Mapping[str, object]) -> Entries:
    """Return the attribute files of a directory. A value of None means that the attribute cannot be read."""
    return {f"{directory}/{name}": f"{value}\n" for name, value in values.items() if value is not None}


def class_device(parent: str, kind: str, name: str, values: Mapping[str, object]) -> Entries:
    """Return the entries of a device of a sysfs class below `parent`, a directory such as `sys/devices/platform/host3`."""
    directory = f"{parent}/{kind}/{name}"
    links = {
        f"{directory}/device": Path("../../..", parent.rpartition("/")[2]),
        f"sys/class/{kind}/{name}": Path("../..", directory.removeprefix("sys/")),
    }
    return attributes(directory, values) | links
