"""The member registry, derived from the `member/<name>` keys of the replicated configuration.

Registration is durable configuration. Whether a member is reachable is tracked separately, by the failure detector.

Name conflicts are decided differently from option conflicts. If two sponsors concurrently admit two nodes under one name, the node
with the smaller `(lamport, actor)` keeps the name. An established node therefore never loses its name to a later one.
"""

import re
from collections.abc import Iterable, Mapping
from enum import StrEnum
from typing import NamedTuple

import msgspec

from store.document import Options
from store.limits import limit
from store.replica.clocks import ACTOR_BYTES, Actor, Dot
from store.replica.registers import RegisterMap, Sibling

MEMBER_PREFIX = "member/"
EVICTED, SUCCEEDS, CURVE_PROOF, VOTES = "evicted", "succeeds", "curve-proof", "votes"
"""Options that describe the effect of one edit on a member. The next edit of the registration does not copy them."""
MAX_ENDPOINT_CHARS = 300
MAX_NAME_CHARS = 64
"""The maximum length of a node name, bounded because a digest lists every node. A host name label has up to 63 characters."""
MEMBER_NAME_PATTERN = re.compile(r"[A-Za-z0-9](?:[A-Za-z0-9-]{0,61}[A-Za-z0-9])?")


def is_node_name(text: str) -> bool:
    """Return whether the text is a valid node name: up to 63 letters, digits and inner hyphens, as in host names (RFC 1123)."""
    return MEMBER_NAME_PATTERN.fullmatch(text) is not None


class Role(StrEnum):
    """The keys that a member may change."""

    OBSERVER = "observer"
    """None. The member reads the configuration and reports its health."""
    EDITOR = "editor"
    """The configuration and acknowledgements."""
    ADMIN = "admin"
    """All keys, including members."""


class MemberState(StrEnum):
    """The membership state. Leaving and retirement are final for an actor, so a node that rejoins gets a new actor."""

    JOINED = "joined"
    LEFT = "left"
    RETIRED = "retired"


class RemovalRecord(NamedTuple):
    """The final state of a removed actor, and the edit that removed it."""

    state: MemberState
    by: Dot


_FINALITY = {MemberState.JOINED: 0, MemberState.LEFT: 1, MemberState.RETIRED: 2}


class Member(msgspec.Struct, frozen=True, omit_defaults=True):
    """One registered node. `curve_key` is Z85 text (40 characters), `signing_key` is 32 raw bytes, and `endpoint` is the mesh address.

    `more` has the options that a later version wrote and this version does not know, sorted. They are preserved when this version
    changes the member's state.
    """

    name: str
    actor: bytes
    curve_key: str
    signing_key: bytes
    endpoint: str
    role: Role
    state: MemberState
    more: tuple[tuple[str, str], ...] = ()

    @property
    def active(self) -> bool:
        """Whether the member is joined, so that its messages are accepted."""
        return self.state is MemberState.JOINED


def member_value(member: Member) -> dict[str, str]:
    """Return the options of the `member/<name>` key, including those that this version does not know."""
    return {
        **dict(member.more),
        "actor": member.actor.hex(),
        "curve-key": member.curve_key,
        "signing-key": member.signing_key.hex(),
        "endpoint": member.endpoint,
        "role": member.role.value,
        "state": member.state.value,
    }


def retirement_value(member: Member, *, evicted: bool) -> dict[str, str]:
    """Return the registration that retires a member. Oversized fields are cut, so that the member cannot make this edit too large."""
    retired = msgspec.structs.replace(member, state=MemberState.RETIRED, endpoint=member.endpoint[:MAX_ENDPOINT_CHARS])
    if value_size(dict(member.more)) > limit("registration_bytes"):
        retired = msgspec.structs.replace(retired, more=())
    return member_value(retired) | ({EVICTED: "yes"} if evicted else {})


def value_size(value: Options) -> int:
    """Return the size of a registration's options in bytes, including their names."""
    return sum(len(option.encode()) + len(text.encode()) for option, text in value.items())


_KNOWN_OPTIONS = frozenset({"actor", "curve-key", "signing-key", "endpoint", "role", "state", EVICTED, SUCCEEDS, CURVE_PROOF, VOTES})


def read_member(name: str, value: Options) -> Member | None:
    """Parse a registration. Return None if it is invalid, for example because it is damaged or from a newer version."""
    try:
        member = Member(
            name=name,
            actor=bytes.fromhex(value["actor"]),
            curve_key=value["curve-key"],
            signing_key=bytes.fromhex(value["signing-key"]),
            endpoint=value["endpoint"],
            role=Role(value["role"]),
            state=MemberState(value["state"]),
            more=tuple(sorted((option, text) for option, text in value.items() if option not in _KNOWN_OPTIONS)),
        )
    except (KeyError, ValueError):
        return None
    if (
        len(member.actor) != ACTOR_BYTES
        or len(member.curve_key) != 40
        or len(member.signing_key) != 32
        or not 1 <= len(name) <= MAX_NAME_CHARS
    ):
        return None
    return member


def registered_members(changes: Mapping[str, Options | None]) -> list[Member]:
    """Return the members that the changes register, in any state."""
    members = []
    for key, value in changes.items():
        if value is not None and key.startswith(MEMBER_PREFIX) and (member := read_member(key.removeprefix(MEMBER_PREFIX), value)):
            members.append(member)
    return members


def resolve_member(
    name: str,
    siblings: Iterable[Sibling],
    admitted: Mapping[Actor, int] | None = None,
    removed: Mapping[Actor, RemovalRecord] | None = None,
) -> Member | None:
    """Decide which member holds a name, given the siblings of `member/<name>`.

    Actors that are not `removed` take precedence. Among those, the smallest `(lamport, actor)` holds the name. Among that actor's
    own siblings, the most final state wins, and then the greatest rank. A deletion never removes a member.

    `admitted` has the Lamport timestamp of each actor's first admission, so that updating a registration does not lose the name.
    For an actor that is not listed there, the sibling's own timestamp is used.
    """
    candidates = [(s, m) for s in siblings if s.value is not None and (m := read_member(name, s.value)) is not None]
    if not candidates:
        return None
    admitted_at, removals = admitted or {}, removed or {}
    _, _, holder = min((m.actor in removals, admitted_at.get(m.actor, sibling.lamport), m.actor) for sibling, m in candidates)
    own = [pair for pair in candidates if pair[1].actor == holder]
    member = max(own, key=lambda pair: (_FINALITY[pair[1].state], pair[0].rank))[1]
    return msgspec.structs.replace(member, state=removals[holder].state) if holder in removals else member


class Registry:
    """An immutable view of all members, indexed by name (sorted), by CURVE key and by actor.

    `contested` lists the nodes that were admitted under a name that another node holds. They are not members, but they are notified
    of that.
    """

    __slots__ = ("_contested", "active", "by_actor", "by_key", "by_name", "contested")

    def __init__(self, members: Mapping[str, Member], contested: Mapping[str, tuple[Member, ...]] | None = None) -> None:
        self._contested = {name: losers for name, losers in sorted((contested or {}).items()) if losers}
        self.by_name = dict(sorted(members.items()))
        self.contested = tuple(member for losers in self._contested.values() for member in losers)
        self.by_key = {m.curve_key: m for m in sorted(self.by_name.values(), key=lambda m: m.active)}
        self.by_actor = {m.actor: m for m in self.by_name.values()}
        self.active = [m for m in self.by_name.values() if m.active]
        """The joined members, sorted by name."""

    def with_members(self, members: Iterable[Member]) -> "Registry":
        """Return a registry in which the given members hold their names."""
        overrides = {member.name: member for member in members}
        return Registry(self.by_name | overrides, self._contested) if overrides else self

    def refreshed(
        self,
        registers: RegisterMap,
        names: Iterable[str],
        removed: Mapping[Actor, RemovalRecord],
        admitted: Mapping[Actor, int] | None = None,
    ) -> "Registry":
        """Return a registry with the given names read again from the registers. See `read_registry`."""
        members, contested = dict(self.by_name), dict(self._contested)
        for name in names:
            siblings = registers.siblings(MEMBER_PREFIX + name)
            holder = resolve_member(name, siblings, admitted, removed)
            members.pop(name, None)
            contested.pop(name, None)
            if holder is None:
                continue
            members[name] = holder
            candidates = (read_member(name, s.value) for s in siblings if s.value is not None)
            contested[name] = tuple(m for m in candidates if m and m.active and m.actor != holder.actor and m.actor not in removed)
        return Registry(members, contested)


def read_registry(
    registers: RegisterMap, removed: Mapping[Actor, RemovalRecord] | None = None, admitted: Mapping[Actor, int] | None = None
) -> Registry:
    """Build the registry from the registers.

    Actors in `removed` are shown in their removal state, regardless of later edits. For `admitted`, see `resolve_member`.
    """
    names = (key.removeprefix(MEMBER_PREFIX) for key in registers if key.startswith(MEMBER_PREFIX))
    return Registry({}).refreshed(registers, names, removed or {}, admitted)


def may_author(role: Role, keys: Iterable[str]) -> bool:
    """Whether a member with this role may change these keys."""
    if role is Role.ADMIN:
        return True
    if role is Role.OBSERVER:
        return False
    return not any(key.startswith((MEMBER_PREFIX, "cluster/")) for key in keys)
