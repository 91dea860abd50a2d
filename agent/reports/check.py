"""The report for `pathmesh check`: a monitoring result for the cluster or for a part of it."""

from dataclasses import replace

from agent.cluster.diagnosis.cluster import Evidence
from agent.cluster.diagnosis.nagios import PluginResult, PluginStatus, check_cluster, check_lun_health, check_luns
from agent.cluster.diagnosis.redundancy import KINDS_WITH_PATHS
from agent.cluster.diagnosis.scope import evidence_per_lun, scope_to_disks, scope_to_node, scope_to_nodes, scope_to_resources
from agent.cluster.diagnosis.silence_text import describe_acceptances, name_windows
from agent.cluster.problems.collector import stale_view_reason
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.lun_names import find_namespace, lun_names, resolve_lun
from agent.cluster.view.queries.trials import trials_json
from agent.node import Node
from agent.reports.check_services import check_services, cluster_service
from agent.reports.silences import acceptance_counts, maintenance_json
from agent.reports.storages import storages_json
from agent.responses.check_services import ServicesCheckJson
from agent.responses.service import CheckJson, CheckResultJson, LunCheckJson
from agent.responses.storages import StorageJson
from apply.host.identity.transports import Medium, medium_of
from store.errors import UsageError
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, STORAGE
from store.health.matrix import CellState, RollUp, Row
from store.shell import shell_command
from store.threads import run_query


def scope_to_storage(whole: Evidence, storage: StorageJson) -> Evidence:
    """Narrow the evidence to one entry of `storages_json` and its LUNs, on the nodes that should have the storage."""
    name, status = storage["id"], storage["status"]
    part = scope_to_nodes(scope_to_disks(whole, {lun["wwid"] for lun in storage["luns"]}, [name]), status)
    reporters = {node: freshness for node, freshness in whole.reporters.items() if node in status}
    if not part.rows[STORAGE] and any(status[node]["state"] == CellState.UNKNOWN for node in reporters):
        part = replace(part, rows={**part.rows, STORAGE: {name: Row(STORAGE, name, RollUp.UNKNOWN, {})}})
    return replace(part, reporters=reporters)


async def check_document(node: Node, *, lun: str | None, on: str | None, storage: str | None, per_lun: bool) -> CheckJson:
    """Check the intersection of the given LUN, node (`on`) and storage. With `per_lun`, also check each LUN in it.

    Raises `UsageError` if the intersection is empty.
    """
    return await _check(node, await node.problems.copy(), lun=lun, on=on, storage=storage, per_lun=per_lun)


async def services_document(node: Node, *, on: str | None) -> ServicesCheckJson:
    """Check the cluster or one node, and each possible cause of a problem in it."""
    whole = await node.problems.copy()
    check = await _check(node, whole, lun=None, on=on, storage=None, per_lun=False)
    overall: CheckResultJson = {"status": check["status"], "summary": check["summary"], "values": check["values"]}
    if stale_view_reason(whole):
        return {**overall, "services": [cluster_service(overall)]}
    nodes = [on] if on is not None else sorted({*whole.reporters, *node.view.maintenance()})
    part = whole if on is None else await run_query(scope_to_node, whole, on)
    san = await node.view.prepare_san()
    return {**overall, "services": await run_query(check_services, part, nodes, san.parts, overall)}


async def _check(node: Node, part: Evidence, *, lun: str | None, on: str | None, storage: str | None, per_lun: bool) -> CheckJson:
    if reason := stale_view_reason(part):
        return _check_json(_result_json(PluginResult(PluginStatus.UNKNOWN, reason, {})), [] if per_lun else None)
    in_maintenance = sorted(name for name in node.view.maintenance() if on in (None, name))
    if on is not None:
        if on not in part.reporters and not in_maintenance:
            raise UsageError(
                f"the cluster has no node named {on[:80]!r}", code="not-found", hint="Run `pathmesh node ls` to list the nodes"
            )
        part = await run_query(scope_to_node, part, on)
    if storage is not None:
        part = await run_query(scope_to_storage, part, _find_storage(node, storage, on))
    if lun is not None:
        part = _scope_to_lun(node, part, lun)
    notes = _silence_notes(node.view, whole_cluster=(lun, on, storage) == (None, None, None))
    without_map = _used_without_map(node.view, part, only_rows=(lun, storage) != (None, None))

    def result_json(result: PluginResult) -> CheckResultJson:
        note = f"skipped because of maintenance: {', '.join(in_maintenance)}"
        if result.status is PluginStatus.CRITICAL:  # the error may be on a node in maintenance
            note = f"other problems {note}"
        elif in_maintenance and on is not None:
            return _result_json(PluginResult(PluginStatus.OK, note, {}))
        return _result_json(result._replace(summary=f"{result.summary}; {note}") if in_maintenance else result)

    def document() -> CheckJson:
        of_lun = next(evidence_per_lun(part), None) if lun is not None else None
        overall = result_json(check_cluster(part, without_map) if of_lun is None else check_lun_health(*of_lun, without_map))
        overall["summary"] = "; ".join([overall["summary"], *notes])
        if not per_lun:
            return _check_json(overall, None)
        return _check_json(overall, [{"id": name, **result_json(result)} for name, result in check_luns(part, without_map)])

    return await run_query(document)


def _used_without_map(view: ClusterView, part: Evidence, *, only_rows: bool) -> set[str]:
    """Return the LUNs in a fabric that have no map, and that the checked nodes use through a path device."""
    disks = (disk for name in part.reporters for disk in view.direct_disks(name).disks if disk.confirmed and not disk.has_map)
    # Most servers boot from a SAS disk without a map.
    wwids = {disk.wwid or disk.dev for disk in disks if disk.paths > 1 or medium_of(disk.path) in (Medium.FC, Medium.IP)}
    return wwids.intersection([*part.rows[MULTIPATH_MAP], *(wwid for wwid, _ in part.direct)]) if only_rows else wwids


def _silence_notes(view: ClusterView, *, whole_cluster: bool) -> list[str]:
    """Return the notes on parts in maintenance and on trials. The counts of acceptances describe only the whole cluster."""
    notes = []
    if parts := [window for window in maintenance_json(view) if window["kind"] == "part"]:
        notes.append(name_windows(parts))
    notes += [f"trial open on {', '.join(trial['canaries'])}" for trial in trials_json(view.config)]
    if whole_cluster and (counts := acceptance_counts(view)):
        notes.append(describe_acceptances(counts))
    return notes


def _find_storage(node: Node, name: str, on: str | None) -> StorageJson:
    storage = next((entry for entry in storages_json(node) if entry["id"] == name), None)
    if storage is None:
        message = f"no storage named {name[:80]!r}"
    elif not storage["status"] or (on is not None and on not in storage["status"]):
        message = f"storage {name} is not enabled on {on or 'any node'}"
    else:
        return storage
    raise UsageError(message, code="not-found", hint="Run `pathmesh storage ls` to list the storages")


def _scope_to_lun(node: Node, part: Evidence, text: str) -> Evidence:
    names = lun_names(node.view)
    name = text if text in node.view.matrix.rows(NVME_SUBSYSTEM) else resolve_lun(node.view, text)
    if any(wwid == name for wwid, _ in part.direct):  # such a LUN has no row if no node has a map
        return scope_to_resources(part, {MULTIPATH_MAP: (name,)})
    for kind in KINDS_WITH_PATHS:
        if name in part.rows[kind]:
            return scope_to_resources(part, {kind: (name,)})
        if name in node.view.matrix.rows(kind):
            hint = f"Run `{shell_command('pathmesh', 'lun', 'show', node.view.config.command_name(name))}` to see its nodes and storages"
            raise UsageError(f"LUN {part.name_of(name)} does not belong to the selected node or storage", code="not-found", hint=hint)
    if namespace := find_namespace(node.view, text):
        nqn, wwid = namespace  # a monitoring system shows no hint
        raise UsageError(f"{wwid} is a native NVMe namespace, so check its subsystem {nqn} instead", code="not-found")
    raise names.not_found_error(text)


def _result_json(result: PluginResult) -> CheckResultJson:
    return {"status": result.status.name, "summary": result.summary, "values": result.values}


def _check_json(overall: CheckResultJson, luns: list[LunCheckJson] | None) -> CheckJson:
    document: CheckJson = {"status": overall["status"], "summary": overall["summary"], "values": overall["values"]}
    if luns is not None:
        document["luns"] = luns
    return document
