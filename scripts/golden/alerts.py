"""Golden files for the record of the last alert, as a node stores it and reports it to its peers."""

from collections.abc import Iterator

import msgspec

from agent.features.alerts.delivery_state import DeliveryReport, SentAlert
from agent.features.alerts.down_ports import down_ports
from agent.features.alerts.problem_tracker import AlertFinding, PathSummary, ProblemTracker
from store.codes.finding import Subject, finding
from store.codes.maps import PATH_FAILED


def alert_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and content of each file."""
    trouble = AlertFinding(finding(PATH_FAILED, about=Subject.LUN, ids=["3600a"], nodes=["n2"]), PathSummary(1, 2))
    sent = SentAlert(7, "n1", 1_700_000_000, ProblemTracker(0).update([trouble], {}, 0, healthy=False).hashes)
    yield "record.json", msgspec.json.encode(sent)
    yield "report.json", msgspec.json.encode(DeliveryReport(sent, 2))


def alert_port_files() -> Iterator[tuple[str, bytes]]:
    """Yield the record of an alert with the ports of its down paths."""
    paths = PathSummary(1, 2, ("fc:0x2100000000000002>0x5000000000000002",))
    problems = [AlertFinding(finding(PATH_FAILED, about=Subject.LUN, ids=["3600a"], nodes=["n2"]), paths)]
    marks = ProblemTracker(0).update(problems, {}, 0, healthy=False).hashes
    yield "record.json", msgspec.json.encode(SentAlert(7, "n1", 1_700_000_000, marks, down_ports(problems)))
