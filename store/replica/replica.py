"""One node's copy of the configuration: the current values (registers), the edit log and the table of permitted authors.

This module does no I/O.

Changes take two steps, and the caller writes to disk in between. `admit` decides whether an edit may be committed, and `commit`
applies it once it is durable. Likewise, `plan_compaction` selects edits to remove, and `apply_compaction` removes them once the
plan is durable.
"""

import copy
from collections.abc import Iterable, Iterator, Mapping
from enum import Enum

import msgspec

from store.document import TRIAL_KEY
from store.limits import limit
from store.replica.auth.authorization import Author, AuthorTable, founder
from store.replica.auth.members import MEMBER_PREFIX, Registry, RemovalRecord, Role, read_registry, registered_members
from store.replica.auth.revocation import Revocation
from store.replica.auth.unconfirmed_revocations import CONFIRMATION_KEY, find_unconfirmed
from store.replica.checkpoint import Checkpoint
from store.replica.clocks import Actor, Dot, Vector, covers, dominates
from store.replica.compaction import Compaction, build_checkpoint, live_edits_at, plan_compaction
from store.replica.edits import Edit, SignedEdit, Verify, decode_edit
from store.replica.feature_level import LEVEL_KEY, KindSupport
from store.replica.log import EditLog
from store.replica.registers import RegisterMap, Sibling, make_sibling, replaces
from store.replica.trials import Hold, HoldReader


class Admission(Enum):
    """The decision on an incoming edit."""

    READY = "the edit can be committed"
    WAIT = "a dependency is missing: hold the edit back"
    DUPLICATE = "the edit is already committed"
    REFUSED = "the author is unknown or not authorized, or the signature is invalid: drop the edit"


class Replica:
    """The committed configuration and the log of its edits.

    Invariants:

    - The log contains every committed edit above the stable clock, the edit of every sibling, and the author table's witnesses.
    - Log order is a causal order.
    - Replaying the log on the checkpoint reproduces exactly this state.

    An author's key and role are determined per edit, from that edit's causal past (see `store.replica.auth.authorization`). An
    observer's unauthorized edits are refused. Any other author's unauthorized edit is *void*: it only advances the clock. Once an
    author has `void_edits` of them in its past, the next one is refused. So are all its later edits, because they depend on that
    one.

    Edits of an unknown kind are void too. They do not count towards the limit, because versions differ on whether a kind belongs to
    a later version (see `store.replica.feature_level`).

    A revoked edit has no effect either (see `store.replica.auth.revocation`). When an eviction changes the set of revoked edits,
    their keys are replayed.
    """

    def __init__(self, cluster_id: str, verify: Verify, log: Iterable[SignedEdit] = (), checkpoint: Checkpoint | None = None) -> None:
        """Load a replica from `log`, in log order, and `checkpoint`, which is None if the log was never compacted.

        Raises ValueError if the log does not match the checkpoint or if required edits are missing.
        """
        self.cluster_id = cluster_id
        self.verify = verify
        self.checkpoint = checkpoint
        """The latest checkpoint. Together with `edits()`, it is the complete state."""
        self.stable_clock: Vector = checkpoint.floor if checkpoint else {}
        """Edits that this clock covers may have been compacted."""
        self.unknown_kinds = 0
        """The number of edits in the log whose kind belongs to a later version."""
        self._log = EditLog()
        self._voids: set[Dot] = set()
        self._revoked: dict[Dot, Revocation] = {}
        self._cached_unconfirmed: dict[Dot, tuple[str, ...]] | None = None
        self._cached_hold: Hold | None = None
        self._authors = (checkpoint or Checkpoint()).author_table
        self._names: dict[Actor, set[str]] = {}
        """The names under which each actor was registered."""
        self._proven_removals: dict[Actor, RemovalRecord] = {}
        """Actors whose removal is proven by an edit that is not committed here."""
        self._dirty_actors: set[Actor] = set()
        """Actors whose registration changed since the registry was last refreshed."""
        self.registers = RegisterMap()
        self.registry = Registry({})
        if checkpoint is None:
            for signed in log:
                self._apply(signed)
        else:
            self._load_checkpoint(checkpoint, log)
        self._rebuild_registry()
        self._names = self._names_of_actors()

    def __len__(self) -> int:
        return self._log.count

    @property
    def log_bytes(self) -> int:
        """The total size of the edits in the log, in bytes."""
        return self._log.size

    @property
    def void_count(self) -> int:
        """The number of void edits in the log."""
        return len(self._voids)

    @property
    def authors(self) -> Mapping[Actor, tuple[Author, ...]]:
        """The admissions of each actor."""
        return self._authors.admissions

    @property
    def removals(self) -> Mapping[Actor, RemovalRecord]:
        """The removed actors, each with its final state and the committed edit that removed it."""
        return self._authors.removed

    @property
    def revoked(self) -> Mapping[Dot, Revocation]:
        """The revoked edits in the log, each with the revocation that caused it."""
        return self._revoked

    @property
    def unconfirmed(self) -> Mapping[Dot, tuple[str, ...]]:
        """The revoked edits for whose keys hosts keep their current settings. See `store.replica.auth.unconfirmed_revocations`."""
        if self._cached_unconfirmed is None:
            self._cached_unconfirmed = find_unconfirmed(self._log, self._authors, self._revoked, self.stable_clock)
        return self._cached_unconfirmed

    @property
    def unconfirmed_keys(self) -> set[str]:
        """The keys of all unconfirmed revoked edits."""
        return {key for keys in self.unconfirmed.values() for key in keys}

    @property
    def hold(self) -> Hold | None:
        """The unfinished trials and the configuration that they hold nodes on, or None if there is no such trial."""
        if self._cached_hold is None and self.registers.siblings(TRIAL_KEY):
            self._cached_hold = HoldReader(self.registers, self._log, self.checkpoint or Checkpoint(), self._revoked).read(self.signed_by)
        return self._cached_hold

    def authors_copy(self) -> AuthorTable:
        """Return a copy of the author table that the caller may modify."""
        return self._authors.copy()

    def note_proven_removal(self, actor: Actor, removal: RemovalRecord) -> None:
        """Show a member as removed, based on a proof whose edit cannot be committed here. Checkpoints and snapshots omit this."""
        self._proven_removals[actor] = removal
        self._dirty_actors.add(actor)
        self._refresh_registry(set())

    def copy(self) -> "Replica":
        """Return an independent copy."""
        other = copy.copy(self)
        other.registers, other._log, other._authors = self.registers.copy(), self._log.copy(), self._authors.copy()
        other._voids, other._revoked, other._proven_removals = set(self._voids), dict(self._revoked), dict(self._proven_removals)
        other._names = {actor: set(names) for actor, names in self._names.items()}
        other._dirty_actors, other._cached_unconfirmed = set(), None
        return other

    def rebuild(self, log: Iterable[SignedEdit], checkpoint: Checkpoint | None) -> "Replica":
        """Build a new replica from a log and a checkpoint, keeping only the proven removals. Raises ValueError if they do not match."""
        replica = Replica(self.cluster_id, self.verify, log, checkpoint)
        for actor, removal in self._proven_removals.items():
            replica.note_proven_removal(actor, removal)
        return replica

    # -- accepting edits ----------------------------------------------------------------------------------------------

    def admit(self, signed: SignedEdit, clock: Vector | None = None, signer: bytes | None = None) -> Admission:
        """Decide whether an edit can be committed.

        `clock`, if given, is the committed clock plus a batch that is being written to disk. That batch must not contain an
        admission of the edit's author. `signer` is the key that the signature has already been verified against, if any.
        """
        edit = signed.edit
        effective_clock = self.registers.clock if clock is None else clock
        if covers(effective_clock, signed.dot):
            return Admission.DUPLICATE
        if not dominates(effective_clock, edit.context):
            return Admission.WAIT
        founding_author = self._founder(signed)
        author = self._authors.author_of(edit) or founding_author
        if author is not None:
            trivial = self._authors.is_trivially_authorized(edit)
            if not trivial and not self.registers.is_deliverable(edit):
                return Admission.WAIT  # the edits that its validation depends on are not applied yet
            authorized = founding_author.role is Role.ADMIN if founding_author else trivial or self._authors.is_authorized(edit)
            tolerated = authorized or (author.role is not Role.OBSERVER and self._authors.count_unauthorized(edit) < limit("void_edits"))
            if tolerated and (signer == author.signing_key or self.verify(author.signing_key, signed.body, signed.signature)):
                return Admission.READY if trivial or self.has_valid_proofs(signed) else Admission.REFUSED
        # The edit's dependencies, including its author's admission, may still be on their way to disk.
        return Admission.REFUSED if self.registers.is_deliverable(edit) else Admission.WAIT

    def was_admitted(self, owner: Actor) -> bool:
        """Return whether the actor was ever admitted."""
        return owner in self._authors.admissions

    def signer(self, signed: SignedEdit) -> bytes | None:
        """Return the key that signed the edit, among those its owner was admitted with, or None if none of them did."""
        tried = set()
        for author in self._authors.admissions.get(signed.edit.owner, ()):
            if author.signing_key not in tried and self.verify(author.signing_key, signed.body, signed.signature):
                return author.signing_key
            tried.add(author.signing_key)
        return None

    def commit(self, *batch: SignedEdit) -> set[str]:
        """Apply durable edits that were admitted as READY, in order. Return the keys whose siblings or winner changed.

        The result includes `CONFIRMATION_KEY` if any edit was revoked.
        """
        changed: set[str] = set()
        self._cached_hold = None
        for signed in batch:
            changed.update(self._apply(signed))
        names = {key.removeprefix(MEMBER_PREFIX) for key in changed if key.startswith(MEMBER_PREFIX)}
        if names:
            self._refresh_registry(names)
        if self._cached_unconfirmed or CONFIRMATION_KEY in changed:
            self._cached_unconfirmed = None
        return changed

    def find_damaged_edits(self) -> set[Dot]:
        """Return the edits in the log whose signatures are invalid. This verifies every signature."""
        return {signed.dot for signed in self.edits() if self.signer(signed) is None}

    def is_void(self, signed: SignedEdit) -> bool:
        """Return whether the edit only advances the clock, because it is of an unknown kind, unauthorized or revoked.

        Authorization uses the author's admission in the edit's causal past, so all nodes void the same edits.
        """
        edit = signed.edit
        is_known = self._authors.kind_support(edit) is KindSupport.KNOWN
        return not is_known or not self._authors.is_authorized(edit) or self._authors.revoked_by(edit) is not None

    def kind_support(self, signed: SignedEdit) -> KindSupport:
        """Classify the kind of an edit whose causal past is committed here."""
        return self._authors.kind_support(signed.edit)

    def has_valid_proofs(self, signed: SignedEdit) -> bool:
        """Verify the signatures embedded in an edit whose causal past is committed here."""
        return self._authors.has_valid_proofs(signed.edit, self.verify)

    def level_at(self, clock: Vector) -> int:
        """Return the feature level at a clock that this replica dominates."""
        return self._authors.level_at(clock)

    def author(self, signed: SignedEdit) -> Author | None:
        """Return the author of an edit whose causal past is committed here, or None if that past does not admit its owner."""
        return self._authors.author_of(signed.edit)

    def signed_by(self, edit: Edit) -> str:
        """Return the name of the member whose key signed the edit. The edit's own `author` field is an unverified claim."""
        author = self._authors.author_of(edit)
        return edit.author if author is None else author.name

    def _apply(self, signed: SignedEdit) -> tuple[str, ...]:
        edit, dot = signed.edit, signed.dot
        founding_author = self._founder(signed)
        if founding_author is not None:
            self._authors.add_founder(founding_author, edit)
        allowed, kind = self._authors.is_authorized(edit), self._authors.kind_support(edit)
        void = not allowed or kind is not KindSupport.KNOWN
        if covers(self.registers.clock, dot):
            raise ValueError(f"change {dot} is already in the log")
        revoked_by, revocations = self._authors.revoked_by(edit), self._authors.revocations
        changed = self.registers.apply(edit, void=void or revoked_by is not None, signer=self.signed_by(edit))
        self._log.append(signed, void=void)
        self.unknown_kinds += kind is KindSupport.LATER and revoked_by is None
        if not allowed:
            self._authors.record_unauthorized(edit)
        if void:
            self._voids.add(dot)
            return changed
        count_before = len(revocations.entries)
        members = self._authors.record(edit)
        for member in members:
            self._names.setdefault(member.actor, set()).add(member.name)
            self._dirty_actors.add(member.actor)
        if revoked_by is not None:
            self._revoked[dot] = revoked_by
            changed = (CONFIRMATION_KEY, *(MEMBER_PREFIX + member.name for member in members))
        if len(revocations.entries) > count_before and any(
            revocation.evicts or (revocation.revokes_concurrent and self._has_concurrent_edit(edit))
            for revocation in revocations.entries[count_before:]
        ):
            changed = (*changed, *self._recompute_revoked())
        return changed

    def _has_concurrent_edit(self, edit: Edit) -> bool:
        """Return whether the log contains a concurrent edit of the same owner."""
        return any(entry.dot != edit.dot and decode_edit(entry.raw).edit.owner == edit.owner for entry in self._log.after(edit.context))

    def _recompute_revoked(self) -> set[str]:
        """Recompute the revoked edits after a new revocation, and return the keys that changed.

        An edit is reinstated if the revocation that applied to it is now itself revoked.
        """
        was_revoked, self._revoked, self.unknown_kinds = self._revoked, {}, 0
        keys: set[str] = set()
        for signed in self.edits():
            revoked_by = self._authors.revoked_by(signed.edit)
            self.unknown_kinds += revoked_by is None and self._authors.kind_support(signed.edit) is KindSupport.LATER
            if revoked_by is not None and signed.dot not in self._voids:
                self._revoked[signed.dot] = revoked_by
            if (signed.dot in was_revoked) is not (signed.dot in self._revoked):
                keys.update(signed.edit.changes)
        replayed = live_edits_at(self.registers.clock, sorted(keys), self.checkpoint or Checkpoint(), self._log, self._revoked)
        for key, live in replayed.items():
            self.registers.put(key, tuple(make_sibling(edit, key, self.signed_by(edit)) for edit in live))
        self.registers.level = self._authors.level_at(self.registers.clock)
        return keys | {CONFIRMATION_KEY, *(self.registers.conflicts if LEVEL_KEY in keys else ())}

    def _founder(self, signed: SignedEdit) -> Author | None:
        return None if self.registers.clock else founder(signed.edit, self.cluster_id)

    # -- reading the log ----------------------------------------------------------------------------------------------

    def needs_snapshot(self, vector: Vector) -> bool:
        """Return whether a peer with this clock may be missing compacted edits, and therefore needs a snapshot."""
        return not dominates(vector, self.stable_clock)

    def edits_since(self, vector: Vector, budget: int, *, exclude: Iterable[Dot] = ()) -> tuple[list[bytes], bool]:
        """Return the raw edits that `vector` does not cover, in causal order and up to `budget` bytes, and whether more remain.

        Dots in `exclude` are skipped because the peer already has them. The first missing edit is returned even if it exceeds the
        budget, so that synchronisation always makes progress. A peer that needs a snapshot gets no edits, because it could not
        commit them without the compacted ones.
        """
        excluded = frozenset(exclude)
        chosen: list[bytes] = []
        used = 0
        if self.needs_snapshot(vector):
            return chosen, False
        for entry in self._log.after(vector):
            if entry.dot in excluded:
                continue
            if chosen and used + len(entry.raw) > budget:
                return chosen, True
            chosen.append(entry.raw)
            used += len(entry.raw)
        return chosen, False

    def has(self, dot: Dot) -> bool:
        """Return whether the edit is committed here, even if it has been compacted."""
        return covers(self.registers.clock, dot)

    def raw(self, dot: Dot) -> bytes | None:
        """Return the bytes of an edit, or None if it is not in the log."""
        entry = self._log.entry(dot)
        return entry.raw if entry else None

    def signed(self, dot: Dot) -> SignedEdit | None:
        """Return a decoded edit, or None if it is not in the log."""
        raw = self.raw(dot)
        return decode_edit(raw) if raw is not None else None

    def edits(self) -> Iterator[SignedEdit]:
        """Decode all edits in the log, in commit order."""
        return self._log.edits()

    def raw_edits(self) -> Iterator[bytes]:
        """Return the bytes of all edits in the log, in commit order."""
        return self._log.raw_edits()

    # -- checkpoints and compaction -----------------------------------------------------------------------------------

    def plan_compaction(self, stable: Vector) -> Compaction | None:
        """Plan a compaction without changing any state. Return None if nothing can be removed.

        `stable` is the pointwise minimum of one clock per member, and this replica's clock must dominate each of those clocks.
        Every edit that has not arrived yet then has all of `stable` in its causal past. Otherwise a tombstone could be dropped
        before a conflicting edit arrives.

        Nothing is compacted while the log contains an edit of an unknown kind, because its effect is unknown. Compaction also waits
        until every eviction is stable and its revoked edits are confirmed, and until the end of a trial is stable.
        """
        if self.unknown_kinds or self.unconfirmed or not self.covers_evictions(stable):
            return None
        if self.hold is not None or not all(covers(stable, end.dot) for end in self.registers.siblings(TRIAL_KEY)):
            return None
        previous = self.checkpoint or Checkpoint()
        return plan_compaction(self.registers, self._log, self._authors, self._voids, self._revoked, previous, stable)

    def covers_evictions(self, clock: Vector) -> bool:
        """Return whether a clock covers every effective eviction and key rotation."""
        effective = self._authors.revocations.effective()
        return all(covers(clock, revocation.edit.dot) for revocation in effective if revocation.revokes_concurrent)

    def apply_compaction(self, compaction: Compaction) -> None:
        """Apply a planned compaction once it is durable. Raises ValueError if an edit was committed after the planning."""
        if compaction.checkpoint.clock != self.registers.clock:
            raise ValueError("the compaction was planned for another state")
        for key in [key for key in self.registers if key not in compaction.checkpoint.siblings]:
            self.registers.drop_tombstone(key)
        self._log.remove(compaction.removed)
        self._voids.difference_update(compaction.removed)
        self._revoked = {dot: revocation for dot, revocation in self._revoked.items() if self._log.entry(dot) is not None}
        self.checkpoint, self.stable_clock = compaction.checkpoint, compaction.checkpoint.floor

    def with_restored_deletions(self, deletions: Mapping[str, SignedEdit]) -> "Replica":
        """Return a new replica in which the given compacted deletions are siblings again and their edits are back in the log.

        A deletion that a live sibling has replaced is skipped. Raises ValueError if an edit is not a committed deletion of its key,
        is void, or has an invalid signature.
        """
        if self.unknown_kinds:
            raise ValueError("the log contains a change of an unknown kind")
        log = list(self.edits())
        siblings = {key: tuple(s.dot for s in self.registers.siblings(key)) for key in self.registers}
        for key, signed in deletions.items():
            edit, dot = signed.edit, signed.dot
            if self.signer(signed) is None or self.is_void(signed):
                raise ValueError(f"change {dot} is not signed by its author, or is unauthorized")
            stored = self.raw(dot)
            if edit.changes.get(key, edit) is not None or not self.has(dot) or (stored is not None and stored != signed.raw):
                raise ValueError(f"change {dot} is not a known deletion of {key}")
            if any(replaces(other.edit, key, dot) for other in map(self.signed, siblings.get(key, ())) if other is not None):
                continue
            siblings[key] = tuple(sorted({*siblings.get(key, ()), dot}))
            if stored is None and signed not in log:
                # Insert it before its first causal successor. Its own dependencies also precede that edit.
                index = next((n for n, other in enumerate(log) if covers(other.edit.context, dot)), len(log))
                log.insert(index, signed)
        checkpoint = msgspec.structs.replace(self.current_checkpoint(), siblings=siblings)
        return self.rebuild(log, checkpoint)

    def current_checkpoint(self) -> Checkpoint:
        """Build a checkpoint at the current clock. With `edits()`, it is the complete state. `unknown_kinds` must be zero."""
        checkpoint = self.checkpoint or Checkpoint()
        written = {key for entry in self._log.after(self.stable_clock) for key in entry.keys}
        stable_dots = {key: checkpoint.stable_dots(key) for key in written}
        return build_checkpoint(self.registers, self._authors, self._voids, self.stable_clock, stable_dots)

    def _load_checkpoint(self, checkpoint: Checkpoint, log: Iterable[SignedEdit]) -> None:
        """Initialise from a checkpoint and its log, then apply the edits that the checkpoint does not cover."""
        live = {dot for dots in checkpoint.siblings.values() for dot in dots}
        voids, live_edits, later = set(checkpoint.voids), dict[Dot, SignedEdit](), list[SignedEdit]()
        unstable_count = 0
        for signed in log:
            dot = signed.dot
            if not covers(checkpoint.clock, dot):
                later.append(signed)
                continue
            self._log.append(signed, void=dot in voids)
            unstable_count += not covers(checkpoint.floor, dot)
            if dot not in voids:
                self._authors.record_derived(signed.edit)
            if dot in live:
                live_edits[dot] = signed
        if unstable_count != sum(counter - checkpoint.floor.get(actor, 0) for actor, counter in checkpoint.clock.items()):
            raise ValueError("changes above the stable clock are missing from the log")
        if not self._authors.has_all_witnesses:
            raise ValueError("a change that added a node is missing from the log")
        for signed in self.edits() if self._authors.revocations.strict else ():
            if signed.dot not in voids and (revoked_by := self._authors.revoked_by(signed.edit)) is not None:
                self._revoked[signed.dot] = revoked_by
        siblings = {key: tuple(self._sibling(live_edits.get(dot), key) for dot in dots) for key, dots in checkpoint.siblings.items()}
        self.registers = RegisterMap(checkpoint.clock, siblings, checkpoint.lamport, self._authors.level_at(checkpoint.clock))
        self._voids = voids
        for signed in later:
            self._apply(signed)

    def _refresh_registry(self, names: set[str]) -> None:
        """Refresh the registry for `names`, and for all other names of the actors whose registration just changed."""
        if self._authors.revocations.strict:  # a change to one member may remove others
            self._rebuild_registry()
            return
        other_names = (name for actor in self._dirty_actors for name in self._names.get(actor, ()))
        removed = {**self._proven_removals, **self._authors.removals}
        self.registry = self.registry.refreshed(self.registers, names.union(other_names), removed, self._authors.admitted_at)
        self._dirty_actors.clear()

    def _rebuild_registry(self) -> None:
        removed = {**{actor: removal for actor, removal in self._proven_removals.items() if not self.has(removal.by)}, **self.removals}
        registry = read_registry(self.registers, removed, self._authors.admitted_at)
        revoked = (member for member, _ in self._authors.revoked_members() if member.name not in registry.by_name)
        self.registry = registry.with_members(revoked)
        self._dirty_actors.clear()

    def _names_of_actors(self) -> dict[Actor, set[str]]:
        """Return the names under which each actor is registered."""
        names: dict[Actor, set[str]] = {}
        for key in self.registers:
            for version in self.registers.siblings(key) if key.startswith(MEMBER_PREFIX) else ():
                for member in registered_members({key: version.value}):
                    names.setdefault(member.actor, set()).add(member.name)
        return names

    def _sibling(self, signed: SignedEdit | None, key: str) -> Sibling:
        """Return the sibling that the edit wrote for the key. Raises ValueError if the edit is missing or did not write the key."""
        if signed is None or key not in signed.edit.changes:
            raise ValueError(f"the change that set a current value of {key} is missing from the log")
        return make_sibling(signed.edit, key, self.signed_by(signed.edit))
