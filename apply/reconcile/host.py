"""The reconciler's access to the host, apart from multipathd and its files."""

from collections.abc import Callable, Collection
from dataclasses import dataclass, field

from apply.host.path_facts import NoFacts, PathFacts
from apply.host.udev import NoUdev, UdevNotifier
from apply.reconcile.maps.missing import DirectUse, MapCheck
from apply.reconcile.maps.reconfigure_guard import KernelSizes, StalePathCheck
from apply.volumes.activation.guard import ActivationGuard
from apply.volumes.in_use import NullUsageCheck, UsageCheck
from apply.volumes.names.model import NullRenameCheck, Rename, RenameCheck


@dataclass(frozen=True, slots=True, kw_only=True)
class ReconcileHost:
    """One host. The defaults describe a host without block devices."""

    node: str = "this node"
    """The name of the host in hints."""
    read_only: bool = False
    in_use: UsageCheck = field(default_factory=NullUsageCheck)
    renames: RenameCheck = field(default_factory=NullRenameCheck)
    on_rename: Callable[[Rename], None] = lambda _: None
    """Called after a map has got another name."""
    attached: Callable[[], Collection[str]] = frozenset
    """Returns the WWIDs that the kernel has."""
    arriving: Callable[[], Collection[str]] = frozenset
    """Returns the WWIDs with devices that are still on their way into a map (see `apply.health.arrivals`)."""
    udev: UdevNotifier = field(default_factory=NoUdev)
    facts: PathFacts = field(default_factory=NoFacts)
    sizes: KernelSizes | None = None
    direct_use: DirectUse | None = None
    open_paths: MapCheck | None = None
    """The check for users of path devices."""
    stale_paths: StalePathCheck | None = None
    activation: ActivationGuard = field(default_factory=ActivationGuard)
