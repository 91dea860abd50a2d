"""Adaptation of hints to the distributions of the nodes that they are about. This module does no I/O."""

from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache

from store.codes.advice import Advice, Hint
from store.codes.distributions import Distribution, adapt_hint
from store.codes.finding import Finding


def with_host_commands(findings: Iterable[Finding], distributions: Mapping[str, Distribution]) -> Iterator[Finding]:
    """Yield the findings with hints that fit their nodes. A finding is split if its nodes need different hints.

    `distributions` omits the nodes that run Debian or report no distribution. Their hints stay as they are.
    """
    for problem in findings:
        if distributions.keys().isdisjoint(problem.nodes):
            yield problem
            continue
        nodes_by_hint: dict[Advice, list[str]] = {}
        for node in problem.nodes:
            nodes_by_hint.setdefault(_adapted(problem.advice, distributions.get(node, Distribution.DEBIAN)), []).append(node)
        for hint, nodes in nodes_by_hint.items():
            yield problem._replace(advice=hint, nodes=tuple(nodes))


@lru_cache(maxsize=256)
def _adapted(hint: Hint, distribution: Distribution) -> Advice:
    """Adapt each step. The cache saves that work for the thousands of rows that share a hint."""
    return adapt_hint(hint, distribution)
