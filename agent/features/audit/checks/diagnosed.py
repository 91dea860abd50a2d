"""The checks whose findings others compute: `pathmesh doctor` and the audit of the SAN."""

from collections.abc import Iterator

from agent.cluster.view.queries.hosts_without_luns import gaps_without_luns
from agent.features.audit.checks.boot_disks import is_initramfs_warning
from agent.features.audit.checks.core.objects import ATTACHMENTS, HOSTS, attached_luns
from agent.features.audit.checks.examined import examined_luns
from agent.features.audit.model.check import Check, Examined, NotChecked, Note, Result, Warn, about
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.current_mounts import CurrentMountFacts
from apply.cells.audit.mounts import OMITS_EXCLUSIVE
from store.codes.advice import Advice
from store.codes.audit.files import HOST_PROBLEM
from store.codes.entry import Code, Effect, Severity
from store.codes.finding import Subject
from store.codes.host import ALERT_FAILED, ALERT_PROGRAM_UNSAFE
from store.codes.maps import SINGLE_POINT_OF_FAILURE
from store.codes.table import HANGS_IO, LACKS_DEVICE, RISKS_DATA, STOPS_IO, lookup_condition


def _host_problems(evidence: AuditEvidence) -> Iterator[Result]:
    for problem in evidence.problems:
        if problem.severity is Severity.INFO:
            continue
        text = about("{message} ({code})", code=problem.code, message=problem.ungrouped_message or problem.message)
        # Without their nodes, equal steps let the warnings of several nodes share one ID.
        cure = Advice.of(*(step._replace(nodes=()) for step in problem.all_steps().steps))
        luns, key = problem.ids, str(problem.code)
        if problem.about is Subject.STORAGE:
            luns, key = (), " ".join([key, *problem.ids])
            text = about("storage {storages}: " + text.template, **dict(text.parameters), storages=", ".join(problem.ids))
        warning = Warn("", text, cure, luns, key, broken=True, consequence=_consequence(problem.code), cause=problem.code)
        failover, reboot = problem_effects(problem.code)
        for node in problem.nodes:
            if not is_initramfs_warning(evidence, node, problem.code):
                yield warning._replace(node=node, failover=failover, reboot=reboot)
    for node in evidence.nodes:
        for gap in gaps_without_luns(evidence.cells, node, has_agent=evidence.config is not None):
            yield Note(node, f"no SAN LUN: {gap.message}", step=gap.hint)
        yield from _uncompared_mounts(evidence, node)
        yield Examined(node, 1)


def _uncompared_mounts(evidence: AuditEvidence, node: str) -> Iterator[NotChecked]:
    """Yield the reason why the status may miss a file system or a guest that this node and another one have."""
    facts, error = evidence.reading(node, CurrentMountFacts)
    if facts is None or len(evidence.cells.node_names()) < 2:
        return
    if error:
        yield NotChecked(node, error)
    elif facts.omitted or facts.omitted_pools:
        yield NotChecked(node, OMITS_EXCLUSIVE)
    elif facts.guests_unknown:
        yield NotChecked(node, facts.guests_unknown)
    elif facts.omitted_guests:
        yield NotChecked(node, "the node has more guests than it can report", settle="Check that no other node runs these guests")


def problem_effects(code: Code) -> tuple[Effect, Effect]:
    """Return a problem's effects on the answers for failover and a reboot: those that its code declares, or that its traits imply."""
    entry = lookup_condition(code)
    if entry is None:  # only a later version knows what it means
        return Effect.DOUBTS, Effect.DOUBTS
    failover, reboot = entry.failover, entry.reboot
    lacks_access = entry.stops_io or entry.lacks_device
    has_path_fault = entry.follows_path_loss or entry.names_path_fault or entry.too_few_paths
    if entry.risks_data:
        failover = Effect.REFUTES
    elif failover is Effect.NONE and (lacks_access or has_path_fault):
        failover = Effect.DOUBTS
    if reboot is Effect.NONE and (lacks_access or entry.risks_data):
        reboot = Effect.DOUBTS
    return failover, reboot


def _consequence(code: Code) -> str:
    """Return the harm of a problem, or "" if it is only a risk. With an agent, the report has the problem's own words instead."""
    if code in HANGS_IO:
        return "I/O to the LUNs is waiting"
    if code in STOPS_IO | LACKS_DEVICE:
        return "The host has no access to the LUNs"
    if code in RISKS_DATA:
        return "A write can damage data"
    return "You may not learn of the next failure" if code in (ALERT_FAILED, ALERT_PROGRAM_UNSAFE) else ""


def _attachments(evidence: AuditEvidence) -> Iterator[Result]:
    for node in evidence.nodes:
        yield from examined_luns(evidence, node, attached_luns(evidence, node))


DOCTOR_CHECK = Check(
    HOST_PROBLEM,
    "The hosts and their paths have no other problem now",
    "The host may lose access to its storage at the next failure or reboot",
    _host_problems,
    objects=HOSTS,
    failover=Effect.DOUBTS,  # each warning has the effects of its problem instead
    reboot=Effect.DOUBTS,
    needs_maps=True,
)
SAN_CHECK = Check(
    SINGLE_POINT_OF_FAILURE,
    "No single point of failure needs attention",
    "One failure can cut these nodes off from the LUNs",
    _attachments,  # its findings have their own IDs and acceptances, so `agent.features.audit.report.cluster` adds them
    objects=ATTACHMENTS,
    failover=Effect.REFUTES,
    reboot=Effect.NONE,
    needs_maps=True,
    compares_nodes=True,
    fault="LUNs depend on a single point of failure",
    is_beyond_host=True,
)
