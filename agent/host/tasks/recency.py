"""The proof that a task is recent enough for `pvresize`.

The age that all nodes report is a lower bound, and a report can be old when it arrives. An upper bound needs a round trip:

1. A node stores the reading of its clocks when it first sees the task, and reports a number that identifies this reading.
2. The author reports the number back, together with the task's present age.
3. The author measured after the reading, so the task was at most that old at the reading. The node stores this bound.

A delay at any step only raises the bound.
"""

import math
from collections.abc import Iterable

import msgspec

from agent.cluster.view.expiry.timers import ClockReading
from agent.host.tasks.journal import TaskRecord
from apply.cells.tasks import TaskProgress
from apply.tasks.task import RECENT_SECONDS


def is_recent(record: TaskRecord, now: ClockReading) -> bool | None:
    """Return whether the task is proven to be younger than `RECENT_SECONDS`, or None while the proof can still arrive."""
    if _seconds_since_seen(record, now) + (record.age_when_seen or 0) >= RECENT_SECONDS:
        return False
    return None if record.age_when_seen is None else True


def with_age_exchange(progress: TaskProgress, record: TaskRecord, now: ClockReading, requests: Iterable[int]) -> TaskProgress:
    """Add this node's request to its report, or the author's answer to the peers' `requests`."""
    if is_recent(record, now) is None and not record.state.final:
        return msgspec.structs.replace(progress, age_request=_request_number(record))
    is_author = record.age_when_seen == 0
    if is_author and (numbers := sorted(filter(None, requests))):
        age = int(min(_seconds_since_seen(record, now), RECENT_SECONDS)) + 1
        return msgspec.structs.replace(progress, answered_requests=numbers, age_answer=age)
    return progress


def answered_age(record: TaskRecord, author: TaskProgress) -> int | None:
    """Return the bound for `TaskRecord.age_when_seen` in the author's report, or None if that does not answer this node's request."""
    if author.age_answer > 0 and _request_number(record) in author.answered_requests:
        return author.age_answer
    return None


def _request_number(record: TaskRecord) -> int:
    return 0 if record.seen is None else int(record.seen.steady * 1e9) + 1


def _seconds_since_seen(record: TaskRecord, now: ClockReading) -> float:
    seen = record.seen
    if seen is None or seen.boot != now.boot or now.steady < seen.steady:
        return math.inf  # no clock proves how long a host was off
    # The steady clock of a virtual machine can stand still while the machine is paused.
    return max(now.steady - seen.steady, now.wall - seen.wall)
