"""The comparison of native NVMe namespaces between the nodes that are connected to one subsystem."""

import re
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping

from agent.features.audit.checks.peers.compare import working_luns
from agent.features.audit.model import steps
from agent.features.audit.model.check import NotChecked, Note, Result, Warn
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.mounts import MountFacts
from apply.cells.audit.names import NameFacts
from apply.cells.nvme_subsystem import ListedNamespace, SubsystemDetail
from apply.host.kernel.nvme_records import controller_works
from apply.volumes.boot.entries import device_path
from store.codes.hints import fill_placeholders
from store.errors import abbreviate_list
from store.health.cells import NVME_SUBSYSTEM

_LINK = re.compile(r"/dev/disk/by-id/nvme-(.+?)(?:-part[0-9]+)?")
_LACKS = "the node is connected to the subsystem, but lacks a namespace that another node has"
MAP_IT = "map the namespace to the node's host NQN on the array. `pathmesh lun show LUN` has that name, and the command that scans"
UNMASK = "The node is connected to further controllers. On the array, present the namespace to this host through all of them"


def missing_namespaces(evidence: AuditEvidence, reported: Collection[tuple[str, str]]) -> Iterator[Result]:
    """Find the namespaces that a connected node lacks, except those `reported` for it. Only a need makes that a warning."""
    subsystems = {node: subsystems_of(evidence, node) for node in evidence.nodes}
    offered: dict[str, set[str]] = defaultdict(set)
    for of_node in subsystems.values():
        for nqn, detail in of_node.items():
            offered[nqn].update(namespace.wwid for namespace in detail.namespaces or () if namespace.wwid)
    for node in evidence.nodes:
        own, connected = evidence.namespaces[node], working_luns(evidence, node, NVME_SUBSYSTEM)
        wanted = {wwid for nqn in connected for wwid in offered[nqn] if (node, wwid) not in reported}
        absent = wanted - own.working - own.dead
        if omitted := sorted(filter(own.may_have, absent)):
            yield NotChecked(node, "the node does not report all of its namespaces", omitted, settle=steps.REMOVE_UNNEEDED)
        elif absent:
            yield from _absences(evidence, node, absent)


def _absences(evidence: AuditEvidence, node: str, absent: set[str]) -> Iterator[Result]:
    users: dict[str, set[str]] = defaultdict(set)
    for link in (evidence.reading(node, NameFacts).facts or NameFacts()).absent_links or ():
        for wwid in absent.intersection(_luns_of_link(evidence, link.name)):
            users[wwid].update(link.users)
    for wwid in sorted(users):
        problem = f"{_LACKS}, and that is named in {abbreviate_list(sorted(users[wwid]), 3)}"
        yield Warn(node, problem, f"If the node should use it, {MAP_IT}", [wwid])
    if others := sorted(absent.difference(users)):
        yield Note(node, _LACKS, others, f"If the node should have it, {fill_placeholders(MAP_IT, {'LUN': others[0]})}")


def _luns_of_link(evidence: AuditEvidence, link: str) -> set[str]:
    """Return the LUNs that a link stands for, by its name or according to another node's entry with that source."""
    if match := _LINK.fullmatch(link):
        return {match[1]}
    entries = (entry for facts in evidence.facts(MountFacts).values() for entry in facts.entries)
    return {wwid for entry in entries if device_path(entry.source) == link for wwid in entry.luns}


def subsystems_of(evidence: AuditEvidence, node: str) -> Mapping[str, SubsystemDetail]:
    """Return a node's subsystems by their NQNs."""
    return {nqn: cell.read(SubsystemDetail) for nqn, cell in evidence.cells.cells_of(node, NVME_SUBSYSTEM).items()}


def masked_namespaces(evidence: AuditEvidence, node: str) -> set[str]:
    """Return the namespaces that a connected controller does not present. Connecting another one would not give them a path."""
    subsystems = subsystems_of(evidence, node).values()
    return {namespace.wwid for subsystem in subsystems for namespace in subsystem.namespaces or () if absent_paths(subsystem, namespace)}


def absent_paths(subsystem: SubsystemDetail, namespace: ListedNamespace) -> int:
    """Return the number of connected controllers that have never presented a namespace."""
    presenting = {*namespace.paths, *(namespace.missing_paths or ())}
    return sum(controller_works(controller.state) is True and controller.id not in presenting for controller in subsystem.path_list)
