"""Retiring and evicting members, and reviewing the edits that this revokes."""

from agent.cluster.view.time_format import format_timestamp
from agent.edits.writer import EditWriter
from agent.features.membership.admins import require_admin
from agent.responses.recovery import EvictionJson, RemovalJson, RevocationsJson, RevokedJson
from gossip.engine import Engine
from store.document import WWID_PREFIX, in_document
from store.errors import ConflictError, UsageError, abbreviate_list
from store.replica import feature_level
from store.replica.auth.members import MEMBER_PREFIX, Member, MemberState, retirement_value
from store.replica.auth.unconfirmed_revocations import CONFIRMATION_KEY, CONFIRMATION_VALUE
from store.replica.clocks import Dot, dominates
from store.replica.edits import Edit
from store.replica.replica import Replica
from store.section_config import text_digest

_MAX_LISTED = 200
"""The maximum number of edits, and of keys per edit, listed in one response. Further edits are only counted."""


class MemberRemoval:
    """The admin operations that remove a member from the cluster."""

    def __init__(self, engine: Engine, writer: EditWriter) -> None:
        self._engine = engine
        self._writer = writer

    async def remove(self, name: str, *, evict: bool, reason: str = "", dry_run: bool = False) -> RemovalJson:
        """Remove a member permanently. The removal takes effect on each node as soon as the edit arrives there.

        For an eviction, the result lists the edits that are revoked.
        """
        require_admin(self._engine, "retire nodes")
        replica = self._engine.replica
        admitted = (m for m in replica.authors_copy().members_at(replica.registers.clock).values() if m.name == name)
        member = (
            next(admitted, None) if name not in replica.registry.by_name else replica.registry.by_name[name]
        )  # an admin can hide its own member record
        if member is None:
            raise UsageError(f"there is no node named {name!r}", code="not-found", hint="Run `pathmesh node ls` to list the nodes")
        revokes = evict and replica.registers.level >= feature_level.TRUST_LEVEL
        if member.state is MemberState.RETIRED and (not revokes or _is_evicted(replica, member)):
            raise UsageError(f"{name} is already retired", code="exists")
        if name == self._engine.identity.name:
            hint = f"Run the command on another admin node, or run `pathmesh leave` on {name}"
            raise UsageError("a node cannot retire itself", code="not-self", hint=hint)
        preview: EvictionJson = self.preview_eviction(member) if evict else {}
        change = {MEMBER_PREFIX + name: retirement_value(member, evicted=revokes)}
        await self._writer.record(
            change, reason=reason or f"{'evicted' if revokes else 'retired'} {name}", dry_run=dry_run, over_conflict=True
        )
        return {"retired": name, "evicted": revokes, "dry_run": dry_run, **preview}

    def preview_eviction(self, member: Member) -> EvictionJson:
        """Return the edits that evicting the member would revoke, and the member's contributions that would remain.

        Edits that this node has not committed are revoked, so the list includes only those that it knows are missing.
        """
        engine, replica = self._engine, self._engine.replica
        table = replica.authors_copy()
        lineage = {actor for actor, admitted in replica.authors.items() if admitted[0].name == member.name}
        waiting = []
        for signed in engine.held_back:
            if signed.edit.owner in lineage and table.is_authorized(signed.edit):
                waiting.append(signed.edit)
                lineage.update(author.actor for author in table.record(signed.edit) if not replica.was_admitted(author.actor))
        others = [m.name for m in replica.registry.active if m.name not in (member.name, engine.identity.name)]
        maybe_ahead = [n for n in others if not engine.connected(n) or not dominates(replica.registers.clock, engine.clock_of(n) or {})]
        sponsored = [m.name for m in replica.registry.active if m.name != member.name and _original_sponsor(replica, m) == member.name]
        written = sorted(k for k in replica.registers if in_document(k) and (w := replica.registers.winner(k)) and w.author == member.name)
        warnings = []
        if replica.registers.level < feature_level.TRUST_LEVEL:
            waiting = []
            warnings.append(
                f"below feature level {feature_level.TRUST_LEVEL} nothing is revoked, "
                f"and changes by {member.name} that another node relays are still accepted. "
                f"Run `pathmesh cluster level --raise {feature_level.TRUST_LEVEL}`, then evict {member.name} again"
            )
        elif maybe_ahead:
            warnings.append(
                f"{abbreviate_list(maybe_ahead, 5)} may have changes by {member.name} "
                "that this node has not received. They are revoked (see `pathmesh node revoked`)"
            )
        revoked = _revoked_json(replica, waiting)
        return {"falls": revoked, "stays": {"members": sponsored, "sections": written}, "warnings": warnings}

    def revoked_edits(self) -> RevokedJson:
        """Return the revoked edits that are still in the log.

        `held` lists the keys for which hosts keep their current settings. `digest` identifies this list for `confirm`.
        """
        replica = self._engine.replica
        edits = [signed.edit for signed in map(replica.signed, replica.revoked) if signed is not None]
        held_keys = sorted(replica.unconfirmed_keys)
        digest = text_digest(" ".join(map(str, sorted(replica.unconfirmed))))
        return {
            **_revoked_json(replica, edits),
            "held": [{"key": key, "then": replica.registers.value(key)} for key in held_keys],
            "digest": digest,
        }

    async def confirm(self, digest: str, *, reason: str = "", dry_run: bool = False) -> Dot | None:
        """Confirm the revocations, so that hosts apply the configuration without the revoked edits.

        Raises ConflictError if the list of revocations no longer matches `digest`.
        """
        require_admin(self._engine, "confirm revoked changes")
        if not self._engine.replica.unconfirmed:
            return None
        if digest != self.revoked_edits()["digest"]:
            message = "the list of revoked changes has changed since you read it"
            raise ConflictError(message, code="stale-digest", hint="Run `pathmesh node revoked` again and review the list")
        return await self._writer.record(
            {CONFIRMATION_KEY: CONFIRMATION_VALUE}, reason=reason or "confirmed the revoked changes", dry_run=dry_run, over_conflict=True
        )


def _is_evicted(replica: Replica, member: Member) -> bool:
    """Return whether every actor that ever had the member's name has been evicted."""
    table, actors = replica.authors_copy(), (actor for actor, admitted in replica.authors.items() if admitted[0].name == member.name)
    return all(
        any(revocation.evicts and revocation.edit.dot not in replica.revoked for revocation in table.revocations_of(actor))
        for actor in actors
    )


def _original_sponsor(replica: Replica, member: Member) -> str:
    """Return the name of the node that first admitted the member, before any key rotation. It is empty for the founder."""
    actor, visited = member.actor, set()
    while actor not in visited and (admitted := replica.authors.get(actor)) and (signed := replica.signed(admitted[0].by)) is not None:
        if replica.signed_by(signed.edit) != member.name:
            return replica.signed_by(signed.edit)
        visited.add(actor)
        actor = signed.edit.owner
    return ""


def _revoked_json(replica: Replica, edits: list[Edit]) -> RevocationsJson:
    keys = sorted({key for edit in edits for key in edit.changes})
    newest = sorted(edits, key=lambda edit: (edit.lamport, edit.dot), reverse=True)
    return {
        "edits": [
            {
                "edit": str(e.dot),
                "author": replica.signed_by(e),
                "wall": format_timestamp(e.wall),
                "reason": e.reason,
                "keys": sorted(e.changes)[:_MAX_LISTED],
            }
            for e in newest[:_MAX_LISTED]
        ],
        "more_edits": len(newest[_MAX_LISTED:]),
        "luns": [key.removeprefix(WWID_PREFIX) for key in keys if key.startswith(WWID_PREFIX)],
        "members": [key.removeprefix(MEMBER_PREFIX) for key in keys if key.startswith(MEMBER_PREFIX)],
    }
