"""The status document: the whole cluster as one JSON document, the same for people, scripts and monitoring."""

import time
from typing import Any

import msgspec

from agent.cluster.diagnosis.grouped.listing import problem_list
from agent.cluster.diagnosis.impact.collect import impact_json
from agent.cluster.diagnosis.learning import luns_being_learned
from agent.cluster.diagnosis.outages import with_cause_findings
from agent.cluster.problems.causes import causes_json
from agent.cluster.problems.documents import problem_json
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.config_view import ConfigView
from agent.cluster.view.matrix.cell_json import map_cell_json
from agent.cluster.view.matrix.lun_naming import DisplayNames
from agent.cluster.view.matrix.shared_json import CellEncoder, CellGroups
from agent.cluster.view.matrix.state_since import StateSince
from agent.cluster.view.queries.display_names import display_names
from agent.cluster.view.queries.trials import trials_json
from agent.cluster.view.san.path_labels import path_labels, sample_cells
from agent.cluster.view.single_flight import join_json_array, let_requests_pass
from agent.cluster.view.time_format import format_timestamp
from agent.node import Node
from agent.reports.drift import status_drift
from agent.reports.missing_disks import wwids_without_map
from agent.reports.nvme import subsystem_json
from agent.reports.silences import acceptance_counts, maintenance_json
from agent.responses.cells import CellJson
from agent.responses.host import ApplyJson, FaultJson
from agent.responses.status import AffectedLunJson, GroupedLunJson, LunIdentityJson, LunJson, NodeJson, StatusJson
from apply.cells.apply_outcome import ApplyDetail, ApplyState, ReportedError
from apply.cells.situations import split_cell
from apply.options.wwid import device_path
from gossip.runner import boottime_ms
from store.codes.entry import Severity
from store.codes.finding import decode_note
from store.codes.table import needs_action
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP, NODE_FACTS, NVME_SUBSYSTEM, CellView
from store.health.matrix import Freshness, Row, count_states

STATUS_SCHEMA = 1
_PLACEHOLDER = b"\0"
"""Marks where a value is filled in later. No JSON text contains this byte (RFC 8259, section 7)."""


async def status_body(node: Node) -> bytes:
    """Return the encoded status: a consistent snapshot of this node's view, taken at one moment during the call."""
    view = node.view
    await node.problems.current()  # builds the SAN, its causes and the audit, which the document then finds cached
    await let_requests_pass()
    await view.prepare_diagnosis()
    head, tail = msgspec.json.encode(_document(node, [msgspec.Raw(_PLACEHOLDER)])).split(_PLACEHOLDER)
    encoder = CellEncoder(view, {name: {"age_seconds": _rounded(view.host_age_seconds(name))} for name in view.node_names()})
    # The LUNs are encoded while other tasks run, so all their inputs are read now.
    config, rows = view.config, [(row, view.matrix.state_since(row.kind, row.id)) for row in view.matrix.rows(MULTIPATH_MAP).values()]
    names = display_names(view)
    await let_requests_pass()
    return await join_json_array(
        head, (msgspec.json.encode(_build_lun(config, names, row, since, encoder.nodes(row))) for row, since in rows), tail
    )


async def grouped_status_body(node: Node) -> bytes:
    """Return the encoded status with each distinct cell listed once. Its size grows with the LUNs plus the nodes, not their product."""
    view = node.view
    await view.prepare_diagnosis()
    node.problems.update_matrix()
    config, names, groups = view.config, display_names(view), CellGroups()
    luns: list[GroupedLunJson] = []
    for row in view.matrix.rows(MULTIPATH_MAP).values():
        group, target = groups.add(row)
        luns.append({**_identity(config, names, row), "state": row.state, "group": group, "target": target or None})
    return msgspec.json.encode({**_document(node, luns), "groups": groups.groups, "cells": groups.cells})


def _document(node: Node, luns: list[Any]) -> StatusJson:
    view = node.view
    config = view.config
    evidence = node.problems.snapshot()
    rows = view.matrix.rows(MULTIPATH_MAP)
    diagnosis = node.problems.diagnose_and_record(evidence)
    document: StatusJson = {
        "schema": STATUS_SCHEMA,
        "generated": format_timestamp(time.time()),
        "node": node.identity.name,
        "cluster": node.identity.cluster_name,
        "verdict": node.problems.verdict(evidence, diagnosis).name,
        "cluster_state": diagnosis.state.value,
        "config": {
            "digest": config.digest,
            "overrides_digest": config.overrides_digest,
            "edits": len(node.runner.engine.replica),
            "conflicts": len(config.conflicts),
            "problems": [p.problem_json() for p in config.problems] + [finding.problem_json() for finding in diagnosis.local_findings],
        },
        "problems": [problem_json(problem, node.problems) for problem in problem_list(evidence).problems],
        "findings": [finding.json() for finding in with_cause_findings(diagnosis.findings, evidence.outages.all_causes)],
        "causes": causes_json(view, evidence),
        "path_labels": path_labels(view, (cell for cell in sample_cells(view, view.node_names()) if cell.state != "healthy")),
        "drift": status_drift(view),
        "affects": impact_json(evidence.luns.by_wwid.values(), evidence.storages_on),
        "counts": count_states(rows.values()),
        "luns": luns,
        "subsystems": [
            subsystem_json(view, row, evidence.luns.of_subsystems[nqn]) for nqn, row in view.matrix.rows(NVME_SUBSYSTEM).items()
        ],
        "nodes": [node_json(node, name) for name in view.node_names()],
    }
    if learning := luns_being_learned(rows.values(), evidence.reporters, evidence.learning_nodes):
        document["paths_not_learned"] = learning
    if without_map := wwids_without_map(view):
        document["luns_without_map"] = without_map
    if trials := trials_json(config):
        document["trials"] = trials
    if windows := maintenance_json(view):
        document["maintenance"] = windows
    if acceptances := acceptance_counts(view):
        document["acceptances"] = acceptances
    return document


def lun_json(node: Node, row: Row) -> AffectedLunJson:
    """Return one LUN: its identity, the nodes that should have it and why, and each node's cell."""
    view = node.view
    cells: dict[str, CellJson] = {
        name: {**map_cell_json(cell, view.seq(name, row.kind, row.id)), "age_seconds": _rounded(view.host_age_seconds(name))}
        for name, cell in row.nodes.items()
    }
    lun = _build_lun(view.config, display_names(view), row, view.matrix.state_since(row.kind, row.id), cells)
    return {**lun, "affects": impact_json([row], node.problems.storages_on())}


def _identity(config: ConfigView, names: DisplayNames, row: Row) -> LunIdentityJson:
    """Return the names of a LUN, and each fact about its disk from the first node that reports it."""
    lun = config.monitored.luns.get(row.id)
    vendor, product, size = "", "", None
    for effective in row.nodes.values():
        if effective.cell is not None:
            inventory = split_cell(effective.cell).inventory
            vendor, product = vendor or inventory.vendor, product or inventory.product
            size = inventory.size_bytes if size is None else size
            if vendor and product and size:
                break
    return {
        "wwid": row.id,
        "alias": names.aliases.get(row.id),
        "configured": lun is not None and lun.enabled and lun.configured,
        "vendor": vendor or None,
        "product": product or None,
        "size_bytes": size,
    }


def _build_lun(config: ConfigView, names: DisplayNames, row: Row, since: StateSince, cells: Any) -> LunJson:
    expected = config.expected.get(row.id)
    return {
        **_identity(config, names, row),
        "device": device_path(row.id),
        "state": row.state.value,
        **since.json(),
        "expected_nodes": sorted(expected.nodes) if expected else [],
        "expected_source": expected.source if expected else "none",
        "consumers": [{"storage": c.storage, "type": c.type, "via": c.via} for c in expected.consumers] if expected else [],
        "nodes": cells,
    }


def node_json(node: Node, name: str) -> NodeJson:
    """Return one node: its status, the state of its multipathd, its apply state and its cell counts.

    If the node has no fresh report, the multipathd and apply states are unknown, and the last reported ones appear under `last`.
    """
    view = node.view
    member = node.runner.engine.replica.registry.by_name[name]
    is_fresh = node.runner.engine.freshness(name, boottime_ms()) is Freshness.FRESH
    facts, direct = view.node_facts(name), view.direct_disks(name)
    apply_cell = view.cell(name, MULTIPATH_APPLY, "config")
    apply = node_apply_json(view, name)
    observed_at = view.matrix.observed_at(name)
    document: NodeJson = {
        "node": name,
        "state": node.members.status_of(name, boottime_ms()),
        "role": member.role.value,
        "mode": ("monitor" if facts.monitor_only else "manage") if view.cell(name, NODE_FACTS, "node") is not None else None,
        "maintenance": name in view.maintenance(),
        "age_seconds": _rounded(view.host_age_seconds(name)),
        "observed_at": format_timestamp(observed_at) if observed_at else None,
        "tools_version": facts.tools_version or None,
        "daemon": facts.daemon if is_fresh else "unknown",
        "apply": apply if is_fresh else {**apply, "state": "unknown", "errors": [], "notes": []},
        "cells": view.matrix.map_counts(name),
        "notes": facts.notes,
        "note_codes": [decode_note(note).code for note in facts.notes],
        "direct_disks": {"complete": is_fresh and direct.complete, "disks": msgspec.to_builtins(list(direct.disks))},
    }
    if not is_fresh:
        document["last"] = {"daemon": facts.daemon, "apply": apply["state"] if apply_cell is not None else None}
    return document


def node_apply_json(view: ClusterView, name: str) -> ApplyJson:
    """Return a node's apply state. A node that is behind is not in sync, although it has applied all that it has."""
    apply = apply_json(view.cell(name, MULTIPATH_APPLY, "config"))
    if apply["state"] == ApplyState.IN_SYNC and view.replication_lag.is_behind(name):
        apply["state"] = ApplyState.PENDING.value
    return apply


def apply_json(cell: CellView | None) -> ApplyJson:
    """Return the apply state that a node last reported."""
    detail = cell.read(ApplyDetail) if cell is not None else ApplyDetail()
    return {
        "state": detail.state,
        "desired": detail.desired or None,
        "applied": detail.applied or None,
        "at": detail.at or None,
        "errors": [_error_json(error) for error in detail.errors],
        "notes": [_error_json(note) for note in detail.notes],
    }


def _error_json(error: ReportedError) -> FaultJson:
    severity = Severity.ERROR if needs_action(error.code) else Severity.INFO
    return msgspec.convert({**error.json(), "since": error.since, "count": error.count, "severity": severity.value}, FaultJson)


def _rounded(age: float | None) -> float | None:
    return None if age is None else round(age, 1)
