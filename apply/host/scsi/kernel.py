"""The SCSI disks of the real host, through sysfs and SG_IO.

Every call can hang on an unreachable path, so all of them run in threads of their own. Each kind of call has its own threads, so that
hanging queries cannot prevent the deletion of their devices. The files that are written belong to root and need no capability.
"""

import os
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TypeVar

from apply.host.kernel import disks
from apply.host.scsi import listing
from apply.host.scsi.blocking_calls import BlockingCalls, NoResult
from apply.host.scsi.commands import SendCommand, ask_capacity, ask_identity, open_disk
from apply.host.scsi.devices import Answer, Identity, ScsiDevice
from apply.host.scsi.scan_scope import ALL_TARGETS, scan_scope
from store.codes.resize import SCSI_FAILED
from store.errors import MonitorModeError, UnavailableError, abbreviate_list

_Result = TypeVar("_Result")

# Together, these limits stay well below the 256 threads that the systemd unit allows.
MAX_READ_THREADS = 4
MAX_QUERY_THREADS = 64
MAX_SCAN_THREADS = 16
MAX_DELETE_THREADS = 64


@dataclass(frozen=True)
class ScsiTiming:
    """How long to wait for the kernel, in seconds. A path whose link was just cut blocks a query for 7 s, and a write for up to 13 s."""

    read: float = 20.0
    query: float = 8.0
    write: float = 30.0
    scan: float = 60.0


class KernelScsiDevices:
    """The `ScsiDevices` of the host whose /sys, /dev and /run are below `root`."""

    def __init__(
        self,
        root: Path = Path("/"),
        *,
        read_only: bool,
        timing: ScsiTiming | None = None,
        open_device: Callable[[Path, str], AbstractContextManager[SendCommand]] = open_disk,
    ) -> None:
        self._root = root
        self._read_only = read_only
        self._timing = timing or ScsiTiming()
        self._open_device = open_device
        self._reads = BlockingCalls("scsi-read", MAX_READ_THREADS)
        self._queries = BlockingCalls("scsi-query", MAX_QUERY_THREADS)
        self._scans = BlockingCalls("scsi-scan", MAX_SCAN_THREADS)
        self._deletions = BlockingCalls("scsi-delete", MAX_DELETE_THREADS)

    async def disks(self) -> Sequence[ScsiDevice]:
        """Return all SCSI disks."""
        return await self._read("the SCSI disks", partial(listing.list_disks, self._root))

    async def map_size(self, wwid: str) -> int | None:
        """Return the size of a LUN's map in bytes, or None if the kernel has no such map."""
        return await self._read("the size of a map", partial(listing.map_size, self._root, wwid))

    async def identify(self, devices: Sequence[ScsiDevice]) -> Sequence[Identity]:
        """Ask the devices which disk they lead to."""
        answers = await self._query("identity", devices, lambda send, device: ask_identity(send, device.vendor, device.product))
        return [answer or Identity(Answer.SILENT) for answer in answers]

    async def capacities(self, devices: Sequence[ScsiDevice]) -> Sequence[int | None]:
        """Ask the devices for the LUN's present size."""
        return await self._query("capacity", devices, lambda send, _: ask_capacity(send))

    async def rescan(self, devices: Sequence[ScsiDevice]) -> None:
        """Make the kernel read the sizes of the devices again."""
        await self._trigger(self._scans, "rescan", devices)

    async def take_offline(self, devices: Sequence[ScsiDevice]) -> None:
        """Make the devices reject all I/O."""
        await self._trigger(self._deletions, "disable", devices, attribute="state", value=b"offline\n")

    async def delete(self, devices: Sequence[ScsiDevice]) -> None:
        """Delete the devices in parallel."""
        await self._trigger(self._deletions, "delete", devices)

    async def scan_hosts(self) -> Sequence[str]:
        """Scan for new LUNs. Raises UnavailableError if no host could be scanned.

        The scan of an iSCSI host covers its sessions. Unlike `iscsiadm --rescan`, it leaves the sizes of existing paths unchanged.
        """
        self._require_writable("scan for LUNs")
        scope = await self._read("the SCSI hosts", partial(scan_scope, self._root))
        calls = {}
        for host, pattern in scope.requests:
            name = host if pattern == ALL_TARGETS else f"{host} [{pattern}]"
            calls[name] = partial(_write, self._root / "sys/class/scsi_host" / host / "scan", pattern.encode(), lambda: True)
        errors = _errors(await self._scans.run(calls, self._timing.scan), self._timing.scan)
        if calls and len(errors) == len(calls):
            raise UnavailableError(f"cannot scan {abbreviate_list(errors, 3)}", code=SCSI_FAILED)
        return [*(f"cannot scan {error}" for error in errors), *scope.excluded]

    async def _read(self, subject: str, read: Callable[[], _Result]) -> _Result:
        try:
            result = (await self._reads.run({subject: read}, self._timing.read))[subject]
        except (OSError, ValueError) as error:
            raise UnavailableError(f"cannot read {subject} from sysfs: {error}", code=SCSI_FAILED) from None
        if isinstance(result, NoResult):
            raise UnavailableError(f"cannot read {subject} from sysfs within {self._timing.read:g} s", code=SCSI_FAILED)
        return result

    async def _query(
        self, question: str, devices: Sequence[ScsiDevice], ask: Callable[[SendCommand, ScsiDevice], _Result]
    ) -> list[_Result | None]:
        """Return each device's answer, or None. A device that could not be asked is an error, so that it is not taken for a silent one."""
        keyed = [(f"{question} {device.name} {device.instance}", device) for device in devices]
        try:
            results = await self._queries.run({key: partial(self._ask, device, ask) for key, device in keyed}, self._timing.query)
        except PermissionError as error:
            raise UnavailableError(f"the agent may not send SCSI commands: {error}", code=SCSI_FAILED) from None
        if unasked := [device.name for key, device in keyed if results[key] is NoResult.NOT_STARTED]:
            message = f"cannot query {abbreviate_list(unasked, 4)}, because too many other devices are not responding"
            raise UnavailableError(message, code=SCSI_FAILED)
        return [None if isinstance(result := results[key], NoResult) else result for key, _ in keyed]

    def _ask(self, device: ScsiDevice, ask: Callable[[SendCommand, ScsiDevice], _Result]) -> _Result | None:
        number = disks.number(self._root / "sys", device.name)
        try:
            with self._open_device(self._root / "dev" / device.name, number) as send:
                return ask(send, device) if listing.is_same_device(self._root, device) else None
        except PermissionError:
            raise
        except OSError:  # an offline device cannot be opened
            return None

    async def _trigger(
        self, threads: BlockingCalls, action: str, devices: Sequence[ScsiDevice], *, attribute: str = "", value: bytes = b"1"
    ) -> None:
        """Write to an attribute of each device, by default to the one named `action`."""
        self._require_writable(f"{action} SCSI devices")
        block = self._root / "sys/block"
        calls = {
            device.name: partial(
                _write, block / device.name / "device" / (attribute or action), value, partial(listing.is_same_device, self._root, device)
            )
            for device in devices
        }
        if errors := _errors(await threads.run(calls, self._timing.write), self._timing.write):
            raise UnavailableError(f"cannot {action} {abbreviate_list(errors, 3)}", code=SCSI_FAILED)

    def _require_writable(self, action: str) -> None:
        if self._read_only:
            raise MonitorModeError(action)


def _write(attribute: Path, value: bytes, is_intended: Callable[[], bool]) -> str:
    """Write to a sysfs attribute if it belongs to the intended device. Return an error message, or "".

    An open attribute stays bound to its device. The check follows the `open`, so the write cannot reach a successor with the same name.
    """
    try:
        file = os.open(attribute, os.O_WRONLY | os.O_CLOEXEC)
        try:
            if is_intended():
                os.write(file, value)
        finally:
            os.close(file)
    except OSError as error:
        return (error.strerror or str(error)) if is_intended() else ""
    return ""


def _errors(results: Mapping[str, str | NoResult], seconds: float) -> list[str]:
    late = f"not finished within {seconds:g} s"
    return [f"{name} ({late if isinstance(result, NoResult) else result})" for name, result in results.items() if result]
