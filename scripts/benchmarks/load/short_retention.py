"""A wrapper that runs `pathmesh` with a shorter retention where the real one takes hours or days to pass.

Usage: python -m scripts.benchmarks.load.short_retention PATHMESH ARGUMENT …
"""

import dataclasses
import sys

from agent.cli import main
from agent.features.tasks import cleanup
from store.limits import LIMITS

KEEP_TASK_SECONDS = 10
DATABASE_LIMITS = {"history_edits": 2_000, "events": 400}
"""These limits apply to rows in the database. All limits on data in memory keep their real values."""

if __name__ == "__main__":
    cleanup.KEEP_FINISHED_SECONDS = KEEP_TASK_SECONDS
    for name, value in DATABASE_LIMITS.items():
        LIMITS[name] = dataclasses.replace(LIMITS[name], value=value)
    del sys.argv[0]
    sys.exit(main())
