"""The splitting of a finding whose nodes need different messages or hints. This module does no I/O."""

from collections.abc import Callable, Collection, Iterable, Iterator

from store.codes.advice import Hint
from store.codes.finding import Finding
from store.grouping import group_by


def for_nodes(problem: Finding, nodes: Collection[str]) -> Finding:
    """Return the finding for those of its nodes that are among `nodes`, without the arguments of the others."""
    arguments = tuple(argument for argument in problem.arguments if argument[0] in nodes)
    return problem._replace(nodes=tuple(node for node in problem.nodes if node in nodes), arguments=arguments)


def split_by_node(problem: Finding, case_on: Callable[[Finding, str], Finding]) -> Iterator[Finding]:
    """Yield each distinct case that `case_on` makes of the finding, for the nodes that have it."""
    nodes_by_case = group_by(problem.nodes, lambda node: case_on(problem, node))
    return (for_nodes(case, nodes) for case, nodes in nodes_by_case.items())


def set_apart(problem: Finding, nodes: Collection[str], advice: Hint, arguments: Iterable[tuple[str, str, str]] = ()) -> Iterator[Finding]:
    """Yield the finding for its other nodes, and then with this advice and its arguments for those among `nodes`."""
    if others := [node for node in problem.nodes if node not in nodes]:
        yield for_nodes(problem, others) if nodes else problem
    if len(others) < len(problem.nodes):
        yield for_nodes(problem, nodes)._replace(advice=advice, arguments=tuple(arguments))
