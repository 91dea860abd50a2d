"""The state of a host from which an apply is planned."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from types import MappingProxyType
from typing import NamedTuple

from apply.cells.kept_queueing import Cause
from apply.files.allow_list import AllowList
from apply.files.friendly_names import aliases_in, names_in_drop_in
from apply.files.host_paths import in_reading_order
from apply.files.main_file import MainFile, read_main_file
from apply.files.queueing_file import KeptValues, kept_values
from apply.files.render import (
    MAIN_DROP_IN,
    NAMES_DROP_IN,
    OVERRIDES_DROP_IN,
    QUEUEING_DROP_IN,
    RenderedFile,
    is_managed,
    rendered_text,
    texts_of,
)
from apply.reconcile.desired import rollback_files
from apply.reconcile.journal import JournalState
from apply.syntax.queueing import Queueing
from apply.syntax.reader import Statement, read_conf

MAX_GAP_SECONDS = 60.0
"""The longest time between two checks for which a map still counts as having been free."""


class FreeTimers(NamedTuple):
    """The time since which each map with a kept name has been free, by WWID, and the time of the last check. Both are unix seconds."""

    since: Mapping[str, float] = MappingProxyType({})
    checked_at: float = 0.0

    def running(self, now: float) -> Mapping[str, float]:
        """Return the timers that still count. They run only while the checks continue."""
        return self.since if 0 <= now - self.checked_at <= MAX_GAP_SECONDS else {}


@dataclass(frozen=True, kw_only=True)
class Observation:
    """The files and the records of one host at the time `now` (unix seconds).

    - `installed`, `backups`: the managed drop-ins and their rollback copies, by name.
    - `foreign`: the texts of the host's own multipath files, by path and in reading order.
    - `bindings`: the text of `bindings_file`, or "" if it cannot be read.
    - `accept_renames`: the node's setting that allows the pinned defaults to rename or drop unmanaged maps.
    - `mirror_error`: why the ownership file could not be written, or "".
    - `fingerprint`: the hash of all of multipathd's files, as in `CommittedFiles`.
    - `root_maps`: the WWIDs of the maps below the root file system.
    - `rejected_maps`: the WWIDs of the maps that the last `reconfigure` could not rebuild (see `LastReconfigure`).
    - `working_since`: since when the maps that keep their queueing have had a working path, by WWID.
    - `former_queueing`: the queueing that the last apply has shortened for maps that then had no working path, by WWID.
    """

    node: str
    records: JournalState
    installed: Mapping[str, RenderedFile]
    backups: Mapping[str, RenderedFile]
    allowed: AllowList
    foreign: Mapping[str, str]
    bindings: str
    bindings_file: Path
    allow_list_file: Path
    conf_dir: Path
    accept_renames: bool
    mirror_error: str
    fingerprint: str
    root_maps: frozenset[str]
    rejected_maps: Collection[str]
    working_since: Mapping[str, float]
    former_queueing: Mapping[str, Queueing]
    timers: FreeTimers
    now: float

    @property
    def contents(self) -> dict[str, bytes]:
        """The bytes of the installed drop-ins."""
        return {name: file.content for name, file in self.installed.items()}

    @cached_property
    def saved(self) -> Mapping[str, RenderedFile]:
        """The verified files, which a rollback restores."""
        return rollback_files(self.records, self.backups, self.installed)

    @cached_property
    def saved_main(self) -> MainFile:
        """The settings of the verified main file."""
        return read_main_file(rendered_text(self.saved.get(MAIN_DROP_IN)))

    @cached_property
    def saved_overrides(self) -> Statement:
        """The verified overrides."""
        return read_conf(rendered_text(self.saved.get(OVERRIDES_DROP_IN)))

    @cached_property
    def preserved(self) -> Mapping[str, str]:
        """The preserved names of unmanaged maps by WWID, except where a foreign file names the map or assigns the name to another map.

        After an interrupted attempt, the file on disk may have names that were recorded only then and that multipathd no longer reports.
        """
        names = names_in_drop_in(self.saved) | (names_in_drop_in(self.installed) if self._has_managed(NAMES_DROP_IN) else {})
        elsewhere = aliases_in(*(text for text in self.foreign.values() if any(key in text or names[key] in text for key in names)))
        return {wwid: name for wwid, name in names.items() if wwid not in elsewhere and name not in elsewhere.values()}

    @cached_property
    def kept_values(self) -> KeptValues:
        """The values that maps keep. After an interrupted attempt, the file on disk may be newer than the verified one."""
        if self._has_managed(QUEUEING_DROP_IN):
            return kept_values(self.installed)
        is_foreign = self.saved.get(QUEUEING_DROP_IN) == self.installed.get(QUEUEING_DROP_IN)
        return {} if is_foreign else kept_values(self.saved)

    @cached_property
    def kept_by_outage(self) -> frozenset[str]:
        """The maps that keep their values because of an outage, or may do so because the cause was not recorded."""
        last = self.records.outcome.kept_queueing if self.records.outcome else {}
        return frozenset(wwid for wwid in self.kept_values if wwid not in last or last[wwid].cause == Cause.OUTAGE)

    def _has_managed(self, name: str) -> bool:
        return name in self.installed and is_managed(self.installed[name].content, self.records.known_hashes(name))

    @property
    def has_foreign_settings(self) -> bool:
        """Whether one of the host's own files has any content."""
        return any(self.foreign.values())

    def texts_with(self, managed: Mapping[str, RenderedFile]) -> dict[str, str]:
        """Return the texts of the foreign files and of these managed ones, by path and in reading order."""
        return in_reading_order(self.foreign, self.conf_dir, texts_of(managed))
