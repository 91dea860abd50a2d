"""What this node remembers of its own hand on the host: the open intent, the last outcome, and whose allow-list lines are ours.

Rows of ownership are written before the lines they stand for. A row without confirmation, found after a crash, is ours only if our very
append is all that distinguishes the file from what it was before; anything else is somebody else's, for ever. An append that broke off
inside a line is ours too, for nobody else writes half a line of it: it is taken back. So is a line that was enabled in place, for the tools
append: it counts as ours if nothing else of the file's former self has changed.
"""

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass, field

import msgspec

from apply.cells.apply_outcome import ApplyOutcome
from apply.files.allow_list import with_marks

KNOWN_HASHES = 8
"""Hashes kept of one file while attempts are interrupted again and again; each attempt adds at most two."""


class Appending(msgspec.Struct, frozen=True):
    """An append to the allow-list that may or may not have happened: the file before it, and the exact bytes with the WWIDs in them.

    `enabled` are disabled lines that were to be enabled in place, WWID to offset.
    """

    size: int
    sha256: str
    payload: bytes
    wwids: tuple[str, ...]
    enabled: Mapping[str, int] = {}


class Journal(msgspec.Struct, frozen=True):
    """An open intent.

    `hashes` are those by which each of our files is recognised meanwhile, and `saved` those of the kept copies that a roll-back puts back,
    by name: what has none was not there. `told`: multipathd was told to read the files. `working` are the maps (WWID to name) that worked
    before, which the new configuration has to leave working.
    """

    desired: str
    hashes: Mapping[str, tuple[str, ...]]
    appending: Appending | None = None
    told: bool = False
    working: Mapping[str, str] = {}
    saved: Mapping[str, str] = {}


class CommittedFiles(msgspec.Struct, frozen=True):
    """The last verified state: the hash of each file of ours, and the fingerprint of all of multipath's configuration files.

    `restart_pid`: the daemon's process that has to be replaced before all of it takes effect; 0 = none.
    """

    hashes: Mapping[str, str] = {}
    fingerprint: str = ""
    restart_pid: int = 0


class Owned(msgspec.Struct, frozen=True):
    """One allow-list line of ours. `deferred_until` (unix seconds): multipathd put it back because it is in use; not to be tried before.

    `name` is what its map was last called by our configuration: lines of fstab may name it so after that has gone.
    """

    added_at: float
    digest: str
    confirmed: bool = False
    deferred_until: float = 0.0
    name: str = ""


@dataclass(frozen=True)
class Remembered:
    """All records at one moment."""

    journal: Journal | None = None
    outcome: ApplyOutcome | None = None
    committed: CommittedFiles = field(default_factory=CommittedFiles)
    pruning: tuple[str, ...] = ()
    owned: Mapping[str, Owned] = field(default_factory=dict)
    newer: frozenset[str] = frozenset()
    """Files that were verified here after these records were written, as far as the files themselves tell, or what is kept beside them."""
    written: Mapping[str, str] = field(default_factory=dict)
    """The hash of each file of ours as the record on this host tells it: that outlives the others."""

    @property
    def inherited(self) -> bool:
        """Whether something here is ours from a former life of this node, and these records have never seen an apply."""
        return not self.committed.fingerprint and self.journal is None and bool(self.newer or self.owned)

    def known_hashes(self, name: str) -> tuple[str, ...]:
        """The hashes that make the file `name` ours, oldest first."""
        last_good = [hashes[name] for hashes in (self.committed.hashes, self.journal.saved if self.journal else {}) if name in hashes]
        return (*dict.fromkeys(last_good), *(self.journal.hashes.get(name, ()) if self.journal else ()))


def settle(remembered: Remembered, content: bytes) -> tuple[dict[str, Owned], frozenset[str]]:
    """Decide about unconfirmed rows from the allow-list's bytes: the rows to confirm, and those to forget."""
    open_rows = {wwid: row for wwid, row in remembered.owned.items() if not row.confirmed}
    appending = remembered.journal.appending if remembered.journal else None
    written = _written(appending, content) if appending else frozenset()
    confirmed = {wwid: msgspec.structs.replace(row, confirmed=True) for wwid, row in open_rows.items() if wwid in written}
    return confirmed, frozenset(open_rows.keys() - confirmed.keys())


def torn(remembered: Remembered, content: bytes) -> int | None:
    """The allow-list's size before our append, if that broke off inside a line; None if it did not.

    Whole lines of it are no sign of us: the tools, or a person, may have written just these while we were dead.
    """
    appending = remembered.journal.appending if remembered.journal else None
    if appending is None or any(wwid not in remembered.owned or remembered.owned[wwid].confirmed for wwid in appending.wwids):
        return None
    added = _added(appending, content)
    if not added or added.endswith(b"\n") or not appending.payload.startswith(added):
        return None
    rest = appending.payload[len(added) :]
    return appending.size if rest and not rest.startswith(b"\n") else None


def _written(appending: Appending, content: bytes) -> frozenset[str]:
    """The WWIDs that we allowed: all that our append put there, if the file is its former self plus exactly that, and enabled lines."""
    added = _added(appending, content)
    if added is None:
        return frozenset()
    enabled = {wwid for wwid, offset in appending.enabled.items() if content[offset : offset + 1] == b"/"}
    return frozenset(enabled.union(appending.wwids if added == appending.payload else ()))


def _added(appending: Appending, content: bytes) -> bytes | None:
    """What follows the file's former self; None if that is not there any more."""
    before, added = content[: appending.size], content[appending.size :]
    former = with_marks(before, appending.enabled.values(), b"#")
    return added if hashlib.sha256(former).hexdigest() == appending.sha256 else None
