"""The parts with which `lun show` reports each problem of a map or a subsystem once, with its next step."""

from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING

from agent.cli.errors import ApiError
from agent.cli.screens.layout import wrap_lines
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import printable_line
from store.codes.finding_json import FindingJson
from store.errors import amount

if TYPE_CHECKING:
    from agent.responses.problems import ProblemDetailsJson, ProblemsJson


def problems_of(console: Console, resource: str, findings: Sequence[FindingJson]) -> "list[ProblemDetailsJson]":
    """Return the problems of the status that concern a WWID or an NQN. There are none if one has just ended."""
    if not findings:
        return []
    try:
        listed: ProblemsJson = console.get("/v1/problems")
        own = [problem for problem in listed["problems"] if resource in problem["ids"]]
        # The listed form takes precedence, because only its step points to `pathmesh status ID`.
        return [console.get(f"/v1/problems/{problem['id']}") | problem for problem in own]
    except ApiError as error:
        if error.status != 404:
            raise
        return []


def unlisted_findings(findings: Iterable[FindingJson], problems: "Iterable[ProblemDetailsJson]") -> list[FindingJson]:
    """Return the findings that are no symptom of these problems."""
    symptoms = {symptom["code"] for problem in problems for symptom in problem["symptoms"]}
    return [finding for finding in findings if finding["code"] not in symptoms]


def fitted_path_lines(console: Console, paths_by_title: Mapping[str, Sequence[str]], room: int) -> list[str]:
    """Return a line for each title with its paths. The paths beyond `room` rows are counted."""
    lines: list[str] = []
    unlisted = sum(map(len, paths_by_title.values()))
    for title, paths in paths_by_title.items():
        rows = list(wrap_lines(console, [printable_line(f"{title}: {', '.join(paths)}")]))
        rows_for_the_count = 1 if unlisted > len(paths) else 0
        if len(lines) + len(rows) + rows_for_the_count > max(room, 1):
            return [*lines, f"{amount(unlisted, 'more path' if lines else 'path')} with problems: add -v to list all"]
        lines += rows
        unlisted -= len(paths)
    return lines
