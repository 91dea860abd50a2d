"""The check by cause: one service for everything that can be the cause of a problem, and each problem in exactly one service.

Checkmk monitors only the services that it has discovered, and reports one that has vanished as unknown. A service that began and ended
with its problem would miss the fault and complain about the repair. The services therefore exist while all is well.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence

from agent.cluster.diagnosis.cluster import Evidence
from agent.cluster.diagnosis.grouped.listing import problems_in
from agent.cluster.diagnosis.grouped.problem import Problem
from agent.cluster.diagnosis.nagios import PluginStatus, describe_problem
from agent.cluster.san.parts import NAMED_KINDS, Part
from agent.responses.check_services import ServiceCheckJson
from agent.responses.service import CheckResultJson
from store.codes.entry import Severity
from store.errors import abbreviate_list
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, STORAGE

CLUSTER = "cluster"
"""The ID and the name of the service that has the problems of no other service."""
_STATUSES = {Severity.ERROR: PluginStatus.CRITICAL, Severity.WARNING: PluginStatus.WARNING}
_MAX_LISTED = 3


def check_services(evidence: Evidence, nodes: Sequence[str], parts: Iterable[Part], overall: CheckResultJson) -> list[ServiceCheckJson]:
    """Return the services of these nodes, with `CLUSTER` last. `overall` is the ordinary check of the same evidence.

    The nodes that the evidence lacks are in maintenance.
    """
    wanted = set(nodes)
    named = [part for part in parts if part.kind in NAMED_KINDS and any(link.node in wanted for link in part.links)]
    names = {
        **{f"part:{part.id}": part.title.removeprefix("the ") for part in named},
        **{f"node:{node}": f"node {node}" for node in nodes},
        **{f"resource:{wwid}": f"LUN {evidence.name_of(wwid)}" for wwid in evidence.rows[MULTIPATH_MAP]},
        **{f"resource:{nqn}": f"subsystem {nqn}" for nqn in evidence.rows[NVME_SUBSYSTEM]},
        **{f"resource:{name}": f"storage {name}" for name in evidence.rows[STORAGE]},
        CLUSTER: CLUSTER,
    }
    own: dict[str, list[Problem]] = defaultdict(list)
    elsewhere: dict[str, list[str]] = defaultdict(list)
    for problem in problems_in(evidence):
        owner = next(service for service in _candidates(problem) if service in names)
        own[owner].append(problem)
        if problem.severity is not Severity.INFO:
            dead = {f"resource:{name}" for listed in problem.places_without_disk.values() for name in listed}
            for service in _affected(problem, named) - {owner}:
                elsewhere[service].append(f"{names[owner]} [{problem.id}]" + (" (no I/O)" if service in dead else ""))
    services = [_service(service, name, own[service], elsewhere[service]) for service, name in names.items()]
    skipped = {f"node:{node}" for node in nodes if node not in evidence.reporters}
    for entry in services:
        is_harmed = entry["status"] != PluginStatus.OK.name or bool(elsewhere[entry["id"]])
        if (entry["id"] in skipped or not evidence.reporters) and not is_harmed:
            entry["summary"] = "skipped because of maintenance"
    if _look_better(services, overall):
        services[-1] = cluster_service(overall)
    return services


def cluster_service(overall: CheckResultJson) -> ServiceCheckJson:
    """Return the overall result as the service `CLUSTER`."""
    return {"id": CLUSTER, "name": CLUSTER, "status": overall["status"], "summary": overall["summary"], "values": {}}


def _candidates(problem: Problem) -> list[str]:
    """Return the services that could have a problem, the best first."""
    outage = problem.outage
    if outage is None:
        resources = {name for lead in problem.group.leads for name in lead.ids}
    else:
        resources = set() if outage.parts else set(outage.subsystems or outage.luns)
    candidates = [f"part:{part}" for part in outage.parts] if outage else []
    if len(resources) == 1:
        candidates.append(f"resource:{min(resources)}")
    if len(subsystems := _subsystems(problem)) == 1:
        candidates.append(f"resource:{subsystems[0]}")
    if len(problem.nodes) == 1:
        candidates.append(f"node:{problem.nodes[0]}")
    return [*candidates, CLUSTER]


def _subsystems(problem: Problem) -> list[str]:
    """Return the subsystems of the namespaces that a problem names. A namespace has no service of its own."""
    wwids = {wwid for lead in problem.group.leads for wwid in lead.luns}
    return [nqn for nqn, namespaces in problem.evidence.named_namespaces.items() if not wwids.isdisjoint(namespaces)]


def _affected(problem: Problem, parts: Iterable[Part]) -> set[str]:
    """Return the services that suffer from a problem."""
    if problem.outage is not None and problem.outage.parts:
        links = problem.outage.links
        suffering = [part for part in parts if not part.links.isdisjoint(links)]
    else:  # a node that is offline, for example, does not watch its ports
        suffering = [] if problem.ids else [part for part in parts if part.node in problem.nodes]
    return {
        *(f"part:{part.id}" for part in suffering),
        *(f"resource:{name}" for name in (*problem.ids, *_subsystems(problem))),
        *(f"node:{node}" for node in problem.nodes),
    }


def _service(service: str, name: str, problems: Sequence[Problem], elsewhere: Sequence[str]) -> ServiceCheckJson:
    """Return one service. `problems` are its own, the worst first. `elsewhere` names the other services' problems that affect it."""
    sentences = [describe_problem(problem) for problem in problems[:_MAX_LISTED]] or ["no problem of its own"]
    if len(problems) > _MAX_LISTED:
        sentences.append(f"and {len(problems) - _MAX_LISTED} more (see pathmesh status)")
    if elsewhere:
        sentences.append(f"affected by {abbreviate_list(elsewhere, _MAX_LISTED)}")
    status = _STATUSES.get(problems[0].severity, PluginStatus.OK) if problems else PluginStatus.OK
    return {"id": service, "name": name, "status": status.name, "summary": "; ".join(sentences), "values": {}}


def _look_better(services: Iterable[ServiceCheckJson], overall: CheckResultJson) -> bool:
    """Return whether the services look better than the whole, as they do if a state is unknown for a reason that is only information."""
    statuses = {service["status"] for service in services}
    if overall["status"] == PluginStatus.CRITICAL.name:
        return PluginStatus.CRITICAL.name not in statuses
    return overall["status"] != PluginStatus.OK.name and statuses == {PluginStatus.OK.name}
