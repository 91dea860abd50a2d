"""Trials: changes that only some nodes (the canaries) apply, while all others are held on the earlier configuration.

The edit that makes the change also writes the register `trial`. Its value maps a state to the tokens of the trials in that state:

    states of one token in the siblings     the trial is     ended by
    open                                    open             an edit that writes `continued` or `aborted`
    continued, or aborted                   over
    more than one                           disputed         the same

While a trial is open or disputed, there is a *hold*. The held configuration is the result of all edits that do not have the trial in
their causal past. It is replayed from the log, so it is the same on every node, and compaction waits until the hold's end is stable.
"""

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass
from enum import Enum

from store.document import TRIAL_KEY, Changes, Options, in_document
from store.replica.checkpoint import Checkpoint
from store.replica.clocks import Dot, Vector, covers, dominates
from store.replica.compaction import live_edits_at
from store.replica.edits import RESOLVE, Edit, decode_edit
from store.replica.feature_level import TRIALS_LEVEL
from store.replica.log import EditLog
from store.replica.registers import RegisterMap, Sibling, is_retirement, make_sibling, pick_winner

OPEN, CONTINUED, ABORTED = "open", "continued", "aborted"


def start_record(token: str, canaries: Iterable[str], soak: int) -> Options:
    """Return the value that starts a trial. The random `token` identifies the trial even if its edit is rewritten as a late edit."""
    return {OPEN: token, "canaries": " ".join(sorted(set(canaries))), "soak": str(soak)}


def tokens_in(record: Options | None, state: str) -> list[str]:
    """Return the tokens of the trials that a value of the register puts into this state."""
    return (record or {}).get(state, "").split()


@dataclass(frozen=True, slots=True)
class Trial:
    """A trial that is open or disputed."""

    token: str
    edit: Dot
    """The edit that started the trial. Users know the trial by this ID."""
    author: str
    started: float
    """The author's wall clock at the start, in unix seconds."""
    reason: str
    canaries: tuple[str, ...]
    soak: int
    """How many seconds the canaries are to be watched."""
    changes: Changes
    """The sections that are tried, with their new values."""
    disputed: bool
    """Whether concurrent edits disagree on the trial's end."""
    reverted: frozenset[str]
    """The keys of a disputed trial that an abort has already reverted."""


@dataclass(frozen=True, slots=True)
class Hold:
    """The unfinished trials, and the configuration that they hold nodes on."""

    trials: tuple[Trial, ...]
    """Oldest first. There are several only after concurrent starts."""
    clock: Vector
    """The committed edits that have no unfinished trial in their causal past."""
    starts: frozenset[Dot]
    """The edits at which the hold begins."""
    reopened: bool
    """Whether an end that is now disputed or revoked may have released some hosts."""
    exempt: frozenset[Dot]
    """The edits beyond `clock` that held nodes apply nevertheless: retirements, and resolutions of keys that are not tried."""
    retired: frozenset[str]
    """The keys of the LUNs that these retirements remove."""
    sections: Mapping[str, Sibling | None] | None
    """The held value of each section that was written beyond `clock`, or None if this node's log no longer has these values."""
    reverts: Mapping[str, Sibling | None]
    """The values that an abort restores. They are the held values, unless the hold is reopened."""

    @property
    def in_conflict(self) -> bool:
        """Whether there are several trials, or a disputed one."""
        return len(self.trials) > 1 or self.trials[0].disputed

    @property
    def tried_keys(self) -> set[str]:
        """The keys that the trials change."""
        return {key for trial in self.trials for key in trial.changes}

    def is_held(self, node: str) -> bool:
        """Return whether the node must not apply the current configuration. A conflict holds the canaries too."""
        return self.in_conflict or node not in self.trials[0].canaries

    def withholds(self, edit: Dot) -> bool:
        """Return whether the sections that a committed edit writes are kept from the held nodes."""
        return not covers(self.clock, edit) and edit not in self.exempt

    def value_before(self, key: str) -> Options | None:
        """Return the value of a tried key without the trials. `sections` must be known."""
        section = self.reverts[key]
        return section.value if section else None


class Target(Enum):
    """The configuration that a node may apply."""

    CURRENT = "the current configuration"
    HELD = "the configuration from before the trial"
    LAST_APPLIED = "only what the host has already applied"


def apply_target(hold: Hold | None, node: str, applied: Vector) -> Target:
    """Decide what a node may apply. `applied` is the clock that its host last applied."""
    if hold is None or not hold.is_held(node):
        return Target.CURRENT
    # A hold can return after a conflict, a revocation or a restore. It must not take back a host that was already released.
    may_be_ahead = hold.reopened or any(covers(applied, start) for start in hold.starts)
    if may_be_ahead or hold.sections is None:
        return Target.LAST_APPLIED
    return Target.HELD


def end_changes(hold: Hold, registers: RegisterMap, continued: Trial | None) -> Changes:
    """Return the changes that continue one trial, or none, and abort all others. To abort, `hold.sections` must be known."""
    aborted = [trial for trial in hold.trials if trial != continued]
    changes = {key: hold.value_before(key) for trial in aborted for key in trial.changes if key not in trial.reverted}
    record = {ABORTED: " ".join(sorted(trial.token for trial in aborted))} if aborted else {}
    if continued is not None:
        record[CONTINUED] = continued.token
        for key, value in continued.changes.items():
            was_reverted = continued.disputed and hold.sections is not None and registers.value(key) == hold.value_before(key)
            if (was_reverted or key in changes) and key not in hold.retired:
                changes[key] = value
    effective = {key: value for key, value in changes.items() if registers.value(key) != value or registers.in_conflict(key)}
    return effective | {TRIAL_KEY: record}


def resolution_record(hold: Hold | None, key: str) -> Changes:
    """Return what the resolution of a conflict in `key` must add to the register, without replacing any of its values.

    The resolution of a tried key may repeat the tried value, which a concurrent abort would not replace. Repeating the trial's
    record as well makes such an abort disputed, so that the hold stays.
    """
    trials = [trial for trial in hold.trials if key in trial.changes] if hold else []
    if not trials:
        return {}
    return {TRIAL_KEY: start_record(" ".join(trial.token for trial in trials), trials[0].canaries, trials[0].soak)}


def unfinished_tokens(records: Iterable[Options | None]) -> dict[str, bool]:
    """Return the tokens of the trials that these concurrent values leave unfinished, each with whether it is disputed."""
    states: dict[str, set[str]] = {}
    for record in records:
        for state in (OPEN, CONTINUED, ABORTED):
            for token in tokens_in(record, state):
                states.setdefault(token, set()).add(state)
    return {token: len(found) > 1 for token, found in states.items() if OPEN in found or len(found) > 1}


class HoldReader:
    """Derives the hold from one state of a replica. Without a trial, it does not read the log."""

    def __init__(self, registers: RegisterMap, log: EditLog, checkpoint: Checkpoint, revoked: Collection[Dot]) -> None:
        self._registers = registers
        self._log = log
        self._checkpoint = checkpoint
        self._revoked = revoked

    def read(self, signed_by: Callable[[Edit], str]) -> Hold | None:
        """Return the hold, or None if no trial is unfinished. `signed_by` returns the name of an edit's author."""
        tokens = unfinished_tokens(sibling.value for sibling in self._registers.siblings(TRIAL_KEY))
        if not tokens or self._registers.level < TRIALS_LEVEL:
            return None
        entries = (entry for entry in self._log if TRIAL_KEY in entry.keys and entry.dot not in self._revoked)
        records = sorted((decode_edit(entry.raw).edit for entry in entries), key=lambda edit: (edit.lamport, edit.dot))
        trials = [self._trial(token, records, signed_by, disputed=disputed) for token, disputed in tokens.items()]
        trials.sort(key=lambda trial: (trial.started, trial.token))
        starts, clock = self._find_starts(tokens, records)
        written, exempt = self._edits_beyond(clock)
        retired = frozenset(key for edit in exempt if edit.kind != RESOLVE for key in edit.changes if in_document(key))
        sections = self._sections(clock, written, exempt) if dominates(clock, self._checkpoint.floor) else None
        reopened = self._has_end_beyond(clock)
        reverts = self._reverts(tokens, records) if reopened and sections is not None else sections or {}
        return Hold(tuple(trials), clock, starts, reopened, frozenset(edit.dot for edit in exempt), retired, sections, reverts)

    def _reverts(self, unfinished: Collection[str], records: list[Edit]) -> dict[str, Sibling | None]:
        """Return each tried key's value from before its own trials. A reopened hold may begin before other changes to the key."""
        tokens_by_key: dict[str, set[str]] = {}
        for edit in records:
            for key in filter(in_document, edit.changes):
                tokens_by_key.setdefault(key, set()).update(tokens_in(edit.changes[TRIAL_KEY], OPEN))
        keys_by_tokens: dict[frozenset[str], list[str]] = {}
        for key, tokens in tokens_by_key.items():
            if not tokens.isdisjoint(unfinished):
                keys_by_tokens.setdefault(frozenset(tokens), []).append(key)
        reverts = {}
        for among, keys in keys_by_tokens.items():
            _, clock = self._find_starts(among.intersection(unfinished), records, among)
            sections = self._sections(clock, *self._edits_beyond(clock))
            reverts.update({key: sections[key] for key in keys})
        return reverts

    def _trial(self, token: str, records: list[Edit], signed_by: Callable[[Edit], str], *, disputed: bool) -> Trial:
        first = _starts_of(token, records)[0]
        record = first.changes[TRIAL_KEY] or {}
        # The start's own values take precedence, because a resolution may have chosen the value of a rival trial.
        writers = reversed(_writers(OPEN, token, records))
        changes = {key: value for edit in writers for key, value in edit.changes.items() if in_document(key)}
        aborts = [edit.dot for edit in _writers(ABORTED, token, records)]
        reverted = frozenset(key for key in changes if aborts and self._is_written_since(key, aborts))
        text = record.get("soak", "")
        soak = int(text) if text.isascii() and text.isdigit() and len(text) <= 9 else 0
        canaries = tuple(record.get("canaries", "").split())
        return Trial(token, first.dot, signed_by(first), first.wall, first.reason, canaries, soak, changes, disputed, reverted)

    def _is_written_since(self, key: str, dots: Collection[Dot]) -> bool:
        """Return whether all values of the key come from these edits or their causal future."""
        for sibling in self._registers.siblings(key):
            entry = self._log.entry(sibling.dot)
            assert entry is not None, "the log contains the edit of every sibling"
            if sibling.dot not in dots and not _follows(decode_edit(entry.raw).edit, dots):
                return False
        return True

    def _find_starts(
        self, tokens: Collection[str], records: list[Edit], among: Collection[str] | None = None
    ) -> tuple[frozenset[Dot], Vector]:
        """Return the edits at which the hold begins, and the clock of all edits that do not follow them.

        With `among`, all other trials are ignored.
        """
        starts = {edit.dot for token in tokens for edit in _starts_of(token, records)}
        while True:
            clock = self._clock_before(starts)
            if not dominates(clock, self._checkpoint.floor):
                return frozenset(starts), clock
            # The clock may include the start of a concurrent trial without its abort. That trial must be left out too.
            tokens = unfinished_tokens(edit.changes[TRIAL_KEY] for edit in self._live_at(clock, [TRIAL_KEY])[TRIAL_KEY])
            tokens = [token for token in tokens if among is None or token in among]
            earlier = {edit.dot for token in tokens for edit in _starts_of(token, records)} - starts
            if not earlier:  # Disputed ends precede the only start if a resolution has repeated a start that was revoked later.
                earlier = {edit.dot for token in tokens for edit in _ends_of(token, records)} - starts
            if not earlier:
                return frozenset(starts), clock
            starts |= earlier

    def _clock_before(self, starts: Collection[Dot]) -> Vector:
        clock, started = dict(self._registers.clock), False
        for entry in sorted(self._log):
            started = started or entry.dot in starts  # log order is causal, so earlier entries need no decoding
            if started and covers(clock, entry.dot) and _follows(decode_edit(entry.raw).edit, starts):
                clock[entry.dot.actor] = entry.dot.counter - 1
        return {actor: counter for actor, counter in clock.items() if counter}

    def _has_end_beyond(self, clock: Vector) -> bool:
        edits = (decode_edit(entry.raw).edit for entry in self._log.after(clock) if TRIAL_KEY in entry.keys)
        return any(not tokens_in(edit.changes[TRIAL_KEY], OPEN) for edit in edits)

    def _edits_beyond(self, clock: Vector) -> tuple[set[str], list[Edit]]:
        """Return the sections that were written beyond the clock, and those of the edits that are exempt from the hold."""
        written: set[str] = set()
        tried: set[str] = set()
        exempt = []
        for entry in self._log.after(clock):
            keys = [*filter(in_document, entry.keys)]
            if not keys or entry.dot in self._revoked:
                continue
            written.update(keys)
            if TRIAL_KEY in entry.keys:
                tried.update(keys)
            elif len(keys) == 1:
                edit = decode_edit(entry.raw).edit
                if edit.kind == RESOLVE or is_retirement(edit, keys[0]):
                    exempt.append(edit)
        return written, [edit for edit in exempt if edit.kind != RESOLVE or tried.isdisjoint(edit.changes)]

    def _sections(self, clock: Vector, keys: Collection[str], exempt: Iterable[Edit]) -> dict[str, Sibling | None]:
        live = self._live_at(clock, keys)
        for edit in exempt:
            for key in filter(in_document, edit.changes):
                # A resolution lists only the values of its conflict, which may in turn have replaced the held value.
                live[key] = [*(other for other in live[key] if not covers(edit.context, other.dot)), edit]
        level = self._registers.level
        return {key: pick_winner(key, (make_sibling(edit, key) for edit in edits), level) for key, edits in live.items()}

    def _live_at(self, clock: Vector, keys: Collection[str]) -> dict[str, list[Edit]]:
        return live_edits_at(clock, keys, self._checkpoint, self._log, self._revoked)


def _writers(state: str, token: str, records: Iterable[Edit]) -> list[Edit]:
    return [edit for edit in records if token in tokens_in(edit.changes[TRIAL_KEY], state)]


def _starts_of(token: str, records: list[Edit]) -> list[Edit]:
    """Return the edits that opened a trial. If they were revoked or compacted, the edits that dispute its end take their place."""
    return _writers(OPEN, token, records) or _ends_of(token, records)


def _ends_of(token: str, records: list[Edit]) -> list[Edit]:
    return [*_writers(CONTINUED, token, records), *_writers(ABORTED, token, records)]


def _follows(edit: Edit, dots: Collection[Dot]) -> bool:
    return edit.dot in dots or any(covers(edit.context, dot) for dot in dots)
