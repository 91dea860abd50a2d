"""The reconciler's access to the host, apart from multipathd and its files."""

from collections.abc import Awaitable, Callable, Collection, Mapping
from dataclasses import dataclass

from apply.host.path_facts import PathFacts
from apply.host.udev import UdevNotifier
from apply.reconcile.maps.missing import DirectUse, MapCheck
from apply.reconcile.maps.reconfigure_guard import KernelSizes, StalePathCheck
from apply.volumes.activation.guard import ActivationGuard
from apply.volumes.in_use import UsageCheck
from apply.volumes.names.guests import GuestDisks
from apply.volumes.names.model import Rename, RenameCheck


@dataclass(frozen=True, slots=True, kw_only=True)
class ReconcileHost:
    """One host. Its checks have no defaults, because a forgotten argument would switch off a guard."""

    node: str = "this node"
    """The name of the host in hints."""
    read_only: bool = False
    in_use: UsageCheck
    in_use_now: UsageCheck
    """Like `in_use`, but an entry that only the next boot needs is no user."""
    renames: RenameCheck
    on_rename: Callable[[Rename], None] = lambda _: None
    """Called after a map has got another name."""
    attached: Callable[[], Collection[str]] = frozenset
    """Returns the WWIDs that the kernel has."""
    arriving: Callable[[], Collection[str]] = frozenset
    """Returns the WWIDs with devices that are still on their way into a map (see `apply.health.arrivals`)."""
    blocked: Callable[[], Collection[str]]
    """Returns the path devices that carry no I/O, although multipathd may not know that yet (see `apply.health.classify`)."""
    stalled: Callable[[Collection[str]], Awaitable[Collection[str]]]
    silent_paths: Callable[[Collection[str]], Awaitable[Collection[str]]]
    udev_properties: Callable[[str], Mapping[str, str]]
    guest_disks: Callable[[], Awaitable[GuestDisks]]
    udev: UdevNotifier
    facts: PathFacts
    sizes: KernelSizes
    direct_use: DirectUse
    open_paths: MapCheck
    """The check for users of path devices."""
    stale_paths: StalePathCheck
    activation: ActivationGuard
