"""The `ProblemSource` for agents that crash again and again. Each agent reports its own count (`agent.base.crash_counter`).

Unlike other problems, this one lasts while its node is silent. Such an agent is offline most of the time, and may never run long
enough to send an alert itself.
"""

from agent.base.crash_counter import QUIET_SECONDS
from agent.cluster.problems.sources import Contribution, Scope
from apply.cells.node_facts import NodeFacts
from store.codes.finding import finding
from store.codes.host import AGENT_CRASHING
from store.health.cells import NODE_FACTS


def crash_loops(scope: Scope) -> Contribution:
    """Return a warning for each node that has reported a crash loop within the quiet time."""
    findings = []
    for node in (*scope.nodes, *scope.silent):
        cell = scope.view.cell(node, NODE_FACTS, "node")
        crashes = cell.read(NodeFacts).crashes if cell is not None else 0
        if not crashes:
            continue
        age = scope.view.report_times.age_seconds(node)
        if age is not None and age < QUIET_SECONDS:
            template = "the agent on {node} keeps crashing (at least {crashes} times)"
            findings.append(finding(AGENT_CRASHING, template, nodes=[node], node=node, crashes=crashes))
    return Contribution(findings)
