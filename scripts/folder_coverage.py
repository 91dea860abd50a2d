"""The table that `scripts/coverage` prints: the branch coverage by folder, from a JSON report of coverage.py."""

import json
import sys
from collections import Counter
from collections.abc import Mapping
from pathlib import Path, PurePosixPath
from typing import Any


def coverage_by_folder(files: Mapping[str, Any]) -> list[str]:
    """Return a heading, and a line for each folder that has branches. A folder includes its subfolders, and `.` is the total."""
    branches: Counter[PurePosixPath] = Counter()
    missed: Counter[PurePosixPath] = Counter()
    for name, file in files.items():
        for folder in PurePosixPath(name).parents:
            branches[folder] += file["summary"]["num_branches"]
            missed[folder] += file["summary"]["missing_branches"]
    lines = ["branches  missed  reached  folder"]
    for folder, count in sorted(branches.items()):
        if count:
            per_mille = 1000 * (count - missed[folder]) // count  # rounded down, so that 100 % means every branch
            lines.append(f"{count:8}  {missed[folder]:6}  {per_mille / 10:5.1f} %  {folder}")
    return lines


if __name__ == "__main__":
    report = json.loads(Path(sys.argv[1]).read_text())
    print(*coverage_by_folder(report["files"]), sep="\n")
