"""An earlier revision, which is measured in the same run as the current code.

The speed of the same code varies by up to 40 % from one hour to the next on a virtual machine. Rows that depend on it are therefore
compared with a baseline instead of an absolute target.
"""

import contextlib
import dataclasses
import json
import os
import subprocess
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path
from typing import TypeVar
from unittest.mock import patch

from scripts.benchmarks.support.table import ResultRow, Statistic, Target
from scripts.revisions import PREVIOUS_RELEASE, extract_revision

DEFAULT_REVISION = PREVIOUS_RELEASE
NO_REGRESSION = Target(Statistic.BASELINE, 1.15)
"""The target that guards a time against a regression. Smaller differences can be noise."""

_Subject = TypeVar("_Subject")
_Value = TypeVar("_Value")


class Baseline:
    """A copy of the project at another revision, which is extracted into `directory` on first use.

    The methods raise OSError if the revision is not in the git history.
    """

    def __init__(self, revision: str, directory: Path) -> None:
        self.revision = revision
        self._directory = directory

    def extracted(self) -> Path:
        """Return the directory with the revision's files."""
        if not self._directory.exists():
            extract_revision(self.revision, self._directory)
        return self._directory

    @contextlib.contextmanager
    def activated(self) -> Iterator[None]:
        """Let the agents, simulated hosts and commands that start inside this context run the baseline's code."""
        with patch.dict(os.environ, PYTHONPATH=str(self.extracted())):
            yield

    @contextlib.contextmanager
    def both(
        self, start: Callable[[], contextlib.AbstractContextManager[_Subject]], *, baseline_first: bool = False
    ) -> Iterator[tuple[_Subject, _Subject]]:
        """Enter `start()` once with each version's code, and yield the current version's result and then the baseline's."""
        subjects = {}
        with contextlib.ExitStack() as stack:
            for is_baseline in (baseline_first, not baseline_first):
                with self.activated() if is_baseline else contextlib.nullcontext():
                    subjects[is_baseline] = stack.enter_context(start())
            yield subjects[False], subjects[True]

    def alternate(
        self, subjects: tuple[_Subject, _Subject], run: Callable[[_Subject], _Value], rounds: int
    ) -> tuple[tuple[_Value, ...], tuple[_Value, ...]]:
        """Call `run` for the two results of `both` in turn, each with its own code, and return the values of each.

        The order changes after each round, so that a machine that is getting slower or faster favours neither version.
        """
        values: tuple[list[_Value], list[_Value]] = ([], [])
        for number in range(rounds):
            for side in (number % 2, 1 - number % 2):
                with self.activated() if side else contextlib.nullcontext():
                    values[side].append(run(subjects[side]))
        return tuple(values[0]), tuple(values[1])

    def add_to(self, rows: Iterable[ResultRow], benchmark: str, quick: bool) -> list[ResultRow]:
        """Run the revision's own version of `benchmark`, and return `rows` with its medians. Raises OSError if it measures nothing."""
        output = self._directory / f"{benchmark}.json"
        command = [sys.executable, "-m", "scripts.benchmarks.run", benchmark, "--json", str(output), *(["--quick"] if quick else [])]
        with self.activated():
            # The exit status is also 1 if the revision misses a target, or cannot extract its own baseline.
            subprocess.run(command, cwd=self._directory, stdout=subprocess.DEVNULL, check=False)
        measured = json.loads(output.read_text())["rows"] if output.exists() else []
        if not measured:
            raise OSError(f"the benchmark failed at the baseline {self.revision}")
        return _with_medians(rows, {row["name"]: row["median"] for row in measured})


def with_baseline(rows: Iterable[ResultRow], earlier: Iterable[ResultRow]) -> list[ResultRow]:
    """Return the rows with the medians of the baseline's rows of the same names."""
    return _with_medians(rows, {row.name: row.median for row in earlier})


def _with_medians(rows: Iterable[ResultRow], medians: Mapping[str, float]) -> list[ResultRow]:
    return [dataclasses.replace(row, baseline=medians.get(row.name)) for row in rows]
