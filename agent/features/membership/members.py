"""Member administration: the member list, join tokens, join requests and maintenance mode."""

import asyncio
import time

from msgspec import UNSET, UnsetType

from agent.base.settings.advertised import OwnAddress
from agent.base.statedir.node_identity import NodeIdentity
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.expiry.maintenance import MAINTENANCE_PREFIX, Maintenance, maintenance_reason, requested_value
from agent.cluster.view.time_format import format_timestamp
from agent.edits.writer import EditWriter
from agent.features.membership.admins import require_admin
from agent.responses.membership import MemberJson, NewTokenJson, NodeMaintenanceJson, TokenJson
from gossip.engine import Engine
from gossip.join.messages import JoinCode, JoinMember, JoinReply, JoinRequest
from gossip.join.tokens import TokenStore
from gossip.runner import boottime_ms
from gossip.wire.codec import VERSION_MAX, VERSION_MIN
from store.errors import UsageError
from store.limits import limit
from store.replica.audit_user import audit_user_of
from store.replica.auth.members import MEMBER_PREFIX, Member, MemberState, Role, is_node_name, member_value
from store.replica.clocks import Dot
from store.shell import shell_command


def _identifiers(node: Member | JoinRequest) -> set[bytes | str]:
    """Return the actor and the public keys, each of which must be unique to one node."""
    return {node.actor, node.curve_key, node.signing_key}


class MemberAdmin:
    """The member administration operations of this node."""

    def __init__(
        self,
        engine: Engine,
        writer: EditWriter,
        view: ClusterView,
        tokens: TokenStore,
        identity: NodeIdentity,
        address: OwnAddress,
        join_key: str = "",
    ) -> None:
        self._engine = engine
        self._writer = writer
        self._view = view
        self._tokens = tokens
        self._identity = identity
        self._join_lock = asyncio.Lock()
        self._address = address
        self.join_key = join_key

    def describe(self) -> list[MemberJson]:
        """Return all members as JSON, including this node's view of each member's liveness."""
        now, maintenance = boottime_ms(), self._view.maintenance()
        return [
            {
                "name": m.name,
                "role": m.role.value,
                "state": m.state.value,
                "liveness": self.status_of(m.name, now),
                "maintenance": self.maintenance_json(m.name, maintenance[m.name]) if m.name in maintenance else None,
                "connected": m.name == self._identity.name or self._engine.connected(m.name),
                "actor": m.actor.hex(),
                "public_key": m.curve_key,
                "endpoints": [m.endpoint],
                "age_seconds": self._view.age_seconds(m.name),
            }
            for _, m in sorted(self._engine.replica.registry.by_name.items())
        ]

    def status_of(self, name: str, now_ms: int) -> str:
        """Return a member's status: `online`, `suspect`, `offline`, `left` or `retired`."""
        member = self._engine.replica.registry.by_name.get(name)
        if member is None or member.state is MemberState.LEFT:
            return "left"
        if member.state is MemberState.RETIRED:
            return "retired"
        return "online" if name == self._engine.identity.name else self._engine.failure_detector.status(name).value

    async def create_token(self, role: str, uses: int, ttl_seconds: int) -> NewTokenJson:
        """Create a join token. Its secret appears only in the result."""
        require_admin(self._engine, "create join tokens")
        if role not in {r.value for r in Role}:
            raise UsageError(f"there is no role {role!r} (valid roles: {', '.join(Role)})", code="bad-role")
        token = await self._tokens.create(
            (self._address.join_endpoint,),
            self.join_key,
            self._identity.cluster_id,
            role=Role(role),
            uses=uses,
            ttl_seconds=ttl_seconds,
            now=time.time(),
        )
        created: NewTokenJson = {"token": token.text(), "id": token.id, "expires": format_timestamp(token.expires)}
        if warning := self._address.token_warning():
            created["warning"] = warning
        return created

    async def list_tokens(self) -> list[TokenJson]:
        """Return the tokens that this node created and still has records of."""
        now = time.time()
        return [
            {
                "id": r.id,
                "role": r.role.value,
                "uses_left": r.uses_left,
                "expires": format_timestamp(r.expires),
                "state": r.state(now).value,
            }
            for r in await self._tokens.list(now)
        ]

    async def revoke_token(self, token_id: str) -> None:
        """Revoke a token before it expires."""
        await self._tokens.revoke(token_id, time.time())

    async def revoke_tokens(self) -> None:
        """Revoke all live tokens."""
        for token in await self.list_tokens():
            if token["state"] == "live":
                await self.revoke_token(token["id"])

    async def sponsor(self, request: JoinRequest) -> JoinReply:
        """Handle a join request: redeem the token and register the node. The join socket turns exceptions into replies.

        A node that retries with the same actor and keys because the first reply was lost gets the same reply, as long as it is a member.
        """
        if request.version_max < VERSION_MIN or request.version_min > VERSION_MAX:
            raise UsageError(
                f"the joining node supports protocol {request.version_min} to {request.version_max}, "
                f"but this cluster supports {VERSION_MIN} to {VERSION_MAX}",
                code=JoinCode.VERSION_MISMATCH,
            )
        level = self._engine.replica.registers.level
        if request.level < level:
            raise UsageError(
                f"this cluster is at feature level {level}, but the joining node supports only up to level {request.level}",
                code=JoinCode.VERSION_MISMATCH,
                hint="Upgrade Pathmesh on the joining node",
            )
        if not is_node_name(request.name):
            raise UsageError(f"{request.name!r} is not a valid node name", code="bad-name")
        require_admin(self._engine, "add nodes")
        async with self._join_lock:
            return await self._sponsor(request)

    async def _sponsor(self, request: JoinRequest) -> JoinReply:
        """Admit the joining node. The caller holds the lock, so that no other join can claim the name between check and edit."""
        await self._tokens.check(request.token_id, request.secret, request.actor, time.time())
        registry = self._engine.replica.registry
        self._refuse_removed(request)
        joiner = registry.by_name.get(request.name)
        if joiner is None or _identifiers(joiner) != _identifiers(request):
            self._refuse_taken_name(request.name)
            self._refuse_known_keys(request)
            if len(registry.by_name) >= limit("members"):
                raise UsageError(f"the cluster is full: it has {limit('members'):,} nodes", code=JoinCode.CLUSTER_FULL)
            record = await self._tokens.redeem(request.token_id, request.secret, request.actor, time.time())
            joiner = Member(
                name=request.name,
                actor=request.actor,
                curve_key=request.curve_key,
                signing_key=request.signing_key,
                endpoint=request.endpoint,
                role=record.role,
                state=MemberState.JOINED,
            )
            await self._writer.record(
                {MEMBER_PREFIX + joiner.name: member_value(joiner)}, reason=f"joined with token {record.id}", over_conflict=True
            )
        return JoinReply(
            ok=True,
            code=JoinCode.OK,
            cluster=self._identity.cluster_id,
            cluster_name=self._identity.cluster_name,
            role=joiner.role,
            sponsor=self._identity.name,
            members=tuple(
                JoinMember(name=m.name, actor=m.actor, curve_key=m.curve_key, signing_key=m.signing_key, endpoint=m.endpoint)
                for m in self._engine.replica.registry.active
            ),
        )

    def _refuse_removed(self, request: JoinRequest) -> None:
        """Reject the actor and keys of a removed member. Removal is final, even if another node now has the same name."""
        replica, identifiers = self._engine.replica, _identifiers(request)
        removed = {*replica.removals, *(m.actor for m in replica.registry.by_name.values() if not m.active)}
        for actor in removed:
            for author in replica.authors.get(actor, ()):
                if identifiers & {actor, author.curve_key, author.signing_key}:
                    raise UsageError(
                        f"these keys belong to {author.name!r}, which is no longer in the cluster",
                        code=JoinCode.RETIRED,
                        hint="Join again with a new token, which creates new keys",
                    )

    def _refuse_taken_name(self, name: str) -> None:
        """Reject a name that is in use. Node names are host names, so they are compared case-insensitively (RFC 4343)."""
        matches = [m.name for m in self._engine.replica.registry.active if m.name.lower() == name.lower()]
        if not matches:
            return
        owner = name if name in matches else matches[0]
        status = self.status_of(owner, boottime_ms())
        hints = ["Choose another name with `--name`"] if status == "online" else []
        if owner != self._identity.name:
            command = shell_command("pathmesh", "node", "retire", owner)
            hints.append(f"If this host is a reinstalled {owner}, run `{command}` on {self._identity.name}, then join with the same token")
        case = "" if owner == name else f" ({name!r} differs only in upper and lower case)"
        raise UsageError(
            f"a node named {owner!r} is already registered and is {status}{case}", code=JoinCode.NAME_TAKEN, hint=". ".join(hints)
        )

    def _refuse_known_keys(self, request: JoinRequest) -> None:
        """Reject another member's keys. A joining node proves that it has the token, but not that it owns the keys it presents."""
        for member in self._engine.replica.registry.by_name.values():
            if _identifiers(member) & _identifiers(request):
                raise UsageError(
                    f"the keys of {request.name!r} belong to node {member.name!r}",
                    code=JoinCode.FAILED,
                    hint="Check whether the keys directory was copied from that node. Every node must create its own keys",
                )

    def maintenance_json(self, name: str, maintenance: Maintenance) -> NodeMaintenanceJson:
        """Return a member's maintenance entry as JSON, including its author."""
        replica = self._engine.replica
        winner = replica.registers.winner(MAINTENANCE_PREFIX + name)
        return {**maintenance.json(), "author": winner and winner.author, "person": winner and audit_user_of(replica.signed(winner.dot))}

    def require_active(self, name: str) -> None:
        """Raise UsageError `not-found` unless the cluster has an active member with this name."""
        member = self._engine.replica.registry.by_name.get(name)
        if member is not None and member.state is MemberState.LEFT:
            raise UsageError(f"{name} has left the cluster", code="not-found", hint="Run `pathmesh node ls` to list the nodes")
        if member is None or not member.active:
            raise UsageError(f"there is no node named {name[:80]!r}", code="not-found", hint="Run `pathmesh node ls` to list the nodes")

    async def set_maintenance(
        self, name: str, on: bool, *, reason: str = "", expires_seconds: int | UnsetType | None = UNSET, dry_run: bool = False
    ) -> Dot | None:
        """Start, change or end a member's maintenance. Returns the edit, or None if nothing was written."""
        self.require_active(name)
        value = requested_value(self._view.maintenance().get(name), reason, expires_seconds, time.time()) if on else None
        is_unchanged = value is None if on else name not in self._view.config.maintenance
        if is_unchanged:
            return None
        return await self._writer.record(
            {MAINTENANCE_PREFIX + name: value}, reason=reason or maintenance_reason(name, on=on), dry_run=dry_run
        )
