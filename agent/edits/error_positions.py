"""Line numbers for the validation errors of an edit that was submitted as text."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager

from agent.edits.write_errors import EditRejected
from store.codes.finding import Finding


@contextmanager
def with_line_numbers(get_lines: Callable[[], Mapping[tuple[str, str], int]]) -> Iterator[None]:
    """Add line numbers to the problems of an `EditRejected` raised inside the block.

    `get_lines` returns the line of each (key, option) pair. The line of a section header is listed under the option "".
    """
    try:
        yield
    except EditRejected as error:
        lines = get_lines()
        problems = [
            _with_line(problem, lines.get((problem.key, problem.option)) or lines.get((problem.key, ""), 0)) for problem in error.problems
        ]
        raise EditRejected(sorted(problems, key=lambda problem: problem.line)) from None


def _with_line(problem: Finding, line: int) -> Finding:
    return problem if problem.line else problem.at(line)
