"""The interpretation of the answers of NVMe controllers, and the rule for which of them may scan. This module does no I/O.

A controller always scans all namespaces. Each then takes the size that this controller reports, even a smaller one, and the kernel
disables the paths with another size (`nvme_update_ns_info`, `nvme_mpath_revalidate_paths`). So a controller is left out if it

    gives no answer about a namespace
    reports a namespace smaller than its device, even one to which it has no path yet
    reports a namespace larger, unless all live paths of that namespace will follow, including those that the scan adds
"""

from collections.abc import Mapping

from apply.host.kernel.nvme_records import ANA_LOST, Answers, ControllerAnswer, Namespace, Subsystem, controller_works
from apply.tasks.inspection.paths import ANSWERING, PathVerdict
from store.errors import format_precise_size

_WITHOUT_IDENTIFIER = "nvme."
"""The start of the WWID that the kernel makes up from the subsystem's serial number and the NSID."""


def live_paths(subsystem: Subsystem, namespace: Namespace) -> list[str]:
    """Return the live controllers that have a path to a namespace, in any ANA state."""
    return [item.name for item in subsystem.controllers if item.name in namespace.ana and controller_works(item.state)]


def serving_paths(subsystem: Subsystem, namespace: Namespace) -> list[str]:
    """Return the controllers through which the kernel can send a namespace's I/O now."""
    accessible = (name for name in live_paths(subsystem, namespace) if namespace.ana[name] not in (*ANA_LOST, "change"))
    return [name for name in accessible if name not in namespace.other_sizes]


def path_verdict(namespace: Namespace, answer: ControllerAnswer | None) -> PathVerdict:
    """Return where a controller's path to a namespace leads now."""
    reported = answer.namespaces.get(namespace.nsid) if answer is not None else None
    if reported is None:
        return PathVerdict.SILENT
    if not reported.size_bytes:
        return PathVerdict.UNMAPPED
    if namespace.wwid in reported.wwids:
        return PathVerdict.THIS_LUN
    if namespace.wwid.startswith(_WITHOUT_IDENTIFIER):
        return PathVerdict.UNVERIFIABLE
    # An answer that lacks the kind of identifier proves nothing. A UUID needs a second command, which may have been rejected.
    kind = namespace.wwid.partition(".")[0]
    return PathVerdict.OTHER_DISK if any(wwid.startswith(kind) for wwid in reported.wwids) else PathVerdict.SILENT


def reported_sizes(namespace: Namespace, answers: Answers) -> dict[str, int]:
    """Return the size that each controller reports for a namespace, if it presents it."""
    return {
        name: answer.namespaces[namespace.nsid].size_bytes
        for name, answer in answers.items()
        if answer is not None and path_verdict(namespace, answer) in ANSWERING
    }


def unsafe_controllers(subsystem: Subsystem, answers: Answers, *, may_grow: bool = True) -> dict[str, str]:
    """Return why each of the live controllers that must not scan is left out. `answers` must cover all namespaces."""
    unsafe = {name: "it does not answer" for name, answer in answers.items() if answer is None}
    sized = [(namespace, reported_sizes(namespace, answers)) for namespace in subsystem.namespaces]
    for namespace, sizes in sized:
        for name, answer in answers.items():
            if path_verdict(namespace, answer) is PathVerdict.SILENT or namespace.size_bytes is None:
                unsafe.setdefault(name, f"the size of {namespace.wwid} is unknown on it")
            elif name in sizes and sizes[name] < namespace.size_bytes:
                unsafe.setdefault(name, f"the scan would shrink {_change(namespace, sizes[name])}")
            elif name in sizes and sizes[name] > namespace.size_bytes and not may_grow:
                unsafe.setdefault(name, f"the scan would grow a single path of {_change(namespace, sizes[name])}")
    while True:  # a controller that is left out can strand the paths of another namespace
        stranding: dict[str, str] = {}
        for namespace, sizes in sized:
            stranding |= _stranding(subsystem, namespace, sizes, unsafe)
        if not stranding:
            return unsafe
        unsafe |= stranding


def _stranding(subsystem: Subsystem, namespace: Namespace, sizes: Mapping[str, int], unsafe: Mapping[str, str]) -> dict[str, str]:
    """Return the further controllers that would give a namespace a size which one of its live or new paths does not get."""
    reasons = {}
    live = live_paths(subsystem, namespace)
    paths = [*live, *(name for name in sizes if name not in live and name not in unsafe)]
    for name, size in sizes.items():
        if name in unsafe or size == namespace.size_bytes:
            continue
        if left := [path for path in paths if path in unsafe or sizes.get(path, size) != size]:
            reasons[name] = f"the scan would grow {_change(namespace, size)}, and disable its path through {left[0]}"
    return reasons


def _change(namespace: Namespace, size: int) -> str:
    return f"{namespace.wwid} from {format_precise_size(namespace.size_bytes or 0)} to {format_precise_size(size)}"
