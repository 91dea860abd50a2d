"""systemd's record of the last start of each unit in this boot.

The times survive `reset-failed`, a reload and a new execution of systemd. `Result` and the status of `ExecMount` do not, and the journal
may have been rotated.
"""

from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

from apply.host.kernel.files import list_names
from apply.volumes.boot.tools import Tools
from apply.volumes.boot.units import Units, unit_name
from store.codes.host import PROGRAM_FAILED
from store.errors import UnavailableError
from store.threads import run_in_thread

MARKS = "run/systemd/units"
"""A unit has the link `invocation:UNIT` here from the first program that systemd runs for it, until it stops or fails."""
_TIMES = ("Condition", "InactiveExit", "ActiveEnter", "InactiveEnter", "ExecMainStart")
_PROPERTIES = ("Id", "ActiveState", "ExecMainStatus", *(f"{name}TimestampMonotonic" for name in _TIMES))
MOUNT_TARGETS = ("local-fs.target", "remote-fs.target")
"""One of these requires each entry of fstab that lacks `nofail`."""
_ALWAYS = ("iscsi.service", "iscsid.service", "multipathd.service")
"""A socket or another unit may start these. Some distributions' iscsi.service also stays active after a login has failed."""


class Run(NamedTuple):
    """One unit. Each time is the uptime of the last such event, or 0 if there was none."""

    state: str = "inactive"
    tried: float = 0.0
    """When systemd began a start, or began to wait for a device. A mount by hand changes only the other times."""
    began: float = 0.0
    """When the unit ceased to be inactive. A start whose condition fails does not get that far."""
    activated: float = 0.0
    ended: float = 0.0
    main_began: float = 0.0
    main_status: int = 0


async def read_runs(root: Path, tools: Tools, units: Units, boot_seconds: float) -> Mapping[str, Run]:
    """Return the runs of the units that a boot starts, and of their devices. Raises UnavailableError.

    Services that systemd is running now are left out. It is asked again only if one of the units has started or stopped.
    """
    names, running = await run_in_thread(_select, root, units)
    output = await tools.output("systemctl", "show", f"--property={','.join(_PROPERTIES)}", "--", *names, state=(running, boot_seconds))
    try:
        runs = parse_runs(output.stdout)
    except (KeyError, ValueError):
        runs = {}
    if output.status or not runs:
        raise UnavailableError("systemctl does not show the units, or its answer is not understood", code=PROGRAM_FAILED)
    return runs


def parse_runs(text: str) -> dict[str, Run]:
    """Return the runs in an answer of `systemctl show`. Raises KeyError or ValueError."""
    runs = {}
    for block in text.strip().split("\n\n"):
        values = dict(line.split("=", 1) for line in block.splitlines())
        tried, began, activated, ended, main_began = (int(values.get(f"{name}TimestampMonotonic", 0)) / 1e6 for name in _TIMES)
        runs[values["Id"]] = Run(values["ActiveState"], tried, began, activated, ended, main_began, int(values.get("ExecMainStatus", 0)))
    return runs


def device_of(units: Units, unit: str) -> str:
    """Return the unit of the device for which a mount, a swap area or an encrypted volume waits, or an empty string."""
    source = units.value(unit, "Mount.What") or units.value(unit, "Swap.What")
    if source.startswith("/dev/"):
        return unit_name(source, "device")
    return min((name for name in units.words(unit, "Unit.BindsTo") if name.endswith(".device")), default="")


def _select(root: Path, units: Units) -> tuple[list[str], set[str]]:
    """Return the units to ask about, and those of them that systemd is running. This call blocks."""
    running = {name.removeprefix("invocation:") for name in list_names(root / MARKS)}
    names = {*_ALWAYS, *MOUNT_TARGETS}
    for unit in units.started:
        if not unit.endswith((".service", ".mount", ".swap")) or "@." in unit:
            continue
        if device := device_of(units, unit):
            names |= {unit, device}
        elif unit not in running or not unit.endswith(".service"):
            names.add(unit)
    return sorted(names), running & names
