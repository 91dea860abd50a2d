"""The mount units that an admin has written and that systemd would start at the next boot (systemd.mount(5))."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from apply.cells.audit.boot import Start
from apply.host.kernel.files import read_or_empty
from apply.volumes.boot.units import Units

UNIT_DIRECTORY = "etc/systemd/system"
_SETTING = re.compile(r"^[ \t]*(What|Where|Type|Options|DefaultDependencies)[ \t]*=(.*)", re.MULTILINE)
_FALSE = frozenset({"0", "no", "false", "off"})


class MountUnit(NamedTuple):
    """The settings of one unit, after its drop-ins. `is_automount` means that only its automount unit starts at boot."""

    file: str
    what: str
    where: str
    kind: str
    options: str
    is_automount: bool
    has_own_order: bool


def mount_units(root: Path) -> Iterator[MountUnit]:
    """Yield the enabled units that mount a block device. This call blocks."""
    units = Units(root)
    for file in sorted((root / UNIT_DIRECTORY).glob("*.mount")):
        text = "\n".join(map(read_or_empty, (file, *sorted(file.with_name(f"{file.name}.d").glob("*.conf")))))
        settings = {name: value.strip() for name, value in _SETTING.findall(text.replace("\\\n", " "))}
        what, where = settings.get("What", ""), settings.get("Where", "")
        if not where or not what.startswith(("/dev/", "UUID=", "LABEL=", "PARTUUID=", "PARTLABEL=")):
            continue
        is_enabled = units.service(file.name).start is Start.ENABLED
        if is_enabled or units.service(f"{file.stem}.automount").start is Start.ENABLED:
            yield MountUnit(
                file=f"/{UNIT_DIRECTORY}/{file.name}",
                what=what,
                where=where,
                kind=settings.get("Type", ""),
                options=settings.get("Options", ""),
                is_automount=not is_enabled,
                has_own_order=settings.get("DefaultDependencies", "").lower() in _FALSE,
            )
