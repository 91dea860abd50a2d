"""The simulated daemon's state: its maps and paths, and how the configuration, the LUN file and commands change them.

The daemon is driven by its caller and never blocks. `refresh` processes what happened since the previous call: changes to the LUN
file and expired timers (queueing, failback). `configure` runs one `reconfigure` pass. The caller runs it some time after
`reconfiguring` was set.
"""

import logging
import os
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from pathlib import Path as FilePath

from apply.simulated import allow_list, bindings, transitions
from apply.simulated.conf import parser
from apply.simulated.conf.model import MapOptions, SimulatedConfig, merge_config_files, without_duplicate_aliases
from apply.simulated.lun_file import LunFile, LunSpec, PathCondition, PathSpec
from apply.simulated.maps import (
    CHECKERS,
    PRIORITIZERS,
    MapStatistics,
    SimulatedGroup,
    SimulatedMap,
    SimulatedPath,
    common_sectors,
    group_paths,
    name_accepted,
    table_accepted,
)
from apply.simulated.releases import ReleaseQuirks
from apply.simulated.scsi_disks import ScsiDisks
from apply.simulated.users import Users
from store.codes.node_lifecycle import SIMULATED_ETC
from store.errors import UnavailableError, UsageError

log = logging.getLogger(__name__)

VisiblePaths = Mapping[str, tuple[LunSpec, PathSpec]]


class SimulatedDaemon:
    """One simulated multipathd.

    `maps` is keyed by WWID, in listing order. `paths` is keyed by device name, in discovery order. `clock` returns monotonic seconds.

    Only the constructor raises: `UsageError` for an invalid LUN file, and `UnavailableError` for an unusable configuration directory.
    """

    def __init__(self, etc_dir: FilePath, luns: FilePath, clock: Callable[[], float]) -> None:
        self._etc = etc_dir
        self._lun_file = LunFile(luns)
        self._clock = clock
        self._failed_by_command: set[str] = set()
        self.scsi = ScsiDisks(self._lun_file, self._failed_by_command)
        self._deleted_by_command: set[str] = set()
        self._size_mismatched: set[str] = set()  # paths that appeared with a different size than their map
        self._open_wwids: set[str] = set()
        self.users: dict[str, Users] = {}
        """The users that the LUN file describes, by WWID."""
        self._pending_wwids: dict[str, None] = {}
        self._minors: set[int] = set()
        self._names: dict[str, str] = {}  # the kernel's map names, each with its WWID
        self._missing_checkers: set[str] = set()
        self._removed: set[str] = set()
        self._removal_pending = False
        self.config = merge_config_files(())
        self.paths: dict[str, SimulatedPath] = {}
        self.maps: dict[str, SimulatedMap] = {}
        self.reconfiguring = False
        try:
            next(etc_dir.iterdir(), None)
            bindings.create_if_missing(etc_dir / "bindings")
        except OSError as error:
            raise UnavailableError(f"{error.filename or etc_dir}: {error.strerror}", code=SIMULATED_ETC) from None
        self.configure()

    @property
    def now(self) -> float:
        return self._clock()

    @property
    def release(self) -> ReleaseQuirks:
        """The multipath-tools release whose quirks are simulated."""
        return self._lun_file.release

    @property
    def luns(self) -> tuple[LunSpec, ...]:
        """The LUNs of the paths that the daemon monitors."""
        return tuple({id(p.lun): p.lun for p in self.paths.values()}.values())

    def find_map(self, name: str) -> SimulatedMap | None:
        """Find a map by its name or its dm device, but not by its WWID."""
        return next((m for m in self.maps.values() if name in (m.name, f"dm-{m.minor}")), None)

    def find_path(self, name: str) -> SimulatedPath | None:
        """Find a path by its device name or number."""
        return self.paths.get(name) or next((p for p in self.paths.values() if p.spec.dev_t == name), None)

    # Time and the LUN file

    def refresh(self) -> None:
        """Process changes to the LUN file and expired timers. This is called before every command."""
        for m in self.maps.values():
            transitions.advance_timers(m, self.now)
        if self._pending_wwids:
            self._add_to_allow_list(())
        try:
            if self.scsi.refresh():
                self._rescan()
        except UsageError as error:
            log.warning("%s (keeping the last valid content)", error.message)

    def _rescan(self) -> None:
        """Simulate the hot-plug events and checker results that lead from the current paths to those in the file."""
        self._note_open_maps()
        self._note_removed_maps()
        self._deleted_by_command = {dev for dev in self._deleted_by_command if not self.scsi.was_deleted(dev)}
        visible = self._visible_paths()
        for dev, path in list(self.paths.items()):
            if dev not in visible or visible[dev][0].wwid != path.lun.wwid:
                self._unplug(path)
        regrouped: dict[str, SimulatedMap] = {}
        for dev, path in self.paths.items():
            prio = path.prio
            if visible[dev][1].marginal != path.spec.marginal:
                path.marginal = not path.spec.marginal
            path.lun, path.spec = visible[dev]
            m = path.map
            if m and path.prio != prio and (m.options.policy, m.options.failback) == ("group_by_prio", "immediate"):
                regrouped[m.wwid] = m
        self._check_paths(self.paths.values())
        for m in regrouped.values():
            transitions.load_table(m, self._paths_of(m))
        self._size_mismatched.intersection_update(visible)
        self._plug({dev: pair for dev, pair in visible.items() if dev not in self.paths and dev not in self._size_mismatched})

    def _visible_paths(self) -> VisiblePaths:
        """Return the paths that discovery would find, in its order: known, not deleted by command, and not blacklisted."""
        discovered = [
            (path.hcil, path.dev, lun, path)
            for lun in self.scsi.luns
            for path in lun.paths
            if not path.phase.is_arriving and path.dev not in self._deleted_by_command and not self.config.is_blacklisted(lun, path)
        ]
        return {dev: (lun, path) for _, dev, lun, path in sorted(discovered, key=lambda f: f[:2])}

    def _paths_of(self, m: SimulatedMap) -> list[SimulatedPath]:
        return [p for p in self.paths.values() if p.map is m]

    def _note_open_maps(self) -> None:
        """Record which WWIDs are in use. A WWID that was removed from the file keeps its last state."""
        self._open_wwids.difference_update(lun.wwid for lun in self.scsi.luns)
        self._open_wwids.update(lun.wwid for lun in self.scsi.luns if lun.open)
        self.users = {wwid: users for wwid, users in self.users.items() if wwid in self._open_wwids}
        for lun in self.scsi.luns:
            if lun.users is not None:
                self.users[lun.wwid] = lun.users

    def _note_removed_maps(self) -> None:
        """Remove the maps that the file newly marks as removed. The daemon notices this when it next lists all maps."""
        removed = {lun.wwid for lun in self.scsi.luns if lun.removed}
        for wwid in removed - self._removed:
            if wwid in self.maps:
                self._destroy_map(self.maps[wwid])
                self._removal_pending = True
        self._removed = removed

    def pop_external_removal(self) -> bool:
        """Return whether a map was removed outside the daemon since the previous call."""
        was_removed, self._removal_pending = self._removal_pending, False
        return was_removed

    # Path changes and hot-plug events

    def _check_paths(self, paths: Iterable[SimulatedPath]) -> None:
        """Run the checker on the given paths, then let the kernel and the daemon react for each affected map."""
        if not self.config.checks_paths:
            return
        touched: dict[str, tuple[SimulatedMap, list[SimulatedPath]]] = {}
        for path in paths:
            before, was_usable = path.state, path.usable
            path.state = self._state(path)
            m = path.map
            if path.state is before or m is None:
                continue
            _, recovered = touched.setdefault(m.wwid, (m, []))
            if before.alive and not path.state.alive:
                path.failures += 1
                m.counters.path_faults += 1
            if was_usable and not path.usable:
                transitions.on_path_lost(m, self.now, self.config.polling_interval)
            elif path.usable and not was_usable:
                recovered.append(path)
        for m, recovered in touched.values():
            if recovered:
                transitions.on_path_restored(m, self.now)
            transitions.fail_over_and_back(m, recovered, self.now)

    def _state(self, path: SimulatedPath) -> PathCondition:
        is_rejected = path.fails_checks and path.spec.state.alive
        return PathCondition.FAULTY if is_rejected or path.spec.dev in self._failed_by_command else path.spec.state

    def _new_path(self, lun: LunSpec, spec: PathSpec) -> SimulatedPath:
        path = SimulatedPath(lun, spec, spec.state)
        self._choose_path_options(path)
        path.state = self._state(path)
        return path

    def _unplug(self, path: SimulatedPath) -> None:
        """Remove a path device. An unused map is removed with its last path. A map in use remains without groups."""
        del self.paths[path.spec.dev]
        m = path.map
        if m is None:
            return
        path.map = None
        remaining = self._paths_of(m)
        if not remaining and m.wwid not in self._open_wwids:
            self._destroy_map(m)
            return
        if not remaining and m.options.flushes:
            transitions.disable_queueing(m, self.now)
        transitions.load_table(m, remaining)
        if not remaining:
            transitions.apply_retry(m, self.now, self.config.polling_interval)
        elif path.usable:
            transitions.on_path_lost(m, self.now, self.config.polling_interval)

    def _plug(self, new: VisiblePaths) -> None:
        """Add new path devices to their maps, and create maps for the LUNs that qualify."""
        arrivals: dict[str, list[SimulatedPath]] = {}
        for dev, (lun, spec) in new.items():
            path = self._new_path(lun, spec)
            m = self.maps.get(lun.wwid)
            if m is not None and path.sectors not in (0, m.sectors) and all(p.lun is lun for p in m.paths):
                self._size_mismatched.add(dev)
                continue
            self._size_mismatched.discard(dev)
            self.paths[dev] = path
            arrivals.setdefault(lun.wwid, []).append(path)
        allowed = self._allowed_wwids() if arrivals else frozenset()
        for wwid, paths in arrivals.items():
            self._attach_paths(wwid, paths, allowed)

    def _attach_paths(self, wwid: str, paths: list[SimulatedPath], allowed: frozenset[str]) -> None:
        """Add paths to the WWID's map, or create the map if the LUN qualifies."""
        m = self.maps.get(wwid)
        if m is not None:
            for path in paths:
                path.map = m
            self._load_with_new_paths(m)
            return
        members = [p for p in self.paths.values() if p.lun.wwid == wwid]
        if self._qualifies_for_map(wwid, members, allowed):
            m = self._create_map(wwid, members, dict(self._names))
            if m is not None:
                self.maps[wwid] = m
                self._add_to_allow_list([wwid])

    def _load_with_new_paths(self, m: SimulatedMap) -> None:
        """Reload a map that has gained a path device. The daemon selects its options again, and enables disabled queueing."""
        paths = self._paths_of(m)
        m.options = self._options_of(m, paths[0].lun)
        m.queueing_disabled = False
        has_timed_out = m.recovery is not None and m.recovery.expired
        m.queueing = m.retry == "queue" or (m.retry.isdigit() and not has_timed_out)
        transitions.load_table(m, paths)
        if m.usable:
            transitions.on_path_restored(m, self.now)
        transitions.apply_retry(m, self.now, self.config.polling_interval)

    # Configuration

    def request_reconfigure(self) -> None:
        """Request a reconfigure pass. All requests that arrive before it runs share that pass."""
        self.reconfiguring = True

    def configure(self) -> None:
        """Run a reconfigure pass: read all files, discover all paths, then create, update and remove maps. Statistics are reset."""
        self.refresh()
        self.reconfiguring = False
        self.config = self._read_config()
        self._missing_checkers.clear()
        self._note_open_maps()
        self._rediscover()
        allowed = self._allowed_wwids()
        names = dict(self._names)
        members: dict[str, list[SimulatedPath]] = {}
        for path in self.paths.values():
            members.setdefault(path.lun.wwid, []).append(path)
        leftover, self.maps = self.maps, {}
        for wwid, paths in members.items():
            if self._qualifies_for_map(wwid, paths, allowed):
                current = leftover.get(wwid)
                m = self._update_map(current, paths, names) if current else self._create_map(wwid, paths, names)
                if m is not None:
                    self.maps[wwid] = m
                    leftover.pop(wwid, None)
        for wwid, m in leftover.items():
            if wwid in self._open_wwids:
                log.warning("%s: map in use, unable to flush devmap", m.name)
                self.maps[wwid] = m
                if wwid not in members:
                    transitions.forget_options(m)
                elif common_sectors(members[wwid]) is None:
                    transitions.forget_options(m)
                    m.queueing = False
            else:
                self._destroy_map(m)
        self._add_to_allow_list(self.maps)

    def _read_config(self) -> SimulatedConfig:
        files = []
        for file in config_files(self._etc):
            try:
                files.append(parser.parse_conf_file(file.read_bytes(), str(file), self.release))
            except OSError as error:
                log.warning("%s: %s", file, error.strerror)
        config, alias_errors = without_duplicate_aliases(merge_config_files(files, self.release))
        for line in (*config.warnings, *alias_errors):
            log.warning("%s", line)
        return config

    def _rediscover(self) -> None:
        """Rebuild the path list in discovery order. The kernel's tables keep the paths that still exist."""
        old, self.paths = self.paths, {}
        self._size_mismatched.clear()
        for dev, (lun, spec) in self._visible_paths().items():
            path = old.get(dev) or self._new_path(lun, spec)
            self._choose_path_options(path)
            if dev in old and self.release.resets_marginal:
                path.marginal = False
            if self.config.checks_paths:
                path.state = self._state(path)
            self.paths[dev] = path
        for m in self.maps.values():
            m.groups = [SimulatedGroup(remaining) for g in m.groups if (remaining := [p for p in g.paths if p.spec.dev in self.paths])]
            m.active = min(m.active, max(0, len(m.groups) - 1))
            m.counters = MapStatistics()
            m.action = ""
            m.queueing_disabled = False
            m.failback_due = None
            m.recovery = None

    def _choose_path_options(self, path: SimulatedPath) -> None:
        options = self.config.for_path(path.lun)
        path.checker = options.checker if options.checker in CHECKERS else None
        path.prio_known = options.prio in PRIORITIZERS
        if path.checker is None and options.checker not in self._missing_checkers:
            self._missing_checkers.add(options.checker)
            log.warning("Checker '%s' not found", options.checker)

    def _create_map(self, wwid: str, paths: list[SimulatedPath], names: Mapping[str, str]) -> SimulatedMap | None:
        """Create a map, or return None if device-mapper would refuse its name or table. `names` were in use before this pass."""
        lun = paths[0].lun
        options = self.config.for_map(lun)
        name = self._configured_name(lun)
        if name in names:
            log.warning('%s: can\'t use alias "%s" used by %s, falling back to WWID', wwid, name, names[name])
            name = wwid
        size = common_sectors(paths)
        busy = wwid in self.users and self.users[wwid].direct in [path.spec.dev for path in paths]
        if busy or not size or name in self._names or not name_accepted(name) or not table_accepted(options):
            log.warning("%s: failed to create the map %r", wwid, name)
            return None
        minor = next(n for n in range(len(self._minors) + 1) if n not in self._minors)
        self._minors.add(minor)
        self._names[name] = wwid
        m = SimulatedMap(wwid, name, minor, options, size, action="create", isolates_failed_paths=self.release.isolates_failed_paths)
        m.is_bio_based = "bio" in options.features
        m.queueing = m.retry == "queue" or m.retry.isdigit()
        transitions.load_table(m, paths)
        transitions.apply_retry(m, self.now, self.config.polling_interval)
        return m

    def _update_map(self, m: SimulatedMap, paths: list[SimulatedPath], names: Mapping[str, str]) -> SimulatedMap | None:
        """Rename and reload an existing map as needed. Return None if that is refused, in which case the map is to be removed."""
        size = common_sectors(paths)
        if size is None:
            log.warning("%s: paths of different sizes, removing map", m.wwid)
            return None
        m.rejected = False
        lun = paths[0].lun
        options = self.config.for_map(lun)
        name = self._configured_name(lun)
        renamed = name != m.name and name not in names
        if name != m.name and not renamed:
            log.warning("%s: unable to rename %s to %s (%s is used by %s)", m.wwid, m.name, name, name, names[name])
        if (renamed and (name in self._names or not name_accepted(name))) or not table_accepted(options):
            log.warning("%s: rename to %r or reload refused, removing map", m.wwid, name)
            return None
        if renamed:
            log.info("%s: rename %s to %s", m.wwid, m.name, name)
            self._names[name] = self._names.pop(m.name)
            m.name = name
        if renamed and self.release.rename_skips_reload:
            m.options = replace(m.options, no_path_retry=options.no_path_retry)
            transitions.apply_retry(m, self.now, self.config.polling_interval)
            return m
        m.options = options
        m.sectors = size or m.sectors
        transitions.set_groups(m, group_paths(options.policy, paths, isolate_failed=m.isolates_failed_paths))
        queue = m.queueing if m.retry == "undef" else m.retry == "queue" or m.retry.isdigit()
        if self.release.reloads_dead_maps and not m.usable:
            queue = queue and m.retry != "undef"
        without_alua = self.release.loses_alua and "alua" in m.hwhandler and not m.usable
        if without_alua or m.table_signature() != m.table or queue != m.queueing:
            m.queueing = queue
            transitions.load_table(m, paths, without_alua=without_alua)
        else:
            transitions.use_best_group(m)
            m.counters.map_loads += renamed
        transitions.apply_retry(m, self.now, self.config.polling_interval)
        return m

    def _destroy_map(self, m: SimulatedMap) -> None:
        for path in m.paths:
            path.map = None
        self._minors.discard(m.minor)
        self._names.pop(m.name, None)
        self.maps.pop(m.wwid, None)
        log.info("%s devmap removed", m.name)

    def _configured_name(self, lun: LunSpec) -> str:
        options = self.config.for_map(lun)
        if options.alias is not None:
            return options.alias
        if options.friendly_prefix is not None:
            try:
                return bindings.friendly_name(self._etc / "bindings", lun.wwid, options.friendly_prefix)
            except OSError as error:
                log.warning("%s: no user friendly name: %s", lun.wwid, error)
        return lun.wwid

    def _qualifies_for_map(self, wwid: str, paths: list[SimulatedPath], allowed: frozenset[str]) -> bool:
        """Return whether a LUN qualifies for a map. With `find_multipaths strict`, only the allow-list decides."""
        mode = self.config.find_multipaths
        return mode in ("off", "greedy") or wwid in allowed or (mode in ("on", "smart") and len(paths) > 1)

    def _allowed_wwids(self) -> frozenset[str]:
        return allow_list.read_allowed_wwids(self._etc / "wwids") | self._pending_wwids.keys()

    def _add_to_allow_list(self, wwids: Iterable[str]) -> None:
        """Add WWIDs to the allow-list. If another process holds its lock, the write is retried at the next command."""
        self._pending_wwids.update(dict.fromkeys(wwids))
        if self._pending_wwids and allow_list.append_wwids(self._etc / "wwids", self._pending_wwids):
            self._pending_wwids.clear()

    # Commands. A result of False becomes the reply `fail`.

    def fail_path(self, name: str) -> bool:
        path = self.find_path(name)
        if path is None or path.map is None:
            return False
        self._failed_by_command.add(path.spec.dev)
        self._check_paths([path])
        return True

    def reinstate_path(self, name: str) -> bool:
        path = self.find_path(name)
        if path is None or path.map is None:
            return False
        self._failed_by_command.discard(path.spec.dev)
        self._check_paths([path])
        return True

    def remove_path(self, name: str) -> None:
        path = self.find_path(name)
        if path is not None:
            self._deleted_by_command.add(path.spec.dev)
            self._unplug(path)

    def add_path(self, dev: str) -> str:
        """Add a path device again, and return the daemon's reply text."""
        specs = next(((lun, p) for lun in self.scsi.luns for p in lun.paths if p.dev == dev), None)
        if specs is None or specs[1].phase.is_arriving:
            return "fail"
        if self.config.is_blacklisted(*specs):
            return "blacklisted"
        self._deleted_by_command.discard(dev)
        path = self.paths.get(dev)
        if path is None:
            self._plug({dev: specs})
        elif path.map is None:
            self._attach_paths(path.lun.wwid, [path], self._allowed_wwids())
        return "fail" if dev in self._size_mismatched else "ok"

    def add_map(self, wwid: str) -> bool:
        """Create the map of a LUN from its paths, whether or not the allow-list contains it."""
        members = [p for p in self.paths.values() if p.lun.wwid == wwid]
        if members and wwid not in self.maps:
            self._attach_paths(wwid, members, frozenset({wwid}))
        return wwid in self.maps and (self.maps[wwid].name == wwid or not self.release.misreports_added_alias)

    def remove_map(self, name: str) -> bool:
        m = self.find_map(name)
        if m is None or m.wwid in self._open_wwids:
            return False
        self._destroy_map(m)
        return True

    def reload_map(self, name: str) -> bool:
        """Reload the table of one map with the options that are currently configured for it."""
        m = self.find_map(name)
        if m is None or not m.groups:
            return False
        m.options = self._options_of(m, m.paths[0].lun)
        m.queueing_disabled = False
        m.queueing = m.retry == "queue" or m.retry.isdigit()
        transitions.load_table(m, self._paths_of(m))
        transitions.apply_retry(m, self.now, self.config.polling_interval)
        return True

    def resize_map(self, name: str) -> bool:
        m = self.find_map(name)
        if m is None or not m.groups:
            return False
        if self.release.resize_trusts_first_path and m.paths[0].sectors == m.sectors:
            return True
        size = common_sectors(m.paths)
        if not size:
            return False
        if size != m.sectors:
            m.sectors = size
            if m.rejected:
                return self.reload_map(name)
            transitions.load_table(m, self._paths_of(m))
        return True

    def _options_of(self, m: SimulatedMap, lun: LunSpec) -> MapOptions:
        return self.config.for_map(replace(lun, wwid="") if m.rejected else lun)

    def set_queueing(self, name: str | None, *, enabled: bool) -> bool:
        """Disable queueing, or restore it to the configured setting, for one map or, if `name` is None, for all maps."""
        chosen = list(self.maps.values()) if name is None else [m for m in (self.find_map(name),) if m]
        for m in chosen:
            if enabled:
                m.queueing_disabled = False
                m.queueing = m.retry == "queue" or m.retry.isdigit()
                transitions.apply_retry(m, self.now, self.config.polling_interval)
            else:
                transitions.disable_queueing(m, self.now)
        return bool(chosen) or name is None


def config_files(etc_dir: FilePath) -> list[FilePath]:
    """Return the configuration files in reading order. Those in `conf.d` come last, in byte order and including hidden files.

    The main file is beside the directory, as /etc/multipath.conf is beside /etc/multipath. A `multipath.conf` inside the directory
    stands for further built-in settings, because no agent reads it.
    """
    built_in, main = etc_dir / "multipath.conf", FilePath(f"{etc_dir}.conf")
    try:
        dropins = sorted((f for f in (etc_dir / "conf.d").iterdir() if f.name.endswith(".conf")), key=os.fsencode)
    except OSError:
        dropins = []
    return [file for file in (built_in, main) if file.exists()] + dropins
