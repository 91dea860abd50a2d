"""The cell with the results of a node's MTU probes and its growing error counters."""

from apply.cells.audit.paths import FAILED, PASSED, STANDARD, CounterGrowth, PathFacts, ProbedLink
from apply.health.links.counters import THRESHOLDS

PATH_FACTS = PathFacts(
    links=[
        ProbedLink("10.0.1.11", "10.0.1.10:3260", "10.0.1.20", "eth1", "eth1", 9216, 9000, outcome, "the session has no connection")
        for outcome in (PASSED, FAILED, STANDARD)
    ],
    growing=[CounterGrowth(kind, "eth1", serious=True) for kind in THRESHOLDS],
    unchecked_counters=["the kernel lacks counters for eth2"],
)
