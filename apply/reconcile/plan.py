"""The plan of one apply: the files, the allow-list lines, the refusals and the notes. `apply.reconcile.planner` makes it."""

import enum
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from types import MappingProxyType
from typing import NamedTuple

from apply.cells.kept_queueing import KeptQueueing
from apply.cells.map_names import KeptName
from apply.files.header import with_body
from apply.files.main_file import MainFile
from apply.files.queueing_file import kept_values
from apply.files.render import MAIN_DROP_IN, RenderedFile, hashes_of
from apply.multipathd.topology import DaemonSnapshot
from apply.reconcile.desired import Changes, DesiredState, find_changes, ignore_header_changes, names_to_free
from apply.reconcile.observation import FreeTimers, Observation
from apply.reconcile.wanted_state import WantedState
from apply.syntax.queueing import Queueing
from apply.volumes.names.model import Rename
from store.codes.finding import Finding
from store.document import keys_not_in
from store.errors import PathmeshError

UsedMaps = Mapping[str, tuple[str, str]]
"""The name and the user of maps that are in use, by WWID."""


class Mode(enum.Enum):
    """The kind of an apply. `apply --now` is forced."""

    NORMAL = enum.auto()
    FORCED = enum.auto()


class Action(enum.Enum):
    """The way to execute a plan."""

    WRITE = enum.auto()
    VERIFY = enum.auto()  # everything is written already
    HOLD = enum.auto()  # see `Changes.hold`
    POSTPONE = enum.auto()  # a `reconfigure` would harm a map now
    REFUSE = enum.auto()
    REPEAT_REFUSAL = enum.auto()  # see `is_refused_since_first_release`
    ROLL_BACK = enum.auto()  # refuse, and restore the verified files if an interrupted attempt has left others
    WITHOUT_DAEMON = enum.auto()  # only a teardown is possible
    FAIL = enum.auto()  # the host could not be examined


class Decision(NamedTuple):
    """The action, and the `refusals` or the `error` that lead to it.

    `sacrificed` are the maps that a forced write may damage. `side_effects` are the notes about harms that a `reconfigure` accepts.
    `shortened` has the present queueing of the maps whose time it shortens, by WWID.
    """

    action: Action = Action.WRITE
    refusals: tuple[Finding, ...] = ()
    error: PathmeshError | None = None
    sacrificed: frozenset[str] = frozenset()
    side_effects: tuple[Finding, ...] = ()
    shortened: Mapping[str, Queueing] = MappingProxyType({})


class Pruning(NamedTuple):
    """The unwanted allow-list lines that may be removed now, and an error for each of the others."""

    ready: tuple[str, ...] = ()
    postponed: tuple[Finding, ...] = ()


class Naming(NamedTuple):
    """The renames that are to happen and those that wait, by WWID. The `errors` are about names that no file can protect."""

    renames: Mapping[str, Rename] = MappingProxyType({})
    kept: Mapping[str, KeptName] = MappingProxyType({})
    errors: tuple[Finding, ...] = ()
    timers: FreeTimers | None = None


class Keeping(NamedTuple):
    """The maps that keep their queueing, and since when those whose outage is ending have had a working path. All is by WWID.

    `root_seconds` is the `root_queueing` of the outcome.
    """

    kept: Mapping[str, KeptQueueing] = MappingProxyType({})
    working_since: Mapping[str, float] = MappingProxyType({})
    root_seconds: Mapping[str, int] = MappingProxyType({})


@dataclass(frozen=True)
class Plan:
    """The result of planning. Only `changes.install` and `freeing_main` reach the managed files, or the result of `plan_rollback`.

    - `target`: the desired state with the exceptions that this host needs now. `changes` are its differences from the `host`.
    - `names`: the map names that the target gives to its LUNs, by WWID.
    - `retained_names`: the maps in use whose LUNs are no longer configured.
    - `reassigned`: removed LUNs whose alias goes to another LUN, by WWID, each with the user of its map (empty if unused).
    - `withheld`: the changes that wait for consent. The configuration is not in effect while there is one.
    - `live`: the daemon's state, or None if it was not read.
    - `lines_to_withdraw`: the deferred maps whose managed lines must leave the allow-list before a `reconfigure`.
    - `unmanaged_wwids`: never-configured maps that get an unmanaged line in the allow-list.
    - `reloads`: multipathd must read its files again, although no managed one changes.
    """

    target: DesiredState
    host: Observation
    mode: Mode
    changes: Changes
    names: Mapping[str, str]
    retained_names: UsedMaps = field(default_factory=dict)
    reassigned: Mapping[str, str] = field(default_factory=dict)
    withheld: tuple[str, ...] = ()
    notes: tuple[Finding, ...] = ()
    live: DaemonSnapshot | None = None
    pruning: Pruning = field(default_factory=Pruning)
    lines_to_withdraw: tuple[str, ...] = ()
    unmanaged_wwids: tuple[str, ...] = ()
    naming: Naming = field(default_factory=Naming)
    keeping: Keeping = field(default_factory=Keeping)
    reloads: bool = False
    decision: Decision = field(default_factory=Decision)

    def with_target(self, target: DesiredState) -> "Plan":
        """Return the plan with another target and its changes. The hold stays that of the first draft."""
        settled = ignore_header_changes(target, self.host.contents, self.host.records)
        changes = find_changes(settled, self.host.contents, self.host.allowed, self.host.records)
        return replace(self, target=settled, changes=replace(changes, hold=self.changes.hold))

    @property
    def force(self) -> bool:
        """Whether an admin has requested the apply."""
        return self.mode is Mode.FORCED

    @property
    def has_examined_maps(self) -> bool:
        """Whether the rules for single maps have run. Otherwise the last outcome's kept names still apply."""
        return self.live is not None and self.decision.action is not Action.ROLL_BACK

    @property
    def snapshot(self) -> DaemonSnapshot:
        """The daemon's state, for the code that runs only after it was read."""
        assert self.live is not None
        return self.live

    @property
    def main(self) -> RenderedFile | None:
        """The wanted main file."""
        return self.target.rendered.files.get(MAIN_DROP_IN)

    @property
    def expected_names(self) -> Mapping[str, str]:
        """The `names` without those of the deferred maps."""
        deferred = self.target.deferred_maps
        return {wwid: name for wwid, name in self.names.items() if wwid not in deferred} if deferred else self.names

    @property
    def retiring_names(self) -> dict[str, str]:
        """The names that the wanted main file preserves for retiring LUNs, by WWID."""
        luns = self.target.rendered.main.luns
        return {wwid: luns[wwid].get("alias", wwid) for wwid in self.target.retiring if wwid in luns}

    @property
    def managed(self) -> frozenset[str]:
        """The LUNs whose map names Pathmesh controls."""
        return self.target.allow_list.union(self.host.records.owned, self.retained_names, self.retiring_names)

    @property
    def main_in_effect(self) -> MainFile:
        """The settings of the wanted main file, with the values that its LUNs keep."""
        return self.target.rendered.main.with_values(kept_values(self.target.rendered.files))

    def wanted_state(self, attached: Collection[str], arriving: Collection[str] = ()) -> WantedState:
        """Return the state that must be in effect, apart from what the journal of an attempt adds."""
        return WantedState(
            main=self.main_in_effect,
            names=self.expected_names,
            overrides=self.target.rendered.overrides,
            allow_list=str(self.host.allow_list_file),
            attached=attached,
            arriving=arriving,
            local_files=self.host.foreign,
        )

    @property
    def allowed_after(self) -> frozenset[str]:
        """The allow-list at the first `reconfigure`. Only a teardown removes its lines before that."""
        allowed = self.host.allowed.active.union(self.changes.append, self.unmanaged_wwids).difference(self.lines_to_withdraw)
        return allowed.difference(self.pruning.ready) if self.target.empty else allowed

    @cached_property
    def to_free(self) -> frozenset[str]:
        """The LUNs whose maps must release their names before other LUNs can get them."""
        if self.live is None:
            return frozenset()
        verified = self.host.saved_main.luns
        arriving = {wwid for wwid in keys_not_in(self.names, self.live.names) if wwid in self.live.lun_paths or wwid not in verified}
        return names_to_free(self.names, self.live.names, arriving, {wwid for wwid, use in self.reassigned.items() if not use})

    @property
    def must_free_names(self) -> bool:
        """Whether a LUN holds a name that another LUN needs. Such names are released first, even if all files are already correct.

        This happens when names were swapped while the daemon was busy: it refused them and does not retry. A name that a foreign
        file sets is never released, regardless of the managed file.
        """
        if self.main is None or self.live is None:
            return False
        names, blocks = self.live.names, self.live.luns
        return any(self.changes.has_changes or blocks.get(wwid, {}).get("alias") != names[wwid] for wwid in self.to_free)

    def freeing_main(self, main: RenderedFile) -> RenderedFile:
        """Return the main file without the aliases that other LUNs are about to take."""
        return replace(main, content=with_body(main.content, self.target.rendered.main.without_aliases(self.to_free).text()))

    @property
    def must_reconfigure(self) -> bool:
        """Whether the daemon must reread its files, because of this plan's writes or those of an interrupted attempt."""
        records = self.host.records
        return self.changes.has_changes or self.reloads or records.journal is not None or bool(records.pruning) or self.must_free_names

    @property
    def reconfigures(self) -> bool:
        """Whether the plan needs a `reconfigure`, because of its files or because it removes lines from the allow-list."""
        return self.must_reconfigure or bool(self.pruning.ready)

    @cached_property
    def is_written(self) -> bool:
        """Whether nothing is left to write or to send. A file that merely has the right content must be verified first."""
        if self.reconfigures:
            return False
        return self.host.records.committed.hashes == hashes_of(self.target.rendered.files) == hashes_of(self.host.backups)
