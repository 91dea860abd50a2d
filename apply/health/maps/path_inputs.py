"""The inputs of the health of a map's paths. They contain no WWID, alias, device name or counter, so most maps have equal ones."""

from collections.abc import Mapping
from functools import cached_property

from msgspec import Struct

from apply.cells.multipath_map import BLOCKED
from apply.config.expected_portals import ExpectedPortals, targets_of
from apply.config.model import ExpectedPaths, PathmeshDefaults
from apply.health.baseline import Baseline
from apply.health.classify import SERVING, USABLE, PathClass, queueing_mode
from apply.health.disk_identity import is_generic_wwid
from apply.health.holddown import HoldDownState
from apply.health.maps.inputs import HostRules, MapInputs, SickPaths, may_carry
from apply.health.maps.same_disk import DiskFaults
from apply.health.observation import MapView
from apply.health.path_history import recovery_time
from apply.options.values import WWID_PATTERN
from store.codes.entry import MaybeCode
from store.codes.maps import PATHS_UNVERIFIED, WRONG_DISK
from store.grouping import group_by


class PathStatus(Struct, frozen=True, gc=False, array_like=True):
    """One path: the fields of `PathView`, and its raw states from multipathd. `dev_st` is also `BLOCKED`, as in `ListedPath`."""

    id: str
    cls: PathClass
    reason: MaybeCode
    group: int
    pri: int
    chk_st: str
    dm_st: str
    dev_st: str
    marginal_st: str
    access_state: str = ""


class MapStatus(Struct, frozen=True, gc=False, array_like=True):
    """The paths and the state of a map. `groups` has the number and the state of each path group, and `queueing` is the mode."""

    paths: list[PathStatus]
    groups: list[tuple[int, str]]
    suspended: bool
    queueing: str
    write_prot: str
    hwhandler: str
    awaits_failback: bool
    prioritizer: str
    """The result of `prioritizer_of`, or an empty string if it is unknown."""

    @property
    def usable(self) -> frozenset[str]:
        """The identities of the paths that can serve I/O, now or after a failover."""
        return frozenset(path.id for path in self.paths if path.cls in USABLE)

    @property
    def best_priority(self) -> int:
        """The highest priority of the paths that serve I/O; 0 if none has one."""
        return max((path.pri for path in self.paths if path.cls in SERVING), default=0)

    @property
    def marginal(self) -> frozenset[str]:
        """The identities of the paths that multipathd flags as marginal, whether or not they are usable."""
        return frozenset(path.id for path in self.paths if path.marginal_st == "marginal")


class LunPolicy(Struct, frozen=True, gc=False, array_like=True):
    """The configuration of a LUN (`apply.config.model.Lun`). `wanted` means that it may have a map on this node."""

    enabled: bool
    allowed: bool
    wanted: bool
    expected_paths: ExpectedPaths
    min_paths: int | None
    proxmox_paths: int


class PathInputs(Struct, frozen=True, gc=False, array_like=True):
    """All inputs of `derive_paths`. `MapInputs` and `HostRules` describe the fields of the same names.

    `portals` are the configured iSCSI portals by target. `sessions` and `planned_paths` have only the entries that concern this map.
    `sessions` is empty while a device is arriving, because a session without a path is then no sign of a missing mapping.
    `has_left_out` and `has_left_out_if_missing` are whether `left_out_devices` finds a device, without and with a missing path.
    `left_out_paths` are the known identities of these devices.
    """

    mpath: MapStatus
    lun: LunPolicy | None
    disk: DiskFaults
    settings: PathmeshDefaults
    learning: bool
    monitor: bool
    flap_failures: int
    recovery_seconds: float
    manageable: bool
    portals: Mapping[str, tuple[str, ...]]
    sessions: list[tuple[str, str]]
    planned_paths: frozenset[str]
    has_left_out: bool
    has_left_out_if_missing: bool
    left_out_paths: list[str]
    peer_sizes: tuple[int, ...]
    peer_priority: int
    drifted: bool
    detaching: bool
    sick: SickPaths
    has_reassigned: bool
    arriving: int
    stuck_paths: list[str]
    has_stuck_io: bool
    is_new: bool

    @property
    def enabled_lun(self) -> LunPolicy | None:
        """The LUN's configuration, if it is on the allow-list."""
        return self.lun if self.lun is not None and self.lun.enabled else None


class PathInputsBuilder:
    """The source of the `PathInputs` of one poll. It indexes storages and sessions, because a host may have some for each LUN."""

    def __init__(self, rules: HostRules) -> None:
        self._rules = rules

    def build(self, inputs: MapInputs, disk: DiskFaults, baseline: Baseline, holddown: HoldDownState | None) -> PathInputs:
        """Return the inputs of one map's paths."""
        rules = self._rules
        present = [path.id for path in inputs.mpath.paths]
        portals = self._portals.of(inputs.wwid, (*present, *baseline.identities))
        left_out = left_out_devices(inputs, path_missing=True)
        return PathInputs(
            mpath=_map_status(inputs.mpath, inputs.access_states, inputs.prioritizer),
            lun=_lun_policy(inputs),
            disk=_with_wrong_paths(disk, inputs),
            settings=rules.settings,
            learning=rules.learning,
            monitor=rules.monitor,
            flap_failures=rules.flap_failures,
            recovery_seconds=recovery_time(inputs.lun.options if inputs.lun else {}, rules.recovery_defaults),
            manageable=WWID_PATTERN.fullmatch(inputs.wwid) is not None,
            portals=portals,
            sessions=[] if inputs.arriving else self._sessions_for_missing_paths(baseline, present, portals),
            planned_paths=rules.planned_paths & holddown.history.usable if holddown else frozenset(),
            has_left_out=bool(left_out_devices(inputs, path_missing=False)),
            has_left_out_if_missing=bool(left_out),
            left_out_paths=[inputs.outside_paths[dev] for dev in left_out if dev in inputs.outside_paths],
            peer_sizes=inputs.peer_sizes,
            peer_priority=inputs.peer_priority,
            drifted=inputs.drifted,
            detaching=inputs.detaching,
            sick=inputs.sick,
            has_reassigned=inputs.wrong.reassigned,
            arriving=inputs.arriving,
            stuck_paths=_stuck_paths(inputs),
            has_stuck_io=inputs.stuck.io_hangs,
            is_new=inputs.is_new,
        )

    def _sessions_for_missing_paths(self, baseline: Baseline, present: list[str], portals: Mapping[str, object]) -> list[tuple[str, str]]:
        """Return the sessions to the targets to which the map may lack a path."""
        if not self._rules.sessions:
            return []
        targets = targets_of(set(baseline.identities).difference(present)).union(map(str.lower, portals))
        return [session for target in sorted(targets) for session in self._sessions.get(target, ())]

    @cached_property
    def _portals(self) -> ExpectedPortals:
        return ExpectedPortals(self._rules.storages, self._rules.node)

    @cached_property
    def _sessions(self) -> dict[str, list[tuple[str, str]]]:
        return group_by(sorted(self._rules.sessions), lambda session: session[0])


def left_out_devices(inputs: MapInputs, *, path_missing: bool) -> list[str]:
    """Return the path devices that multipathd should have added to the map.

    multipathd refuses a path that is larger than the map, and does not try again after the map is resized. A device of the map's size
    counts only if it is `claimed` or an expected path is missing, because an admin may have blacklisted it.
    """
    if not inputs.outside_map:
        return []
    map_size, devices = inputs.size or 0, []
    # With a generic WWID, a device of another size is more likely another disk than a new path.
    may_have_grown = path_missing or not is_generic_wwid(inputs.wwid)
    for dev, size in inputs.outside_map.items():
        is_wanted = path_missing or (dev in inputs.claimed and not inputs.is_new)
        if (may_have_grown and size > map_size > 0) or (is_wanted and size == map_size):
            devices.append(dev)
    return sorted(devices)


def _stuck_paths(inputs: MapInputs) -> list[str]:
    """Return the identities of the paths to report as stuck. A part in maintenance may stay in transition while other paths serve I/O."""
    if not inputs.stuck.devices:
        return []
    paths = inputs.mpath.paths
    stuck = [view.id for view in paths if view.path.dev in inputs.stuck.devices and view.cls in USABLE]
    others_serve = not inputs.stuck.io_hangs and any(view.cls in SERVING and view.id not in stuck for view in paths)
    return [] if others_serve and inputs.rules.planned_paths.issuperset(stuck) else stuck


def _with_wrong_paths(disk: DiskFaults, inputs: MapInputs) -> DiskFaults:
    if inputs.wrong.other_disk:
        # The sizes and serial numbers are those of another disk, so comparing them could only lead to wrong advice.
        return DiskFaults((WRONG_DISK,), flags=(WRONG_DISK,))
    return disk._replace(flags=(*disk.flags, PATHS_UNVERIFIED)) if inputs.wrong.unverified else disk


def _map_status(mpath: MapView, access_states: Mapping[str, str], prioritizer: str) -> MapStatus:
    paths = []
    for view in mpath.paths:
        raw = view.path
        dev_st = BLOCKED if view.blocked else raw.dev_st
        access_state = access_states.get(raw.dev, "") if view.cls in USABLE else ""
        states = (raw.chk_st, raw.dm_st, dev_st, raw.marginal_st, access_state)
        paths.append(PathStatus(view.id, view.cls, view.reason, view.group, raw.pri, *states))
    listed = mpath.map
    groups = [(group.group, group.dm_st) for group in listed.path_groups]
    awaits_failback = "/" in listed.failback  # multipathd shows a deferred failback as a countdown such as `XX........ 2/10`
    return MapStatus(
        paths, groups, mpath.suspended, queueing_mode(listed), listed.write_prot, listed.hwhandler, awaits_failback, prioritizer
    )


def _lun_policy(inputs: MapInputs) -> LunPolicy | None:
    lun = inputs.lun
    if lun is None:
        return None
    return LunPolicy(lun.enabled, inputs.allowed, may_carry(lun, inputs.rules.node), lun.expected_paths, lun.min_paths, lun.proxmox_paths)
