"""The record of when each node last reported."""

from collections.abc import Iterator

import msgspec

REPORT_TIMES = {"n1": 1_800_000_000, "n2": 1_799_999_000}


def report_time_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of the file."""
    yield "nodes.json", msgspec.json.encode(REPORT_TIMES)
