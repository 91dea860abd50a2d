"""The running and reporting of the steps of a check."""

import time
from collections.abc import Callable, Iterable

from scripts.cluster.nodes import NotReached
from scripts.hostlab.errors import LabError
from scripts.manual.pages import PageError


def run_steps(place: str, steps: Iterable[Callable[[], None]]) -> None:
    """Run the steps, and print the result of each. Raises LabError at the first failure."""
    for step in steps:
        began, title = time.monotonic(), f"{place}:{step.__name__.replace('_', ' ')}"
        try:
            step()
        except (LabError, NotReached, PageError) as error:
            raise LabError(f"{title}: {error}") from error
        print(f"ok  {title} ({time.monotonic() - began:.0f} s)", flush=True)


def expect(subject: str, actual: object, expected: object) -> None:
    if actual != expected:
        raise LabError(f"{subject}: {actual!r}, but should be {expected!r}")


def expect_in(text: str, *phrases: str) -> None:
    if missing := [phrase for phrase in phrases if phrase not in text]:
        raise LabError(f"the output lacks {missing}:\n{text[:3000]}")
