"""Merging of a peer's snapshot with the edits that only this node has.

A node needs a snapshot if it was away for so long that the others have compacted edits which it never received. Each edit that it wrote in
the meantime is handled in one of two ways:

- If the edit's causal past includes everything that may have been compacted, the edit is committed unchanged.
- Otherwise the edit is *late*: it is concurrent with edits that no longer exist. This node rewrites it with an up-to-date context,
  but lets it replace only the values that the original replaced. Concurrent values then show up as a conflict for an admin to
  resolve.

If a late edit changes a section that was deleted in the meantime, and that deletion was compacted, the deletion must be rewritten first.
"""

from collections.abc import Collection, Iterable, Mapping
from typing import NamedTuple

from store.document import Options
from store.errors import format_author
from store.replica.audit_user import audit_user_of
from store.replica.clocks import Dot, covers
from store.replica.edits import Edit, SignedEdit
from store.replica.registers import replaces
from store.replica.replica import Admission, Replica
from store.replica.snapshot import ReplicaSnapshot


class LateChange(NamedTuple):
    """The part of a late edit that must be rewritten, as one edit of kind `late` with exactly these `covers`.

    If `removed` is not empty, an edit of kind `change` that deletes those keys must come first. Both edits must be committed in the
    same transaction as the new checkpoint, because no node may ever have one without the other.

    `covers` has no entry for keys that no other node has written. `lamport` is the original edit's timestamp, so that the rewritten
    edit ranks below later edits.
    """

    changes: Mapping[str, Options | None]
    covers: Mapping[str, tuple[Dot, ...]]
    reason: str
    removed: tuple[str, ...]
    wall: float
    lamport: int
    original: Dot
    author: str = ""
    person: str | None = None

    def reason_and_user(self, node: str) -> tuple[str, str]:
        """Return the reason and user for the edit when `node` rewrites it. A user of another node moves into the reason."""
        if self.person and node != self.author:
            return self.reason.replace(f"late: {self.author}", f"late: {format_author(self.author, self.person)}", 1), ""
        return self.reason, self.person or ""


class MergedSnapshot(NamedTuple):
    """The merged replica, the late changes to rewrite (oldest first), and the number of edits that were dropped."""

    replica: Replica
    late: tuple[LateChange, ...]
    dropped: int


def merge_snapshot(old: Replica, snapshot: ReplicaSnapshot, damaged: Collection[Dot] = ()) -> MergedSnapshot:
    """Merge a snapshot with the edits that only `old` has. `old` is not changed.

    Each edit that is in `old` but not in the snapshot ends up in the new replica, in `late`, or in the `dropped` count. An edit is
    dropped if it is void, if later edits of `old` replaced all of it, or if it would change nothing.

    The local copies of the `damaged` edits are ignored. An edit that the snapshot revokes is never rewritten, because it would
    return under this node's name.
    """
    new = old.rebuild(snapshot.log, snapshot.checkpoint)
    unmerged: list[SignedEdit] = []
    common: list[SignedEdit] = []
    for signed in old.edits():
        if signed.dot in damaged:
            continue
        if new.has(signed.dot):
            dot_reused = new.raw(signed.dot) not in (None, signed.raw)  # two different edits have the same dot
            (unmerged if dot_reused else common).append(signed)
        elif not new.needs_snapshot(signed.edit.context) and new.admit(signed) is Admission.READY:
            new.commit(signed)
        else:
            unmerged.append(signed)
    count, unmerged = len(unmerged), _unrevoked(new, unmerged)
    unmerged_keys = {key for signed in unmerged for key in signed.edit.changes}
    past: dict[str, list[Edit]] = {key: [] for key in unmerged_keys}
    for signed in common:
        for key in unmerged_keys.intersection(signed.edit.changes) if not old.is_void(signed) else ():
            past[key].append(signed.edit)
    # A deletion must be rewritten before all late changes of its key, so a value that any of them had seen counts for the first one.
    existed = {
        key
        for signed in unmerged
        for key, value in signed.edit.changes.items()
        if value is not None and not old.is_void(signed) and _is_live(old, key, signed.dot) and _had_value(signed.edit, key, past[key])
    }
    late: list[LateChange] = []
    written: set[str] = set()
    for signed in unmerged:
        change = None if old.is_void(signed) else _late_change(old, new, signed.edit, existed, written)
        if change is not None:
            late.append(change)
            written.update(change.changes)
    return MergedSnapshot(new, tuple(late), count - len(late))


def _unrevoked(replica: Replica, edits: list[SignedEdit]) -> list[SignedEdit]:
    """Return the edits that would not be revoked if the replica could commit them."""
    table = replica.authors_copy()
    for signed in edits:
        if table.is_authorized(signed.edit):
            table.record(signed.edit)
    return [signed for signed in edits if table.revoked_by(signed.edit) is None]


def _late_change(old: Replica, new: Replica, edit: Edit, existed: Collection[str], written: Collection[str]) -> LateChange | None:
    """Return the part of a late edit that must be rewritten, or None if there is none.

    `existed` are the keys that had a value which the other nodes also know. `written` are the keys of earlier late changes.
    """
    changes: dict[str, Options | None] = {}
    covered: dict[str, tuple[Dot, ...]] = {}
    removed: list[str] = []
    for key, value in edit.changes.items():
        old_dots = {s.dot for s in old.registers.siblings(key)}
        if edit.dot not in old_dots:
            continue  # replaced by a later edit, which is local too, or else the other nodes would have this one
        current = new.registers.siblings(key)
        replaced = tuple(s.dot for s in current if covers(edit.context, s.dot) and s.dot not in old_dots)
        if len(current) > 1 or any(s.value is not None for s in current):
            if all(s.value == value for s in current):
                continue
            covered[key] = replaced
        elif value is None:
            continue
        # The key is absent, or has a tombstone that another node may have compacted. Both cases must give the same result.
        elif key in written:
            covered[key] = ()
        elif (current and not replaced) or (not current and key in existed):
            removed.append(key)
            covered[key] = ()
        changes[key] = value
    if not changes:
        return None
    reason = f"late: {old.signed_by(edit)}" + (f": {edit.reason}" if edit.reason else "")
    user = audit_user_of(old.signed(edit.dot))
    return LateChange(changes, covered, reason, tuple(removed), edit.wall, edit.lamport, edit.dot, old.signed_by(edit), user)


def _is_live(replica: Replica, key: str, dot: Dot) -> bool:
    """Return whether the value that the edit `dot` wrote for the key is still live."""
    return any(s.dot == dot for s in replica.registers.siblings(key))


def _had_value(edit: Edit, key: str, past: Iterable[Edit]) -> bool:
    """Return whether, in the edit's causal past, the key had a value that the other nodes also know."""
    live: list[Edit] = []
    for earlier in past:
        if covers(edit.context, earlier.dot):
            live = [*(e for e in live if not replaces(earlier, key, e.dot)), earlier]
    return any(e.changes[key] is not None for e in live)
