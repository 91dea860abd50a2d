"""The NVMe part of the operation `rescan`."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import partial
from typing import NamedTuple

from apply.host.kernel.nvme import PCIE
from apply.host.kernel.nvme_records import Subsystem
from apply.host.nvme_controllers import NvmeControllers
from apply.multipathd.topology import namespace_wwid
from apply.tasks.inspection.controllers import reported_sizes, unsafe_controllers
from store.errors import UnavailableError, abbreviate_list
from store.shell import shell_command

CONTROLLERS_PER_LINE = 8
"""A report has a limited number of lines, so the commands of many controllers share one."""

_Expected = Mapping[str, Mapping[int, int | None]]
"""By controller and NSID, the size that a path has after the scan. It is None for a new namespace."""


class NamespaceScan(NamedTuple):
    """The result of a scan. `commands` are left to the admin, and `skipped` has a note for each controller that must not scan."""

    has_controllers: bool = False
    found: Sequence[str] = ()
    commands: Sequence[str] = ()
    skipped: Sequence[str] = ()


async def scan_namespaces(controllers: NvmeControllers, *, by_hand: bool) -> NamespaceScan:
    """Scan the controllers of all fabrics as far as that is safe, or only return the commands. A failure becomes a note."""
    try:
        return await _scan(controllers, by_hand=by_hand)
    except UnavailableError as error:
        return NamespaceScan(has_controllers=True, skipped=[error.message])


async def _scan(controllers: NvmeControllers, *, by_hand: bool) -> NamespaceScan:
    subsystems = [item for item in await controllers.subsystems() if any(entry.transport != PCIE for entry in item.controllers)]
    if not subsystems:
        return NamespaceScan()
    # Without native multipath, a path that grows alone damages its map at the next `reconfigure`.
    may_grow = await controllers.is_native()
    skipped, permitted = list[str](), list[str]()
    for subsystem in subsystems:
        answers = await controllers.ask(subsystem, {namespace.nsid for namespace in subsystem.namespaces})
        unsafe = unsafe_controllers(subsystem, answers, may_grow=may_grow)
        unsafe |= {item.name: f"its state is {item.state or 'unknown'}" for item in subsystem.controllers if item.name not in answers}
        skipped += [f"{name} was not scanned, because {reason}" for name, reason in sorted(unsafe.items())]
        expected = {name: dict[int, int | None].fromkeys(item.active) for name, item in answers.items() if item and name not in unsafe}
        for namespace in subsystem.namespaces:
            for name, size in reported_sizes(namespace, answers).items():
                if name in expected:
                    expected[name][namespace.nsid] = size
        permitted += expected
        if not by_hand and not await controllers.rescan(expected, partial(has_paths, expected)):
            skipped.append(f"the scan of {abbreviate_list(sorted(expected), 4)} has not found all namespaces so far")
    if by_hand:
        return NamespaceScan(True, commands=rescan_commands(permitted), skipped=skipped)
    return NamespaceScan(True, sorted(_wwids(await controllers.subsystems()) - _wwids(subsystems)), skipped=skipped)


def has_paths(expected: _Expected, subsystems: Iterable[Subsystem]) -> bool:
    """Return whether the kernel has all expected paths with their sizes."""
    present = {
        (name, namespace.nsid): namespace.path_sizes.get(name, namespace.size_bytes)
        for subsystem in subsystems
        for namespace in subsystem.namespaces
        for name in namespace.ana
    }
    wanted = (((name, nsid), size) for name, sizes in expected.items() for nsid, size in sizes.items())
    return all(path in present and size in (None, present[path]) for path, size in wanted)


def rescan_commands(controllers: Collection[str]) -> list[str]:
    """Return the commands that rescan these controllers. Each one finds only its own paths."""
    commands = [shell_command("nvme", "ns-rescan", f"/dev/{name}") for name in sorted(controllers)]
    if len(commands) <= CONTROLLERS_PER_LINE:
        return commands
    return ["; ".join(commands[start : start + CONTROLLERS_PER_LINE]) for start in range(0, len(commands), CONTROLLERS_PER_LINE)]


def _wwids(subsystems: Iterable[Subsystem]) -> set[str]:
    fabrics = (item for item in subsystems if any(entry.transport != PCIE for entry in item.controllers))
    return {namespace_wwid(namespace.wwid) for subsystem in fabrics for namespace in subsystem.namespaces}
