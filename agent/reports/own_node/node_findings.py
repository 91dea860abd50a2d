"""Findings about this node's membership, identity and configuration. They persist until an admin acts or the cause goes away."""

from collections.abc import Collection, Iterable, Iterator
from functools import partial

from agent.base.statedir.node_identity import rejoin_steps
from agent.cluster.problems.collector import OwnFindings
from agent.features.membership.admins import admin_names
from agent.node import Node
from gossip.sync import quotas
from gossip.sync.actor_choice import Continuity
from store.codes.advice import Advice
from store.codes.cluster import (
    CATCHING_UP,
    CLONE,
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
from store.codes.finding import Finding, finding
from store.codes.hints import NODE, fill_alternatives
from store.codes.node_lifecycle import CLONED, DATABASE_DAMAGED, DATABASE_LOST, DATABASE_RESTORED, GUARD_MISSING, RESTORED
from store.codes.revocation import EDITS_DAMAGED, EDITS_FELL, NAMES_ALIKE, NO_ADMIN, SPLIT
from store.codes.table import CODE_TABLE, advice_for
from store.durations import format_duration
from store.errors import abbreviate_list
from store.replica import feature_level
from store.replica.auth.members import MemberState
from store.replica.clocks import short_edit_id

LOG_FILL_THRESHOLD = 0.1
"""Fraction of the edit log's capacity from which the members that block compaction are reported."""
_MAX_LISTED = 5
STARTUP_ALARMS = frozenset({DATABASE_RESTORED, DATABASE_LOST, DATABASE_DAMAGED, GUARD_MISSING})
"""Alarms from startup that explain in more detail why a node counts as restored."""


def own_findings(node: Node) -> OwnFindings:
    """Return this agent's part of the list of problems."""
    persistent = persistent_findings(node)
    return OwnFindings(persistent, recent_alarms(node, {item.code for item in persistent}))


def persistent_findings(node: Node) -> list[Finding]:
    """Return all persistent findings, each attributed to this node."""
    findings = (
        *_check_membership(node),
        *_check_identity(node),
        *_check_configuration(node),
        *_check_trust(node),
        *_check_compaction(node),
        *_check_listeners(node),
    )
    return [item._replace(nodes=(node.identity.name,)) for item in findings]


def recent_alarms(node: Node, codes: Collection[Code]) -> list[Finding]:
    """Return the alarms of the last hour that add information to the findings with these codes."""
    alarms = [alarm for alarm in node.alarms.findings() if alarm.code not in codes]
    alarm_codes = {alarm.code for alarm in alarms}
    redundant = {RESTORED} if alarm_codes & STARTUP_ALARMS else set()
    if LEFT in codes:
        redundant = {RESTORED, *STARTUP_ALARMS}
    return [alarm._replace(nodes=(node.identity.name,)) for alarm in alarms if alarm.code not in redundant]


def _check_listeners(node: Node) -> list[Finding]:
    """Return findings for the web page and the metrics endpoint, if they should be served but are not."""
    return [finding(code, error) for code, error in {WEB_FAILED: node.logins.server_error, **node.port_errors}.items() if error]


def _check_membership(node: Node) -> Iterator[Finding]:
    engine, name = node.runner.engine, node.identity.name
    member = engine.member
    if (error := node.runner.refusal()) is not None:
        yield finding(Code(error.code), error.message, error.advice)
    elif engine.name_taken:
        hint = f"To join again, {rejoin_steps(node.settings.node, name, rename=True)}"
        yield finding(NAME_TAKEN, "another node already has the name {name!r}, so this node is read-only", hint, name=name)
    elif member is None:
        yield finding(JOINING)
    elif member.state is MemberState.LEFT:
        hint = f"Stop the agent on this node. To join again, {rejoin_steps(node.settings.node, name)}"
        yield finding(LEFT, "this node has left the cluster and receives no updates, so its data is out of date", hint)
    elif member.state is MemberState.RETIRED:
        removal = engine.replica.removals.get(member.actor)
        revoked = removal is not None and engine.replica.authors[member.actor][0].by in engine.replica.revoked
        message = (
            "this node is read-only, because its membership was revoked when the node that admitted it was evicted"
            if revoked
            else CODE_TABLE[RETIRED].description
        )
        yield finding(RETIRED, message, f"Stop the agent on this node. To join again, {rejoin_steps(node.settings.node, name)}")


def _check_trust(node: Node) -> Iterator[Finding]:
    engine = node.runner.engine
    if engine.damaged:
        edits = list_names([short_edit_id(dot) for dot in engine.damaged])
        yield finding(EDITS_DAMAGED, CODE_TABLE[EDITS_DAMAGED].description + ": {edits}", edits=edits)
    if (member := engine.member) is None or not member.active:
        return
    if unconfirmed := engine.replica.unconfirmed_keys:
        yield finding(EDITS_FELL, CODE_TABLE[EDITS_FELL].description + ": {keys}", keys=list_names(unconfirmed))
    if engine.split_sides:
        message = "this node and {peers} have retired each other, so two clusters now use the same storage"
        yield finding(SPLIT, message, peers=list_names(engine.split_sides))
    if not admin_names(engine):
        yield finding(NO_ADMIN, hint=advice_for(NO_ADMIN, NODE=member.name))
    yield from _check_name_collisions(other.name for other in engine.replica.registry.active)


def _check_name_collisions(names: Iterable[str]) -> Iterator[Finding]:
    """Report member names that differ only in case. A sponsor rejects such a name, but two partitioned sponsors cannot detect it."""
    spellings: dict[str, list[str]] = {}
    for name in names:
        spellings.setdefault(name.lower(), []).append(name)
    entry = CODE_TABLE[NAMES_ALIKE]
    for variants in spellings.values():
        if len(variants) > 1:
            choice = entry.advice.rewritten(partial(fill_alternatives, placeholder=NODE, values=variants[:_MAX_LISTED]))
            yield finding(NAMES_ALIKE, entry.description + ": {names}", choice, names=list_names(variants))


def _check_identity(node: Node) -> Iterator[Finding]:
    continuity = node.runner.engine.continuity
    if continuity is Continuity.CLONED:
        hint = f"Stop one of the two copies. To keep this copy, {rejoin_steps(node.settings.node, node.identity.name, rename=True)}"
        yield finding(CLONED, hint=hint)
    elif reporters := node.runner.engine.mesh.clone_reporters:
        message = "two agents are running as node {name}, and this one is ignored by {peers}"
        yield finding(CLONE, message, name=node.identity.name, peers=list_names(reporters))
    elif continuity is Continuity.RESTORED and not _has_left(node) and not _has_startup_alarm(node):
        yield finding(RESTORED)
    forgotten = _forgotten_members(node)
    if forgotten and not node.settings.multipath.monitor_only:  # a node in monitor mode keeps all settings anyway
        message = (
            "this node knew {members} before it was restored, but no other node knows them, "
            "so this host keeps the settings that they may have made"
        )
        advice = Advice.of(advice_for(MEMBER_FORGOTTEN), "This problem is shown until the agent restarts")
        yield finding(MEMBER_FORGOTTEN, message, advice, members=list_names(forgotten))


def _forgotten_members(node: Node) -> list[str]:
    """Return the members that a restored node's watermark file lists, but whose admission no other node knows of."""
    engine = node.runner.engine
    if not engine.identity.restored or not engine.caught_up:
        return []
    return [member.name for member in engine.identity.bootstrap if not engine.replica.was_admitted(member.actor)]


def _has_left(node: Node) -> bool:
    member = node.runner.engine.member
    return member is not None and member.state is MemberState.LEFT


def _has_startup_alarm(node: Node) -> bool:
    """Return whether an alarm from startup already reports the restore in more detail."""
    return any(alarm.code in STARTUP_ALARMS for alarm in node.alarms.findings())


def _check_configuration(node: Node) -> Iterator[Finding]:
    engine = node.runner.engine
    if engine.config_behind:
        yield finding(CONFIG_BEHIND)
    level = engine.replica.registers.level
    if level > feature_level.MAX_LEVEL:
        message = (
            "the cluster is at feature level {level}, but this version supports only up to level {supported_level} "
            "and may not understand the whole configuration"
        )
        yield finding(LEVEL_ABOVE, message, level=level, supported_level=feature_level.MAX_LEVEL)
    if engine.frozen:
        message = "no changes are applied on this host, because these sections differ from another node's and cannot be repaired: {keys}"
        yield finding(FROZEN, message, keys=list_names(engine.frozen))
    elif engine.diverged:
        yield finding(DIVERGED, "the same changes produced a different configuration on {peers}", peers=list_names(engine.diverged))
    if engine.snapshot_source is not None:
        received, total = engine.snapshot_progress
        message = "this node is far behind and is downloading the full cluster state from {peer}"
        message += ": {received_bytes:,} of {total_bytes:,} bytes" if total else ""
        yield finding(CATCHING_UP, message, peer=engine.snapshot_source, received_bytes=received, total_bytes=total)


def _check_compaction(node: Node) -> Iterator[Finding]:
    """Report the members that block log compaction, once the log is full enough to matter. A full log blocks all writes."""
    engine = node.runner.engine
    fill = quotas.log_usage(engine.replica)
    blocked = engine.stability().blocked_by if fill >= LOG_FILL_THRESHOLD else ()
    if blocked:
        names = ", ".join(_name_with_age(node, name) for name in blocked[:_MAX_LISTED])
        names += " and others" if len(blocked) > _MAX_LISTED else ""
        verb = "has" if len(blocked) == 1 else "have"
        message = "the change log is {percent}% full, because {peers} " + verb + " not received all changes"
        severity = Severity.ERROR if fill >= 0.8 else None
        yield finding(FLOOR_BLOCKED, message, advice_for(FLOOR_BLOCKED, NODE=blocked[0]), severity, percent=round(100 * fill), peers=names)


def _name_with_age(node: Node, name: str) -> str:
    """Return a member's name and, unless it reported recently, how long it has been unreachable."""
    age = node.view.age_seconds(name)
    if age is None:
        return f"{name} (no contact since this agent started)"
    return f"{name} (last seen {format_duration(age)} ago)" if age > 15 else name


def list_names(names: Collection[str]) -> str:
    """Return the first few names in sorted order, and how many more there are."""
    return abbreviate_list(sorted(names), _MAX_LISTED)
