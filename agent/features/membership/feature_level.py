"""Reporting and raising the cluster's feature level (the set of features that all members are known to support).

The effects are previewed first, because the level can never be lowered.
"""

from dataclasses import dataclass, replace

from agent.cluster.view.cluster_view import ClusterView
from agent.edits.queueing.forecast import queueing_notes_for
from agent.edits.writer import EditWriter
from agent.features.membership.admins import require_admin
from agent.responses.membership import LevelChangesJson, LevelJson, LunEffectJson
from apply.config import recheck_wwid
from apply.config.checks.shadowed_options import advise_defaults
from apply.config.defaults_placement import place_defaults
from apply.config.effective_changes import LunSettingsChange, effective_changes, truncate_changes
from apply.config.host_facts import HostFacts
from apply.config.model import Model
from apply.config.recheck_wwid import level_change_notices
from gossip.engine import Engine
from store.codes.entry import Severity
from store.codes.finding import Finding, finding_at
from store.document import DEFAULTS
from store.errors import UsageError, abbreviate_list
from store.replica import feature_level
from store.replica.clocks import Dot
from store.replica.registers import RegisterMap


@dataclass(frozen=True)
class LevelChanges:
    """The LUNs whose settings change, the conflicting sections whose winner changes, and further warnings."""

    luns: tuple[LunSettingsChange, ...]
    more_luns: int
    sections: tuple[str, ...]
    remarks: tuple[Finding, ...]

    def json(self) -> LevelChangesJson:
        """Return the JSON form used in API responses."""
        return {
            "luns": [_effect_json(lun) for lun in self.luns],
            "more_luns": self.more_luns,
            "sections": list(self.sections),
            "warnings": [problem.problem_json() for problem in self.remarks],
        }


def level_changes(target: int, registers: RegisterMap, view: ClusterView, hosts: HostFacts) -> LevelChanges:
    """Return the effects of raising the cluster to level `target` with the current configuration."""
    before = view.config.model
    after = replace(before, level=target)
    luns, more = truncate_changes(effective_changes(before, after, hosts))
    existing = {*advise_defaults(before, hosts)}
    remarks = [problem for problem in advise_defaults(after, hosts) if problem not in existing]
    moved = place_defaults(after, after.defaults).luns.keys() - place_defaults(before, before.defaults).luns.keys()
    applying = [node for node in view.node_names() if not view.config.is_held(node)]
    return LevelChanges(
        luns,
        more,
        registers.keys_changed_by_level(target),
        (
            *remarks,
            *_unmanaged_map_remarks(moved),
            *level_change_notices(before, after, hosts),
            *_task_remarks(before.level, target),
            *backport_remarks(before, after, hosts),
            *queueing_notes_for(view, applying, view.config.document, target),
        ),
    )


def _unmanaged_map_remarks(options: set[str]) -> list[Finding]:
    """Report the `defaults` options that will stop applying to unmanaged maps. Until then they apply unless overridden."""
    if not options:
        return []
    names = abbreviate_list([name.replace("_", "-") for name in sorted(options)], 10)
    message = "these `defaults` options no longer apply to unmanaged maps: {options}"
    return [finding_at("defaults-for-luns", DEFAULTS, message, severity=Severity.INFO, options=names)]


def _task_remarks(current: int, target: int) -> list[Finding]:
    """Report the permissions that tasks give to nodes, if the new level enables them."""
    if not current < feature_level.TASKS_LEVEL <= target:
        return []
    message = (
        "editor and admin nodes can then rescan and resize LUNs on all hosts, and admin nodes can retire a LUN, which deletes its devices. "
        "This changes no host until you run one of these commands"
    )
    return [finding_at("tasks-enabled", feature_level.LEVEL_KEY, message, severity=Severity.INFO)]


def backport_remarks(before: Model, after: Model, hosts: HostFacts) -> list[Finding]:
    """Report the options that nodes start to write because their multipathd has them as a back-port, and the nodes that cannot tell."""
    if not before.level < feature_level.BACKPORTS_LEVEL <= after.level:
        return []
    configured = {*after.defaults, *(keyword for lun in after.luns.values() if lun.enabled for keyword in lun.options)}
    default = set() if recheck_wwid.is_configured(after) else {recheck_wwid.KEYWORD}
    nodes_by_keywords: dict[frozenset[str] | None, list[str]] = {}
    for tools in hosts.node_tools():
        nodes_by_keywords.setdefault(None if tools.backports is None else tools.backports & (configured | default), []).append(tools.node)
    remarks = []
    for keywords, nodes in nodes_by_keywords.items():
        names, hint = abbreviate_list(sorted(nodes), 10), ""
        if keywords is None:
            message = f"it is unknown whether multipathd on {names} has back-ported options, such as recheck-wwid, which then take effect"
        elif keywords:
            options = ", ".join(keyword.replace("_", "-") for keyword in sorted(keywords))
            message = f"these back-ported options then take effect on {names}, which reconfigures multipathd there: {options}"
            if keywords & default:
                message += ". recheck-wwid yes applies to the whole host, including its boot disk, unless the host's own files set it"
                hint = "To keep the check disabled on all nodes, run `pathmesh defaults set recheck-wwid=no` before you raise the level"
        else:
            continue
        remarks.append(finding_at("backported-options", DEFAULTS, message, hint=hint, severity=Severity.INFO))
    return remarks


class FeatureLevels:
    """The cluster's stored feature level and the levels that its members support."""

    def __init__(self, engine: Engine, writer: EditWriter, view: ClusterView) -> None:
        self._engine = engine
        self._writer = writer
        self._view = view

    def current(self) -> int:
        """Return the cluster's stored feature level."""
        return self._engine.replica.registers.level

    def supported_levels(self) -> dict[str, int | None]:
        """Return the highest level that each active member supports, or None for a member that has not reported one."""
        levels: dict[str, int | None] = {}
        for member in self._engine.replica.registry.active:
            is_local = member.name == self._engine.identity.name
            levels[member.name] = feature_level.MAX_LEVEL if is_local else self._view.node_facts(member.name).level or None
        return levels

    def describe(self) -> LevelJson:
        """Return the current level, the highest level that all members support and each member's level, as JSON."""
        supported = self.supported_levels()
        reported = [highest for highest in supported.values() if highest is not None]
        return {
            "level": self.current(),
            "highest": min(reported) if len(reported) == len(supported) and reported else self.current(),
            "members": [{"name": name, "level": highest} for name, highest in sorted(supported.items())],
        }

    async def raise_to(self, target: int, *, reason: str = "", dry_run: bool = False) -> tuple[Dot | None, LevelChanges]:
        """Raise the feature level. Older versions of Pathmesh can no longer take full part after that.

        Returns the edit (None in a dry run) and the effects of the new level.
        """
        require_admin(self._engine, "raise the feature level")
        current = self.current()
        if target <= current:
            raise UsageError(
                f"the cluster is already at feature level {current}, and the level cannot be lowered",
                code="exists" if target == current else "bad-level",
            )
        missing = feature_level.members_below_level(target, self.supported_levels())
        if missing:
            raise UsageError(
                f"feature level {target} is not supported by {abbreviate_list(missing, 20)}",
                code="level-not-spoken",
                hint="Upgrade these nodes first. Retire any node that will not return",
            )
        changes = level_changes(target, self._engine.replica.registers, self._view, self._writer.hosts)
        value = {feature_level.LEVEL_KEY: feature_level.level_value(target)}
        return await self._writer.record(value, reason=reason or f"level {target}", dry_run=dry_run), changes


def _effect_json(lun: LunSettingsChange) -> LunEffectJson:
    return {
        "wwid": lun.wwid,
        "alias": lun.alias,
        "settings": [{"option": setting.option, "now": setting.now, "then": setting.then} for setting in lun.settings],
    }
