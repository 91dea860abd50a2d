"""The time of a run's tests by folder, which shows where to save some. `PATHMESH_TEST_TIMES=1` adds it to pytest's summary."""

from collections import Counter
from pathlib import PurePosixPath

DEPTH = 4
"""Deeper folders count for their parent."""
SHORTEST_SECONDS = 5


def times_by_folder(reports):
    """Return lines with the seconds of each folder's setups, calls and teardowns, the longest first. Parallel workers add up."""
    seconds = Counter()
    for report in reports:
        if hasattr(report, "duration"):
            folder = PurePosixPath(report.nodeid.partition("::")[0]).parent
            seconds["/".join(folder.parts[:DEPTH])] += report.duration
    lines = [f"{total:6.0f} s  {folder}" for folder, total in seconds.most_common() if total >= SHORTEST_SECONDS]
    return [*lines, f"{seconds.total():6.0f} s  in all"]
