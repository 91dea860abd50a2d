"""Key rotation for this node. There are three cases:

- A planned rotation, in which the old keys sign the new keys.
- A rotation after a leak, in which another admin must sign the new keys.
- A promotion after the last admin is lost, in which a majority's votes accompany a planned rotation and grant the admin role.

`agent.base.statedir.key_change` stores the progress, so that a rotation resumes after a crash.
"""

import asyncio
import contextlib
import dataclasses
import random
from collections.abc import Sequence

import msgspec
import structlog

from agent.base.settings.schema import NodeSettings
from agent.base.statedir.key_change import KeyChange, prepare_key_change, read_key_change, write_key_change
from agent.base.statedir.node_identity import NodeIdentity, rejoin_steps
from agent.edits.writer import EditWriter
from agent.features.membership.admins import admin_names, require_admin
from agent.features.membership.offline_requests import KEY_REQUEST_PREFIX, VOTE_PREFIX, decode_offline_requests, encode_offline_request
from agent.features.membership.removal import MemberRemoval
from agent.responses.recovery import AcceptedKeysJson, KeysJson
from gossip.engine import Engine
from gossip.peers.failure_detector import PeerStatus
from gossip.sync.actor_choice import Continuity
from gossip.wire import codec
from gossip.wire.addresses import is_curve_key
from gossip.wire.ed25519 import verify_signature
from gossip.wire.keys import NodeKeys
from gossip.wire.link import send_with_old_key
from gossip.wire.messages import Delta, Hello
from store.codes.cluster import JOINING
from store.codes.revocation import KEY_REPLACED, KEY_UNSIGNED
from store.errors import PathmeshError, UsageError, abbreviate_list
from store.failpoints import failpoint
from store.replica import feature_level
from store.replica.auth.key_rotation import ballot, majority, replacement_value, rotation_value, successor_actor, voters
from store.replica.auth.members import MEMBER_PREFIX, Member, MemberState, Role
from store.replica.clocks import Actor, covers
from store.shell import shell_command

_POLL_SECONDS = 0.5
_ANNOUNCE_SECONDS = 3.0
_MAX_ANNOUNCE_PEERS = 16
"""How many disconnected members are sent the new keys per attempt. They pass the edit on to the others."""

log = structlog.get_logger("keys")


class KeyRotation:
    """Rotates this node's keys.

    Once the new keys are decided, `restart_needed` is set. The agent then restarts within its process and uses them.
    """

    def __init__(
        self, engine: Engine, writer: EditWriter, removals: MemberRemoval, identity: NodeIdentity, keys: NodeKeys, node: NodeSettings
    ) -> None:
        self.restart_needed = asyncio.Event()
        self._engine = engine
        self._writer = writer
        self._removals = removals
        self._identity = identity
        self._keys = keys
        self._node = node
        change = read_key_change(node.keys_dir)
        self._change = change if change is not None and identity.actor in (change.actor, change.former) else None
        self._progressed = asyncio.Event()
        self._lock = asyncio.Lock()

    @property
    def awaits_signature(self) -> bool:
        """Whether this node has abandoned leaked keys and has not yet seen an admin's signature on the new keys."""
        return self._change is not None and self._change.leaked and not self._engine.replica.was_admitted(self._change.actor)

    def write_error(self) -> PathmeshError | None:
        """Return the error for a write, if the cluster does not accept the keys that this node uses."""
        change, name, new = self._change, self._identity.name, self._engine.replacement
        if new is not None and (change is None or change.actor != new.actor):
            hint = (
                f"If {name} runs on another host, stop the agent on this one. Otherwise restore a backup that was made after the key "
                f"rotation. If you have none, run `{shell_command('pathmesh', 'node', 'retire', name)}` on {self._other_admin()}. "
                f"After that, {rejoin_steps(self._node, name)}"
            )
            message = f"the keys of {name} were replaced, and this host still has the old keys, so it is read-only"
            return PathmeshError(message, code=KEY_REPLACED, hint=hint)
        if self.awaits_signature:
            message = f"the new keys of {name} are waiting for an admin's signature, so this node is read-only"
            hint = f"Run `pathmesh key status` on {name}, and paste its request into `pathmesh key accept -` on {self._other_admin()}"
            return PathmeshError(message, code=KEY_UNSIGNED, hint=hint)
        if change is not None and change.decided and not self._engine.replica.was_admitted(change.actor):
            return PathmeshError("this node's database is older than its keys, so it is read-only until it has caught up", code=JOINING)
        return None

    def _other_admin(self) -> str:
        return next((name for name in admin_names(self._engine) if name != self._identity.name), "another admin node")

    def describe(self) -> KeysJson:
        """Return the public keys and the progress of the last rotation as JSON."""
        change, keys = self._change, self._keys
        state, lacking, request = "settled", [], None
        if change is not None and self.awaits_signature:
            content = msgspec.msgpack.encode((change.name, change.curve_key, change.signing_key))
            state, request = "unsigned", encode_offline_request(KEY_REQUEST_PREFIX, self._identity.cluster_id, content)
        elif change is not None and change.decided and change.old_mesh is not None:
            state, lacking = "spreading", [member.name for member in self._members_without_new_keys(change)]
        return {
            "node": self._identity.name,
            "actor": self._identity.actor.hex(),
            "mesh_key": keys.mesh_public,
            "join_key": keys.join_public,
            "signing_key": keys.signing_public.hex(),
            "state": "changing" if self.restart_needed.is_set() else state,
            "waiting_for": lacking,
            "request": request,
        }

    async def run(self) -> None:
        """Drive a rotation to completion, including one that a crash interrupted. Runs until cancelled."""
        while True:
            self._progressed.clear()
            if self._change is None or self._change.old_mesh is None or self.restart_needed.is_set():
                await self._progressed.wait()
                continue
            await asyncio.sleep(_POLL_SECONDS)
            try:
                await self._advance()
            except PathmeshError as error:
                log.warning("key rotation postponed", why=error.message)
                await asyncio.sleep(_ANNOUNCE_SECONDS)

    async def _advance(self) -> None:
        """Perform the next step of the rotation in progress."""
        change, replica, identity = self._change, self._engine.replica, self._engine.identity
        if change is None or change.old_mesh is None or self.restart_needed.is_set():
            return
        if not replica.was_admitted(change.actor):
            # A backup made during the rotation has the new keys, but not the edit that registered them.
            if not change.decided and (new := self._engine.replacement) is not None and new.actor == change.actor:
                self._decide(change)
        elif not change.decided:
            self._decide(change)
        elif not (lacking := self._members_without_new_keys(change)):
            self._save(msgspec.structs.replace(change, old_mesh=None))
        elif disconnected := [member for member in lacking if not self._engine.connected(member.name)]:
            hello = Hello(replica.cluster_id, change.name, change.former, codec.VERSION_MIN, codec.VERSION_MAX, identity.boot_nonce)
            delta = Delta(edits=(replica.raw(replica.authors[change.actor][0].by) or b"",))
            old = dataclasses.replace(self._keys, mesh_public=change.old_mesh[0], mesh_secret=change.old_mesh[1])
            located = self._engine.mesh.address_overrides  # The addresses that `node find` has named.
            chosen = [
                msgspec.structs.replace(member, endpoint=located.get(member.curve_key, member.endpoint))
                for member in random.sample(disconnected, min(len(disconnected), _MAX_ANNOUNCE_PEERS))
            ]
            await send_with_old_key(
                old, chosen, [codec.encode_message(message, identity.session) for message in (hello, delta)], _ANNOUNCE_SECONDS
            )

    def _members_without_new_keys(self, change: KeyChange) -> list[Member]:
        """Return the active members that are not known to have the edit that registers the new keys."""
        engine = self._engine
        dots = [author.by for author in engine.replica.authors.get(change.actor, ())]
        return [m for m in engine.replica.registry.active if not any(covers(engine.clock_of(m.name) or {}, dot) for dot in dots)]

    def _save(self, change: KeyChange) -> None:
        write_key_change(self._node.keys_dir, change)
        self._change = change
        self._progressed.set()

    def _decide(self, change: KeyChange) -> None:
        failpoint("keys.registered")
        self._save(msgspec.structs.replace(change, decided=True))
        self.restart_needed.set()

    # -- planned ------------------------------------------------------------------------------------------------------

    async def rotate(self, *, votes: Sequence[bytes] = (), reason: str = "", dry_run: bool = False) -> None:
        """Switch to new keys that are signed by the old keys. With `votes`, the node also becomes an admin."""
        async with self._lock:
            me, change = self._require_active_member(), self._change
            if (
                change is not None
                and change.decided
                and change.old_mesh is not None
                and not votes
                and (lacking := self._members_without_new_keys(change))
            ):
                message = f"the last key rotation has not reached {abbreviate_list([m.name for m in lacking], 5)}"
                raise UsageError(message, code="keys-changing", hint="Bring these nodes online. Retire any node that will not return")
            self._require_majority()
            if change is None or change.decided:
                change = prepare_key_change(self._identity, self._keys, leaked=False)
            role = Role.ADMIN if votes else me.role
            new = msgspec.structs.replace(me, actor=change.actor, curve_key=change.curve_key, signing_key=change.signing_key, role=role)
            edit = {MEMBER_PREFIX + me.name: rotation_value(new, me.actor, change.proof, votes)}
            await self._writer.record(edit, reason=reason, dry_run=True)
            if not dry_run:
                self._save(change)
                failpoint("keys.prepared")
                await self._writer.record(edit, reason=reason or ("promoted to admin by vote" if votes else "new keys"))
                self._decide(change)

    def _require_active_member(self) -> Member:
        if (error := self.write_error()) is not None:
            raise error
        me = self._engine.member
        if me is None or not me.active or self.restart_needed.is_set():
            raise PathmeshError("this node is not active in the cluster", code="forbidden", hint="Run `pathmesh doctor` to see why")
        self._require_level()
        return me

    def _require_level(self) -> None:
        if (current := self._engine.replica.registers.level) < feature_level.TRUST_LEVEL:
            hint = "See `pathmesh cluster force-new --help`"
            if names := admin_names(self._engine):
                hint = f"Run `pathmesh cluster level --raise {feature_level.TRUST_LEVEL}` on {names[0]}"
            raise UsageError(
                f"this requires feature level {feature_level.TRUST_LEVEL}, but the cluster is at level {current}",
                code="level-too-low",
                hint=hint,
            )

    def _is_reachable(self, name: str) -> bool:
        return name == self._identity.name or self._engine.failure_detector.status(name) is PeerStatus.ONLINE

    def _require_majority(self) -> None:
        """Require a majority of reachable members, and that a restored node has caught up.

        Only one side of a partition may rotate keys. If all nodes on both sides did, the sides could never reconnect.
        """
        names = [member.name for member in self._engine.replica.registry.active]
        unreachable = [name for name in names if not self._is_reachable(name)]
        if 2 * len(unreachable) + (names[0] in unreachable) > len(names):
            message = (
                f"cannot reach {abbreviate_list(unreachable, 5)}: a key rotation requires "
                f"a majority of the nodes, or half of them including {names[0]}"
            )
            raise UsageError(message, code="too-few-heard", hint="Bring these nodes online. Retire any node that will not return")
        if self._engine.continuity is Continuity.RESTORED and not self._engine.caught_up:
            message = "this node was restored and has not caught up, so a key rotation would revoke its own changes that it is missing"
            raise UsageError(
                message, code="too-few-heard", hint="Try again in a moment. `pathmesh doctor` shows what the node is waiting for"
            )

    # -- after a leak -------------------------------------------------------------------------------------------------

    async def abandon_leaked_keys(self, *, dry_run: bool = False) -> None:
        """Stop using the leaked keys. The new keys become valid once another admin has signed them."""
        async with self._lock:
            self._require_level()
            if not set(admin_names(self._engine)) - {self._identity.name}:
                hint = "Add another admin node first, or see `pathmesh cluster force-new --help`"
                raise UsageError(
                    "there is no other admin node to sign the new keys, and leaked keys cannot sign them", code="no-admin", hint=hint
                )
            if not dry_run and not self.awaits_signature:
                self._save(prepare_key_change(self._identity, self._keys, leaked=True))
                self.restart_needed.set()

    async def accept(self, text: str, *, reason: str = "", dry_run: bool = False) -> AcceptedKeysJson:
        """Sign another member's new keys and evict its old keys. The result lists the edits that this revokes."""
        require_admin(self._engine, "sign another node's new keys")
        self._require_level()
        name, curve_key, signing_key = _decode_request(decode_offline_requests(KEY_REQUEST_PREFIX, self._identity.cluster_id, text)[-1])
        replica, actor = self._engine.replica, successor_actor(name, signing_key, curve_key)
        old = replica.registry.by_name.get(name)
        if old is None or name == self._identity.name:
            raise UsageError(
                f"there is no other node named {name[:80]!r}", code="not-found", hint="Run `pathmesh node ls` to list the nodes"
            )
        if replica.was_admitted(actor) or curve_key in replica.registry.by_key:
            raise UsageError(f"these keys of {name} are already registered", code="exists")
        new = Member(name, actor, curve_key, signing_key, old.endpoint, old.role, MemberState.JOINED)
        preview = self._removals.preview_eviction(old)
        edit = {MEMBER_PREFIX + name: replacement_value(new, old.actor)}
        await self._writer.record(edit, reason=reason or f"new keys of {name} after a leak", dry_run=dry_run, over_conflict=True)
        return {"node": name, "role": new.role.value, "signing_key": signing_key.hex(), "dry_run": dry_run, **preview}

    # -- a lost admin -------------------------------------------------------------------------------------------------

    def vote(self, name: str) -> str:
        """Return this node's encoded vote for promoting a member to admin."""
        members, candidate = self._electors(), self._engine.replica.registry.by_name.get(name)
        if candidate is None or not candidate.active:
            raise UsageError(f"there is no node named {name[:80]!r}", code="not-found", hint="Run `pathmesh node ls` to list the nodes")
        return encode_offline_request(
            VOTE_PREFIX, self._identity.cluster_id, self._identity.actor + self._keys.sign(ballot(candidate.actor, members))
        )

    async def promote(self, text: str, *, reason: str = "", dry_run: bool = False) -> list[str]:
        """Promote this node to admin using the votes in `text`. Returns the names of the members in favour."""
        members = self._electors()
        me, submitted = self._identity.actor, sorted(set(decode_offline_requests(VOTE_PREFIX, self._identity.cluster_id, text)))
        votes = [vote for vote in submitted if len(voters(me, [vote], members, verify_signature)) > 1]
        names = sorted(voters(me, votes, members, verify_signature))
        if len(names) < majority(members):
            raise UsageError(
                (
                    f"{len(names)} of {len(members)} nodes have voted ({abbreviate_list(names, 10)}), "
                    f"but {majority(members)} votes are required"
                ),
                code="too-few-votes",
                hint=(
                    f"Run `{shell_command('pathmesh', 'node', 'vote', self._identity.name)}` as root on the other nodes. "
                    "A vote expires when the cluster's nodes or their keys change"
                ),
            )
        await self.rotate(votes=votes, reason=reason, dry_run=dry_run)
        return names

    def _electors(self) -> dict[Actor, Member]:
        """Return the members whose votes count. Raises UsageError if a promotion is not allowed now."""
        self._require_active_member()
        engine = self._engine
        reachable_admins = [
            n for n in admin_names(engine) if n == self._identity.name or engine.failure_detector.status(n) is not PeerStatus.OFFLINE
        ]
        if reachable_admins:
            raise UsageError(
                f"admin node {abbreviate_list(reachable_admins, 5)} is not offline, and promotion requires that no admin is reachable",
                code="admin-heard",
            )
        members = engine.replica.authors_copy().members_at(engine.replica.registers.clock)
        if majority(members) > len(members):
            message = "promotion requires at least three nodes, because a network partition could otherwise make every observer an admin"
            hint = f"Run `systemctl stop pathmesh && pathmesh cluster force-new` on {self._identity.name}"
            raise UsageError(message, code="too-few-members", hint=hint)
        if not engine.caught_up:
            raise UsageError(
                "this node has not caught up with the other nodes", code="too-few-heard", hint="Run `pathmesh doctor` for details"
            )
        return members


def _decode_request(content: bytes) -> tuple[str, str, bytes]:
    with contextlib.suppress(msgspec.MsgspecError, RecursionError, UnicodeDecodeError):
        name, curve_key, signing_key = msgspec.msgpack.decode(content, type=tuple[str, str, bytes])
        if is_curve_key(curve_key) and len(signing_key) == 32:
            return name, curve_key, signing_key
    raise UsageError(
        "the request contains no keys",
        code="bad-text",
        hint="Run `pathmesh key status` on the node that has the new keys to show the request",
    )
