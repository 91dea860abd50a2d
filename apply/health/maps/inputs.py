"""The inputs of a health poll, and the part of them on which the health of one map depends.

The cell of an existing map is a function of its `MapInputs`, its remembered state and the clock. To use a new fact about a map, add a
field to `MapInputs` (or to `HostRules`) and fill it in below. Every check for changes compares the whole struct, so it needs no update.
Then pass the fact on to `PathInputs` if a rule needs it, or use it in `apply.health.maps.lun_fields` if it differs from LUN to LUN.

The disk's part of a changed cell is derived for each LUN, and the paths' part once for all maps with equal `PathInputs`. Neither part can
read a fact that is not compared, so a new fact cannot leave a stale cell green. Missing and unknown maps are never cached. Tests compare
cached and shared cells with fresh ones.
"""

import dataclasses
from collections.abc import Iterable, Mapping

from msgspec import Struct, field
from msgspec.structs import replace

from apply.cells.apply_outcome import ApplyOutcome
from apply.config.expected_nodes import ExpectedNodes
from apply.config.model import Lun, Model, PathmeshDefaults, Storage
from apply.health.baseline import Acceptance, Baseline, DiskRecord
from apply.health.maps.disk_risks import NOTHING_ACCEPTED, DiskAcceptance
from apply.health.observation import MapView
from apply.health.path_history import FLAP_FAILURES, recovery_options
from apply.host.path_facts import NoFacts, PathFacts
from apply.multipathd.topology import LunPaths, Map, Topology
from store.codes.entry import MaybeCode
from store.document import changed_keys

_NO_MAP = MapView(Map(), (), suspended=False)
_NO_SIZES: Mapping[str, int] = {}
_NO_IDENTITIES: Mapping[str, str] = {}
_NO_STATES: Mapping[str, str] = {}
_NO_DEVICES: frozenset[str] = frozenset()


class HostRules(Struct, frozen=True):
    """The part of `MapInputs` that all maps of a host share. `recovery_defaults` are the `recovery_options` of the defaults."""

    node: str
    settings: PathmeshDefaults
    storages: Mapping[str, Storage]
    recovery_defaults: Mapping[str, str]
    flap_failures: int
    learning: bool
    sessions: tuple[tuple[str, str], ...]
    monitor: bool
    planned_paths: frozenset[str] = frozenset()


class MapUsage(Struct, frozen=True):
    """The result of the last scan for the users of this host's maps.

    `in_use` is keyed by WWID, and omits the maps whose usage is unknown. `devices` are the WWIDs of all maps that the kernel had.
    `scanned_at` is when the scan began (monotonic seconds), or None if the host has not been scanned. `presumed` are the removed
    namespaces that count as unused only because the agent has missed the order of the unmount and the removal.
    """

    in_use: Mapping[str, bool] = {}
    devices: frozenset[str] = frozenset()
    scanned_at: float | None = None
    presumed: frozenset[str] = frozenset()

    def is_newer_than(self, moment: float) -> bool:
        """Return whether the scan began after `moment`."""
        return self.scanned_at is not None and self.scanned_at > moment


class SickPaths(Struct, frozen=True, gc=False):
    """The identities of a map's paths that are reported as slow or as erring (see `apply.health.sick`)."""

    slow: frozenset[str] = frozenset()
    erring: frozenset[str] = frozenset()


class WrongPaths(Struct, frozen=True, gc=False):
    """The evidence that paths of a map lead to another disk (see `apply.health.wrong_disks`).

    `other_disk` are the devices in the map that do. `reassigned` means that such a device has left the map. `unverified` means that a
    working path is suspect and has not confirmed the map's WWID.
    """

    other_disk: tuple[str, ...] = ()
    reassigned: bool = False
    unverified: bool = False


class StuckPaths(Struct, frozen=True, gc=False):
    """The devices of a map that are stuck in an ALUA transition, and whether the map's I/O hangs (see `apply.health.transitions`)."""

    devices: frozenset[str] = frozenset()
    io_hangs: bool = False


_NONE_SICK = SickPaths()
_NONE_STUCK = StuckPaths()
_NONE_WRONG = WrongPaths()


class MapInputs(Struct, frozen=True, gc=False):
    """All inputs of one map's health. `PollInputs` describes the fields.

    `mpath` has no paths if the map does not exist. `drifted` means that the last apply found it to differ from its configuration.
    `detaching` means that other software appears to be removing the map, and `arriving` counts the new devices of its LUN.
    `is_new` means that other software may still be attaching its paths (see `apply.health.routine_work`).
    """

    wwid: str
    rules: HostRules
    mpath: MapView
    lun: Lun | None
    lun_paths: LunPaths | None
    size: int | None
    path_sizes: Mapping[str, int]
    outside_map: Mapping[str, int]
    peer_sizes: tuple[int, ...]
    peer_priority: int
    disk_acceptance: DiskAcceptance
    drifted: bool
    detaching: bool
    sick: SickPaths = _NONE_SICK
    resizing: bool = False
    wrong: WrongPaths = _NONE_WRONG
    outside_paths: Mapping[str, str] = {}
    retiring: bool = False
    claimed: frozenset[str] = frozenset()
    used_directly: frozenset[str] = frozenset()
    arriving: int = 0
    access_states: Mapping[str, str] = {}
    stuck: StuckPaths = _NONE_STUCK
    prioritizer: str = ""
    is_new: bool = False

    @property
    def enabled_lun(self) -> Lun | None:
        """The LUN's configuration, if it is on the allow-list."""
        return self.lun if self.lun is not None and self.lun.enabled else None

    @property
    def allowed(self) -> bool:
        """Whether Pathmesh puts the LUN on the allow-list. It does not for a LUN that only Proxmox VE lists."""
        return self.lun is not None and self.lun.enabled and self.lun.configured

    def disk_record(self, baseline: Baseline) -> DiskRecord:
        """Return the record of the LUN's disk. The record of a LUN that is not enabled is not updated, so it does not apply."""
        return baseline.disk if self.enabled_lun else DiskRecord()


class PollContext(Struct, frozen=True):
    """The inputs that the rest of the agent supplies for a poll.

    The mappings are keyed by WWID. `acceptances` are the accepted paths of this node's LUNs. `allowed_since` is when a LUN entered
    the allow-list (unix seconds). `peer_sizes` are the path counts that other nodes expect, and `peer_priorities` the highest
    priority that any of them knows. `learning` is False during maintenance and shortly after boot.

    `monitor` is set in monitor mode. `needed` are the LUNs that a storage needs on this node, and `boot` is the host's boot ID.
    `planned_paths` are the identities of the paths through parts of the SAN that are in maintenance. `used_directly` are the path
    devices that are in use without their map. It is filled only while a device is outside its map.

    Tasks change some LUNs on purpose. `retiring` are those whose maps a retirement removes, and `retired` those that were retired here.
    `rescanning` are those that this node is resizing now, and `resizing` those whose resize other nodes have yet to report.
    """

    node: str
    model: Model
    expected: Mapping[str, ExpectedNodes] = {}
    outcome: ApplyOutcome | None = None
    acceptances: Mapping[str, Acceptance] = {}
    allowed_since: Mapping[str, float] = {}
    peer_sizes: Mapping[str, tuple[int, ...]] = {}
    peer_priorities: Mapping[str, int] = {}
    learning: bool = True
    flap_failures: int = FLAP_FAILURES
    disk_acceptances: Mapping[str, DiskAcceptance] = {}
    monitor: bool = False
    usage: MapUsage = MapUsage()
    namespace_usage: MapUsage = MapUsage()
    needed: frozenset[str] = frozenset()
    boot: str = ""
    planned_paths: frozenset[str] = frozenset()
    retiring: frozenset[str] = frozenset()
    retired: frozenset[str] = frozenset()
    rescanning: frozenset[str] = frozenset()
    resizing: frozenset[str] = frozenset()
    used_directly: frozenset[str] = frozenset()
    standby: frozenset[str] = frozenset()
    """The subsystems whose inaccessible paths an admin has accepted as standby paths."""


class PollInputs(PollContext, frozen=True, kw_only=True):
    """All inputs of one poll: its context, and the data from multipathd and the kernel.

    `now` is in monotonic seconds and `wall` in unix seconds. `sessions` has a (target, portal) for each logged-in iSCSI session.
    `interrupted` are the devices whose remote port, session or controller cannot carry I/O, each with whether the kernel has failed it.

    `topology` is None if the daemon was unreachable, and `failure` is then the error code. `daemon_status` is the daemon's own status,
    which may be empty. `answered` is when it last listed its maps (unix seconds, 0 = never).

    The mappings are keyed by WWID. `sizes` are the map sizes, and `path_sizes` the path sizes by device, where the kernel reported
    them. `outside_map` has the sizes of the path devices that were left out of the LUN's map, and `arriving` counts the new ones.
    `outside_paths` has the identities of those that are running and that the map expects. `claimed` are those that belong in a map
    which does not expect them by name. `access_states` are the ALUA states that allow no I/O, by device.
    """

    now: float
    wall: float
    topology: Topology | None
    failure: MaybeCode = ""
    lun_paths: Mapping[str, LunPaths] = {}
    sizes: Mapping[str, int] = {}
    path_sizes: Mapping[str, Mapping[str, int]] = {}
    outside_map: Mapping[str, Mapping[str, int]] = {}
    arriving: Mapping[str, int] = {}
    outside_paths: Mapping[str, Mapping[str, str]] = {}
    claimed: Mapping[str, frozenset[str]] = {}
    facts: PathFacts = field(default_factory=NoFacts)
    attached: frozenset[str] = frozenset()
    sessions: tuple[tuple[str, str], ...] = ()
    interrupted: Mapping[str, bool] = {}
    access_states: Mapping[str, Mapping[str, str]] = {}
    daemon_status: str = ""
    answered: float = 0.0
    sick: Mapping[str, SickPaths] = {}
    wrong: Mapping[str, WrongPaths] = {}
    stuck: Mapping[str, StuckPaths] = {}
    prioritizers: Mapping[str, str] = {}

    def expected_here(self, among: Iterable[str]) -> set[str]:
        """Return the WWIDs in `among` that this node should carry. All of them must be keys of `expected`."""
        return {wwid for wwid in among if self.node in self.expected[wwid].nodes and wwid in self.model.enabled_wwids}

    def rules(self) -> HostRules:
        """Return the inputs that all maps share."""
        model, recovery = self.model, recovery_options(self.model.defaults)
        return HostRules(
            self.node,
            model.settings,
            model.storages,
            recovery,
            self.flap_failures,
            self.learning,
            self.sessions,
            self.monitor,
            self.planned_paths,
        )

    def map_inputs(
        self, wwid: str, rules: HostRules, mpath: MapView = _NO_MAP, *, detaching: bool = False, is_new: bool = False
    ) -> MapInputs:
        """Return the inputs of one map. The caller passes `rules`, so that all maps share one object."""
        return MapInputs(
            wwid,
            rules,
            mpath,
            self.model.luns.get(wwid),
            self.lun_paths.get(wwid),
            self.sizes.get(wwid),
            self.path_sizes.get(wwid, _NO_SIZES),
            self.outside_map.get(wwid, _NO_SIZES),
            self.peer_sizes.get(wwid, ()),
            self.peer_priorities.get(wwid, 0),
            self.disk_acceptances.get(wwid, NOTHING_ACCEPTED),
            self.outcome is not None and wwid in self.outcome.differing,
            detaching,
            self.sick.get(wwid, _NONE_SICK),
            wwid in self.resizing,
            self.wrong.get(wwid, _NONE_WRONG),
            self.outside_paths.get(wwid, _NO_IDENTITIES),
            wwid in self.retiring,
            self.claimed.get(wwid, _NO_DEVICES),
            self.used_directly,
            self.arriving.get(wwid, 0),
            self.access_states.get(wwid, _NO_STATES),
            self.stuck.get(wwid, _NONE_STUCK),
            self.prioritizers.get(wwid, ""),
            is_new,
        )


def may_carry(lun: Lun, node: str) -> bool:
    """Return whether a LUN may have a map on `node`."""
    return lun.enabled and (lun.nodes is None or node in lun.nodes)


def same_for_health(model: Model, other: Model) -> bool:
    """Return whether two models yield the same `MapInputs`, except for LUN comments and for options that only multipathd uses."""
    wwids = ["", *changed_keys(model.luns, other.luns)]  # "" stands for the unchanged LUNs
    return all(_configured_inputs(model, wwid) == _configured_inputs(other, wwid) for wwid in wwids)


def _configured_inputs(model: Model, wwid: str) -> MapInputs:
    poll = PollInputs("", model, now=0.0, wall=0.0, topology=None)
    inputs = poll.map_inputs(wwid, poll.rules())
    return replace(inputs, lun=inputs.lun and dataclasses.replace(inputs.lun, comment="", options=recovery_options(inputs.lun.options)))
