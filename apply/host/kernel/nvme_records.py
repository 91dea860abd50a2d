"""The records of NVMe subsystems, and the meaning of a controller's state. They are apart from the readers, because they are pure."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

RECONNECTING_STATES = frozenset({"connecting", "resetting"})
ANA_LOST = frozenset({"inaccessible", "persistent-loss"})
_FAILED_STATES = RECONNECTING_STATES | {"new", "deleting", "deleting (no IO)", "dead"}


def controller_works(state: str) -> bool | None:
    """Return whether a controller in this state carries I/O, or None if the state is unknown."""
    if state == "live":
        return True
    return False if state in _FAILED_STATES else None


@dataclass(frozen=True)
class Controller:
    """One connection to a subsystem: its sysfs name, path identity, transport and raw kernel state."""

    name: str
    id: str
    transport: str
    state: str
    loss_seconds: int | None = None
    """Its `ctrl_loss_tmo`: how long the kernel reconnects before it removes the controller. None if that is unlimited or unknown."""


@dataclass(frozen=True)
class Namespace:
    """One namespace. `ana` maps each controller name to the ANA state of that path, which is empty without ANA."""

    nsid: int
    wwid: str
    size_bytes: int | None
    ana: Mapping[str, str]
    dev: str = ""
    """The name of its block device on this host."""
    other_sizes: frozenset[str] = frozenset()
    """The names of the controllers whose path has another size than the namespace."""
    read_only: bool | None = None
    """Whether its block device refuses writes, or None if that is unknown."""
    path_sizes: Mapping[str, int] = field(default_factory=dict, compare=False)
    """The size in bytes of each path in `other_sizes`."""


@dataclass(frozen=True)
class Subsystem:
    """One NVMe subsystem, as read from sysfs."""

    nqn: str
    model: str
    serial: str
    firmware: str
    iopolicy: str
    controllers: tuple[Controller, ...]
    namespaces: tuple[Namespace, ...]


class NvmeScan(NamedTuple):
    """The subsystems of a host, and the least number of further ones that are unreadable or exceed the limit."""

    subsystems: tuple[Subsystem, ...] = ()
    omitted: int = 0
    not_native: frozenset[str] = frozenset()
    """The NQNs of the subsystems that are connected while native multipath is turned off. Their namespaces are ordinary disks."""


class NamespaceAnswer(NamedTuple):
    """What a controller has under an NSID now. The size is 0 if it has nothing there."""

    size_bytes: int
    wwids: frozenset[str] = frozenset()
    """Each of its identifiers in the form of the kernel's `wwid`."""


class ControllerAnswer(NamedTuple):
    """The answers of one controller by NSID, without the rejected questions, and the first 1,024 NSIDs that it presents."""

    namespaces: Mapping[int, NamespaceAnswer]
    active: frozenset[int] = frozenset()


Answers = Mapping[str, ControllerAnswer | None]
"""The answer of each live controller by name, or None if it gave none."""
