"""The part of a health poll that adds the kernel's data on SCSI disks and iSCSI sessions to multipathd's replies."""

from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from typing import Protocol

from msgspec.structs import replace

from apply.cells.node_facts import VisibleLun
from apply.health.arrivals import ArrivalFacts, OutsidePaths
from apply.health.maps.inputs import PollInputs
from apply.health.routine_work import DisklessSessions
from apply.health.transitions import TransitionWatcher
from apply.health.unconfigured_luns import visible_luns
from apply.host.io_counters import IoCounters
from apply.host.kernel.access_states import AccessStates
from apply.host.path_facts import IscsiSession, PathFacts
from apply.multipathd.topology import LunPaths


class DeviceFacts(PathFacts, ArrivalFacts, Protocol):
    """The kernel's information about block devices and iSCSI sessions."""

    def shared_listing(self) -> AbstractContextManager[None]: ...

    def map_sizes(self, maps: Mapping[str, str]) -> Mapping[str, int]: ...

    def attached_disks(self, is_confirmed: Callable[[str, str], bool] | None = None) -> Mapping[str, str]: ...

    def sessions(self) -> tuple[IscsiSession, ...]: ...

    def interrupted_disks(self) -> dict[str, bool]: ...

    def access_state(self, dev: str) -> str: ...


class KernelReader:
    """The reader of a poll's kernel data. The `add_` methods read sysfs and may hang, so call them in a worker thread."""

    def __init__(self, devices: DeviceFacts, io_counters: IoCounters | None) -> None:
        self.devices = devices
        self.visible_luns: list[VisibleLun] = []
        self.diskless_sessions = DisklessSessions()
        self._outside = OutsidePaths()
        self._access_states = AccessStates(lambda dev: self.devices.access_state(dev))
        self._transitions = TransitionWatcher(io_counters)

    @property
    def has_outside_paths(self) -> bool:
        """Whether the last poll has found a path device outside its map."""
        return bool(self._outside)

    def expire_access_states(self) -> None:
        """Make the next poll read the ALUA states again."""
        self._access_states.request()

    def add_sizes(self, view: PollInputs) -> PollInputs:
        """Return the inputs with exact sizes in place of the daemon's rounded ones.

        A map's size is read before the sizes of its paths, so a concurrent resize can make the map appear too small but never too large.
        """
        exact = self.devices.map_sizes(view.topology.devices) if view.topology else {}
        sizes = {**view.sizes, **exact} if exact else view.sizes
        path_sizes = {}
        for wwid in exact:
            devices = view.lun_paths[wwid].hcil if wwid in view.lun_paths else ()
            path_sizes[wwid] = {dev: size for dev in devices if (size := self.devices.path_size(dev))}
        return replace(view, sizes=sizes, path_sizes=path_sizes)

    def add_disks(self, view: PollInputs) -> PollInputs:
        """Return the inputs with the attached disks and the iSCSI sessions. Update `visible_luns` and `diskless_sessions`."""
        self.visible_luns = visible_luns(self._without_deleted(view), view.model.configured_wwids, view.facts, view.retired)
        sessions = self.devices.sessions()
        self.diskless_sessions.update(sessions, view.now)
        endpoints = tuple(sorted((session.target, session.portal) for session in sessions if session.logged_in))
        disks = self.devices.attached_disks(lambda name, wwid: wwid in view.lun_paths and name in view.lun_paths[wwid].hcil)
        outside = self._outside.update(disks, view.topology, self.devices, view.now)
        return replace(
            view,
            outside_map=outside.left_out,
            arriving=outside.arriving,
            attached=frozenset(disks.values()),
            sessions=endpoints,
            interrupted=self.devices.interrupted_disks(),
        )

    def _without_deleted(self, view: PollInputs) -> Mapping[str, LunPaths]:
        """Return the paths without those that a retirement has just deleted. multipathd lists them until udev has told it."""
        listed = view.retired & view.lun_paths.keys()
        existing = self.devices.inodes().keys() if listed else None
        if not existing:  # every host has a block device, so the list is unknown
            return view.lun_paths
        deleted = {wwid for wwid in listed if existing.isdisjoint(view.lun_paths[wwid].hcil)}
        return {wwid: paths for wwid, paths in view.lun_paths.items() if wwid not in deleted}

    def add_access_states(self, view: PollInputs) -> PollInputs:
        """Return the inputs with the ALUA states and the stuck paths. A request stays open until multipathd lists the maps."""
        topology = view.topology
        if topology is None:
            return view
        self._access_states.sweep((path.dev for mpath in topology.maps for _, path in mpath.paths()), view.now)
        flagged = self._access_states.update(path.dev for mpath in topology.maps for _, path in mpath.paths())
        by_wwid: dict[str, dict[str, str]] = {}
        for mpath in topology.by_wwid.values() if flagged else ():
            if states := {path.dev: flagged[path.dev] for _, path in mpath.paths() if path.dev in flagged}:
                by_wwid[mpath.uuid] = states
        stuck = self._transitions.update(topology.by_wwid, by_wwid, view.interrupted, view.now)
        return replace(view, access_states=by_wwid, stuck=stuck)
