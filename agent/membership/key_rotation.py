"""Key rotation for this node. There are three cases:

- A planned rotation, in which the old keys sign the new keys.
- A rotation after a leak, in which another admin must sign the new keys.
- A promotion after the last admin is lost, in which a majority's votes accompany a planned rotation and grant the admin role.

`agent.statedir.key_change` stores the progress, so that a rotation resumes after a crash.
"""

import asyncio
import contextlib
import dataclasses
import random
from collections.abc import Sequence
from typing import Any

import msgspec
import structlog

from agent.edits.writer import Writer
from agent.membership.admins import admins, require_admin
from agent.membership.offline_requests import REQUEST, VOTE, read_slips, slip
from agent.membership.removal import Endings
from agent.settings.file import NodeSettings
from agent.statedir.key_change import KeyChange, prepared, read_change, write_change
from agent.statedir.new_identity_hints import join_again
from agent.statedir.node_identity import Birth
from gossip.engine import Engine
from gossip.peers.failure_detector import Opinion
from gossip.sync.actor_choice import Continuity
from gossip.wire import codec
from gossip.wire.addresses import is_curve_key
from gossip.wire.key_announce import deliver
from gossip.wire.keys import NodeKeys, verify
from gossip.wire.messages import Delta, Hello
from store.codes.cluster import JOINING
from store.codes.revocation import KEY_REPLACED, KEY_UNSIGNED
from store.errors import PathmeshError, UsageError, listed
from store.failpoints import reach
from store.replica import feature_level
from store.replica.auth.key_rotation import ballot, majority, replacement_value, succession_value, successor_actor, voters
from store.replica.auth.members import MEMBER_PREFIX, Member, MemberState, Role
from store.replica.clocks import Actor, covers

LOOK_SECONDS = 0.5
CALL_SECONDS = 3.0
CALLS = 16
"""How many disconnected members are sent the new keys per attempt. They pass the edit on to the others."""

log = structlog.get_logger("keys")


class Rekeying:
    """Rotates this node's keys.

    Once the new keys are decided, `restart_needed` is set. The agent then restarts within its process and uses them.
    """

    def __init__(self, engine: Engine, writer: Writer, endings: Endings, birth: Birth, keys: NodeKeys, node: NodeSettings) -> None:
        self.renewed = asyncio.Event()
        self._engine = engine
        self._writer = writer
        self._endings = endings
        self._birth = birth
        self._keys = keys
        self._node = node
        change = read_change(node.keys_dir)
        self._change = change if change is not None and birth.actor in (change.actor, change.former) else None
        self._moved = asyncio.Event()
        self._one_at_a_time = asyncio.Lock()

    @property
    def unsigned(self) -> bool:
        """Whether this node has abandoned leaked keys and has not yet seen an admin's signature on the new keys."""
        return self._change is not None and self._change.leaked and not self._engine.replica.knows(self._change.actor)

    def refusal(self) -> PathmeshError | None:
        """Return the error for a write, if the cluster does not accept the keys that this node uses."""
        change, name, new = self._change, self._birth.name, self._engine.replacement
        if new is not None and (change is None or change.actor != new.actor):
            hint = (
                f"If {name} runs on another host, stop the agent on this one. Otherwise restore a backup that was made after the key "
                f"change. If you have none, run `pathmesh member retire {name}` on {self._other_admin()}. "
                f"After that, {join_again(self._node, name)}."
            )
            message = f"the keys of {name} were replaced, and this host still has the old ones, so it is read-only"
            return PathmeshError(message, code=KEY_REPLACED, hint=hint)
        if self.unsigned:
            message = f"the new keys of {name} wait for an admin's signature, so this node is read-only"
            hint = f"Run `pathmesh key status` on {name}, and paste its request into `pathmesh key accept -` on {self._other_admin()}."
            return PathmeshError(message, code=KEY_UNSIGNED, hint=hint)
        if change is not None and change.decided and not self._engine.replica.knows(change.actor):
            return PathmeshError("this node's database is older than its keys, so it is read-only until it has caught up", code=JOINING)
        return None

    def _other_admin(self) -> str:
        return next((name for name in admins(self._engine) if name != self._birth.name), "another admin node")

    def describe(self) -> dict[str, Any]:
        """Return the public keys and the progress of the last rotation as JSON."""
        change, keys = self._change, self._keys
        state, lacking, request = "settled", [], None
        if change is not None and self.unsigned:
            content = msgspec.msgpack.encode((change.name, change.curve_key, change.signing_key))
            state, request = "unsigned", slip(REQUEST, self._birth.cluster_id, content)
        elif change is not None and change.decided and change.old_mesh is not None:
            state, lacking = "spreading", [member.name for member in self._lacking(change)]
        return {
            "node": self._birth.name,
            "actor": self._birth.actor.hex(),
            "mesh_key": keys.mesh_public,
            "join_key": keys.join_public,
            "signing_key": keys.signing_public.hex(),
            "state": "changing" if self.renewed.is_set() else state,
            "waiting_for": lacking,
            "request": request,
        }

    async def run(self) -> None:
        """Drive a rotation to completion, including one that a crash interrupted. Runs until cancelled."""
        while True:
            self._moved.clear()
            if self._change is None or self._change.old_mesh is None or self.renewed.is_set():
                await self._moved.wait()
                continue
            await asyncio.sleep(LOOK_SECONDS)
            try:
                await self._go_on()
            except PathmeshError as error:
                log.warning("the change of keys waits", why=error.message)
                await asyncio.sleep(CALL_SECONDS)

    async def _go_on(self) -> None:
        """Perform the next step of the rotation in progress."""
        change, replica, identity = self._change, self._engine.replica, self._engine.identity
        if change is None or change.old_mesh is None or self.renewed.is_set():
            return
        if not replica.knows(change.actor):
            # A backup made during the rotation has the new keys, but not the edit that registered them.
            if not change.decided and (new := self._engine.replacement) is not None and new.actor == change.actor:
                self._decide(change)
        elif not change.decided:
            self._decide(change)
        elif not (lacking := self._lacking(change)):
            self._note(msgspec.structs.replace(change, old_mesh=None))
        elif disconnected := [member for member in lacking if not self._engine.connected(member.name)]:
            hello = Hello(replica.cluster_id, change.name, change.former, codec.VERSION_MIN, codec.VERSION_MAX, identity.boot_nonce)
            delta = Delta(edits=(replica.raw(replica.authors[change.actor][0].by) or b"",))
            old = dataclasses.replace(self._keys, mesh_public=change.old_mesh[0], mesh_secret=change.old_mesh[1])
            located = self._engine.mesh.elsewhere  # The addresses that `member find` has named.
            chosen = [
                msgspec.structs.replace(member, endpoint=located.get(member.curve_key, member.endpoint))
                for member in random.sample(disconnected, min(len(disconnected), CALLS))
            ]
            await deliver(old, chosen, [codec.encode(message, identity.session) for message in (hello, delta)], CALL_SECONDS)

    def _lacking(self, change: KeyChange) -> list[Member]:
        """Return the active members that are not known to have the edit that registers the new keys."""
        engine = self._engine
        dots = [author.by for author in engine.replica.authors.get(change.actor, ())]
        return [m for m in engine.replica.registry.active if not any(covers(engine.clock_of(m.name) or {}, dot) for dot in dots)]

    def _note(self, change: KeyChange) -> None:
        write_change(self._node.keys_dir, change)
        self._change = change
        self._moved.set()

    def _decide(self, change: KeyChange) -> None:
        reach("keys.registered")
        self._note(msgspec.structs.replace(change, decided=True))
        self.renewed.set()

    # -- planned ------------------------------------------------------------------------------------------------------

    async def rotate(self, *, votes: Sequence[bytes] = (), reason: str = "", dry_run: bool = False) -> None:
        """Switch to new keys that are signed by the old keys. With `votes`, the node also becomes an admin."""
        async with self._one_at_a_time:
            me, change = self._me(), self._change
            if change is not None and change.decided and change.old_mesh is not None and not votes and (lacking := self._lacking(change)):
                message = f"the last change of keys has not reached {listed([m.name for m in lacking], 5)}"
                raise UsageError(message, code="keys-changing", hint="bring them back, or retire those that are gone for good")
            self._require_most()
            if change is None or change.decided:
                change = prepared(self._birth, self._keys, leaked=False)
            role = Role.ADMIN if votes else me.role
            new = msgspec.structs.replace(me, actor=change.actor, curve_key=change.curve_key, signing_key=change.signing_key, role=role)
            edit = {MEMBER_PREFIX + me.name: succession_value(new, me.actor, change.proof, votes)}
            await self._writer.record(edit, reason=reason, dry_run=True)
            if not dry_run:
                self._note(change)
                reach("keys.prepared")
                await self._writer.record(edit, reason=reason or ("made an admin by votes" if votes else "new keys"))
                self._decide(change)

    def _me(self) -> Member:
        if (error := self.refusal()) is not None:
            raise error
        me = self._engine.member
        if me is None or not me.active or self.renewed.is_set():
            raise PathmeshError("this node takes no part in the cluster now", code="forbidden", hint="`pathmesh doctor` says why")
        self._require_level()
        return me

    def _require_level(self) -> None:
        if (current := self._engine.replica.fold.level) < feature_level.TRUST:
            hint = "see `pathmesh cluster anew --help`"
            if names := admins(self._engine):
                hint = f"Run `pathmesh cluster level --raise {feature_level.TRUST}` on {names[0]}."
            raise UsageError(
                f"the cluster is at feature level {current}: this needs {feature_level.TRUST}", code="level-too-low", hint=hint
            )

    def _heard(self, name: str) -> bool:
        return name == self._birth.name or self._engine.liveness.opinion(name) is Opinion.ONLINE

    def _require_most(self) -> None:
        """Require a majority of reachable members, and that a restored node has caught up.

        Only one side of a partition may rotate keys. If all nodes on both sides did, the sides could never reconnect.
        """
        names = [member.name for member in self._engine.replica.registry.active]
        unreachable = [name for name in names if not self._heard(name)]
        if 2 * len(unreachable) + (names[0] in unreachable) > len(names):
            message = f"{listed(unreachable, 5)} cannot be heard: keys change only where most members are, or half of them with {names[0]}"
            raise UsageError(message, code="too-few-heard", hint="bring them back, or retire those that are gone for good")
        if self._engine.continuity is Continuity.RESTORED and not self._engine.caught_up:
            message = "this node was restored and has not caught up: edits of its own that it has lost would fall"
            raise UsageError(message, code="too-few-heard", hint="try again in a moment; `pathmesh doctor` says what it waits for")

    # -- after a leak -------------------------------------------------------------------------------------------------

    async def give_up(self, *, dry_run: bool = False) -> None:
        """Stop using the leaked keys. The new keys become valid once another admin has signed them."""
        async with self._one_at_a_time:
            self._require_level()
            if not set(admins(self._engine)) - {self._birth.name}:
                hint = "let another node join as an admin first; or see `pathmesh cluster anew --help`"
                raise UsageError(
                    "there is no other admin who could sign new keys, and leaked ones prove nothing", code="no-admin", hint=hint
                )
            if not dry_run and not self.unsigned:
                self._note(prepared(self._birth, self._keys, leaked=True))
                self.renewed.set()

    async def accept(self, text: str, *, reason: str = "", dry_run: bool = False) -> dict[str, Any]:
        """Sign another member's new keys and evict its old keys. The result lists the edits that this revokes."""
        require_admin(self._engine, "sign another member's new keys")
        self._require_level()
        name, curve_key, signing_key = _request(read_slips(REQUEST, self._birth.cluster_id, text)[-1])
        replica, actor = self._engine.replica, successor_actor(name, signing_key, curve_key)
        old = replica.registry.by_name.get(name)
        if old is None or name == self._birth.name:
            raise UsageError(f"no other member named {name[:80]!r}", code="not-found", hint="see `pathmesh member ls`")
        if replica.knows(actor) or curve_key in replica.registry.by_key:
            raise UsageError(f"these keys of {name} are registered already", code="exists")
        new = Member(name, actor, curve_key, signing_key, old.endpoint, old.role, MemberState.JOINED)
        preview = self._endings.foresee(old)
        edit = {MEMBER_PREFIX + name: replacement_value(new, old.actor)}
        await self._writer.record(edit, reason=reason or f"new keys of {name} after a leak", dry_run=dry_run, over_conflict=True)
        return {"node": name, "role": new.role.value, "signing_key": signing_key.hex(), "dry_run": dry_run, **preview}

    # -- a lost admin -------------------------------------------------------------------------------------------------

    def vote(self, name: str) -> str:
        """Return this node's encoded vote for promoting a member to admin."""
        members, candidate = self._electors(), self._engine.replica.registry.by_name.get(name)
        if candidate is None or not candidate.active:
            raise UsageError(f"no member named {name[:80]!r}", code="not-found", hint="see `pathmesh member ls`")
        return slip(VOTE, self._birth.cluster_id, self._birth.actor + self._keys.sign(ballot(candidate.actor, members)))

    async def promote(self, text: str, *, reason: str = "", dry_run: bool = False) -> list[str]:
        """Promote this node to admin using the votes in `text`. Returns the names of the members in favour."""
        members = self._electors()
        me, submitted = self._birth.actor, sorted(set(read_slips(VOTE, self._birth.cluster_id, text)))
        votes = [vote for vote in submitted if len(voters(me, [vote], members, verify)) > 1]
        names = sorted(voters(me, votes, members, verify))
        if len(names) < majority(members):
            raise UsageError(
                f"{len(names)} of {len(members)} members are for it ({listed(names, 10)}): {majority(members)} must be",
                code="too-few-votes",
                hint=f"as root on the others: `pathmesh member vote {self._birth.name}`; a vote ends when the members or their keys change",
            )
        await self.rotate(votes=votes, reason=reason, dry_run=dry_run)
        return names

    def _electors(self) -> dict[Actor, Member]:
        """Return the members whose votes count. Raises UsageError if a promotion is not allowed now."""
        self._me()
        engine = self._engine
        reachable_admins = [n for n in admins(engine) if n == self._birth.name or engine.liveness.opinion(n) is not Opinion.OFFLINE]
        if reachable_admins:
            raise UsageError(
                f"the admin {listed(reachable_admins, 5)} is not offline: a new one is made only when none is heard", code="admin-heard"
            )
        members = engine.replica.authors_copy().members_at(engine.replica.fold.clock)
        if majority(members) > len(members):
            message = "with fewer than three members nobody is made an admin: a cut cable would make one of every observer"
            hint = f"Run `systemctl stop pathmesh && pathmesh cluster anew` on {self._birth.name}."
            raise UsageError(message, code="too-few-members", hint=hint)
        if not engine.caught_up:
            raise UsageError("this node has not caught up with the other members", code="too-few-heard", hint="see `pathmesh doctor`")
        return members


def _request(content: bytes) -> tuple[str, str, bytes]:
    with contextlib.suppress(msgspec.MsgspecError, RecursionError, UnicodeDecodeError):
        name, curve_key, signing_key = msgspec.msgpack.decode(content, type=tuple[str, str, bytes])
        if is_curve_key(curve_key) and len(signing_key) == 32:
            return name, curve_key, signing_key
    raise UsageError(
        "the request names no keys",
        code="bad-text",
        hint="Run `pathmesh key status` on the node that has the new keys to show the request.",
    )
