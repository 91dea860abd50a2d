"""The PROBLEMS section for an older agent, whose status has findings but no grouped problems. A cause stands for its symptoms."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any

from agent.cli.screens.layout import wrap_lines
from agent.cli.screens.sort_order import lun_rank
from agent.cli.screens.status_groups import once_per_group, path_name
from agent.cli.screens.status_luns import lun_name
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import printable, printable_line
from agent.cli.terminal.problems import group_problems, problem_text
from agent.cluster.diagnosis.impact.text import describe_impact
from agent.cluster.diagnosis.path_text import Labeller, labeller_of
from store.codes.cluster import CONFLICTS
from store.codes.finding_json import FindingJson
from store.codes.maps import COMMON_CAUSE

FINDINGS_SHOWN = 8
CAUSES_SHOWN = 3
PATHS_SHOWN = 4
"""How many findings, causes and broken paths fit on one screen. With --verbose, all are shown."""
_AFFECTED_SHOWN, _AFFECTED_SHOWN_VERBOSE = 2, 100
"""How many nodes, guests per node and storages the line about the affected guests names."""


def finding_lines(console: Console, document: Mapping[str, Any], node_messages: Sequence[str]) -> list[str]:
    """Return the lines of the PROBLEMS section: the findings, the nodes' other messages, the broken paths and the guests."""
    problems = (document.get("config") or {}).get("problems") or ()
    messages = {problem.get("message") for problem in problems}
    findings = [
        finding for finding in document.get("findings") or () if finding.get("message") not in messages and finding.get("code") != CONFLICTS
    ]
    lines: list[str] = []
    for problem in group_problems(problems, verbose=console.verbose):
        lines += console.problem_lines(problem, problem_text(problem)[0], indent="  ")
    unfolded = [finding for finding in findings if not _is_folded(finding)]
    shown = unfolded if console.verbose else _most_varied(unfolded)
    lines += console.finding_lines((finding for finding in shown if finding.get("severity") == "error"), indent="  ")
    lines += _cause_lines(console, findings)
    lines += console.finding_lines((finding for finding in shown if finding.get("severity") != "error"), indent="  ")
    if len(unfolded) > len(shown):
        lines.append(f"  and {len(unfolded) - len(shown)} more: run `pathmesh status -v` to list all")
    lines += node_messages
    impact = describe_impact(document.get("affects") or (), _AFFECTED_SHOWN_VERBOSE if console.verbose else _AFFECTED_SHOWN)
    impact_lines = [f"  {printable_line(impact)}"] if impact else []
    max_paths = max(1, PATHS_SHOWN - len(list(wrap_lines(console, impact_lines))))  # the two share their part of the screen
    if not console.verbose:
        lines += _broken_paths(console, document.get("luns") or (), max_paths, _explained_nodes(findings), labeller_of(document))
    return [*lines, *impact_lines]


def _broken_paths(
    console: Console, luns: Collection[Mapping[str, Any]], max_paths: int, explained: Mapping[str, set[str]], label: Labeller
) -> list[str]:
    """Return a line per failed or lost path, worst LUN first. A path that several LUNs share, as behind one port, is listed once.

    `explained` has, by WWID, the nodes whose paths a cause covers. They are left out.
    """
    names_by_path: dict[tuple[str, str, str], list[str]] = {}
    for lun in sorted((lun for lun in luns if lun.get("state") not in ("healthy", "unused")), key=once_per_group(lun_rank)):
        cells = lun.get("nodes") or {}
        for node in sorted(cells.keys() - explained.get(lun.get("wwid", ""), set())):
            cell = cells[node]
            for kind, field in (("failed", "failed_paths"), ("lost", "missing_paths")):
                for path in cell.get(field) or () if cell.get("state") in ("degraded", "failed", "missing") else ():
                    names_by_path.setdefault((kind, node, label(path_name(lun, path))), []).append(lun_name(lun))
    lines = []
    for (kind, node, path), names in list(names_by_path.items())[:max_paths]:
        affected = names[0] if len(names) == 1 else f"{len(names)} LUNs"
        lines.append(f"  {console.paint(f'{kind} path', 'failed')} {printable(f'on {node} ({affected}): {path}')}")
    if len(names_by_path) > max_paths:
        lines.append(f"  and {len(names_by_path) - max_paths} more: run `pathmesh status -v` to list all paths")
    return lines


def _most_varied(findings: "Sequence[FindingJson]") -> "list[FindingJson]":
    """Return the findings that fit on the screen, in their order. Every code is shown at least once."""
    counts: Counter[object] = Counter()
    repeats = []
    for finding in findings:
        repeats.append(counts[finding.get("code")])
        counts[finding.get("code")] += 1
    chosen = sorted(range(len(findings)), key=repeats.__getitem__)[: max(FINDINGS_SHOWN, len(counts))]
    return [findings[index] for index in sorted(chosen)]


def _is_folded(finding: "FindingJson") -> bool:
    """Return whether a finding names a cause or is explained by one. `_cause_lines` shows both kinds."""
    return bool(finding.get("cause"))


def _cause_lines(console: Console, findings: "Sequence[FindingJson]") -> Iterator[str]:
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


def _explained_nodes(findings: "Sequence[FindingJson]") -> dict[str, set[str]]:
    """Return, by WWID, the nodes on which the LUN's down paths all belong to causes."""
    nodes: dict[str, set[str]] = {}
    for finding in findings:
        if _is_folded(finding) and finding.get("code") != COMMON_CAUSE:
            for wwid in finding.get("ids") or ():
                nodes.setdefault(wwid, set()).update(finding.get("nodes") or ())
    return nodes
