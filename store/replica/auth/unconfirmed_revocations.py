"""Revoked edits (cancelled because their author was removed) that no admin has confirmed yet.

Until an admin confirms, each host keeps its current settings for the affected keys.
"""

from collections.abc import Mapping

from store.document import in_document
from store.replica.auth.authorization import AuthorTable
from store.replica.auth.members import Role
from store.replica.auth.revocation import Revocation
from store.replica.clocks import Dot, Vector, covers
from store.replica.edits import Edit, decode_edit
from store.replica.log import EditLog

CONFIRMATION_KEY = "cluster/fallen"
CONFIRMATION_VALUE = {"confirmed": "yes"}
"""An edit that writes this value confirms all revocations in its causal past. The value is constant, so confirmations never conflict."""


def find_unconfirmed(
    log: EditLog, authors: AuthorTable, revoked: Mapping[Dot, Revocation], stable_clock: Vector
) -> dict[Dot, tuple[str, ...]]:
    """Return the revoked edits that a host may have applied, each with the keys that no admin has confirmed or rewritten since."""
    candidates: dict[Dot, list[str]] = {}
    for dot, revocation in revoked.items():
        entry = log.entry(dot)
        # The stable clock never passes an unconfirmed revocation.
        is_stable = covers(stable_clock, dot) and covers(stable_clock, revocation.edit.dot)
        if (
            entry is not None
            and revocation.revokes_concurrent
            and not is_stable
            and not covers(decode_edit(entry.raw).edit.context, revocation.edit.dot)
        ):
            candidates[dot] = [key for key in entry.keys if in_document(key)]
    if not candidates:
        return {}
    admin_edits: dict[str, list[Edit]] = {key: [] for keys in (*candidates.values(), [CONFIRMATION_KEY]) for key in keys}
    for entry in log.after(stable_clock):
        if entry.dot not in revoked and (keys := admin_edits.keys() & entry.keys):
            edit = decode_edit(entry.raw).edit
            if (author := authors.author_of(edit)) is not None and author.role is Role.ADMIN:
                for key in keys:
                    admin_edits[key].append(edit)

    def is_confirmed(key: str, dot: Dot) -> bool:
        return any(covers(edit.context, dot) and covers(edit.context, revoked[dot].edit.dot) for edit in admin_edits[key])

    pending = {
        dot: tuple(key for key in keys if not is_confirmed(key, dot))
        for dot, keys in candidates.items()
        if not is_confirmed(CONFIRMATION_KEY, dot)
    }
    return {dot: keys for dot, keys in pending.items() if keys}
