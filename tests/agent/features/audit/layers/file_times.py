"""The order of changes to files, by the kernel's time stamps. Those are coarse, so two writes in a row can get the same."""

import time

from scripts.cluster.patience import patient


def moment_after_changes(root):
    """Return a wall-clock time that is later than every change below `root` so far, and earlier than every further one."""
    newest = max(file.lstat().st_ctime_ns for file in root.rglob("*"))
    clock, deadline = root / "clock", time.monotonic() + patient(10)
    while clock.touch() or clock.stat().st_ctime_ns < newest + 1_000_000:
        assert time.monotonic() < deadline, "the time stamps of files do not advance"
        time.sleep(0.001)
    return (newest + 500_000) / 1e9
