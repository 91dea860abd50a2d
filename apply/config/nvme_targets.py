"""The NVMe subsystem and the portals that an `nvmeof` storage names."""

from typing import NamedTuple

from apply.config.model import Storage
from apply.options.option import Scope
from apply.options.portals import DEFAULT_WAIT_SECONDS
from apply.options.values import split_list


class NvmeTarget(NamedTuple):
    """The subsystem of an `nvmeof` storage. Unlike an iSCSI name, an NQN is case-sensitive."""

    name: str
    portals: tuple[str, ...]
    wait_seconds: int | None = DEFAULT_WAIT_SECONDS
    """How long I/O waits without a path, or None for no limit."""
    connects: bool = False
    """Whether the nodes connect it. Otherwise they only monitor its controllers."""


def nvme_target_of(storage: Storage) -> NvmeTarget | None:
    """Return the subsystem of a storage, or None if the storage has another type or incomplete options."""
    name = storage.options.get("subsysnqn", "")
    portals = split_list(storage.options.get("portals", ""))
    if storage.type != Scope.NVMEOF or not name or not portals:
        return None
    wait = storage.options.get("fast-io-fail-tmo", str(DEFAULT_WAIT_SECONDS))
    return NvmeTarget(name, portals, None if wait == "off" else int(wait), storage.options.get("connect") == "yes")
