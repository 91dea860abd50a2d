"""The list of what an answer does not cover. These facts could only have contradicted a label, or hosts cannot see them at all."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from agent.cluster.san.arrays.contradictions import informative_groups
from agent.cluster.san.checks.exposure import Exposures
from agent.cluster.san.checks.iscsid import why_iscsid_unchecked
from agent.cluster.san.checks.question import Question
from agent.cluster.san.graph import San
from agent.cluster.san.parts import Link, PartKind
from agent.cluster.san.probes import Probes
from store.errors import abbreviate_list, list_nodes


class Unchecked(NamedTuple):
    """One omission. Programs use the `topic`, and the `message` follows the words "not checked"."""

    topic: str
    message: str


def unchecked_facts(san: San, question: Question, exposures: Exposures) -> Iterator[Unchecked]:
    """Yield the facts that an answer to this question takes on trust."""
    parts = [*question.parts, *question.maintenance]
    kinds = {part.kind for part in parts}
    links = [link for link in san.links if san.nodes[link.node].fresh and link.may_have_fabric]
    if nodes := _nodes(san, (link for link in links if link.host_port and not exposures.host_facts(link).link)):
        yield Unchecked("link-state", f"the link state of host ports on {nodes}, so only the path checks show that they work")
    if PartKind.FABRIC in kinds:
        yield Unchecked("fabric-labels", "whether the fabrics are on different switches")
    if PartKind.ARRAY_PORT in kinds:
        yield Unchecked("array-ports", "whether the array has put another address on the same physical port")
    if kinds & {PartKind.ARRAY_PORT, PartKind.CONTROLLER, PartKind.ARRAY}:
        yield from _unverified_labels(san)
    if any(map(san.ports_move, san.parts)):
        yield Unchecked("moved-ports", "whether a controller is down already: its ports may have moved to its partner")


def unproven_paths(san: San, probes: Probes, links: Iterable[Link]) -> Iterator[Unchecked]:
    """Yield those of the links that an answer relies on although they may lose large frames."""
    by_reason = defaultdict(list)
    for link in sorted(links):
        if probes.has_failed(link):
            by_reason["large-pings", link.array_port, "large pings are lost, but the array may ignore them on all paths"].append(link)
        elif reason := probes.why_unchecked(link):
            by_reason["mtu-probe", link.array_port, reason].append(link)
    for (code, port, reason), unproven in by_reason.items():
        yield Unchecked(code, f"whether the paths from {_nodes(san, unproven)} to {san.port_name(port)} carry large frames: {reason}")


def unchecked_iscsid(san: San, question: Question, links: Iterable[Link]) -> Iterator[Unchecked]:
    """Yield the nodes on whose iSCSI links an answer relies although iscsid may be stopped."""
    by_reason = defaultdict(list)
    for link in sorted(links):
        if reason := why_iscsid_unchecked(question.iscsid, link):
            by_reason[reason].append(link)
    for reason, unproven in by_reason.items():
        yield Unchecked("iscsid", f"whether iscsid is running on {_nodes(san, unproven)}: {reason}")


def _unverified_labels(san: San) -> Iterator[Unchecked]:
    unverified = []
    for array in san.arrays.all():
        compared = {port for ports in informative_groups(san.arrays, array.ports).values() for port in ports}
        unverified += [san.port_name(port) for port in sorted(array.ports - compared) if san.labels_controller(port)]
    if unverified:
        message = f"the controller labels of {abbreviate_list(unverified, 4)}, because no ALUA port groups confirm them"
        yield Unchecked("controller-labels", message)
    if len(names := [array.label for array in san.arrays.all() if array.label]) > 1:
        yield Unchecked("array-labels", f"whether {abbreviate_list(names, 4)} are different arrays, as their labels say")


def _nodes(san: San, links: Iterable[Link]) -> str:
    return list_nodes(sorted({link.node for link in links}), len(san.nodes), 6)
