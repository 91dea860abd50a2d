"""The state of the running systemd, as far as the rename of a device depends on it."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from apply.host.run_command import ProgramRunner
from apply.volumes.boot.tools import run_tool
from apply.volumes.boot.units import path_of, unit_name
from store.codes.host import PROGRAM_FAILED
from store.errors import UnavailableError

_BOOTING = frozenset({"initializing", "starting"})
_STATES = _BOOTING | {"running", "degraded", "maintenance", "stopping"}
_STOPPING_DEPENDENCIES = ("BoundBy", "PropagatesStopTo")
"""The dependencies through which the loss of a device stops a unit. `Requires` does not (systemd.unit(5))."""
_PROPERTIES = ",".join(("Id", "ActiveState", "What", *_STOPPING_DEPENDENCIES))
_UNITS_PER_CALL = 100
_MAX_UNIT_NAME = 255
"""systemctl rejects a longer name, and no unit file can refer to one."""
_PREPARATIONS = ("systemd-fsck@", "systemd-makefs@", "systemd-mkswap@", "lvm2-pvscan@")
"""Services that stay bound to a device after their work, and after its entry has been changed."""


class SystemdState(NamedTuple):
    """One reading. The defaults describe a host without systemd."""

    is_booting: bool = False
    is_stopping: bool = False
    has_mount_jobs: bool = False
    """Whether the boot has yet to start a mount, an automount or an encrypted volume."""
    mount_sources: Mapping[str, str] = {}
    """The source of each armed automount, by its mount point."""
    bindings: Mapping[str, str] = {}
    """A unit that stops with a device, by the device's path. Mounts and swap are left out, because the kernel knows them better."""


async def read_systemd(programs: ProgramRunner, devices: Iterable[str], automounts: Iterable[str]) -> SystemdState:
    """Ask systemd about these paths in /dev and these mount points. Raises UnavailableError.

    Only their units are read, because `systemctl show` takes seconds for all units of a busy host.
    """
    units = [unit_name(path, "device") for path in devices]
    units += [unit_name(where, "mount") for where in automounts]
    mount_sources = {}
    bindings = {}
    for values in await _show(programs, units):
        path = path_of(values["Id"])
        if values["Id"].endswith(".mount"):
            mount_sources[path] = values.get("What", "")
        elif unit := min(_bound_units(values), default=""):
            bindings[path] = unit
    state = (await run_tool(programs, "systemctl", "is-system-running")).stdout.strip()
    if state not in _STATES:
        raise UnavailableError("systemctl does not show the state of the system", code=PROGRAM_FAILED)
    is_booting = state in _BOOTING
    jobs = await _ask(programs, "list-jobs", "--no-legend", "--full") if is_booting else ""
    return SystemdState(is_booting, state == "stopping", any(map(_is_mounter, jobs.split())), mount_sources, bindings)


async def running_bound_units(programs: ProgramRunner, devices: Iterable[str]) -> dict[str, str]:
    """Return a running unit that stops with a device, for each of these paths in /dev that has one. Raises UnavailableError."""
    shown = await _show(programs, [unit_name(path, "device") for path in devices])
    bound = [(path_of(values["Id"]), unit) for values in shown for unit in _bound_units(values)]
    states = await _show(programs, [unit for _, unit in bound])
    return dict(pair for pair, values in zip(bound, states, strict=True) if values.get("ActiveState") not in ("inactive", "failed"))


async def _show(programs: ProgramRunner, units: Sequence[str]) -> list[dict[str, str]]:
    units = [unit for unit in units if len(unit) <= _MAX_UNIT_NAME]
    shown = []
    for first in range(0, len(units), _UNITS_PER_CALL):
        text = await _ask(programs, "show", f"--property={_PROPERTIES}", "--", *units[first : first + _UNITS_PER_CALL])
        shown += [dict(line.split("=", 1) for line in block.splitlines() if "=" in line) for block in text.split("\n\n")]
    if len(shown) != len(units) or not all("Id" in values for values in shown):
        raise UnavailableError("the answer of systemctl is not understood", code=PROGRAM_FAILED)
    return shown


async def _ask(programs: ProgramRunner, command: str, *arguments: str) -> str:
    output = await run_tool(programs, "systemctl", command, *arguments)
    if output.status:
        raise UnavailableError(f"systemctl has failed: {output.error_summary}", code=PROGRAM_FAILED)
    return output.stdout.strip()


def _is_mounter(unit: str) -> bool:
    return unit.endswith((".mount", ".automount")) or unit.startswith("systemd-cryptsetup@")


def _bound_units(values: Mapping[str, str]) -> Iterator[str]:
    for dependency in _STOPPING_DEPENDENCIES:
        for word in values.get(dependency, "").split():
            unit = word.strip('"').replace("\\\\", "\\")  # systemctl quotes a name that has an escape
            if not unit.endswith((".mount", ".swap")) and not unit.startswith(_PREPARATIONS):
                yield unit
