"""What holds of this node's membership, identity and configuration until somebody acts, or time heals it."""

from collections.abc import Collection, Iterable, Iterator

from agent.edits.history.edit_json import short
from agent.membership.admins import admins
from agent.node import Node
from agent.statedir.new_identity_hints import join_again
from agent.view.matrix.cell_json import lasting
from gossip.sync import quotas
from gossip.sync.actor_choice import Continuity
from store.codes.cluster import (
    CATCHING_UP,
    CONFIG_BEHIND,
    DIVERGED,
    FLOOR_BLOCKED,
    FROZEN,
    JOINING,
    LEFT,
    LEVEL_ABOVE,
    MEMBER_FORGOTTEN,
    NAME_TAKEN,
    RETIRED,
    WEB_FAILED,
)
from store.codes.entry import Code, Severity
from store.codes.files import CLONED, DATABASE_DAMAGED, DATABASE_LOST, DATABASE_RESTORED, GUARD_MISSING, RESTORED
from store.codes.finding import Finding, finding
from store.codes.revocation import EDITS_DAMAGED, EDITS_FELL, NAMES_ALIKE, NO_ADMIN, SPLIT
from store.codes.table import TABLE, advice
from store.errors import listed
from store.replica import feature_level
from store.replica.auth.members import MemberState

LOG_SHARE = 0.1
"""From this share of the log's bound on it is worth saying who keeps it from shrinking."""
_NAMED = 5
FOUND_AT_START = frozenset({DATABASE_RESTORED, DATABASE_LOST, DATABASE_DAMAGED, GUARD_MISSING})
"""Alarms that say more closely why a node was restored."""


def standing(node: Node) -> list[Finding]:
    """All of it, each as of this node."""
    found = (*_membership(node), *_identity(node), *_configuration(node), *_trust(node), *_floor(node), *_page(node))
    return [each._replace(nodes=(node.birth.name,)) for each in found]


def recent(node: Node, codes: Collection[Code]) -> list[Finding]:
    """The alarms of the last hour that say something new, beside the findings with these codes."""
    told = [alarm for alarm in node.alarms.findings() if alarm.code not in codes]
    recent = {alarm.code for alarm in told}
    pointless = {RESTORED} if recent & FOUND_AT_START else set()
    if LEFT in codes:
        pointless = {RESTORED, *FOUND_AT_START}
    return [alarm._replace(nodes=(node.birth.name,)) for alarm in told if alarm.code not in pointless]


def _page(node: Node) -> list[Finding]:
    """Whether the web page and the metrics are served, where they should be."""
    return [finding(code, fault) for code, fault in {WEB_FAILED: node.logins.fault, **node.unserved}.items() if fault]


def _membership(node: Node) -> Iterator[Finding]:
    engine, name = node.runner.engine, node.birth.name
    member = engine.member
    if (fault := node.runner.refusal()) is not None:
        yield finding(Code(fault.code), fault.message, fault.hint)
    elif engine.name_taken:
        hint = f"To join again, {join_again(node.settings.node, name, rename=True)}."
        yield finding(NAME_TAKEN, f"another node holds the name {name!r}: this one is read-only", hint)
    elif member is None:
        yield finding(JOINING)
    elif member.state is MemberState.LEFT:
        hint = f"Stop its agent. To join again, {join_again(node.settings.node, name)}."
        yield finding(LEFT, "this node has left the cluster: it hears nobody, and what it shows is old", hint)
    elif member.state is MemberState.RETIRED:
        ending = engine.replica.endings.get(member.actor)
        fell = ending is not None and engine.replica.authors[member.actor][0].by in engine.replica.fallen
        why = "the node that let this one in was evicted: its membership fell, and it is read-only" if fell else TABLE[RETIRED].words
        yield finding(RETIRED, why, f"Stop its agent. To join again, {join_again(node.settings.node, name)}.")


def _trust(node: Node) -> Iterator[Finding]:
    engine = node.runner.engine
    if engine.damaged:
        yield finding(EDITS_DAMAGED, f"{TABLE[EDITS_DAMAGED].words}: {_named([short(dot) for dot in engine.damaged])}")
    if (member := engine.member) is None or not member.active:
        return
    if held := engine.replica.unconfirmed_keys:
        yield finding(EDITS_FELL, f"{TABLE[EDITS_FELL].words}: {_named(held)}")
    if engine.other_sides:
        yield finding(
            SPLIT, f"this node and {_named(engine.other_sides)} have retired each other, and both go on: two clusters, one storage"
        )
    if not admins(engine):
        yield finding(NO_ADMIN, hint=advice(NO_ADMIN, NODE=member.name))
    yield from _names_alike(other.name for other in engine.replica.registry.active)


def _names_alike(names: Iterable[str]) -> Iterator[Finding]:
    """A sponsor refuses such a name; two that do not hear each other cannot."""
    spellings: dict[str, list[str]] = {}
    for name in names:
        spellings.setdefault(name.lower(), []).append(name)
    entry, retire = TABLE[NAMES_ALIKE], "`pathmesh member retire {}`".format
    for alike in spellings.values():
        if len(alike) > 1:
            choice = " or ".join(map(retire, alike[:_NAMED]))
            yield finding(NAMES_ALIKE, f"{entry.words}: {_named(alike)}", entry.hint.replace(retire("NODE"), choice))


def _identity(node: Node) -> Iterator[Finding]:
    continuity = node.runner.engine.continuity
    if continuity is Continuity.CLONED:
        hint = f"Stop one of the two. To keep this copy, {join_again(node.settings.node, node.birth.name, rename=True)}."
        yield finding(CLONED, hint=hint)
    elif continuity is Continuity.RESTORED and not _left(node) and not _why_restored(node):
        yield finding(RESTORED)
    forgotten = _forgotten(node)
    if forgotten:
        message = (
            f"this node remembers {_named(forgotten)} as members from before it was restored, and no other knows of them: what they wrote "
            "may be in effect here, so it is not taken off this host"
        )
        hint = f"{TABLE[MEMBER_FORGOTTEN].hint} (this stands here until the agent's next start)"
        yield finding(MEMBER_FORGOTTEN, message, hint)


def _forgotten(node: Node) -> list[str]:
    """The members that the guard of a restored node remembers, and that were never admitted as far as all others know."""
    engine = node.runner.engine
    if not engine.identity.restored or not engine.caught_up:
        return []
    return [member.name for member in engine.identity.bootstrap if not engine.replica.knows(member.actor)]


def _left(node: Node) -> bool:
    member = node.runner.engine.member
    return member is not None and member.state is MemberState.LEFT


def _why_restored(node: Node) -> bool:
    """Whether an alarm of the start says it already, and more."""
    return any(alarm.code in FOUND_AT_START for alarm in node.alarms.findings())


def _configuration(node: Node) -> Iterator[Finding]:
    engine = node.runner.engine
    if engine.config_behind:
        yield finding(CONFIG_BEHIND)
    present = engine.replica.fold.level
    if present > feature_level.LEVEL:
        message = (
            f"the cluster is at feature level {present}, this version speaks up to {feature_level.LEVEL}: "
            "it does not know all that is written"
        )
        yield finding(LEVEL_ABOVE, message)
    if engine.frozen:
        message = f"{len(engine.frozen)} keys differ from a peer's beyond repair, so nothing is applied here: {_named(engine.frozen)}"
        yield finding(FROZEN, message)
    elif engine.diverged:
        yield finding(DIVERGED, f"the same edits have led to another state on {_named(engine.diverged)}")
    if engine.catching_up is not None:
        here, of = engine.catch_up_bytes
        share = f": {here:,} of {of:,} bytes" if of else ""
        yield finding(CATCHING_UP, f"this node is far behind and fetches the whole state from {engine.catching_up}{share}")


def _floor(node: Node) -> Iterator[Finding]:
    """Who keeps the log from shrinking, once that matters: when it is full nothing can be written."""
    engine = node.runner.engine
    fill = quotas.fill(engine.replica)
    blocked = engine.stability().blocked_by if fill >= LOG_SHARE else ()
    if blocked:
        who = ", ".join(_since(node, name) for name in blocked[:_NAMED])
        others = "and others " if len(blocked) > _NAMED else ""
        message = f"the log of edits is {fill:.0%} full: {who} {others}{'has' if len(blocked) == 1 else 'have'} not received them"
        yield finding(FLOOR_BLOCKED, message, advice(FLOOR_BLOCKED, NODE=blocked[0]), Severity.ERROR if fill >= 0.8 else None)


def _since(node: Node, name: str) -> str:
    """A member and since when nothing is known of it."""
    age = node.picture.age_seconds(name)
    if age is None:
        return f"{name} (not heard since this agent's start)"
    return f"{name} (last heard {lasting(age)} ago)" if age > 15 else name


def _named(names: Collection[str]) -> str:
    """A few of the names, and how many more there are."""
    return listed(sorted(names), _NAMED)
