"""The causes on the status screen. Each is a headline that stands for the findings it explains."""

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from agent.cli.terminal.console import Console
from agent.cli.terminal.output import printable_line
from store.codes.maps import COMMON_CAUSE

if TYPE_CHECKING:
    from store.codes.finding_json import FindingJson

CAUSES_SHOWN = 3
"""How many causes fit on one screen. With --verbose, all are shown."""


def is_folded(finding: "FindingJson") -> bool:
    """Return whether a finding names a cause or is explained by one. `cause_lines` shows both kinds."""
    return bool(finding.get("cause"))


def cause_lines(console: Console, findings: "Sequence[FindingJson]") -> Iterator[str]:
    """Yield the headline and the hint of each cause. With --verbose, the findings that it explains follow."""
    causes = [finding for finding in findings if finding.get("code") == COMMON_CAUSE]
    shown = causes if console.verbose else causes[:CAUSES_SHOWN]
    for cause in shown:
        yield from console.problem_lines(cause, f": {printable_line(str(cause.get('message')))}", indent="  ")
        if console.verbose:
            symptoms = (finding for finding in findings if finding is not cause and finding.get("cause") == cause.get("cause"))
            yield from console.finding_lines(symptoms, indent="    ")
    if len(causes) > len(shown):
        yield f"  and {len(causes) - len(shown)} more causes: run `pathmesh status -v` to list all"


def explained_nodes(findings: "Sequence[FindingJson]") -> dict[str, set[str]]:
    """Return, by WWID, the nodes on which the LUN's down paths all belong to causes."""
    nodes: dict[str, set[str]] = {}
    for finding in findings:
        if is_folded(finding) and finding.get("code") != COMMON_CAUSE:
            for wwid in finding.get("ids") or ():
                nodes.setdefault(wwid, set()).update(finding.get("nodes") or ())
    return nodes
