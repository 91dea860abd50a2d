"""The observation of the simulated multipathd around each command that changes a map."""

import contextlib
import math
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import patch

from agent.host.desired_state import DesiredStateBuilder
from apply.simulated import maps as simulated_maps
from apply.simulated.conf.model import SimulatedConfig
from apply.simulated.lun_file import LunSpec
from apply.simulated.maps import SimulatedMap, table_accepted
from apply.simulated.multipathd import SimulatedDaemon
from tests.agent.sequences.applies import expected
from tests.agent.sequences.applies.expected import MAIN_FILE, QUEUEING_OPTIONS, Configuration, Files, Options, configured_seconds
from tests.agent.sequences.applies.hosts import BOOT_LUN, BOOT_NODE, LAST_FILE, MISSING_SELECTOR, OWN_FILES, wwid
from tests.agent.sequences.applies.judge import Change, HostJudge, MapState, Violation, missing_longer_times, unreleased_values

_COMMANDS = {"configure": "reconfigure", "reload_map": "reload map", "set_queueing": "disablequeueing or restorequeueing"}
UNSEEN_SECONDS = 5
"""An outage this short can fall between two health polls."""


class HostTruth:
    """One host's multipathd, the configuration that its node is to apply, and the violations so far."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.daemon: SimulatedDaemon
        self.configuration = Configuration()
        self.violations: list[Violation] = []
        self.trace: list[str] = []
        """A line for each command, until the caller clears the list."""
        self.dead: frozenset[str] = frozenset()
        self.disabled: set[str] = set()
        """The LUNs whose queueing an admin has disabled."""
        self.has_consent = False
        self.is_admin_acting = False
        self._judge = HostJudge()
        self._read_files: Files = {}
        """The host's own files at the last `reconfigure`."""
        self._skipped: set[str] = set()
        self._working_since: dict[str, float] = {}
        self._interrupted: dict[str, tuple[float, float]] = {}
        """For a map that keeps a value and has lost its paths again: since when they had worked, and when they failed."""
        self._own_values: dict[str, set[str]] = {}
        """The values that each LUN's own section has ever had. A rollback and a removed LUN go back to these."""
        self._held: Configuration | None = None
        self._kept_last: set[str] = set()
        """The maps whose last `no_path_retry` was a value that an outage has kept."""

    def receive(self, configuration: Configuration) -> None:
        """Record the configuration that the agent is about to apply."""
        self.configuration = configuration
        for lun, options in configuration.luns.items():
            self._own_values.setdefault(lun, set()).update(_own_values(options))

    def refresh(self) -> None:
        """Let multipathd and the judge notice the present state of the paths. Call this before and after each change of them."""
        self.daemon.refresh()
        now = self.daemon.now
        for lun, mpath in self.daemon.maps.items():
            if mpath.usable:
                since, failed_at = self._interrupted.pop(lun, (now, now))
                self._working_since.setdefault(lun, since if now - failed_at <= UNSEEN_SECONDS else now)
            elif (since := self._working_since.pop(lun, None)) is not None and _name(lun) in self._judge.kept:
                self._interrupted[lun] = since, now
        self._judge.observe(self._states())

    def observe(self, command: str, execute: Callable[[], Any]) -> Any:
        """Execute a command of multipathd, and judge it unless an admin has sent it."""
        daemon = self.daemon
        self.refresh()
        before, was_broken = self._states(), self._is_broken(daemon.config)
        options = {lun: mpath.options for lun, mpath in daemon.maps.items()}
        devices = _devices(daemon)
        result = execute()
        if command == "reconfigure":
            self._read_files = self.own_files()
            self._skipped = {lun for lun, mpath in daemon.maps.items() if mpath.rejected or mpath.options is options.get(lun)}
        is_rollback = command == "reconfigure" and was_broken and not self._is_broken(daemon.config)
        after = self._expecting(self._states(), self._read_files, is_rollback=is_rollback)
        times = ", ".join(f"{lun} {_summary(before.get(lun))} -> {_summary(state)}" for lun, state in after.items())
        self.trace.append(f"at {daemon.now % 100_000:.1f} s, {'the admin: ' if self.is_admin_acting else ''}{command}: {times}")
        if not self.is_admin_acting:
            self.violations += self._judge.judge(Change(command, before, after, devices - _devices(daemon), is_rollback, self.has_consent))
            self._note_kept_values(after)
        self.refresh()
        return result

    def _note_kept_values(self, states: dict[str, MapState]) -> None:
        for lun in self.daemon.maps:
            state = states[_name(lun)]
            if _name(lun) in self._judge.kept and "no_path_retry" in self.daemon.config.multipaths.get(lun, {}):
                self._kept_last.add(lun)
            elif not state.queues or state.seconds <= state.wanted:
                self._kept_last.discard(lun)

    def own_files(self) -> Files:
        return {name: (self.directory / name).read_text() for name in OWN_FILES if (self.directory / name).exists()}

    def missing_longer_times(self) -> list[Violation]:
        """Judge the host at rest during an outage. An edit of its own files need not cause an apply."""
        if self._may_hold_apply():
            self._held = self.configuration
        if self._held == self.configuration:  # the agent retries after a backoff of up to five minutes
            return []
        # No `reconfigure` can give a new value to a map without path devices.
        with_devices = {_name(lun) for lun, mpath in self.daemon.maps.items() if mpath.paths}
        states = {lun: state for lun, state in self._states().items() if lun in with_devices and state.is_used and not state.working}
        if not states:
            return []
        read, present = (self._expecting(states, files) for files in (self._read_files, self.own_files()))
        return missing_longer_times({lun: replace(state, wanted=min(state.wanted, present[lun].wanted)) for lun, state in read.items()})

    def unreleased_values(self) -> list[Violation]:
        """Judge the host after all faults have ended."""
        daemon = self.daemon
        states = self._expecting(self._states(), self._read_files)
        root_limit = 0.0
        for lun in daemon.scsi.luns:
            state, mpath = states.get(_name(lun.wwid)), daemon.maps.get(lun.wwid)
            if state is None or mpath is None:
                continue
            # Without `no_path_retry`, multipathd leaves the kernel's flag as it was, also if Pathmesh has kept nothing.
            has_old_flag = mpath.options.no_path_retry == "undef" and lun.wwid not in self._kept_last
            if state.has_section and (has_old_flag or not state.is_current):
                states[_name(lun.wwid)] = replace(state, seconds=configured_seconds(daemon.config, lun))
            if state.is_root:
                if lun.wwid not in self.configuration.luns:  # the value of a removed LUN need not decide any more
                    states[_name(lun.wwid)] = replace(states[_name(lun.wwid)], has_own_value=False)
                rounded = state.of_host + daemon.config.polling_interval - 1
                root_limit = math.inf if expected.masks_built_in_values(self.configuration) else rounded
        return unreleased_values(states, root_limit)

    def _states(self) -> dict[str, MapState]:
        luns = {lun.wwid: lun for lun in self.daemon.scsi.luns}
        return {_name(key): self._state(mpath, luns[key]) for key, mpath in sorted(self.daemon.maps.items())}

    def _state(self, mpath: SimulatedMap, lun: LunSpec) -> MapState:
        daemon, retry = self.daemon, mpath.options.no_path_retry
        if retry == "undef" and mpath.queueing:
            retry = "queue"
        is_for_boot = (self.directory.name, lun.wwid) == (BOOT_NODE, wwid(BOOT_LUN))
        return MapState(
            is_used=lun.open,
            working=frozenset(path.spec.dev for path in mpath.paths if path.usable),
            worked_for=daemon.now - self._working_since.get(lun.wwid, daemon.now),
            queues=mpath.queueing,
            seconds=expected.seconds_of(retry, daemon.config.polling_interval),
            is_current=lun.wwid not in self._skipped,
            has_section=not mpath.rejected,
            is_root=lun.users is not None and lun.users.mount == "/",
            is_needed=is_for_boot or (lun.users is not None and bool(lun.users.guests)),
            is_given_up=lun.wwid in self.dead or lun.wwid in self.disabled,
        )

    def _expecting(self, states: dict[str, MapState], own: Files, *, is_rollback: bool = False) -> dict[str, MapState]:
        """Return the states with the times that the files give them."""
        leaving = self._leaving_sections()
        wanted, of_host = self._loaded(self.configuration, own, leaving), expected.merged(own, self.daemon.release)
        result = {}
        for lun in self.daemon.scsi.luns:
            name = _name(lun.wwid)
            if name not in states:
                continue
            own_values = _own_values(self.configuration.luns.get(lun.wwid, {}))
            if is_rollback or lun.wwid in leaving:
                own_values = self._own_values.get(lun.wwid, set())
            # A value that an outage keeps may be longer than the own value, and still shorter than that of the host's files.
            retries = {self.daemon.maps[lun.wwid].options.no_path_retry, wanted.for_map(lun).no_path_retry} if own_values else set()
            result[name] = replace(
                states[name],
                wanted=configured_seconds(wanted, lun),
                of_host=configured_seconds(of_host, lun),
                has_own_value=bool(retries & own_values),
                contested=self._contested(lun, own, leaving),
            )
        return result

    def _contested(self, lun: LunSpec, own: Files, leaving: dict[str, Options]) -> float:
        if not self.configuration.conflicts:
            return 0
        candidates = [self._loaded(resolved, own, leaving) for resolved in self.configuration.resolutions(lun.wwid)]
        times = {configured_seconds(config, lun) for config in candidates}
        if len(times) == 1:
            return 0
        return max(times) if len({config.for_map(lun).no_path_retry for config in candidates}) == 1 else math.inf

    def _loaded(self, configuration: Configuration, own: Files, leaving: dict[str, Options]) -> SimulatedConfig:
        release = self.daemon.release
        return expected.merged({**own, **expected.rendered(configuration, release, leaving)}, release)

    def _leaving_sections(self) -> dict[str, Options]:
        """Return the sections that the main file still has for removed LUNs whose maps are in use, named in fstab, or being retired."""
        file = self.directory / MAIN_FILE
        sections = expected.merged({MAIN_FILE: file.read_text() if file.exists() else ""}, self.daemon.release).multipaths
        leaving = {}
        for lun in sections.keys() - self.configuration.luns.keys():
            values = {option: sections[lun].get(option.replace("-", "_")) for option in QUEUEING_OPTIONS}
            leaving[lun] = {option: value.text for option, value in values.items() if value is not None}
        return leaving

    def _is_broken(self, config: SimulatedConfig) -> bool:
        """Return whether the kernel or an array refuses a setting."""
        luns = self.daemon.scsi.luns
        return any(config.for_path(lun).checker in lun.rejected_checkers or not table_accepted(config.for_map(lun)) for lun in luns)

    def _may_hold_apply(self) -> bool:
        """Return whether there is a reason to postpone an apply that gives a map a longer time."""
        daemon, own = self.daemon, self.own_files()
        wanted = self._loaded(self.configuration, own, {})
        if self._is_broken(wanted) or "multipaths" in own.get(LAST_FILE, ""):
            return True
        for lun in daemon.scsi.luns:
            paths = daemon.maps[lun.wwid].paths if lun.wwid in daemon.maps else []
            remaining = [path for path in paths if not wanted.is_blacklisted(lun, path.spec)]
            loses_last_working_path = any(path.usable for path in paths) and not any(path.usable for path in remaining)
            loses_all_devices = bool(paths) and not remaining
            if (lun.open and loses_last_working_path) or (loses_all_devices and (lun.open or lun.wwid in self.configuration.luns)):
                return True
        return False


def _name(lun: str) -> str:
    return f"LUN {lun[-1]}"


def _summary(state: MapState | None) -> str:
    if state is None:
        return "absent"
    return f"{state.seconds}s/{len(state.working)}p{'' if state.queues else '/off'}{'' if state.is_used else '/unused'}"


def _devices(daemon: SimulatedDaemon) -> frozenset[str]:
    return frozenset(path.spec.dev for mpath in daemon.maps.values() for path in mpath.paths)


def _own_values(options: Options) -> set[str]:
    return {options["no-path-retry"]} if "no-path-retry" in options else set()


@contextlib.contextmanager
def observing(hosts: dict[str, HostTruth], registers_of: Callable[[str], Any]) -> Iterator[None]:
    """Report to `hosts` what their simulators do, and which configuration their agents read. `registers_of` takes a node's name."""
    build = DesiredStateBuilder.build

    def record_and_build(builder: DesiredStateBuilder, view: Any, **options: Any) -> Any:
        node = builder._state.name
        conflicts = {key: tuple(sibling.value for sibling in registers_of(node).siblings(key)) for key in view.conflicts}
        sections = {**view.document, "overrides": {"text": view.model.overrides}}
        hosts[node].receive(Configuration() if builder._state.purging else Configuration(view.level, sections, conflicts))
        return build(builder, view, **options)

    def observed(method: str) -> Callable[..., Any]:
        real = getattr(SimulatedDaemon, method)

        def execute(daemon: SimulatedDaemon, *arguments: Any, **options: Any) -> Any:
            host = hosts[daemon._etc.parent.name]
            if not hasattr(host, "daemon"):  # multipathd starts
                host.daemon = daemon
                host.is_admin_acting = True
            try:
                return host.observe(_COMMANDS[method], lambda: real(daemon, *arguments, **options))
            finally:
                host.is_admin_acting = False

        return execute

    with (
        patch.object(DesiredStateBuilder, "build", record_and_build),
        patch.multiple(SimulatedDaemon, **{method: observed(method) for method in _COMMANDS}),
        patch.object(simulated_maps, "SELECTORS", simulated_maps.SELECTORS - {MISSING_SELECTOR}),
    ):
        yield
