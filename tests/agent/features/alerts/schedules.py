"""The alert schedules of three nodes in virtual time."""

from agent.features.alerts.delivery_state import DeliveryReport
from agent.features.alerts.message import AlertMessage, compose
from agent.features.alerts.origin import Origin
from agent.features.alerts.problem_tracker import AlertFinding, PathSummary, ProblemTracker
from agent.features.alerts.schedule import Schedule
from store.codes.entry import Code
from store.codes.finding import Subject, finding
from store.codes.maps import PATH_FAILED, REPORTER_OFFLINE
from store.health.detail import read_detail

NAMES = ("n1", "n2", "n3")


def lun(name: str, usable: int = 1, node: str = "n3", code: Code = PATH_FAILED) -> AlertFinding:
    return AlertFinding(finding(code, about=Subject.LUN, ids=[name], nodes=[node]), PathSummary(usable, 4, ("fc:1>2",)))


class World:
    def __init__(self) -> None:
        self.now = 0
        self.nodes = {name: (ProblemTracker(30), Schedule(name, 120, 86_400)) for name in NAMES}
        self.sides: list[tuple[str, ...]] = [NAMES]
        self.broken: set[str] = set()
        self.uninformed: set[str] = set()
        """The nodes that are known to lack the other nodes' reports."""
        self.stalled: set[str] = set()
        """The nodes that are reachable, but send nothing."""
        self.healthy = True
        self.maintenance: set[str] = set()
        self.last: AlertMessage = {}

    def run(self, seconds: int, *problems: AlertFinding, step: int = 1) -> list[tuple[int, str, str]]:
        """Advance time and return each delivery attempt as (elapsed seconds, node, alert kind or "failed")."""
        tries = []
        for passed in range(0, seconds, step):
            reports = {name: read_detail(schedule.report.to_plain(), DeliveryReport) for name, (_, schedule) in self.nodes.items()}
            for side in self.sides:
                tries += [
                    (passed, name, kind) for name in side if (kind := self._check_node(name, {n: reports[n] for n in side}, problems))
                ]
            self.now += step
        return tries

    def _check_node(self, name: str, reports: dict[str, DeliveryReport], problems: tuple[AlertFinding, ...]) -> str:
        tracker, schedule = self.nodes[name]
        away = [each for each in NAMES if each not in reports]
        seen = [each for each in problems if each.node not in away] + [
            AlertFinding(finding(REPORTER_OFFLINE, nodes=[each])) for each in away
        ]
        seen = [each for each in seen if each.node not in self.maintenance]
        incarnations = {each: None if each in away else 1 for each in NAMES if each not in self.maintenance}
        situation = tracker.update(seen, incarnations, self.now, healthy=self.healthy, maintenance=self.maintenance)
        for report in reports.values():
            schedule.merge_sent(report.sent, self.now - report.sent.at, self.now)
        due = schedule.due(situation, reports, reports, self.now, uninformed=self.uninformed - {name})
        if due is None or name in self.stalled:
            return ""
        if name in self.broken:
            schedule.record_failure(self.now)
            return "failed"
        before = self.last.get("subject")
        self.last = compose(due, Origin("c", name, away, sorted(self.maintenance)), self.now)
        assert self.last["subject"] != before or len(self.sides) > 1
        schedule.record_success(due, self.now, self.now, self.last["subject"])
        return due.kind

    def failing(self) -> list[str]:
        """Return the nodes that show `alert-failed`."""
        return [name for name, (_, schedule) in self.nodes.items() if schedule.failing]
