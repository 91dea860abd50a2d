"""The LVM part of a resize: finding the physical volume on a LUN's map, and growing it."""

from apply.cells.tasks import StepState
from apply.tasks.context import TaskHost
from apply.tasks.lun_sizes import CannotContinue
from apply.volumes.lvm import Lvm, PhysicalVolume
from apply.volumes.vg_report import LvmDevice, LvmReport
from store.codes.resize import PVRESIZE_FAILED
from store.codes.storages import LVM_FAILED
from store.errors import UnavailableError, format_precise_size
from store.failpoints import failpoint


async def find_physical_volume(host: TaskHost, wwid: str, map_bytes: int) -> PhysicalVolume:
    """Return the physical volume on a LUN's whole map, if `pvresize` cannot shrink it. Raises CannotContinue and UnavailableError."""
    lvm = _lvm(host)
    volume = await lvm.physical_volume(_only_volume(await lvm.report(), wwid).name)
    size = format_precise_size(map_bytes)
    if volume.size_bytes > map_bytes:
        raise _refusal(f"it would shrink {volume.name} from {format_precise_size(volume.size_bytes)} to {size}")
    if volume.device_bytes != map_bytes:
        raise _refusal(f"LVM sees {volume.name} with {format_precise_size(volume.device_bytes)} instead of {size}")
    return volume


async def grow_physical_volume(host: TaskHost, volume: PhysicalVolume) -> PhysicalVolume:
    """Run `pvresize`, and return the volume as it is afterwards. Raises CannotContinue, and UnavailableError if LVM is still running."""
    lvm = _lvm(host)
    try:
        await lvm.resize_physical_volume(volume.name)
    except UnavailableError as error:
        if error.code != LVM_FAILED:
            raise
        raise CannotContinue(StepState.FAILED, PVRESIZE_FAILED, error.message, error.hint) from None
    failpoint("task.resize.volume_resized")
    return await lvm.physical_volume(volume.name)


def _lvm(host: TaskHost) -> Lvm:
    if host.programs is None or not host.programs.has("lvm"):
        raise _refusal("LVM is not installed on this node")
    return Lvm(host.programs, host.root)


def _only_volume(report: LvmReport, wwid: str) -> LvmDevice:
    volumes = [device for device in report.devices if device.wwid == wwid and device.is_pv]
    if partition := next((device for device in volumes if device.kind == "partition"), None):
        hint = (
            "The maps have the new size. Grow the partition on one node, run `kpartx -u` for the map on every node, "
            f"and then run `pvresize {partition.name}` on one node"
        )
        raise _refusal(f"the physical volume is on partition {partition.name}, which does not grow with the LUN", hint)
    if path := next((device for device in volumes if device.kind != "map"), None):
        raise _refusal(f"LVM uses path {path.name} instead of the map")
    if not volumes:
        raise _refusal("LVM finds no physical volume on the map", "The maps have the new size. Grow the LUN's content with its own tools")
    volume = volumes[0]
    if copy := next((device for device in report.devices if device.uuid == volume.uuid and device.number != volume.number), None):
        raise _refusal(f"{copy.name} has the same LVM identifier as {volume.name}")
    return volume


def _refusal(reason: str, hint: str = "") -> CannotContinue:
    return CannotContinue(StepState.FAILED, PVRESIZE_FAILED, f"pvresize was not run, because {reason}", hint)
