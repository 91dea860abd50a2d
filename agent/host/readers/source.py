"""The shape of a source of the audit's facts. The agent and `pathmesh audit --local` use the same sources."""

import math
from collections.abc import Awaitable, Callable, Collection, Mapping
from pathlib import Path
from typing import NamedTuple, Protocol

from agent.base.runtime_files import RuntimeFiles
from agent.base.settings.schema import Settings
from agent.cluster.view.reported_cells import ReportedCells
from agent.host.readers.access import AuditAccess
from apply.cells.audit.facts import Facts, FactsT
from apply.multipathd.topology import DaemonSnapshot
from apply.volumes.inventory.device_cache import SharedDevices
from apply.volumes.unannounced_use import UnannouncedUse
from apply.volumes.unmounts import Unmounts
from store.document import Options
from store.kv import Records

READ_INTERVAL_SECONDS = 300.0


class OtherFacts(Protocol):
    """A function that returns the facts of another subject, so that they are read only once. Raises the errors of their reader."""

    async def __call__(self, facts: type[FactsT], *, fresh: bool) -> FactsT:
        """Return the last facts, or with `fresh` those of a requested reading. A reading that is in progress is shared."""


class AuditHost(NamedTuple):
    """The access of a reader to its host."""

    node: str
    settings: Settings
    access: AuditAccess
    cells: ReportedCells
    """The reports, including this node's last poll."""
    records: Records
    """The node's durable records. Without an agent, they are empty and kept in memory."""
    snapshot: Callable[[], Awaitable[DaemonSnapshot]]
    """Returns a recent snapshot of multipathd, which the readers share. Raises PathmeshError."""
    is_local: bool = False
    """Whether this is the single reading of `pathmesh audit --local`."""
    trial: Callable[[], str] = str
    """Returns the token of the trial in which this node is a canary, or an empty string."""
    devices: SharedDevices | None = None
    """The cache for an `Inventory` that visits all devices. It is emptied before a requested reading."""
    san_entries: Callable[[], Mapping[str, Options]] = dict
    """Returns the configuration's entries about the SAN, which include the acceptances."""
    retired: Callable[[], Collection[str]] = tuple
    """Returns the WWIDs of the LUNs that were retired on this host, or are being retired."""
    fresh_nodes: Callable[[], Collection[str]] = tuple
    """Returns the nodes whose reports are current."""
    facts_of: OtherFacts | None = None
    """Set by `subject_readers`."""
    unmounts: Unmounts | None = None
    """The evidence of the watcher of the mount table, if an agent runs."""
    unannounced_use: Callable[[], UnannouncedUse] = UnannouncedUse
    """Returns the result of the last scan of the users."""
    runtime_files: RuntimeFiles = RuntimeFiles(None)
    """The files that outlive a restart of the agent. Without an agent, nothing is kept."""


def root_of(host: AuditHost) -> Path:
    """Return the directory that contains the host's /etc, /sys and /proc."""
    if host.access.is_real:
        return Path("/")
    return host.settings.simulated_root or host.settings.node.state_dir / "simulated-host"


class Reader(Protocol):
    """The reader of one subject. It may keep state, and is never called concurrently."""

    async def read(self, requested: bool) -> Facts:
        """Return the current facts. If an admin has `requested` them, use no cache. After an exception, the subject is not checked."""


class Source(NamedTuple):
    """One subject's facts, and when to read them besides at startup and on request."""

    facts: type[Facts]
    reader: Callable[[AuditHost], Reader]
    interval: float = READ_INTERVAL_SECONDS
    follows_maps: bool = False
    """Whether to read again soon after this node's maps or NVMe subsystems have changed."""
    follows_mounts: bool = False
    """Whether to read again soon after a block device was mounted or unmounted (see `agent.host.mount_watcher`)."""
    follows_apply: bool = False
    """Whether the facts are out of date after an apply has changed the host, until they have been read again."""
    before_first_poll: bool = False
    """Whether the node's first report waits for these facts (see `Job`). The reader must not need that report."""
    is_due: Callable[[Reader], bool] = lambda _: False
    """Returns whether a reading is needed. It is called after each new report and change of `unannounced_use`, so it must be cheap."""
    busy_interval: Callable[[Reader], float] = lambda _: math.inf
    """Returns a shorter interval while the reader has something to watch."""
