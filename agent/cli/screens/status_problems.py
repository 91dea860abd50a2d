"""The problems on the status screen, and one problem in full for `pathmesh status ID`."""

import time
from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import TYPE_CHECKING

from agent.cli.screens.layout import wrap_lines
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import printable, printable_line
from agent.cluster.diagnosis.grouped.text import impact_lines
from store.durations import format_duration
from store.errors import amount
from store.wording import with_full_stop

if TYPE_CHECKING:
    from agent.responses.problems import ClusterProblemJson, ListedProblemJson, ProblemDetailsJson, ProblemPathJson

PROBLEMS_SHOWN = 6
"""How many problems fit on one screen. With --verbose, all are shown."""
_NAMES_SHOWN, _NAMES_SHOWN_IN_FULL = 2, 100
_PATHS_SHOWN = 32
_SEVERITY_WIDTH = len("warning  ")
_INDENT = " " * (2 + _SEVERITY_WIDTH)


def problem_lines(console: Console, problems: "Sequence[ClusterProblemJson]", now: str) -> Iterator[str]:
    """Yield the problems, which are sorted worst first. `now` is the agent's time. Every kind of error is shown at least once."""
    shown = problems if console.verbose else _most_varied(problems)
    for problem in shown:
        yield from _one_problem(console, problem, _seconds(now), _NAMES_SHOWN_IN_FULL if console.verbose else _NAMES_SHOWN)
    if len(problems) > len(shown):
        yield f"  and {len(problems) - len(shown)} more: run `pathmesh status -v` to list all"


def listed_problem_lines(console: Console, problems: "Sequence[ListedProblemJson]") -> Iterator[str]:
    """Yield all of these problems with their codes."""
    for problem in problems:
        codes = f" ({', '.join(problem['codes'])})" if problem["codes"] else ""
        shown: ClusterProblemJson = problem.copy()
        shown["message"] += codes
        yield from _one_problem(console, shown, time.time(), _NAMES_SHOWN_IN_FULL if console.verbose else _NAMES_SHOWN)


def brief_problem_lines(console: Console, problems: "Sequence[ClusterProblemJson]") -> Iterator[str]:
    """Yield all of these problems without their guests and storages."""
    for problem in problems:
        yield from _one_problem(console, problem, time.time(), 0)


def details_lines(console: Console, problem: "ProblemDetailsJson") -> Iterator[str]:
    """Yield one problem with its symptoms, its paths and their reasons."""
    if requested := problem["requested"]:
        yield from (printable_line(requested["remark"]), "")
    yield from _one_problem(console, problem, time.time(), _NAMES_SHOWN_IN_FULL)
    yield f"{_INDENT}Began {'before ' if problem['since_before'] else 'at '}{printable(problem['since'])}"
    if problem["symptoms"]:
        yield from ("", console.paint("SYMPTOMS", "bold"), *console.finding_lines(problem["symptoms"], indent="  "))
    if paths := problem["paths"]:
        shown = paths if console.verbose else paths[:_PATHS_SHOWN]
        rows = [[path["node"], path["state"], path["name"], amount(path["luns"], "LUN")] for path in shown]
        yield from ("", console.paint("PATHS", "bold"), *console.table_lines(("",) * 4, rows, indent="  "))
        if len(paths) > len(shown):
            yield f"  and {len(paths) - len(shown)} more: add -v to list all"
        yield from _reason_lines(console, shown)
        yield from _connect_lines(console, shown)


def _connect_lines(console: Console, paths: "Sequence[ProblemPathJson]") -> Iterator[str]:
    caveats = {(path["node"], command): path["caveats"].get(command) for path in paths for command in path["commands"]}
    if caveats:
        yield from ("", console.paint("TO CONNECT", "bold"))
    for (node, command), caveat in caveats.items():
        yield f"  {printable_line(f'{node}: `{command}`')}"
        if caveat:
            yield f"    {printable_line(caveat)}."


def _reason_lines(console: Console, paths: "Sequence[ProblemPathJson]") -> Iterator[str]:
    """Yield each reason once, with its paths and its evidence."""
    alike: dict[tuple[str, tuple[str, ...]], dict[str, dict[str, None]]] = {}
    for path in paths:
        if why := path["why"]:
            title = why if path["reason"] else f"either {why}"
            alike.setdefault((title, tuple(path["evidence"])), {}).setdefault(path["node"], {})[path["name"]] = None
    if alike:
        yield from ("", console.paint("REASONS", "bold"))
    explained = {(path["node"], path["name"]) for path in paths if path["why"]}
    explained_nodes = {node for node, _ in explained}
    has_other_paths = any(path["node"] in explained_nodes and (path["node"], path["name"]) not in explained for path in paths)
    for (title, evidence), by_node in alike.items():
        yield f"  {printable_line(', '.join(by_node))}: {printable_line(title)}"
        if len(alike) > 1 or has_other_paths:
            yield from (f"    Path: {printable_line(name)}" for names in by_node.values() for name in names)
        yield f"    Evidence: {printable_line('; '.join(evidence))}"


def _one_problem(console: Console, problem: "ClusterProblemJson", now: float, max_names: int) -> Iterator[str]:
    """Yield the wrapped lines of a problem. If `max_names` is 0, its guests and storages are omitted."""
    severity = printable(problem["severity"])
    padding = " " * max(1, _SEVERITY_WIDTH - len(severity))
    message = printable_line(problem["message"])
    lines = [f"  {console.paint(severity, severity)}{padding}{printable(problem['id'])}  {message}{_duration(problem, now)}"]
    if max_names:
        lines += (_INDENT + printable_line(line) for line in impact_lines(problem, max_names))
    if hint := printable_line(problem["hint"]):
        lines.append(_INDENT + with_full_stop(hint))
    yield from wrap_lines(console, lines, indent=len(_INDENT))


def _duration(problem: "ClusterProblemJson", now: float) -> str:
    seconds = max(0, round(now - _seconds(problem["since"])))
    if problem["since_before"] and seconds < 10:
        return ""
    return f" ({'at least ' if problem['since_before'] else ''}{format_duration(seconds)})"


def _seconds(timestamp: str) -> float:
    return datetime.fromisoformat(timestamp).timestamp()


def _most_varied(problems: "Sequence[ClusterProblemJson]") -> "list[ClusterProblemJson]":
    """Return the problems that fit on the screen, in their order: the first of each code that is no mere note, and then the worst."""
    first_of_code: dict[tuple[str, str], int] = {}
    for index, problem in enumerate(problems):
        if problem["severity"] != "info":
            first_of_code.setdefault((problem["code"], problem["severity"]), index)
    chosen = set(first_of_code.values())
    others = [index for index in range(len(problems)) if index not in chosen]
    chosen.update(others[: max(0, PROBLEMS_SHOWN - len(chosen))])
    return [problems[index] for index in sorted(chosen)]
