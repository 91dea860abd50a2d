"""A preview of the effects of raising the feature level. It is shown beforehand because the level can never be lowered."""

from dataclasses import dataclass, replace
from typing import Any

from agent.edits.writer import problem_json
from agent.view.cluster_view import Picture
from apply.config.checks.shadowed_defaults import remarks_on_defaults
from apply.config.defaults_placement import place
from apply.config.effective_changes import Effect, effects, named
from apply.config.host_facts import Hosts
from apply.config.recheck_wwid import level_remarks
from apply.options.problems import Problem
from store.codes.entry import Severity
from store.document import DEFAULTS
from store.errors import listed
from store.replica.registers import Fold


@dataclass(frozen=True)
class LevelChanges:
    """The LUNs whose settings change, the conflicting sections whose winner changes, and further warnings."""

    luns: tuple[Effect, ...]
    more_luns: int
    sections: tuple[str, ...]
    remarks: tuple[Problem, ...]

    def json(self) -> dict[str, Any]:
        """Return the JSON form used in API responses."""
        return {
            "luns": [lun.json() for lun in self.luns],
            "more_luns": self.more_luns,
            "sections": list(self.sections),
            "warnings": [problem_json(problem) for problem in self.remarks],
        }


def level_changes(wanted: int, registers: Fold, picture: Picture, hosts: Hosts) -> LevelChanges:
    """Return the effects of raising the cluster to level `target` with the current configuration."""
    before = picture.config.model
    after = replace(before, level=wanted)
    luns, more = named(effects(before, after, hosts))
    existing = {*remarks_on_defaults(before, hosts)}
    remarks = [problem for problem in remarks_on_defaults(after, hosts) if problem not in existing]
    moved = place(after, after.defaults).luns.keys() - place(before, before.defaults).luns.keys()
    return LevelChanges(luns, more, registers.moved_by(wanted), (*remarks, *_others(moved), *level_remarks(before, after, hosts)))


def _others(options: set[str]) -> list[Problem]:
    """Report the `defaults` options that will stop applying to unmanaged maps. Until then they apply unless overridden."""
    if not options:
        return []
    names = listed([name.replace("_", "-") for name in sorted(options)], 10)
    message = f"{names}: maps of LUNs that are not configured go by `defaults` no longer, where they did"
    return [Problem("defaults-for-luns", DEFAULTS, message, severity=Severity.INFO)]
