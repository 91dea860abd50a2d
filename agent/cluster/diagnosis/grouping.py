"""Grouping of findings (diagnosed problems) for display: one that several LUNs or nodes share is reported once, with their names."""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

from store.codes.finding import Finding, Subject
from store.errors import abbreviate_list, list_nodes

_MAX_LISTED = 3
_TITLES = {Subject.LUN: "", Subject.STORAGE: "storage ", Subject.SUBSYSTEM: ""}
_PLURAL_VERBS = {"is": "are", "has": "have", "does": "do", "could": "could", "cannot": "cannot"}
_FURTHER_SINGULAR = re.compile(r"[,;]|\b(it|its|and (is|has|does))\b")
"""A further clause or a pronoun, which may refer to one node too."""
_NONE = ("",)
"""Placeholder for the ids or the nodes of a finding that has none."""

_Group = tuple[tuple[str, ...], tuple[str, ...]]
"""Ids and nodes. The problem exists for each of the ids on each of the nodes."""


def group_findings(
    findings: Iterable[Finding], name_of: Callable[[str], str], aliases: Mapping[str, str] | None = None, node_count: int = 0
) -> list[Finding]:
    """Return the findings grouped, in their order. Each message starts with the affected LUNs and nodes, and is true of all of them.

    `aliases` has the names that the commands in hints use instead of WWIDs. `node_count` is the size of the cluster.
    """
    by_problem: dict[tuple[object, ...], list[Finding]] = {}
    for finding in findings:
        key = (finding.code, finding.severity, finding.message, finding.advice, finding.about, finding.cause)
        by_problem.setdefault(key, []).append(finding)
    return [merged for group in by_problem.values() for merged in _merge(group, name_of, aliases or {}, node_count)]


def with_path_labels(findings: Iterable[Finding], label_paths: Callable[[str], str]) -> list[Finding]:
    """Return the findings with the labels of the paths in their messages."""
    return [item._replace(message=label_paths(item.message)) for item in findings]


def _merge(findings: Sequence[Finding], name_of: Callable[[str], str], aliases: Mapping[str, str], node_count: int) -> Iterator[Finding]:
    """Merge findings that differ only in their ids and nodes."""
    first = findings[0]
    arguments: dict[str, tuple[tuple[str, str, str], ...]] = {}
    for finding in findings:
        for name in finding.ids[:1]:
            arguments[name] = arguments.get(name, ()) + finding.arguments
    for ids, nodes in _groups(findings):
        title = _TITLES.get(first.about, "") + abbreviate_list(
            [name_of(name) if first.about is Subject.LUN else name for name in ids], _MAX_LISTED
        )
        location = " on ".join(filter(str.strip, (title, list_nodes(nodes, node_count, _MAX_LISTED))))
        message = _about_several_nodes(first.message) if len(nodes) > 1 else first.message
        message = f"{location}: {message}" if location else message
        first_arguments = arguments.get(ids[0], ()) if ids else ()
        alias = aliases.get(ids[0], "") if ids and first.about is Subject.LUN else ""
        merged = first._replace(message=message, ungrouped_message=first.message, ids=ids, nodes=nodes)
        sources = tuple(source for item in findings for source in item.sources if source.node in nodes) if first.sources else ()
        yield merged._replace(arguments=first_arguments, alias=alias, sources=sources)


def _about_several_nodes(message: str) -> str:
    """Reword a message whose subject is "the node". Return any other message unchanged."""
    predicate = message.removeprefix("the node ")
    verb, _, rest = predicate.partition(" ")
    if predicate == message or verb not in _PLURAL_VERBS:
        return message
    if _FURTHER_SINGULAR.search(rest):
        return f"each node {predicate}"
    return f"the nodes {_PLURAL_VERBS[verb]} {rest}"


def _groups(findings: Sequence[Finding]) -> list[_Group]:
    """Return few groups that contain exactly the affected pairs of id and node.

    Either the nodes with the same ids form a group, or the ids with the same nodes. The first way is preferred, because a failed port
    affects the LUNs of one node, and because it never gives more groups than there are nodes.
    """
    if len({finding.nodes for finding in findings}) == 1:  # the usual case in a large outage, which need not visit each pair
        names = dict.fromkeys(name for finding in findings for name in finding.ids)
        return [(tuple(filter(None, names)), tuple(sorted(filter(None, set(findings[0].nodes)))))]
    ids_by_node: dict[str, dict[str, None]] = {}
    nodes_by_id: dict[str, dict[str, None]] = {}
    for finding in findings:
        for name in finding.ids or _NONE:
            for node in finding.nodes or _NONE:
                ids_by_node.setdefault(node, {})[name] = None
                nodes_by_id.setdefault(name, {})[node] = None
    by_node = _with_same_members(ids_by_node)
    by_id = [(ids, nodes) for nodes, ids in _with_same_members(nodes_by_id)]
    return [(tuple(filter(None, ids)), tuple(sorted(filter(None, nodes)))) for ids, nodes in min(by_node, by_id, key=len)]


def _with_same_members(members_by_key: dict[str, dict[str, None]]) -> list[tuple[list[str], list[str]]]:
    """Return each distinct set of members with the keys that have it, both in their original order."""
    groups: dict[frozenset[str], tuple[list[str], list[str]]] = {}
    for key, members in members_by_key.items():
        groups.setdefault(frozenset(members), (list(members), []))[1].append(key)
    return list(groups.values())
