"""A preview of the effects of raising the feature level. It is shown beforehand because the level can never be lowered."""

from dataclasses import dataclass, replace
from typing import Any

from agent.view.cluster_view import ClusterView
from apply.config.checks.shadowed_defaults import advise_defaults
from apply.config.defaults_placement import place_defaults
from apply.config.effective_changes import LunSettingsChange, effective_changes, truncate_changes
from apply.config.host_facts import HostFacts
from apply.config.recheck_wwid import level_change_notices
from store.codes.entry import Severity
from store.codes.finding import Finding, finding_at
from store.document import DEFAULTS
from store.errors import abbreviate_list
from store.replica.registers import RegisterMap


@dataclass(frozen=True)
class LevelChanges:
    """The LUNs whose settings change, the conflicting sections whose winner changes, and further warnings."""

    luns: tuple[LunSettingsChange, ...]
    more_luns: int
    sections: tuple[str, ...]
    remarks: tuple[Finding, ...]

    def json(self) -> dict[str, Any]:
        """Return the JSON form used in API responses."""
        return {
            "luns": [lun.json() for lun in self.luns],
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
    return LevelChanges(
        luns,
        more,
        registers.keys_changed_by_level(target),
        (*remarks, *_unmanaged_map_remarks(moved), *level_change_notices(before, after, hosts)),
    )


def _unmanaged_map_remarks(options: set[str]) -> list[Finding]:
    """Report the `defaults` options that will stop applying to unmanaged maps. Until then they apply unless overridden."""
    if not options:
        return []
    names = abbreviate_list([name.replace("_", "-") for name in sorted(options)], 10)
    message = f"{names}: maps of LUNs that are not configured go by `defaults` no longer, where they did"
    return [finding_at("defaults-for-luns", DEFAULTS, message, severity=Severity.INFO)]
