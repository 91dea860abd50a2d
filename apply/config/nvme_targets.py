"""The NVMe subsystem and the portals that an `nvmeof` storage names."""

from collections.abc import Iterable
from typing import NamedTuple

from apply.cells.audit.boot import UNLIMITED
from apply.config.model import Storage
from apply.options.option import Scope
from apply.options.portals import DEFAULT_INTERFACE, DEFAULT_WAIT_SECONDS, PAIR_SEPARATOR
from apply.options.values import split_list


class NvmeTarget(NamedTuple):
    """The subsystem of an `nvmeof` storage. Unlike an iSCSI name, an NQN is case-sensitive."""

    name: str
    portals: tuple[str, ...]
    wait_seconds: int | None = DEFAULT_WAIT_SECONDS
    """How long I/O waits without a path, or None for no limit."""
    connects: bool = False
    """Whether the nodes connect it. Otherwise they only monitor its controllers."""

    @property
    def portal_interfaces(self) -> tuple[tuple[str, str], ...]:
        """As for an iSCSI target. Routing chooses the interface."""
        return tuple((portal, DEFAULT_INTERFACE) for portal in self.portals)

    @property
    def fail_seconds(self) -> int:
        """The waiting time as the kernel's `fast_io_fail_tmo`."""
        return UNLIMITED if self.wait_seconds is None else self.wait_seconds

    def approval(self, portal: str) -> str:
        """Return the name under which an admin allows this subsystem at a portal."""
        return f"{self.name}{PAIR_SEPARATOR}{portal}"


def nvme_target_of(storage: Storage) -> NvmeTarget | None:
    """Return the subsystem of a storage, or None if the storage has another type or incomplete options."""
    name = storage.options.get("subsysnqn", "")
    portals = split_list(storage.options.get("portals", ""))
    if storage.type != Scope.NVMEOF or not name or not portals:
        return None
    wait = storage.options.get("fast-io-fail-tmo", str(DEFAULT_WAIT_SECONDS))
    return NvmeTarget(name, portals, None if wait == "off" else int(wait), storage.options.get("connect") == "yes")


def connected_targets(storages: Iterable[Storage]) -> list[NvmeTarget]:
    """Return the subsystems of the storages with `connect=yes`. One that several name gets all their portals, and the longest wait."""
    targets: dict[str, NvmeTarget] = {}
    for target in map(nvme_target_of, storages):
        if target is None or not target.connects:
            continue
        other = targets.get(target.name, target)
        longest = other if is_shorter(target.fail_seconds, other.fail_seconds) else target
        targets[target.name] = longest._replace(portals=tuple(sorted({*target.portals, *other.portals})))
    return list(targets.values())


def is_shorter(seconds: int, other: int) -> bool:
    """Return whether one waiting time is shorter than another. Each can be `UNLIMITED`."""
    return seconds != UNLIMITED and (other == UNLIMITED or seconds < other)


def describe_wait(seconds: int) -> str:
    """Return a clause about a waiting time, which can be `UNLIMITED`."""
    return "I/O waits forever without a path" if seconds == UNLIMITED else f"I/O waits {seconds} s without a path"
