"""What a higher feature level changes in the cluster as it is: said before it is raised, for it is never taken back."""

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
    """The LUNs whose settings change, the sections in conflict of which another value is in force then, and what else there is to know."""

    luns: tuple[Effect, ...]
    more_luns: int
    sections: tuple[str, ...]
    remarks: tuple[Problem, ...]

    def json(self) -> dict[str, Any]:
        """As it stands in answers."""
        return {
            "luns": [lun.json() for lun in self.luns],
            "more_luns": self.more_luns,
            "sections": list(self.sections),
            "warnings": [problem_json(problem) for problem in self.remarks],
        }


def level_changes(wanted: int, fold: Fold, picture: Picture, hosts: Hosts) -> LevelChanges:
    """What changes once the cluster is at the wanted level, with the configuration as it is."""
    before = picture.config.model
    after = replace(before, level=wanted)
    luns, more = named(effects(before, after, hosts))
    known = {*remarks_on_defaults(before, hosts)}
    remarks = [problem for problem in remarks_on_defaults(after, hosts) if problem not in known]
    left = place(after, after.defaults).luns.keys() - place(before, before.defaults).luns.keys()
    return LevelChanges(luns, more, fold.moved_by(wanted), (*remarks, *_others(left), *level_remarks(before, after, hosts)))


def _others(gone: set[str]) -> list[Problem]:
    """What maps of nobody's LUNs have no more: until then `defaults` hold for them too, where nothing goes before."""
    if not gone:
        return []
    names = listed([name.replace("_", "-") for name in sorted(gone)], 10)
    message = f"{names}: maps of LUNs that are not configured go by `defaults` no longer, where they did"
    return [Problem("defaults-for-luns", DEFAULTS, message, severity=Severity.INFO)]
