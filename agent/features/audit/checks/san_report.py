"""The report of the single points of failure, and the warnings that the audit adds to the status."""

from collections import defaultdict
from collections.abc import Collection, Iterator
from weakref import WeakKeyDictionary

from agent.cluster.diagnosis.accepted_setups import Setups
from agent.cluster.diagnosis.direct_use import DirectUses, direct_use_findings, single_path_uses
from agent.cluster.diagnosis.outages import Rows
from agent.cluster.diagnosis.redundancy import KINDS_WITH_PATHS
from agent.cluster.san.graph import San
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.retired_luns import is_retired
from agent.features.audit.acceptances.covers import CHECK_OPTION
from agent.features.audit.acceptances.in_effect import accepted_in_effect
from agent.features.audit.acceptances.remainders import MOUNT_OPTION
from agent.features.audit.san.setups import PATH_COUNT_CODES, cabling_weaknesses, direct_use_weakness
from agent.features.audit.san.weaknesses import Audit, Weakness, audit
from agent.responses.san import AuditFindingJson, AuditJson
from apply.cells.multipath_map import MapDetail
from store.codes.advice import NO_ADVICE, Advice, Role, Step, steps_json
from store.codes.entry import Code, Severity
from store.codes.finding import Finding, Source, finding
from store.codes.maps import BELOW_EXPECTED, RECOVERING, SINGLE_FAILURE_DOMAIN, SINGLE_POINT_OF_FAILURE
from store.document import ACCEPTED_PREFIX
from store.health.matrix import EffectiveCell
from store.shell import shell_command

_audits: WeakKeyDictionary[San, Audit] = WeakKeyDictionary()
"""The audit of each snapshot that is still in use. Every status request needs it."""


def current_audit(view: ClusterView) -> Audit:
    """Return the audit of the current snapshot."""
    return audit_of(view.san())


def audit_of(san: San) -> Audit:
    """Return the audit of a snapshot, which is cached."""
    if san not in _audits:
        _audits[san] = audit(san)
    return _audits[san]


def audit_findings(view: ClusterView, nodes: Collection[str]) -> Iterator[Finding]:
    """Yield a warning for each weakness that one of these nodes has unlike its peers, unless an admin has accepted it."""
    if len(view.node_names()) < 2:
        return
    for weakness in current_audit(view).weaknesses:
        affected = [name for name in weakness.unlike_peers if name in nodes]
        if affected and not _is_accepted(view, weakness) and not all(is_retired(view, lun) for lun in weakness.luns):
            sources = tuple(Source(name, weakness.id) for name in affected)
            yield finding(SINGLE_POINT_OF_FAILURE, weakness.message, nodes=affected)._replace(sources=sources)


def current_setups(view: ClusterView, rows: Rows, uses: DirectUses) -> Setups:
    """Return the warnings of these rows and uses that a stored acceptance ends."""
    weaknesses = _setup_weaknesses(view, rows, uses, {SINGLE_FAILURE_DOMAIN})
    ids = {(Code(item.code), item.nodes[0], lun): item.id for item in weaknesses for lun in item.luns}
    return Setups(ids, {item.id for item in weaknesses if _is_accepted(view, item)})


def _is_accepted(view: ClusterView, weakness: Weakness) -> bool:
    # Every status asks this, so the nodes' repairs are read only for a weakness that has a stored acceptance.
    return weakness.accepted_reason(view.config.san) is not None and weakness.accepted_reason(accepted_in_effect(view)) is not None


def _setup_weaknesses(view: ClusterView, rows: Rows, uses: DirectUses, codes: Collection[Code]) -> list[Weakness]:
    """Return the entries for the direct uses, and for the rows' warnings with these codes."""
    warned: dict[tuple[Code, str], set[str]] = defaultdict(set)
    for row in (row for kind in KINDS_WITH_PATHS for row in rows[kind].values()):
        for problem in row.findings:
            for node in problem.nodes if problem.code in codes else ():
                if problem.code not in PATH_COUNT_CODES or _has_all_paths(row.nodes[node]):
                    warned[problem.code, node].add(row.id)
    weaknesses = list(cabling_weaknesses(view.san(), warned)) if warned else []
    for problem in direct_use_findings(uses, rows):
        [node] = problem.nodes
        users = [user for disk in uses[problem.wwid, node] for user in disk.used_by]
        weaknesses.append(direct_use_weakness(problem.wwid, node, users, problem.message))
    return weaknesses


def _has_all_paths(effective: EffectiveCell) -> bool:
    """Return whether accepting a LUN's current paths would give up none, not even one whose loss is accepted for a time."""
    if effective.cell is None or BELOW_EXPECTED in effective.reasons or RECOVERING in effective.reasons:
        return False
    acceptance = effective.cell.read(MapDetail).acked
    return acceptance is None or not acceptance.expires


async def all_weaknesses(view: ClusterView) -> list[Weakness]:
    """Return every entry of the audit, warnings first."""
    await view.prepare_san()
    await view.prepare_diagnosis()
    nodes = set(view.fresh_nodes()).difference(view.maintenance())
    uses = single_path_uses({name: view.direct_disks(name).disks for name in nodes})
    setups = _setup_weaknesses(view, view.matrix.rows_by_kind(), uses, {SINGLE_FAILURE_DOMAIN, *PATH_COUNT_CODES})
    return sorted([*current_audit(view).weaknesses, *setups], key=lambda weakness: not weakness.is_warning)


async def audit_json(view: ClusterView) -> AuditJson:
    """Return the report. `unused_acceptances` are those whose weakness does not exist now."""
    weaknesses = await all_weaknesses(view)
    stored, used = accepted_in_effect(view), {key for weakness in weaknesses for key in weakness.keys}
    used |= {key for key in stored if CHECK_OPTION in stored[key] or MOUNT_OPTION in stored[key]}  # these are not about the SAN
    unused = {key.removeprefix(ACCEPTED_PREFIX): stored[key] for key in sorted(stored.keys() - used) if key.startswith(ACCEPTED_PREFIX)}
    return {
        "findings": [_weakness_json(weakness, weakness.accepted_reason(stored)) for weakness in weaknesses],
        "not_checked": list(current_audit(view).not_checked),
        "unused_acceptances": [
            {"id": name, "message": value.get("message", ""), "reason": value.get("reason", "")} for name, value in unused.items()
        ],
    }


def _weakness_json(weakness: Weakness, reason: str | None) -> AuditFindingJson:
    warns = weakness.is_warning and reason is None
    advice = _hint(weakness) if warns else NO_ADVICE
    return {
        "id": weakness.id,
        "severity": (Severity.WARNING if warns else Severity.INFO).value,
        "message": weakness.message,
        "hint": advice.text,
        "steps": steps_json(advice),
        "parts": [part.id for part in weakness.parts],
        "nodes": list(weakness.nodes),
        "luns": sorted(weakness.luns),
        "code": weakness.code or SINGLE_POINT_OF_FAILURE,
        "without_map": weakness.without_map,
        "in_status": bool(weakness.unlike_peers or weakness.code) and reason is None,
        "accepted": None if reason is None else {"reason": reason},
    }


def _hint(weakness: Weakness) -> Advice:
    if weakness.remedy:
        return Advice.of(weakness.remedy)
    repair = f"See `{shell_command('pathmesh', 'explain', weakness.code)}`" if weakness.code else "Add paths that avoid it"
    accept = shell_command("pathmesh", "accept", weakness.id, "--reason", "TEXT")
    return Advice.of(repair, Step(f"If this is intended, run `{accept}`", Role.ACCEPT, has_ids=True))
