"""The plan of an acceptance: what it silences, what remains, and the one write that stores it."""

import asyncio
import hashlib
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

import msgspec

from agent.cluster.diagnosis.cluster import Evidence
from agent.cluster.problems.collector import Problems
from agent.cluster.view.cluster_view import ClusterView
from agent.edits.accept.adapter import acceptance_batches
from agent.edits.accept.namespaces import namespace_acceptance
from agent.edits.accept.paths import cell_with_paths, expiry_fields, path_acceptance
from agent.edits.writer import EditWriter
from agent.features.accept.endings import Ending
from agent.features.accept.paths import PathChange, plan_namespace_paths, plan_path_changes
from agent.features.accept.remaining import remaining_warnings
from agent.features.accept.targets import Targets, find_targets, refusal
from agent.features.audit.acceptances.covers import acceptance_value, accepting_values
from agent.features.audit.acceptances.in_effect import accepted_in_effect
from agent.features.audit.acceptances.remainders import remainder_acceptance
from agent.features.audit.repairs.faults import ends_with_repair
from agent.features.audit.repairs.uncovered import may_be_uncovered
from agent.features.audit.report.double_mounts import remainder_finding
from agent.responses.acceptances import AcceptancePlanJson, SilencedJson
from apply.cells.multipath_map import MapDetail
from apply.health.nvme.standby import STANDBY_PREFIX
from store.codes.maps import ANA_INACCESSIBLE, NO_OPTIMIZED, PATH_USED_DIRECTLY, SINGLE_FAILURE_DOMAIN, SINGLE_POINT_OF_FAILURE
from store.codes.table import CODE_TABLE, worst_first
from store.document import ACCEPTED_PREFIX
from store.errors import ConflictError, UsageError, abbreviate_list, list_nodes
from store.replica.clocks import Dot
from store.shell import shell_command

_APPLY_SECONDS, _APPLY_STEP_SECONDS = 10, 0.1
"""How long a write waits for the nodes to apply it. The IDs of the uncovered warnings exist only afterwards."""
_WEAKNESS_ENDINGS = {SINGLE_POINT_OF_FAILURE: Ending.PARTS, SINGLE_FAILURE_DOMAIN: Ending.CABLING, PATH_USED_DIRECTLY: Ending.OTHER_USER}


async def accept(
    problems: Problems,
    writer: EditWriter,
    ids: Sequence[str],
    *,
    reason: str,
    expires_seconds: int | None,
    shown: str | None,
    dry_run: bool,
) -> AcceptancePlanJson:
    """Accept problems of the status and warnings of the audit. Either all of them are accepted, or none.

    Raises UsageError `not-found`, `cannot-accept` or an error of `plan_paths`, and ConflictError `accept-changed` if the effect differs
    from that of the dry run that returned `shown`.
    """
    if not dry_run and not reason.strip():
        command = shell_command("pathmesh", "accept", *ids, "--reason", "TEXT")
        raise UsageError("a reason is required to accept a problem", code="malformed", hint=f"Give one, as in `{command}`")
    view, evidence, expires = problems.view, await problems.copy(), expires_seconds is not None
    targets = await find_targets(view, evidence, dict.fromkeys(ids))
    in_effect = accepted_in_effect(view)
    targets.weaknesses = {name: item for name, item in targets.weaknesses.items() if item.accepted_reason(in_effect) is None}
    paths = await plan_path_changes(view, evidence, targets.paths, expires=expires)
    namespaces = plan_namespace_paths(view, targets.namespaces)
    warnings = list(_silenced_warnings(view, evidence, targets))
    if expires and targets.standby:
        message = f"this acceptance cannot expire, so nothing was accepted: {warnings[0]['message']}"
        raise refusal(message, "Accept it without an expiry, and end it later with `pathmesh accept --revoke ID`")
    for item in warnings if expires else ():
        item["ends"] += f". {Ending.AT_THE_LATEST}"
        item["ends_keys"].append(Ending.AT_THE_LATEST.key)
    silenced = [*_silenced_paths(evidence, paths, namespaces, expires=expires), *warnings]
    digest = hashlib.sha256(msgspec.json.encode([silenced, [sorted(change.paths.kept) for change in paths]])).hexdigest()
    if shown not in (None, digest):
        hint = "Repeat the command, and check what it would silence now"
        raise ConflictError("the problem has changed since it was shown, so nothing was accepted", code="accept-changed", hint=hint)
    remaining = remaining_warnings(view, evidence, targets, paths)
    further = list(dict.fromkeys(item.get("problem") or item["id"] for item in remaining if item["id"]))
    changes = dict(_changes(view, targets, paths, namespaces, reason, expires_seconds))
    edits = await writer.record_parts(list(acceptance_batches(changes)), reason=reason, dry_run=dry_run) if changes else ()
    if edits and further:
        await _wait_until_applied(view, paths, edits)
    return {
        "ids": list(dict.fromkeys(ids)),
        "silenced": silenced,
        "remaining": remaining,
        "next_command": shell_command("pathmesh", "accept", *further, "--reason", reason.strip() or "TEXT") if further else None,
        "expires_seconds": expires_seconds,
        "shown": digest,
        "edit": str(edits[-1]) if edits else None,
        "dry_run": dry_run,
    }


def _changes(
    view: ClusterView,
    targets: Targets,
    paths: Iterable[PathChange],
    namespaces: Mapping[tuple[str, str], Sequence[str]],
    reason: str,
    expires_seconds: int | None,
) -> Iterator[tuple[str, dict[str, str]]]:
    for change in paths:
        kept, non_optimized = change.paths.kept, NO_OPTIMIZED in change.codes
        yield path_acceptance(view, change.node, change.name, kept, reason, expires_seconds, non_optimized=non_optimized)
    for (node, nqn), entries in namespaces.items():
        yield namespace_acceptance(node, nqn, entries, by=view.own_name, reason=reason, expires_seconds=expires_seconds)
    for name in sorted(targets.standby):
        yield STANDBY_PREFIX + name, {"reason": reason}
    period = {} if expires_seconds is None else expiry_fields(expires_seconds)
    for name, weakness in targets.weaknesses.items():
        yield ACCEPTED_PREFIX + name, {**weakness.acceptance(reason), **period}
    for key, remainder in targets.remainders.items():
        yield key, remainder_acceptance(remainder, reason) | period
    warnings = [(code, item.warning, item.places) for code, item in targets.warnings.values()]
    for key, value in accepting_values(warnings, reason, accepted_in_effect(view)).items():
        yield key, value | period


async def _wait_until_applied(view: ClusterView, changes: Iterable[PathChange], edits: Collection[Dot]) -> None:
    """Wait until each node reports one of the edits as its acceptance, or until the time is up."""
    samples, names = {change.node: change.name for change in changes}, set(map(str, edits))

    def is_applied(node: str) -> bool:
        try:
            acceptance = cell_with_paths(view, node, samples[node]).read(MapDetail).acked
        except UsageError:
            return True  # the LUN is gone, and the write has succeeded all the same
        return acceptance is not None and acceptance.id in names

    for _ in range(round(_APPLY_SECONDS / _APPLY_STEP_SECONDS)):
        if all(map(is_applied, samples)):
            return
        await asyncio.sleep(_APPLY_STEP_SECONDS)


def _silenced_paths(
    evidence: Evidence, changes: Iterable[PathChange], namespaces: Mapping[tuple[str, str], Sequence[str]], *, expires: bool
) -> Iterator[SilencedJson]:
    """Yield one entry for the LUNs of a node that have the same warnings and lose the same paths."""
    ends = Ending.EXPIRES if expires else Ending.PATHS
    alike = defaultdict(list)
    for change in changes:
        codes = tuple(sorted(change.codes, key=lambda code: (worst_first(code), code)))
        alike[change.node, codes, tuple(map(evidence.label_paths, change.paths.given_up))].append(change.name)
    for (node, codes, paths), names in sorted(alike.items()):
        message = "; ".join(CODE_TABLE[code].description for code in codes)
        yield _silenced(evidence, "paths", codes, message, [node], names, ends, paths)
    for (node, nqn), entries in sorted(namespaces.items()):
        labels = [evidence.label_paths(entry.replace(" ", " through ", 1)) for entry in entries]
        yield _silenced(evidence, "namespaces", [ANA_INACCESSIBLE], CODE_TABLE[ANA_INACCESSIBLE].description, [node], [nqn], ends, labels)


def _silenced_warnings(view: ClusterView, evidence: Evidence, targets: Targets) -> Iterator[SilencedJson]:
    if targets.standby:
        message = "paths that are inaccessible on a live controller count as standby paths, also those of later namespaces and nodes"
        yield _silenced(evidence, "standby", [ANA_INACCESSIBLE], message, view.node_names(), targets.standby, Ending.STANDBY)
    for finding in map(remainder_finding, targets.remainders.values()):
        yield _silenced(evidence, "mount", [finding.code], finding.message, finding.nodes, finding.ids, Ending.MOUNT)
    for weakness in targets.weaknesses.values():
        code = weakness.code or SINGLE_POINT_OF_FAILURE
        ends = Ending.UNCOVERED if may_be_uncovered(view, code, weakness.nodes, weakness.luns) else _WEAKNESS_ENDINGS[code]
        yield _silenced(evidence, "san", [code], weakness.message, weakness.nodes, weakness.luns, ends)
    for code, item in targets.warnings.values():
        for place in item.places:
            if item.warning.broken:
                ends = Ending.REPAIRED if ends_with_repair(acceptance_value(code, item.warning, [place], "")) else Ending.PASSIVE
            else:
                ends = Ending.UNCOVERED if may_be_uncovered(view, code, place.nodes, place.luns) else Ending.AUDIT
            yield _silenced(evidence, "audit", [code], item.warning.evidence, place.nodes, place.luns, ends)


def _silenced(
    evidence: Evidence,
    kind: str,
    codes: Iterable[str],
    message: str,
    nodes: Sequence[str],
    ids: Collection[str],
    ends: Ending,
    paths: Sequence[str] = (),
) -> SilencedJson:
    names = abbreviate_list(sorted(map(evidence.name_of, ids)), 6)
    return {
        "kind": kind,
        "codes": list(codes),
        "message": message,
        "where": " on ".join(filter(None, (names, list_nodes(nodes, evidence.node_count, 6)))),
        "nodes": list(nodes),
        "ids": sorted(ids),
        "paths": list(paths),
        "ends": ends.value,
        "ends_keys": [ends.key],
        "revocable": kind in ("san", "audit", "standby", "mount"),
    }
