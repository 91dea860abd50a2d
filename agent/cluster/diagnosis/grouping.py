"""Grouping of findings (diagnosed problems) for display: one that several LUNs or nodes share is reported once, with their names."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

from store.codes.cluster import NODE_BEHIND
from store.codes.finding import Finding, Subject
from store.codes.maps import NOT_REPORTED, REPORTER_LEFT, REPORTER_OFFLINE, REPORTER_STALE, REPORTER_SUSPECT, REPORTER_UNHEARD
from store.codes.sentence import Sentence
from store.codes.storages import STORAGES_NOT_LOOKED_AT
from store.codes.table import CODE_TABLE
from store.errors import abbreviate_list, list_nodes

_MAX_LISTED = 3
_TITLES = {Subject.LUN: "", Subject.STORAGE: "storage ", Subject.SUBSYSTEM: ""}
_OF_SEVERAL_NODES = {
    NOT_REPORTED: "the nodes do not report this LUN or storage",
    REPORTER_STALE: "the nodes have not reported recently",
    REPORTER_SUSPECT: "the nodes are not responding and may be offline",
    REPORTER_OFFLINE: "the nodes are offline",
    REPORTER_LEFT: "the nodes have left the cluster",
    REPORTER_UNHEARD: "the nodes have not reported yet",
    NODE_BEHIND: "each node is online, but lacks a change and has stored none for a minute or more",
    STORAGES_NOT_LOOKED_AT: "each node could not check its storage devices recently",
}
"""The descriptions of codes whose subject is "the node", for several nodes."""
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
        key = (*case_of(finding), finding.cause)
        by_problem.setdefault(key, []).append(finding)
    return [merged for group in by_problem.values() for merged in _merge(group, name_of, aliases or {}, node_count)]


def case_of(item: Finding) -> tuple[object, ...]:
    """Return the key that is equal for the findings which differ only in their place. The message stands for the parameters."""
    return item.code, item.severity, item.about, item.message, item.advice


def with_path_labels(findings: Iterable[Finding], label_paths: Callable[[str], str]) -> list[Finding]:
    """Return the findings with labels in their messages. The parameter `paths` keeps the identities."""
    labelled = []
    for item in findings:
        if item.template and not item.key and (paths := item.parameter("paths")):
            fault = item.template.format_map(dict(item.parameters, paths=label_paths(str(paths))))
            item = item.with_sentence((item.sentence or Sentence())._replace(fault=fault))
        labelled.append(item)
    return labelled


def _merge(findings: Sequence[Finding], name_of: Callable[[str], str], aliases: Mapping[str, str], node_count: int) -> Iterator[Finding]:
    """Merge findings that differ only in their ids and nodes."""
    first = findings[0]
    arguments: dict[str, tuple[tuple[str, str, str], ...]] = {}
    for finding in findings:
        for name in finding.ids[:1]:
            arguments[name] = arguments.get(name, ()) + finding.arguments
    for ids, nodes in _groups(findings):
        names = [name_of(name) for name in ids] if first.about is Subject.LUN else ids
        sentence = _sentence(first, names, nodes, node_count)
        first_arguments = arguments.get(ids[0], ()) if ids else ()
        alias = aliases.get(ids[0], "") if ids and first.about is Subject.LUN else ""
        merged = first._replace(message=sentence.text, sentence=sentence, ungrouped_message=first.message, ids=ids, nodes=nodes)
        sources = tuple(source for item in findings for source in item.sources if source.node in nodes) if first.sources else ()
        yield merged._replace(arguments=first_arguments, alias=alias, sources=sources)


def _sentence(item: Finding, names: Sequence[str], nodes: Sequence[str], node_count: int) -> Sentence:
    """Return the message of a finding for these resources and nodes."""
    fault = item.message
    if len(nodes) > 1 and item.code in _OF_SEVERAL_NODES and fault == CODE_TABLE[item.code].description:
        fault = _OF_SEVERAL_NODES[item.code]
    title, where = _TITLES.get(item.about, ""), list_nodes(nodes, node_count, _MAX_LISTED)
    if resources := title + abbreviate_list(names, _MAX_LISTED):
        return Sentence(fault, resources, where, title + names[0] if len(names) > 1 else "")
    lists_nodes = len(nodes) > 1 and not len(nodes) == node_count > _MAX_LISTED
    return Sentence(fault, where, first_name=nodes[0] if lists_nodes else "")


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
