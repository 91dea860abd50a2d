"""Golden files for the record of the last alert, as a node stores it and reports it to its peers."""

from collections.abc import Iterator

import msgspec

from agent.alerts.delivery_state import Report, Sent
from agent.alerts.problem_tracker import Paths, Trouble, Watch
from store.codes.finding import About, finding
from store.codes.maps import PATH_FAILED


def alert_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and content of each file."""
    trouble = Trouble(finding(PATH_FAILED, about=About.LUN, ids=["3600a"], nodes=["n2"]), Paths(1, 2))
    sent = Sent(7, "n1", 1_700_000_000, Watch(0).look([trouble], {}, 0, healthy=False).hashes)
    yield "record.json", msgspec.json.encode(sent)
    yield "report.json", msgspec.json.encode(Report(sent, 2))
