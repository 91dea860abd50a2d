"""The cause of failing I/O, from asking one working path which disk it leads to. This also runs in monitor mode.

LIO replaces an unmapped LUN 0 with a read-only stand-in that passes the path checker. Its counters look like those of a reserved LUN.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence

import structlog

from apply.cells.audit.usable import OTHER_DISK, UNKNOWN_CAUSE, UNMAPPED
from apply.host.scsi.devices import Identity, ScsiDevice, ScsiDevices
from apply.tasks.inspection.paths import ANSWERING, PathVerdict, map_uuid, verdict
from store.errors import PathmeshError

ASK_SECONDS = 5.0
"""The time limit for all questions of one reading. It is shorter than the time for which `pathmesh audit` waits."""
MAX_LUNS_PER_READING = 16
"""Further LUNs wait for later readings, so that questions which hang leave threads for tasks."""
_SAME_DISK = ""

log = structlog.get_logger("host")


class IoCauses:
    """The answers for the LUNs whose I/O is failing. Each LUN is asked once, and again only after its I/O has stopped failing.

    `devices()` is called only if there is a question. `on_other_disk` receives the WWID of a map that leads to another disk.
    """

    def __init__(self, devices: Callable[[], ScsiDevices], on_other_disk: Callable[[str], None]) -> None:
        self._devices = devices
        self._on_other_disk = on_other_disk
        self._causes: dict[str, str] = {}

    async def of(self, failing: Mapping[str, Sequence[str]]) -> dict[str, str]:
        """Return the cause for each LUN that has not confirmed its WWID. `failing` has each LUN's working paths, the preferred first."""
        self._causes = {wwid: cause for wwid, cause in self._causes.items() if wwid in failing}
        if unasked := {wwid: paths for wwid, paths in failing.items() if paths and wwid not in self._causes}:
            try:
                async with asyncio.timeout(ASK_SECONDS):
                    await self._ask(unasked)
            except (TimeoutError, PathmeshError) as error:
                log.warning("failed to ask the paths of failing LUNs for their WWIDs", why=str(error) or "no answer in time")
        causes = {wwid: self._causes.get(wwid, UNKNOWN_CAUSE) for wwid in failing}
        return {wwid: cause for wwid, cause in causes.items() if cause != _SAME_DISK}

    async def _ask(self, luns: Mapping[str, Sequence[str]]) -> None:
        devices = self._devices()
        disks = {disk.name: disk for disk in await devices.disks()}
        askable = [(wwid, disk) for wwid, paths in luns.items() if (disk := _running_path(wwid, paths, disks)) is not None]

        async def ask(wwid: str, disk: ScsiDevice) -> None:
            self._causes[wwid] = UNKNOWN_CAUSE  # this stays if there is no answer
            (identity,) = await devices.identify([disk])
            self._causes[wwid] = _cause(wwid, disk, identity)
            if self._causes[wwid] == OTHER_DISK:
                self._on_other_disk(wwid)

        # Separate questions keep a path that hangs from discarding the answers of the others.
        results = await asyncio.gather(*(ask(wwid, disk) for wwid, disk in askable[:MAX_LUNS_PER_READING]), return_exceptions=True)
        for result in results:
            if result is not None:
                raise result


def _running_path(wwid: str, paths: Sequence[str], disks: Mapping[str, ScsiDevice]) -> ScsiDevice | None:
    """Return the first path that can be asked. multipathd may still list a blocked device, or a name that another disk has now."""
    for name in paths:
        disk = disks.get(name)
        if disk is not None and disk.state == "running" and map_uuid(wwid) in disk.holders:
            return disk
    return None


def _cause(wwid: str, disk: ScsiDevice, identity: Identity) -> str:
    result = verdict(wwid, disk, identity)
    if result is PathVerdict.UNMAPPED or (identity.is_stand_in and result is not PathVerdict.THIS_LUN):
        return UNMAPPED
    if result is PathVerdict.OTHER_DISK:
        return OTHER_DISK
    return _SAME_DISK if result in ANSWERING else UNKNOWN_CAUSE
