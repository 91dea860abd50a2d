"""Retiring and evicting members, and what falls with them."""

from typing import Any

from agent.edits.writer import Writer
from agent.membership.admins import require_admin
from agent.view.matrix.cell_json import iso
from gossip.engine import Engine
from store.document import WWID_PREFIX, in_document
from store.errors import ConflictError, UsageError, listed
from store.replica import feature_level
from store.replica.auth.members import MEMBER_PREFIX, Member, MemberState, ended_value
from store.replica.auth.unconfirmed_revocations import CONFIRMED, CONFIRMED_KEY
from store.replica.clocks import Dot, dominates
from store.replica.edits import Edit
from store.replica.replica import Replica
from store.section_config import text_digest

LISTED = 200
"""Edits that one answer names; all are counted."""


class Endings:
    """What an admin does to end a membership."""

    def __init__(self, engine: Engine, writer: Writer) -> None:
        self._engine = engine
        self._writer = writer

    async def end(self, name: str, *, evict: bool, reason: str = "", dry_run: bool = False) -> dict[str, Any]:
        """Take a member out for good; it takes effect on every node as soon as the edit arrives there. Says what falls."""
        require_admin(self._engine, "retire members")
        replica = self._engine.replica
        admitted = (m for m in replica.authors_copy().members_at(replica.fold.clock).values() if m.name == name)
        member = (
            next(admitted, None) if name not in replica.registry.by_name else replica.registry.by_name[name]
        )  # an admin can hide its own
        if member is None:
            raise UsageError(f"no member named {name!r}", code="not-found", hint="see `pathmesh member ls`")
        fells = evict and replica.fold.level >= feature_level.TRUST
        if member.state is MemberState.RETIRED and (not fells or _evicted(replica, member)):
            raise UsageError(f"{name} is retired already", code="exists")
        if name == self._engine.identity.name:
            hint = f"Run the command on another admin node, or run `pathmesh leave` on {name}."
            raise UsageError("a node cannot retire itself", code="not-self", hint=hint)
        told = self.foresee(member) if evict else {}
        change = {MEMBER_PREFIX + name: ended_value(member, evicted=fells)}
        await self._writer.record(
            change, reason=reason or f"{'evicted' if fells else 'retired'} {name}", dry_run=dry_run, over_conflict=True
        )
        return {"retired": name, "evicted": fells, "dry_run": dry_run, **told}

    def foresee(self, member: Member) -> dict[str, Any]:
        """What an eviction of the member would fell, as far as this node can know what it lacks, and what of the member's stays."""
        engine, replica = self._engine, self._engine.replica
        table = replica.authors_copy()
        line = {actor for actor, admitted in replica.authors.items() if admitted[0].name == member.name}
        waiting = []
        for signed in engine.held_back:
            if signed.edit.owner in line and table.may(signed.edit):
                waiting.append(signed.edit)
                line.update(each.actor for each in table.learn(signed.edit) if not replica.knows(each.actor))
        others = [m.name for m in replica.registry.active if m.name not in (member.name, engine.identity.name)]
        unsure = [n for n in others if not engine.connected(n) or not dominates(replica.fold.clock, engine.clock_of(n) or {})]
        let_in = [m.name for m in replica.registry.active if m.name != member.name and _sponsor(replica, m) == member.name]
        written = sorted(k for k in replica.fold if in_document(k) and (w := replica.fold.winner(k)) and w.author == member.name)
        warnings = []
        if replica.fold.level < feature_level.TRUST:
            waiting = []
            warnings.append(
                f"below feature level {feature_level.TRUST} nothing falls, "
                f"and edits of {member.name} that a member passes on are still taken: "
                f"`pathmesh cluster level --raise {feature_level.TRUST}`, then evict it again"
            )
        elif unsure:
            warnings.append(
                f"{listed(unsure, 5)} may have edits of {member.name} that are not here: they fall, see `pathmesh member fallen`"
            )
        falls = _listing(replica, waiting)
        return {"falls": falls, "stays": {"members": let_in, "sections": written}, "warnings": warnings}

    def fallen(self) -> dict[str, Any]:
        """What has fallen and is still in the log. `held` are the keys for which hosts keep what they have; `digest` names this list."""
        replica = self._engine.replica
        edits = [signed.edit for signed in map(replica.signed, replica.fallen) if signed is not None]
        held = sorted(replica.unconfirmed_keys)
        digest = text_digest(" ".join(map(str, sorted(replica.unconfirmed))))
        return {**_listing(replica, edits), "held": [{"key": key, "then": replica.fold.value(key)} for key in held], "digest": digest}

    async def confirm(self, digest: str, *, reason: str = "", dry_run: bool = False) -> Dot | None:
        """Let the hosts follow the configuration without what fell. ConflictError if the list is not the one with this digest any more."""
        require_admin(self._engine, "confirm what fell")
        if not self._engine.replica.unconfirmed:
            return None
        if digest != self.fallen()["digest"]:
            raise ConflictError("the list has changed since it was read", code="stale-digest", hint="read `pathmesh member fallen` again")
        return await self._writer.record(
            {CONFIRMED_KEY: CONFIRMED}, reason=reason or "confirmed what fell", dry_run=dry_run, over_conflict=True
        )


def _evicted(replica: Replica, member: Member) -> bool:
    """Whether all that ever had the member's name are."""
    table, actors = replica.authors_copy(), (actor for actor, admitted in replica.authors.items() if admitted[0].name == member.name)
    return all(any(end.evicts and end.deed.dot not in replica.fallen for end in table.ended(actor)) for actor in actors)


def _sponsor(replica: Replica, member: Member) -> str:
    """Who let the member in, before all changes of its keys; empty for the founder."""
    actor, seen = member.actor, set()
    while actor not in seen and (admitted := replica.authors.get(actor)) and (signed := replica.signed(admitted[0].by)) is not None:
        if replica.signed_by(signed.edit) != member.name:
            return replica.signed_by(signed.edit)
        seen.add(actor)
        actor = signed.edit.owner
    return ""


def _listing(replica: Replica, edits: list[Edit]) -> dict[str, Any]:
    keys = sorted({key for edit in edits for key in edit.changes})
    newest = sorted(edits, key=lambda edit: (edit.lamport, edit.dot), reverse=True)
    return {
        "edits": [
            {
                "edit": str(e.dot),
                "author": replica.signed_by(e),
                "wall": iso(e.wall),
                "reason": e.reason,
                "keys": sorted(e.changes)[:LISTED],
            }
            for e in newest[:LISTED]
        ],
        "more_edits": len(newest[LISTED:]),
        "luns": [key.removeprefix(WWID_PREFIX) for key in keys if key.startswith(WWID_PREFIX)],
        "members": [key.removeprefix(MEMBER_PREFIX) for key in keys if key.startswith(MEMBER_PREFIX)],
    }
