"""When LVM is asked for its volume groups, and what is known of them meanwhile.

It is asked when devices came or went, when a LUN can be read again, when the configuration names other groups, and else now and then. It is
not asked while a map lets I/O hang, or as long as it is not known whether one does: LVM would hang with it.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

import structlog

from agent.view.matrix.cell_json import faults, hanging
from apply.config.model import Storage
from apply.volumes.lvm import Lvm
from apply.volumes.usage import HostUse
from apply.volumes.vg_health import Known
from apply.volumes.vg_report import Report
from store.codes.host import PROGRAM_MISSING
from store.codes.maps import IO_HANGS
from store.codes.storages import MAP_UNKNOWN
from store.errors import UnavailableError
from store.health.cells import MULTIPATH_MAP, Cell, is_repeated
from store.health.matrix import CellState

LOOKS_WITH_GROUPS = 6
"""After so many looks LVM is asked again where an `lvm` storage is used on this node,"""
LOOKS_WITHOUT = 30
"""and after so many where none is: then what it says is only shown."""
_READABLE = frozenset({CellState.HEALTHY, CellState.UNEXPECTED, CellState.DEGRADED})

log = structlog.get_logger("host")


@dataclass(frozen=True)
class MapsNow:
    """How this node's maps fare, as far as it matters to LVM; before the first poll nothing is known.

    `hanging`: what reads from one never ends. `unsure`: of one it was never known how it fares. `readable` are the LUNs that have a map
    with a usable path.
    """

    polled: bool = False
    hanging: bool = False
    unsure: bool = False
    readable: frozenset[str] = frozenset()
    read: Mapping[str, tuple[Cell, frozenset[str] | None]] = field(default_factory=dict, compare=False, repr=False)
    """Each map's cell with its faults: most are the same at the next poll."""

    def holds_with(self, cells: Iterable[Cell]) -> bool:
        """Whether these cells, in place of those that were read, change nothing of it."""
        pairs = ((cell, *self.read[cell.id]) for cell in cells if cell.kind == MULTIPATH_MAP)
        return all(is_repeated(cell, old) or (cell.state == old.state and faults(cell) == found) for cell, old, found in pairs)

    def then(self, maps: Iterable[Cell]) -> "MapsNow":
        """After another poll; a map that is not known now counts as it did."""
        read = {cell.id: old if (old := self.read.get(cell.id)) and is_repeated(cell, old[0]) else (cell, faults(cell)) for cell in maps}
        known = read.values()
        return MapsNow(
            polled=True,
            hanging=any(hanging(found) for _, found in known if found),
            unsure=any(found is None for _, found in known),
            readable=frozenset(
                cell.id for cell, _ in known if cell.state in _READABLE or (cell.state == CellState.UNKNOWN and cell.id in self.readable)
            ),
            read=read,
        )


class GroupLooks:
    """What LVM says, from one look to the next."""

    def __init__(self, lvm: Lvm) -> None:
        self.known = Known()
        self._lvm = lvm
        self._asked: object = None
        """What LVM was last asked for; something else, and it is asked again at once."""
        self._looks = 0

    def anew(self) -> None:
        """Ask at the next look, whatever was found a moment ago."""
        self._asked = None

    async def look(self, use: HostUse, maps: MapsNow, storages: Sequence[Storage], shared: Collection[str]) -> None:
        """Ask LVM if it is time; `storages` are the `lvm` ones of this node, `shared` the names of groups that other nodes have too."""
        self.known = replace(self.known, active=use.active, direct=use.direct)
        wanted = sorted(storage.options.get("vgname", "") for storage in storages)
        if not self._lvm.installed:
            self.known = Known(failure=PROGRAM_MISSING)
            return
        if not maps.polled or (not wanted and not use.devices):
            return
        self._looks += 1
        subject = (use.fingerprint, wanted, maps.readable)
        if subject == self._asked and self._looks < (LOOKS_WITH_GROUPS if wanted else LOOKS_WITHOUT):
            return
        if maps.hanging or maps.unsure:
            self.known = replace(self.known, failure=IO_HANGS if maps.hanging else MAP_UNKNOWN)
            return
        self._looks, self._asked = 0, subject
        try:
            report = await self._lvm.report()
            self.known = replace(self.known, report=report, failure="", readable=maps.readable)
        except UnavailableError as fault:
            if self.known.failure != fault.code:
                log.warning("lvm not asked", code=fault.code, why=fault.message)
            self.known = replace(self.known, failure=fault.code)
            return
        self.known = replace(self.known, at_boot=await self._activated_at_boot(report, shared))

    async def _activated_at_boot(self, report: Report, shared: Collection[str]) -> frozenset[str]:
        """Those of the shared groups (uuids) of which LVM activates volumes by itself; as known before if it cannot tell."""
        groups = [found[0] for name in sorted(shared) if len(found := report.named(name)) == 1 and found[0].autoactivation]
        try:
            return frozenset([group.uuid for group in groups if await self._lvm.activated_at_boot(group.name)])
        except UnavailableError as fault:
            log.info("lvm does not say what it activates by itself", code=fault.code, why=fault.message)
            return self.known.at_boot
