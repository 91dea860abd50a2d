"""Small models of a SAN, and the question whether their parts may stop."""

from collections.abc import Sequence
from typing import Any

from agent.cluster.san.checks.ok_to_stop import StopVerdict, check_stop
from agent.cluster.san.checks.question import NodeAges, Question
from agent.cluster.san.graph import San
from agent.cluster.san.paths import Group, PathState, Pattern, SanNode, SanPath
from apply.cells.ports import ArrayPort, PortFacts
from tests.agent.cluster.san.scenarios import Scenario

LONG_AGO = NodeAges(3600, detection=30)
C0, C1 = ("a0", "b0"), ("a1", "b1")


def ask(site: Scenario | San, *parts: str, maintenance: Sequence[str] = (), ages: Any = None, **conditions: Any) -> StopVerdict:
    san = site if isinstance(site, San) else site.san()
    all_ages = {name: value for name, value in (dict.fromkeys(san.nodes, LONG_AGO) | (ages or {})).items() if value is not None}
    return check_stop(san, Question([*map(san.resolve, parts)], all_ages, maintenance=[*map(san.resolve, maintenance)], **conditions))


def assert_unknown(verdict: StopVerdict, words: str) -> None:
    assert (verdict.answer, verdict.lost) == ("unknown", {}) and any(words in reason for reason in verdict.reasons), verdict


def one_node(*patterns: Pattern, labels: Any = None, ports: Sequence[ArrayPort] = ()) -> San:
    groups = tuple(Group(pattern, frozenset({f"lun{number}"})) for number, pattern in enumerate(patterns))
    return San([SanNode("n1", groups, ports=PortFacts((), ports))], labels)


def working(*ends: tuple[str, str], **fields: Any) -> Pattern:
    return Pattern(tuple(SanPath(*pair, PathState.WORKING) for pair in ends), **fields)
