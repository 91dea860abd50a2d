"""The write-ahead journal of a reconcile, the records of which `wwids` lines Pathmesh added, and the rules for crash recovery.

An ownership row is written before its line and confirmed afterwards. After a crash, an unconfirmed row counts only if the file
differs from its previous content by exactly the journaled append. Otherwise the line is permanently unmanaged.

An append that stopped in the middle of a line is attributed to Pathmesh and undone, because no other program writes half of such a
line. A line that was enabled in place is attributed to Pathmesh too, because multipath-tools only append. It counts as managed if
the rest of the previous content is unchanged.
"""

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

import msgspec

from apply.cells.apply_outcome import ApplyOutcome
from apply.files.allow_list import with_marks

MAX_KNOWN_HASHES = 8
"""The number of hashes retained per file across repeatedly interrupted attempts. Each attempt adds at most two."""


class AppendIntent(msgspec.Struct, frozen=True):
    """An allow-list append that may or may not have happened: the file's previous size and hash, the exact bytes, and their WWIDs.

    `enabled` has the offset of each disabled line that was to be enabled in place, by WWID.
    """

    size: int
    sha256: str
    payload: bytes
    wwids: tuple[str, ...]
    enabled: Mapping[str, int] = {}


class CheckerSettings(msgspec.Struct, frozen=True):
    """The values that the files give to an array for the keywords that select its path checker. Each is empty if no file sets it."""

    path_checker: str
    detect_checker: str


class CheckerTrial(msgspec.Struct, frozen=True):
    """A map whose path checker an attempt may change (see `apply.reconcile.maps.checkers`). `array` is its vendor and product.

    `former_settings` is None if the managed files do not change them, but the host's own files have an edit that multipathd has not read.
    """

    array: tuple[str, str]
    former_checker: str
    settings: CheckerSettings
    former_settings: CheckerSettings | None


class RejectedChecker(msgspec.Struct, frozen=True):
    """A trial in which the map `name` lost its paths. `checker` is empty if it is unknown. The field names are stored."""

    trial: CheckerTrial
    checker: str
    wwid: str
    name: str


class Journal(msgspec.Struct, frozen=True):
    """The intent record of an attempt in progress. The field names are stored.

    `hashes` identify each managed file while the journal is open. `saved` has the hashes of the backup copies that a rollback
    restores, by file name. A file without an entry did not exist. `told` is True once `reconfigure` was sent. `working` are the
    maps (WWID to name) that worked before and must still work with the new configuration. `checkers` is keyed by WWID.
    """

    desired: str
    hashes: Mapping[str, tuple[str, ...]]
    appending: AppendIntent | None = None
    told: bool = False
    working: Mapping[str, str] = {}
    saved: Mapping[str, str] = {}
    checkers: Mapping[str, CheckerTrial] = {}


class BuiltInValue(NamedTuple):
    """A value of the `device` entry with these patterns that no file has set (see `apply.reconcile.harms.built_in`). It is stored."""

    vendor: str | None
    product: str | None
    revision: str | None
    keyword: str
    value: str


class CommittedFiles(msgspec.Struct, frozen=True):
    """The last verified state: the hash of each managed file, and a fingerprint of all multipath configuration files.

    `restart_pid` is the multipathd process that must be restarted before everything takes effect, or 0.
    """

    hashes: Mapping[str, str] = {}
    fingerprint: str = ""
    restart_pid: int = 0
    built_in: tuple[BuiltInValue, ...] = ()


class OwnedLine(msgspec.Struct, frozen=True):
    """The ownership row of one managed allow-list line.

    If multipathd rewrote the line because its map is in use, removal is not retried before `deferred_until` (unix seconds). `name`
    is the map's last configured name, which fstab may still use after the LUN is removed from the configuration.
    """

    added_at: float
    digest: str
    confirmed: bool = False
    deferred_until: float = 0.0
    name: str = ""


@dataclass(frozen=True)
class JournalState:
    """A snapshot of all of the reconciler's stored records."""

    journal: Journal | None = None
    outcome: ApplyOutcome | None = None
    committed: CommittedFiles = field(default_factory=CommittedFiles)
    pruning: tuple[str, ...] = ()
    owned: Mapping[str, OwnedLine] = field(default_factory=dict)
    newer: frozenset[str] = frozenset()
    """The files that were verified after these records were written, according to their own content or the data stored with them."""
    written: Mapping[str, str] = field(default_factory=dict)
    """The hash of each managed file according to the ownership file on the host, which outlives the database."""
    written_for: str = ""
    """The ID of the cluster that the ownership file names, if any."""
    rejected_checkers: tuple[RejectedChecker, ...] = ()

    @property
    def inherited(self) -> bool:
        """Whether the host has managed files or lines from an earlier installation of this node, and no apply is recorded yet."""
        return not self.committed.fingerprint and self.journal is None and bool(self.newer or self.owned or self.written)

    def known_hashes(self, name: str) -> tuple[str, ...]:
        """Return the hashes that identify the file `name` as managed, oldest first."""
        last_good = [hashes[name] for hashes in (self.committed.hashes, self.journal.saved if self.journal else {}) if name in hashes]
        return (*dict.fromkeys(last_good), *(self.journal.hashes.get(name, ()) if self.journal else ()))


def resolve_unconfirmed(records: JournalState, content: bytes) -> tuple[dict[str, OwnedLine], frozenset[str]]:
    """Resolve the unconfirmed rows from the allow-list's content. Return the rows to confirm and the WWIDs to forget."""
    open_rows = {wwid: row for wwid, row in records.owned.items() if not row.confirmed}
    appending = records.journal.appending if records.journal else None
    written = _written_wwids(appending, content) if appending else frozenset()
    confirmed = {wwid: msgspec.structs.replace(row, confirmed=True) for wwid, row in open_rows.items() if wwid in written}
    return confirmed, frozenset(open_rows.keys() - confirmed.keys())


def size_before_torn_append(records: JournalState, content: bytes) -> int | None:
    """Return the allow-list's previous size if the journaled append stopped in the middle of a line, or else None.

    Complete lines prove nothing, because multipath-tools or an admin may have written the same lines while the agent was down.
    """
    appending = records.journal.appending if records.journal else None
    if appending is None or any(wwid not in records.owned or records.owned[wwid].confirmed for wwid in appending.wwids):
        return None
    added = _appended_bytes(appending, content)
    if not added or added.endswith(b"\n") or not appending.payload.startswith(added):
        return None
    rest = appending.payload[len(added) :]
    return appending.size if rest and not rest.startswith(b"\n") else None


def _written_wwids(appending: AppendIntent, content: bytes) -> frozenset[str]:
    """Return the WWIDs that Pathmesh allowed: the lines enabled in place, and the appended ones if exactly they were added."""
    added = _appended_bytes(appending, content)
    if added is None:
        return frozenset()
    enabled = {wwid for wwid, offset in appending.enabled.items() if content[offset : offset + 1] == b"/"}
    return frozenset(enabled.union(appending.wwids if added == appending.payload else ()))


def _appended_bytes(appending: AppendIntent, content: bytes) -> bytes | None:
    """Return the bytes after the file's previous content, or None if that content has changed."""
    before, added = content[: appending.size], content[appending.size :]
    former = with_marks(before, appending.enabled.values(), b"#")
    return added if hashlib.sha256(former).hexdigest() == appending.sha256 else None
