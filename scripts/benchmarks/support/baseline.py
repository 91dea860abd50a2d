"""Earlier revisions, which are measured in the same run as the current code.

The speed of the same code varies by up to 40 % from one hour to the next on a virtual machine. Rows that depend on it are therefore
compared with a baseline instead of an absolute target.
"""

import contextlib
import dataclasses
import json
import os
import subprocess
import sys
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from unittest.mock import patch

from scripts.benchmarks.support.table import ResultRow
from scripts.revisions import extract_revision

DEFAULT_REVISION = "119270d"
FABRIC_REVISION = "79bceb6"
"""The baseline of the fabric failures. `DEFAULT_REVISION` does not find causes in the SAN."""
RECENT_REVISION = "f55e4791"
"""The baseline of the replay, the command line and the idle agent. It already has incidents and the audit."""


class Baseline:
    """A copy of the project at another revision, which is extracted into `directory` on first use.

    Both methods raise OSError if the revision is not in the git history.
    """

    def __init__(self, revision: str, directory: Path) -> None:
        self.revision = revision
        self._directory = directory

    @contextlib.contextmanager
    def activated(self) -> Iterator[None]:
        """Let the agents, simulated hosts and commands that start inside this context run the baseline's code."""
        if not self._directory.exists():
            extract_revision(self.revision, self._directory)
        with patch.dict(os.environ, PYTHONPATH=str(self._directory)):
            yield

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
        return with_baseline(rows, {row["name"]: row["median"] for row in measured})


def with_baseline(rows: Iterable[ResultRow], medians: Mapping[str, float]) -> list[ResultRow]:
    """Return the rows with the baseline's medians, which are given by the name of the row."""
    return [dataclasses.replace(row, baseline=medians.get(row.name)) for row in rows]
