"""Faults of an edit that was made from a text: each gets the line of what it is about."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace

from agent.edits.writer import Refused
from apply.options.problems import Problem


@contextmanager
def placed(told: Callable[[], Mapping[tuple[str, str], int]]) -> Iterator[None]:
    """Give the problems of a refusal their lines; `told` gives those of options, and of sections under the option ""."""
    try:
        yield
    except Refused as fault:
        lines = told()
        found = [_at(problem, lines.get((problem.key, problem.option)) or lines.get((problem.key, ""), 0)) for problem in fault.problems]
        raise Refused(sorted(found, key=lambda problem: problem.line)) from None


def _at(problem: Problem, line: int) -> Problem:
    return problem if problem.line or not line else replace(problem, message=f"line {line}: {problem.message}", line=line)
