"""The sizes of a native NVMe namespace on this host, and the checks before its paths are rescanned. Nothing here changes the host."""

from collections.abc import Sequence
from dataclasses import dataclass

from apply.cells.tasks import StepState
from apply.host.kernel.nvme_records import Answers, Namespace
from apply.tasks.context import TaskHost
from apply.tasks.inspection.controllers import live_paths, path_verdict, reported_sizes, unsafe_controllers
from apply.tasks.inspection.paths import PathVerdict
from apply.tasks.lun_sizes import CannotContinue, device_list
from store.codes.maps import LUN_SHRUNK
from store.codes.resize import LUN_UNMAPPED, NVME_FAILED, RESIZE_OTHER_DISK, RESIZE_PATH_DOWN, RESIZE_SIZES_DIFFER
from store.errors import abbreviate_list, format_precise_size

_SHRUNK_HINT = "Restore the namespace's former size on the array. Do not rescan its controllers before that, which would shrink the device"


@dataclass(frozen=True, slots=True, kw_only=True)
class NamespaceSizes:
    """A namespace whose live controllers have all just confirmed its identity, and reported `array_bytes`."""

    namespace: Namespace
    array_bytes: int
    """It is never less than the device's size."""
    lagging: Sequence[str]
    """The controllers that must scan, and can do so without harm to any namespace."""
    down: Sequence[str]
    """The controllers that are not live. The kernel scans them when they reconnect."""


async def read_namespace_sizes(host: TaskHost, wwid: str) -> NamespaceSizes | None:
    """Ask every live controller, or return None if the host lacks the namespace. Raises CannotContinue and UnavailableError."""
    devices = await host.controllers.find(wwid)
    if not devices:
        return None
    if len(devices) > 1 or not await host.controllers.is_native():
        message = "this node does not use native multipath for the namespace"
        raise CannotContinue(StepState.FAILED, NVME_FAILED, message, "Grow its devices on that node yourself, and only then their contents")
    [(subsystem, namespace)] = devices
    live = live_paths(subsystem, namespace)
    if not live:
        raise CannotContinue(StepState.WAITING, RESIZE_PATH_DOWN, "no controller of the namespace is live")
    answers = await host.controllers.ask(subsystem, {item.nsid for item in subsystem.namespaces})
    _require_identity({name: path_verdict(namespace, answers[name]) for name in live})
    sizes = reported_sizes(namespace, {name: answers[name] for name in live})
    array_bytes = _common_size(sizes, namespace.size_bytes or 0)
    is_device_behind = namespace.size_bytes != array_bytes
    lagging = [name for name in live if is_device_behind or name in namespace.other_sizes]
    unsafe = unsafe_controllers(subsystem, answers)
    if blocked := [name for name in unsafe if name in lagging]:
        raise CannotContinue(StepState.WAITING, RESIZE_SIZES_DIFFER, f"{blocked[0]} must not scan, because {unsafe[blocked[0]]}")
    if _grows_another(subsystem.namespaces, namespace, lagging, answers):
        lagging = [name for name in answers if name not in unsafe]
    return NamespaceSizes(namespace=namespace, array_bytes=array_bytes, lagging=lagging, down=sorted(namespace.ana.keys() - set(live)))


def _grows_another(namespaces: Sequence[Namespace], own: Namespace, lagging: Sequence[str], answers: Answers) -> bool:
    """Return whether the scan also grows another namespace, whose other paths must then follow."""
    of_lagging = {name: answers[name] for name in lagging}
    return any(size != item.size_bytes for item in namespaces if item is not own for size in reported_sizes(item, of_lagging).values())


def _require_identity(verdicts: dict[str, PathVerdict]) -> None:
    if other := [name for name, verdict in verdicts.items() if verdict is PathVerdict.OTHER_DISK]:
        hint = "Stop using the namespace on this node. Check whether the array has given its NSID to another disk"
        raise CannotContinue(StepState.FAILED, RESIZE_OTHER_DISK, f"another disk answers on {device_list(other)}", hint)
    if unmapped := [name for name, verdict in verdicts.items() if verdict is PathVerdict.UNMAPPED]:
        raise CannotContinue(StepState.WAITING, LUN_UNMAPPED, f"the array does not present the namespace on {device_list(unmapped)}")
    if silent := [name for name, verdict in verdicts.items() if verdict is PathVerdict.SILENT]:
        raise CannotContinue(StepState.WAITING, RESIZE_PATH_DOWN, f"the namespace does not answer on {device_list(silent)}")


def _common_size(sizes: dict[str, int], device_bytes: int) -> int:
    if len(set(sizes.values())) > 1:
        listed = abbreviate_list([f"{name} {format_precise_size(size)}" for name, size in sizes.items()], 8)
        raise CannotContinue(StepState.WAITING, RESIZE_SIZES_DIFFER, f"the array reports different sizes on the controllers: {listed}")
    size = max(sizes.values())
    if size < device_bytes:
        message = f"the array reports {format_precise_size(size)}, which is less than the device's {format_precise_size(device_bytes)}"
        raise CannotContinue(StepState.FAILED, LUN_SHRUNK, message, _SHRUNK_HINT)
    return size
