"""One run of a plan, with or without its disturbance, and the record of what the agents have reported."""

import contextlib
import time
from dataclasses import dataclass, field
from typing import NamedTuple
from unittest.mock import patch

from agent.cluster.diagnosis.grouped.listing import problem_list
from agent.features.alerts import loop
from agent.features.alerts.destinations import Destination
from agent.features.alerts.message import AlertMessage
from apply.health.sick.detector import SUSTAINED_SECONDS
from scripts.cluster.san_sample import configure
from tests.agent.features.incidents.night import NightHosts
from tests.agent.sequences.disturbed.agents import DisturbedNodes, disturbed_nodes
from tests.agent.sequences.disturbed.plans import LUNS, Plan, Step

QUIET_SECONDS = 65
"""No fault begins or ends for this long before the disturbance."""
RETURN_SECONDS = 45
"""The same after it. This outlasts the grace time of the alerts."""
LAST_SECONDS = 45
"""The time after the last step, in which its alert is sent."""
_SETTINGS = {"alerts": {"program": "/bin/true", "gather_seconds": 10}}


class Problem(NamedTuple):
    """A problem in the list of an agent or in an alert. `cause` is its part of the SAN, or else its code."""

    id: str
    cause: str
    nodes: tuple[str, ...]


class Alert(NamedTuple):
    kind: str
    problems: frozenset[Problem]
    subject: str


class Incident(NamedTuple):
    code: str
    subject: str
    failures: int


@dataclass
class Record:
    """`lists` has the problems that each running agent lists, for each second from the start of the disturbance."""

    lists: list[dict[str, frozenset[Problem]]] = field(default_factory=list)
    alerts: list[Alert] = field(default_factory=list)
    incidents: dict[str, list[Incident]] = field(default_factory=dict)

    async def deliver(self, message: AlertMessage) -> None:
        problems = (Problem(each["id"], each["cause"] or each["code"], tuple(each["nodes"])) for each in message["problems"])
        self.alerts.append(Alert(message["kind"], frozenset(problems), message["subject"]))


def play(plan: Plan, *, disturbed: bool) -> Record:
    """Run a plan on a new cluster. Its steps have the same times with and without the disturbance."""
    record = Record()
    inbox = Destination("inbox", "inbox", record.deliver)
    with disturbed_nodes(plan.nodes, _SETTINGS) as cluster:
        is_slow = any(step.action == "slow" for step in (*plan.before, *plan.after))
        hosts = NightHosts(cluster.directory, plan.nodes, len(LUNS), guests=True, setup=plan.setup, iops=200 * is_slow)
        hosts.write()
        hosts.write_device_table()
        with patch.object(loop, "configured_destinations", return_value=[inbox]), cluster.running():
            configure(cluster.run, hosts)
            cluster.run("defaults", "set", f"no-path-retry={plan.no_path_retry}")
            cluster.wait(35)
            for step in plan.before:
                _perform(step, cluster, hosts)
            cluster.wait(QUIET_SECONDS)
            _disturb(plan, cluster, record, disturbed=disturbed)
            for step in plan.after:
                _perform(step, cluster, hosts)
            cluster.wait(LAST_SECONDS if plan.after else 0)
            for name in hosts.node_names:
                listed = cluster.get("/v1/incidents", on=name)["incidents"]
                record.incidents[name] = [Incident(each["code"], each["subject"]["name"], each["failures"]) for each in listed]
    return record


def _disturb(plan: Plan, cluster: DisturbedNodes, record: Record, *, disturbed: bool) -> None:
    began, everyone = time.monotonic(), list(cluster._nodes)

    def watch(names: list[str], seconds: float) -> None:
        while (next_second := len(record.lists) + 1) <= seconds:
            cluster.wait(began + next_second - time.monotonic())
            record.lists.append({name: _problems(cluster, name) for name in names})
        cluster.wait(began + seconds - time.monotonic())

    others = [name for name in everyone if name != plan.node]
    with getattr(cluster, plan.disturbance)(plan.node) if disturbed else contextlib.nullcontext():
        watch(others, plan.seconds)
    watch(others, plan.seconds + 4)  # the agent has yet to hear its peers
    watch(everyone, plan.seconds + RETURN_SECONDS)


def _problems(cluster: DisturbedNodes, name: str) -> frozenset[Problem]:
    listed = problem_list(cluster._nodes[name].problems.snapshot()).problems
    return frozenset(Problem(each.id, each.outage.id if each.outage else each.code, tuple(each.nodes)) for each in listed)


def _perform(step: Step, cluster: DisturbedNodes, hosts: NightHosts) -> None:
    def show(seconds: float) -> None:
        hosts.write()
        cluster.poll()  # as kernel events do; otherwise a restart would change the order in which the nodes notice a fault
        cluster.wait(seconds)

    match step.action:
        case "fail" | "remove":
            hosts.fail(*step.parts, vanish=step.action == "remove")
        case "slow":
            hosts.slow(*step.parts)
            show(SUSTAINED_SECONDS + 20)  # the fault begins when it is reported
        case "flap":
            for _ in range(3):
                hosts.fail(*step.parts)
                show(3)
                hosts.restore(*step.parts)
                show(3)
        case "refuse":
            for node, lun, count in (part.split("/") for part in step.parts):
                hosts.down += hosts.paths(node, lun, "refused")[: int(count)]
        case "stop-multipathd":
            for node in step.parts:
                cluster.stop(node, "host")
        case "restore":
            hosts.reset()
            hosts.down = []
    show(step.seconds)
