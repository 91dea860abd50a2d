"""The services that systemd would start at the next boot, read from its unit directories (systemd.unit(5)).

Units in /run are ignored, because they do not survive a reboot.
"""

import os
import re
from functools import cached_property
from pathlib import Path

from apply.cells.audit.boot import Service, Start
from apply.host.kernel.files import read_or_empty

_DIRECTORIES = ("etc/systemd/system", "usr/local/lib/systemd/system", "usr/lib/systemd/system", "lib/systemd/system")
"""In order of precedence."""
_USUAL_TARGETS = ("sysinit", "sockets", "multi-user")
"""The targets that are tried first, which saves listing all units on a sound host."""
_DEPENDENCIES = re.compile(r"^(?:Wants|Requires|BindsTo) *=(.*)", re.MULTILINE)
_REQUIRED_FILE = re.compile(r"^ConditionPathExists *= *(/.*)", re.MULTILINE)


class Units:
    """One scan of the units below `root`. All calls block."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._directories = list(dict.fromkeys((root / directory).resolve() for directory in _DIRECTORIES))

    def service(self, unit: str, *activators: str) -> Service:
        """Return whether a service starts at boot, either itself or through one of the `activators`, such as its socket."""
        file = self._file(unit)
        if file is None:
            return Service(unit, Start.UNKNOWN)
        if self.is_masked(unit):
            return Service(unit, Start.MASKED)
        starters = {name for name in (unit, *activators) if not self.is_masked(name)}
        usual_links = (f"{self._directories[0]}/{target}.target.wants/{name}" for target in _USUAL_TARGETS for name in starters)
        if not any(map(os.path.lexists, usual_links)) and starters.isdisjoint(self._enabled) and starters.isdisjoint(self._pulled_in):
            return Service(unit, Start.DISABLED)
        for required in _REQUIRED_FILE.findall(read_or_empty(file)):
            if _is_absent(self._root / required.lstrip("/")):
                return Service(unit, Start.NEEDS_FILE, required)
        return Service(unit, Start.ENABLED)

    def is_masked(self, unit: str) -> bool:
        """Return whether the unit's file is a link to /dev/null."""
        file = self._file(unit)
        return file is not None and file.is_char_device()

    def _file(self, unit: str) -> Path | None:
        return next((directory / unit for directory in self._directories if (directory / unit).exists()), None)

    def _entries(self, *names: str) -> list[Path]:
        """Return the contents of all subdirectories with these names."""
        return [entry for name in names for directory in self._subdirectories.get(name, ()) for entry in directory.glob("*")]

    @cached_property
    def _subdirectories(self) -> dict[str, list[Path]]:
        by_name: dict[str, list[Path]] = {}
        for directory in self._directories:
            for entry in directory.glob("*"):
                if entry.suffix in (".wants", ".requires", ".d"):
                    by_name.setdefault(entry.name, []).append(entry)
        return by_name

    @cached_property
    def _enabled(self) -> set[str]:
        names = [name for name in self._subdirectories if name.endswith((".target.wants", ".target.requires"))]
        return {link.name for link in self._entries(*names)}

    @cached_property
    def _pulled_in(self) -> set[str]:
        """The enabled units and everything that they depend on."""
        units, pending = set(self._enabled), list(self._enabled)
        while pending:
            unit = pending.pop()
            file = self._file(unit)
            if file is None or file.is_char_device():
                continue
            text = "\n".join(map(read_or_empty, (file, *(entry for entry in self._entries(f"{unit}.d") if entry.suffix == ".conf"))))
            wanted = set(" ".join(_DEPENDENCIES.findall(text)).split())
            wanted.update(link.name for link in self._entries(f"{unit}.wants", f"{unit}.requires"))
            pending += wanted - units
            units |= wanted
        return units


def _is_absent(file: Path) -> bool:
    try:
        return not file.exists()
    except PermissionError:
        return False
