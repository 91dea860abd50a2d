"""The units that systemd would start at the next boot, read from its unit directories (systemd.unit(5)).

Units in /run are ignored, because they do not survive a reboot.
"""

import os
import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from functools import cached_property
from pathlib import Path, PurePosixPath
from typing import NamedTuple

from apply.cells.audit.boot import Service, Start
from apply.host.kernel.files import read_or_empty
from apply.host.unit_escapes import escape, unescape
from apply.volumes.boot.systemd_syntax import unit_settings

_DIRECTORIES = ("etc/systemd/system", "usr/local/lib/systemd/system", "usr/lib/systemd/system", "lib/systemd/system")
"""In order of precedence."""
_USUAL_TARGETS = ("sysinit", "sockets", "multi-user")
"""The targets that are tried first, which saves listing all units on a sound host."""
_STRONG = ("Unit.Requires", "Unit.BindsTo", "Unit.Requisite")
_WITHOUT_FILE = (".device", ".slice", ".scope", ".mount")
"""The kinds of unit that can be active without a file."""
_EARLY_TARGETS = ("local-fs.target", "swap.target", "cryptsetup.target")


class GeneratedUnits(NamedTuple):
    """The output of systemd's generators: the text of each unit, and the units that each unit pulls in through links."""

    texts: Mapping[str, str] = {}
    wants: Mapping[str, Collection[str]] = {}


class Units:
    """One scan of the units below `root`. All calls block."""

    def __init__(self, root: Path, generated: GeneratedUnits | None = None) -> None:
        self._root = root
        self._generated = generated or GeneratedUnits()
        self._settings: dict[str, dict[str, list[str]]] = {}
        self._own_names: dict[str, str] = {}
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
        for required in self.values(unit, "Unit.ConditionPathExists"):
            is_plain_path = required.startswith("/") and "%" not in required
            if is_plain_path and _is_absent(self._root / required.lstrip("/")):
                return Service(unit, Start.NEEDS_FILE, required)
        return Service(unit, Start.ENABLED)

    def is_masked(self, unit: str) -> bool:
        """Return whether the unit's file is empty, or a link to /dev/null."""
        file = self._file(unit)
        return file is not None and is_nulled(file)

    def exists(self, unit: str) -> bool:
        """Return whether the unit has a file, or is generated."""
        return unit in self._generated.texts or self._file(unit) is not None

    def is_generated(self, unit: str) -> bool:
        """Return whether a generator's version of the unit is in effect."""
        return unit in self._generated.texts and self._file(unit) is None

    def own_name(self, unit: str) -> str:
        """Return the name of the unit that an alias stands for. Any other name is unchanged."""
        if unit not in self._own_names:
            file = self._file(unit)
            target = file.resolve() if file is not None and "@" not in unit and file.is_symlink() else None
            self._own_names[unit] = target.name if target is not None and target.suffix == Path(unit).suffix else unit
        return self._own_names[unit]

    def generated_parents(self, unit: str) -> list[str]:
        """Return the units to which a generator has linked this one."""
        return sorted(parent for parent, wanted in self._generated.wants.items() if unit in wanted)

    def files(self, unit: str) -> list[Path]:
        """Return the unit's file, unless it is generated, and then its drop-ins in the order in which they apply."""
        file, drop_ins = self._file(unit), dict[str, Path]()
        for entry in self._entries(f"{unit}.d", f"{_template(unit)}.d"):
            if entry.suffix == ".conf" and entry.exists():
                drop_ins.setdefault(entry.name, entry)
        return [*([file] if file else []), *(drop_ins[name] for name in sorted(drop_ins) if drop_ins[name].is_file())]

    def values(self, unit: str, setting: str) -> list[str]:
        """Return all values of a setting such as `Service.ExecStart`."""
        if unit not in self._settings:
            generated = [self._generated.texts[unit]] if self.is_generated(unit) else []
            self._settings[unit] = unit_settings([*generated, *map(read_or_empty, self.files(unit))])
        return self._settings[unit].get(setting, [])

    def value(self, unit: str, setting: str) -> str:
        """Return the last value of a setting, or an empty string."""
        return next(reversed(self.values(unit, setting)), "").replace("%%", "%")

    def programs(self, unit: str) -> list[str]:
        """Return the programs without which a service does not start."""
        commands = (*self.values(unit, "Service.ExecStartPre"), *self.values(unit, "Service.ExecStart"))
        words = (command.split()[0].lstrip("@:+!") for command in commands)
        return [word for word in words if not word.startswith("-") and "%" not in word]

    def starts(self, unit: str) -> bool:
        """Return whether the default target leads to a unit. An automount counts for its mount."""
        return unit in self.started

    def blocker(self, unit: str) -> str:
        """Return a masked or missing unit that this one requires, directly or not, or an empty string."""
        for name in self.required_by(unit):
            if self.is_masked(name) or not (self.exists(name) or name.endswith(_WITHOUT_FILE)):
                return name
        return ""

    def required_by(self, unit: str) -> Iterator[str]:
        """Yield the units without which this one does not start, directly or not. A mount also requires the mounts above it."""
        seen, pending = {unit}, [unit]
        while pending:
            current = pending.pop()
            paths = {*self.words(current, "Unit.RequiresMountsFor"), self.value(current, "Mount.Where")}
            mounts = {name for name in mounts_for(paths) if self.exists(name) and not self.is_masked(name)}
            names = sorted((self.words(current, *_STRONG) | mounts) - seen)
            yield from names
            seen.update(names)
            pending += names

    @cached_property
    def started(self) -> frozenset[str]:
        """The units to which the default target leads. A host without that target is taken to reach all targets."""
        default = self._file("default.target")
        pending = ["default.target", default.resolve().name] if default else [*self._enabled, *_EARLY_TARGETS]
        seen, started = set(pending), set()
        while pending:
            unit = pending.pop()
            is_absent = default is not None and not self.exists(unit) and not unit.endswith(".device")
            if is_absent or self.is_masked(unit) or (unit.endswith(".target") and self.blocker(unit)):
                continue
            started |= {unit, self.own_name(unit)}
            wanted = set(self._wanted_by(unit)) - seen
            seen |= wanted
            pending += wanted
        return frozenset(started)

    def _wanted_by(self, unit: str) -> Iterator[str]:
        yield from self.words(unit, "Unit.Wants", "Unit.Requires", "Unit.BindsTo", "Unit.Upholds")
        yield from self._generated.wants.get(unit, ())
        yield from (link.name for link in self._entries(f"{unit}.wants", f"{unit}.requires") if not link.is_char_device())
        stem, _, kind = unit.rpartition(".")
        paths = self.words(unit, "Unit.RequiresMountsFor", "Unit.WantsMountsFor")
        if kind == "automount":
            yield f"{stem}.mount"
        elif kind in ("mount", "swap"):
            source = self.value(unit, f"{kind.title()}.What")
            yield from [unit_name(source, "device")] if source.startswith("/dev/") else []
            paths |= {source, self.value(unit, "Mount.Where")}
        yield from mounts_for(paths)

    def words(self, unit: str, *settings: str) -> set[str]:
        """Return the words of these settings, without those that have a specifier."""
        return {word for setting in settings for value in self.values(unit, setting) for word in value.split() if "%" not in word}

    def _file(self, unit: str) -> Path | None:
        # Only the admin's directory takes precedence over the generators.
        directories = self._directories[:1] if unit in self._generated.texts else self._directories
        names = [unit] if unit in self._generated.texts else dict.fromkeys((unit, _template(unit)))
        paths = (f"{directory}/{name}" for name in names for directory in directories)
        return next(map(Path, filter(os.path.exists, paths)), None)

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
            wanted = self.words(unit, "Unit.Wants", "Unit.Requires", "Unit.BindsTo")
            wanted.update(link.name for link in self._entries(f"{unit}.wants", f"{unit}.requires"))
            pending += wanted - units
            units |= wanted
        return units


def is_nulled(file: Path) -> bool:
    """Return whether an existing file is empty or a link to /dev/null, which turns off a unit, a generator or udev's rules."""
    return not file.stat().st_size


def unit_name(path: str, kind: str) -> str:
    """Return the name of the unit of a mount point, a swap area or a device (systemd-escape(1))."""
    parts = os.fsencode("/".join(filter(None, path.split("/"))))
    return f"{escape(parts).replace('/', '-') or '-'}.{kind}"


def path_of(unit: str) -> str:
    """Return the mount point or the device that a unit is named after. This is the inverse of `unit_name`."""
    name = unit.rpartition(".")[0].replace("-", "/").strip("/")
    return f"/{unescape(name)}"


def mounts_for(paths: Iterable[str]) -> Iterator[str]:
    """Yield the names of all mount units that may be needed to reach these paths."""
    for path in (PurePosixPath(path) for path in paths if path.startswith("/")):
        yield from (unit_name(str(place), "mount") for place in (path, *path.parents))


def _template(unit: str) -> str:
    return re.sub(r"@.*\.", "@.", unit)


def _is_absent(file: Path) -> bool:
    try:
        return not file.exists()
    except PermissionError:
        return False
