"""The evidence that all kinds of layer share: the host's tools, its last boot, and the services and software that its next boot has.

A service returns if the default target leads to its unit without an ordering cycle, and it has started with an admin's conditions. Its
programs and udev rules must be installed and not masked, and must not have been edited since the boot, or a unit since its start.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from fnmatch import fnmatch
from functools import cached_property
from pathlib import Path

from agent.features.audit.layers.last_starts import REBOOT_OR_ACCEPT, LastStarts
from agent.features.audit.layers.model import Layer, any_objection, fails, not_checked, returns, with_objection
from apply.cells.audit.boot import Service, Start
from apply.cells.audit.layers import DOES_NOT_RETURN, RETURNS, Kind, Verdict
from apply.host.kernel.files import list_names, read_or_empty
from apply.host.run_command import PROGRAM_SEARCH_PATH
from apply.host.udev_database import handled_at, udev_record
from apply.volumes.boot.entries import FSTAB, INITRAMFS_MOUNTS
from apply.volumes.boot.last_boot import ADMINS_PLACES, LastBoot
from apply.volumes.boot.nvme_unit import NVME_UNIT, nvme_unit_text
from apply.volumes.boot.order import StartOrder
from apply.volumes.boot.tools import Tools, host_path
from apply.volumes.boot.unit_runs import MARKS
from apply.volumes.boot.units import Units, is_nulled, path_of, unit_name
from store.shell import shell_command

TEST_BY_REBOOT = f"Check the change. Then {REBOOT_OR_ACCEPT}"
"""Undoing a change settles nothing, because the file is then newer still."""
OTHER_INIT = "Check that the host's init system starts the daemon"
_RULE_DIRECTORIES = ("etc/udev/rules.d", "usr/local/lib/udev/rules.d", "usr/lib/udev/rules.d", "lib/udev/rules.d")
"""In order of precedence."""
_MODULE_DIRECTORIES = ("etc/modprobe.d", "usr/lib/modprobe.d")
_MODULE_RULE = re.compile(r"^\s*(?:blacklist\s+(\S+)|install\s+(\S+)\s+\S*(?:true|false)\s*$)", re.MULTILINE)
_CONDITION = re.compile(r"^[ \t]*(?:ExecCondition|Condition|Assert)\w*[ \t]*=[ \t]*\S", re.MULTILINE)
_DECIDES_START = re.compile(r"^\s*(?:ExecStart|Environment|User|RootDirectory)\w*\s*=", re.MULTILINE)


class NextBoot:
    """One reading of the host below `root`. All methods block."""

    def __init__(self, root: Path, tools: Tools, last: LastBoot, units: Units, unread_tables: Mapping[str, str] | None = None) -> None:
        self.root = root
        self.tools = tools
        self.last = last
        self.units = units
        self.unread_tables = unread_tables or {}
        """The reason why `units` lacks the units of fstab or crypttab, by that file."""
        self.starts = LastStarts(last, units)
        self._order = StartOrder(units)
        self._services: dict[tuple[str, ...], Layer] = {}
        self._software: dict[str, Layer] = {}

    def service(self, unit: str, *activators: str, code: str = "", state: Service | None = None, may_fail_in_part: bool = False) -> Layer:
        """Return the layer of a service that must start at boot, by itself or through one of the `activators`.

        With `may_fail_in_part`, the caller judges what a failed start of the service has not brought up.
        """
        key = (unit, *activators)
        if key not in self._services:
            verdict = self._service_verdict(state or self.units.service(unit, *activators), activators, code)
            if verdict.result == RETURNS or self.units.starts(unit) or any(map(self.units.starts, activators)):
                verdict = with_objection(verdict, self.starts.doubt(unit, code, may_fail_in_part=may_fail_in_part))
            self._services[key] = Layer(Kind.SERVICE, unit, verdict)
        return self._services[key]

    def _service_verdict(self, service: Service, activators: Sequence[str], code: str) -> Verdict:
        if service.start is Start.UNKNOWN and not self.last.has_systemd:
            return not_checked("other-init", "the host has no such unit, and does not boot with systemd", OTHER_INIT, code)
        if service.start is Start.UNKNOWN:
            return fails("not-installed", "the unit is not installed", "Install its package again", code)
        if service.stays_stopped:
            problem, cure = describe_stop(service)
            return fails(service.start.value, f"the unit {problem}", cure, code)
        if service.start is Start.ENABLED and not any(map(self.units.starts, (service.unit, *activators))):
            obstacle = self.unit_obstacle(service.unit, code)
            if obstacle and obstacle.result == DOES_NOT_RETURN:
                return obstacle
            cure = "Enable it for a target that the boot reaches, such as multi-user.target, and unmask the targets before it"
            return fails("not-reached", "the unit is enabled, but the default target does not lead to it", cure, code)
        return self.unit_obstacle(service.unit, code) or returns("the boot starts the unit, and its programs are installed", code)

    def unit_obstacle(self, unit: str, code: str = "") -> Verdict | None:
        """Return the verdict on a unit that may fail although the boot starts it, or None if it has everything that it needs."""
        return any_objection(*self._unit_objections(unit, code))

    def _unit_objections(self, unit: str, code: str) -> Iterator[Verdict | None]:
        blocker = self.units.blocker(unit)
        if blocker and (self.last.has_systemd or self.units.is_masked(blocker)):
            cure = f"Install {blocker} or run `{shell_command('systemctl', 'unmask', '--', blocker)}`, or remove the dependency"
            yield fails("requirement-missing", f"{unit} requires {blocker}, which is masked or does not exist", cure, code)
        if self._order.waits_for(unit, unit):
            settle = "Run `systemd-analyze verify default.target`, and remove one dependency of the cycle"
            yield not_checked(
                "ordering-cycle",
                f"{unit} is part of an ordering cycle, which systemd breaks by not starting one of its units",
                settle,
                code,
            )
        for file in self.units.files(unit):
            is_as_shipped = unit == NVME_UNIT and read_or_empty(file).strip() == nvme_unit_text().strip()
            if not is_as_shipped and not self._runs_with(unit, file):
                yield self._file_doubt(unit, file, code)
        yield from self._program_obstacles(self.units.programs(unit), code, unit)

    def has_mounted_as_written(self, unit: str) -> bool:
        """Return whether systemd has mounted an entry since the last change of its files."""
        files = self.starts.files(unit)
        if path_of(unit) in INITRAMFS_MOUNTS:
            return self._runs_with("systemd-remount-fs.service", self.root / FSTAB.lstrip("/"), needs_reload=False)
        if self.starts.has_succeeded(unit) and not self.last.changed(files):
            return True
        return bool(files) and all(self._runs_with(unit, self.root / file.lstrip("/")) for file in files)

    def _file_doubt(self, unit: str, file: Path, code: str) -> Verdict | None:
        """Return the verdict on a unit's file with which systemd is not known to have started the unit."""
        name = host_path(self.root, file)
        text = read_or_empty(file) if name.startswith(ADMINS_PLACES) else ""
        # systemd skips a unit silently if a condition fails, so a boot with the same file proves nothing.
        if self.last.has_systemd and _CONDITION.search(text):
            status = shell_command("systemctl", "status", "--", unit)
            settle = f"Check that the condition holds at boot. `{status}` shows its last result. Then {REBOOT_OR_ACCEPT}"
            return not_checked(
                "condition", f"{name} has a condition, and systemd is not known to have started the unit with it", settle, code
            )
        shortens_start = unit.endswith(".service") and "Timeout" in text and self.starts.short_timeout(unit)
        if self._is_untested(file) and (not name.startswith("/etc/") or _DECIDES_START.search(text) or shortens_start):
            return not_checked("edited", f"{name} was edited after the last boot", TEST_BY_REBOOT, code)
        return None

    def unawaited(self, unit: str, layers: Iterable[Layer]) -> str:
        """Return a unit that sets up storage on a network at or below these layers, and that `unit` does not wait for, if any."""
        needed = (layer.unit for layer in self._set_up_by_units(unit, layers))
        return next((earlier for earlier in needed if not self._order.waits_for(unit, earlier)), "")

    def unfinished(self, unit: str, layers: Iterable[Layer]) -> str:
        """Return a unit that may still be setting up such storage when `unit` starts, even if that starts after it."""
        return next((layer.unit for layer in self._set_up_by_units(unit, layers) if layer.ends_early), "")

    def _set_up_by_units(self, unit: str, layers: Iterable[Layer]) -> Iterator[Layer]:
        """Yield the topmost layers on a network that have a unit, except below the devices for which `unit` waits."""
        for layer in layers:
            if not layer.is_on_network or (layer.kind is Kind.NAME and self.waits_for_device(unit, layer.name)):
                continue
            yield from [layer] if layer.unit else self._set_up_by_units(unit, layer.below)

    def waits_for(self, unit: str, earlier: str) -> bool:
        """Return whether a unit starts after another one, directly or not."""
        return self._order.waits_for(unit, earlier)

    def waits_for_device(self, unit: str, path: str) -> bool:
        """Return whether a unit starts only when a name in /dev exists."""
        device = unit_name(path, "device")
        return self.units.starts(device) and self._order.waits_for(unit, device)

    def software(
        self, name: str, *, programs: Sequence[str] = (), rules: Sequence[str] = (), modules: Sequence[str] = (), files: Sequence[str] = ()
    ) -> list[Layer]:
        """Return the layer of a package, or none on a host without udev, whose devices are set up in other ways.

        `rules` are patterns for the names of udev's files, with `|` between alternatives.
        """
        if not self.has_udev:
            return []
        if name not in self._software:
            absent = [file for file in files if not (self.root / file.lstrip("/")).exists()]
            obstacle = any_objection(
                *(fails("file-missing", f"its file {file} does not exist", "Restore that file") for file in absent),
                *self._program_obstacles(programs, ""),
                *self._rule_obstacles(rules),
                self.module_obstacle(modules),
            )
            parts = [noun for noun, items in (("programs", programs), ("udev rules", rules)) if items]
            self._software[name] = Layer(Kind.SOFTWARE, name, obstacle or returns(f"its {' and '.join(parts) or 'files'} are installed"))
        return [self._software[name]]

    def appeared_at(self, number: str) -> float | None:
        """Return the uptime at which udev first saw the block device with this number, if that is known."""
        return handled_at(udev_record(number, self.root))

    def came_up(self, number: str, files: Iterable[str]) -> bool:
        """Return whether a block device appeared during the last boot, and the files that decide that have not changed since."""
        return self.last.includes(self.appeared_at(number)) and not self.last.changed(files)

    def program(self, name: str) -> Path | None:
        """Return the file of an installed program, given its name or its absolute path."""
        places = [name] if name.startswith("/") else [f"{directory}/{name}" for directory in PROGRAM_SEARCH_PATH.split(":")]
        return next((file for place in places if (file := self.root / place.lstrip("/")).is_file()), None)

    def _program_obstacles(self, names: Iterable[str], code: str, unit: str = "") -> Iterator[Verdict]:
        for name in names:
            file = self.program(name)
            if file is None or (self.last.has_systemd and not file.stat().st_mode & 0o111):
                yield fails("program-missing", f"the program {name} is not installed, or not executable", "Install its package again", code)
            elif self._is_untested(file) and not (unit and self._runs_with(unit, file, needs_reload=False)):
                yield not_checked("edited", f"{host_path(self.root, file)} was edited after the last boot", TEST_BY_REBOOT, code)

    @cached_property
    def has_udev(self) -> bool:
        """Whether udev manages the host's devices. Without it, as in a container, the programs create their device nodes."""
        return self.last.has_systemd and (self.root / "run/udev/data").is_dir()

    def rule_files(self, pattern: str) -> list[Path]:
        """Return the files of udev's rules that are in effect and have such a name."""
        names = [name for name in sorted(self._rules) if any(fnmatch(name, f"{part}.rules") for part in pattern.split("|"))]
        return [self._rules[name] for name in names]

    def _rule_obstacles(self, patterns: Sequence[str]) -> Iterator[Verdict]:
        for pattern in patterns:
            files = self.rule_files(pattern)
            if not files:
                yield fails("rule-missing", f"udev has no file {pattern.partition('|')[0]}.rules", "Install the package again")
            for file in files:
                if not file.exists() or is_nulled(file):
                    yield fails(
                        "rule-missing",
                        f"{host_path(self.root, file)} is empty or masked",
                        "Remove a file in /etc, or install the package again",
                    )
                elif self._is_untested(file):
                    yield not_checked("edited", f"{host_path(self.root, file)} was edited after the last boot", TEST_BY_REBOOT)

    def module_obstacle(self, modules: Sequence[str]) -> Verdict | None:
        """Return the verdict on kernel modules of which the boot may not load one, or None."""
        for module in modules:
            if file := self._blocked_modules.get(module):
                return not_checked(
                    "module-blocked", f"{file} keeps the kernel module {module} from loading automatically", "Remove that line"
                )
        return None

    @cached_property
    def _rules(self) -> dict[str, Path]:
        return {name: file for directory in reversed(_RULE_DIRECTORIES) for name, file in self._entries(directory)}

    @cached_property
    def _blocked_modules(self) -> dict[str, str]:
        blocked = {}
        for name, file in (entry for directory in _MODULE_DIRECTORIES for entry in self._entries(directory)):
            for listed, replaced in _MODULE_RULE.findall(read_or_empty(file)) if name.endswith(".conf") else ():
                blocked[(listed or replaced).replace("-", "_")] = host_path(self.root, file)
        return blocked

    def _entries(self, directory: str) -> Iterator[tuple[str, Path]]:
        return ((name, self.root / directory / name) for name in list_names(self.root / directory))

    def _runs_with(self, unit: str, file: Path, *, needs_reload: bool = True) -> bool:
        """Return whether a unit is active, and systemd had loaded the present version of a file when it started the unit.

        A start uses the old unit until systemd is reloaded. Only the last reload is known, so one after the start leaves no evidence.
        """
        try:
            changed = max(file.stat().st_ctime, file.lstat().st_ctime)  # it can be a new link to an old file
            started = self._started_at(unit)
            if not needs_reload or changed < self.last.loaded:
                return changed < started
            return changed < (self.root / "run/systemd/generator").lstat().st_mtime <= started
        except OSError:
            return False

    def _started_at(self, unit: str) -> float:
        """Return the wall-clock time at which systemd started an active unit, or 0. Raises OSError if it has run no program for it."""
        marked = (self.root / MARKS / f"invocation:{unit}").lstat().st_mtime
        run = self.last.runs.get(unit)
        if run is None or not unit.endswith(".mount"):
            return marked
        # A mount by hand gets the mark too, when systemd fails to unmount or remount it.
        return min(marked, self.last.started + run.tried) if run.tried else 0

    def _is_untested(self, file: Path) -> bool:
        """Return whether neither a package nor the last boot vouches for a file."""
        return self.last.has_systemd and self.last.was_edited(file)


def describe_stop(service: Service) -> tuple[str, str]:
    """Return why a service stays stopped, as the rest of a sentence about it, and the cure."""
    enable = shell_command("systemctl", "enable", "--", service.unit)
    match service.start:
        case Start.MASKED:
            return "is masked", f"Run `{shell_command('systemctl', 'unmask', '--', service.unit)}` and `{enable}`"
        case Start.NEEDS_FILE:
            return f"does not start without {service.obstacle}", "Restore that file"
        case Start.KERNEL_OPTION:
            return f"is turned off by the kernel option {service.obstacle}", "Remove the option in the boot loader"
        case _:
            return "is disabled", f"Run `{enable}`"
