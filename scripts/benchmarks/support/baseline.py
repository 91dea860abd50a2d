"""The benchmarks of an earlier revision, run alternately with the current ones.

The CPU time of the same code varies by up to 40 % from one hour to the next on a virtual machine. CPU rows therefore have no absolute
target. They are compared with a baseline that is measured in the same run.
"""

import dataclasses
import json
import os
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path

from scripts.benchmarks.support.table import ResultRow

DEFAULT_REVISION = "119270d"
_ROOT = Path(__file__).parents[3]


class Baseline:
    """A copy of the project at another revision, which has its own virtual environment and runs its own `scripts/bench`."""

    def __init__(self, revision: str, directory: Path) -> None:
        self._revision = revision
        self._directory = directory

    def add_to(self, rows: Iterable[ResultRow], benchmark: str, quick: bool) -> list[ResultRow]:
        """Run `benchmark` at the baseline's revision, and return `rows` with the medians of the rows of the same names.

        Raises OSError if the revision is not in the git history, or if its benchmark fails.
        """
        script, output = self._directory / "scripts" / "bench", self._directory / f"{benchmark}.json"
        if not script.exists():
            self._extract()
        environment = os.environ | {"PYTHON": str(Path(sys.executable).resolve())}  # The same build of Python.
        command = [str(script), benchmark, "--json", str(output), *(["--quick"] if quick else [])]
        # The exit status is ignored, because it is also 1 if the baseline misses one of its own targets.
        subprocess.run(command, env=environment, stdout=subprocess.DEVNULL, check=False)
        if not output.exists() or (result := json.loads(output.read_text()))["failed"]:
            raise OSError(f"the benchmark failed at the baseline {self._revision}")
        medians = {row["name"]: row["median"] for row in result["rows"]}
        return [dataclasses.replace(row, baseline=medians.get(row.name)) for row in rows]

    def _extract(self) -> None:
        archive = subprocess.run(["git", "archive", "--end-of-options", self._revision], cwd=_ROOT, capture_output=True, check=False)
        if archive.returncode:
            raise OSError(f"the baseline {self._revision} is not in the git history: fetch it, or choose another one with --against")
        subprocess.run(["tar", "-x", "-C", self._directory], input=archive.stdout, check=True)
