"""The status document: the whole cluster as one JSON document, the same for people, scripts and monitoring."""

import asyncio
import time
from collections.abc import Callable, Collection, Iterable
from functools import lru_cache
from typing import Any, TypeVar

import msgspec

from agent.diagnosis.cluster import diagnose_cluster
from agent.diagnosis.impact.collect import impact_json
from agent.diagnosis.outages import with_cause_findings
from agent.node import Node
from agent.reports.causes import causes_json
from agent.reports.diagnose import collect_evidence, storages_on
from agent.reports.drift import map_details, map_differences, status_drift
from agent.reports.nvme import subsystem_json
from agent.view.matrix.cell_json import cell_json, reported_map_name
from agent.view.single_flight import join_json_array
from agent.view.time_format import format_timestamp
from apply.cells.apply_outcome import ApplyDetail, ReportedError
from apply.cells.multipath_map import MapDetail
from apply.options.wwid import device_path
from gossip.runner import boottime_ms
from store.codes.entry import Severity
from store.codes.table import needs_action
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP, NODE_FACTS, NVME_SUBSYSTEM, CellView
from store.health.matrix import Freshness, Row, count_states

STATUS_SCHEMA = 1
_Value = TypeVar("_Value", str, int)
_PLACEHOLDER = b"\0"
"""Marks where a value is filled in later. No JSON text contains this byte (RFC 8259, section 7)."""
_MAX_PASSES = 4
"""How many passes encode changed LUNs in batches. LUNs that change after the last pass are encoded in a single step."""


async def status_body(node: Node) -> bytes:
    """Return the encoded status: a consistent snapshot of this node's view, taken at one moment during the call.

    Each LUN's JSON is cached, and is reused as long as only its ages change.
    """
    await _encode_in_batches(node)
    view = node.view
    texts = [view.json_cache.lun_status.get(wwid) or _encode_lun(node, row) for wwid, row in view.matrix.rows(MULTIPATH_MAP).items()]
    age = {name: msgspec.json.encode(_rounded(view.host_age_seconds(name))) for name in view.node_names()}
    ages = {names: tuple(age[name] for name in names) for names in {names for _, names in texts}}
    head, tail = msgspec.json.encode(_document(node, [msgspec.Raw(_PLACEHOLDER)])).split(_PLACEHOLDER)
    return await join_json_array(head, (text % ages[names] for text, names in texts), tail)


async def _encode_in_batches(node: Node) -> None:
    """Encode uncached rows in batches, yielding to the event loop in between, until at most one batch remains."""
    view = node.view
    for _ in range(_MAX_PASSES):
        await view.prepare_config()
        await view.prepare_diagnosis()
        pending, batch_size = list(view.matrix.rows(MULTIPATH_MAP).keys() - view.json_cache.lun_status.keys()), view.matrix.rows_per_batch
        if len(pending) <= batch_size:
            return
        for start in range(0, len(pending), batch_size):
            rows = view.matrix.rows(MULTIPATH_MAP)
            for wwid in rows.keys() & pending[start : start + batch_size]:
                _encode_lun(node, rows[wwid])
            await asyncio.sleep(0)
            await view.matrix.refresh_in_batches()


def _encode_lun(node: Node, row: Row) -> tuple[bytes, tuple[str, ...]]:
    """Encode and cache a LUN's JSON as a format string with a placeholder per age. Return it with the nodes that the ages belong to."""
    details = map_details(row)
    if differences := map_differences(row, details):
        node.view.json_cache.lun_differences[row.id] = differences
    text = msgspec.json.encode(_build_lun(node, row, details.values(), lambda _: msgspec.Raw(_PLACEHOLDER)))
    entry = node.view.json_cache.lun_status[row.id] = (
        text.replace(b"%", b"%%").replace(_PLACEHOLDER, b"%b"),
        _intern_names(tuple(row.nodes)),
    )
    return entry


@lru_cache(maxsize=64)
def _intern_names(names: tuple[str, ...]) -> tuple[str, ...]:
    """Return one shared tuple per distinct list of nodes. This saves memory, since most LUNs are on the same nodes."""
    return names


def _document(node: Node, luns: list[Any]) -> dict[str, Any]:
    view = node.view
    config = view.config
    rows = view.matrix.rows(MULTIPATH_MAP)
    evidence = collect_evidence(node)
    diagnosis = diagnose_cluster(evidence)
    return {
        "schema": STATUS_SCHEMA,
        "generated": format_timestamp(time.time()),
        "node": node.identity.name,
        "cluster": node.identity.cluster_name,
        "cluster_state": diagnosis.state.value,
        "config": {
            "digest": config.digest,
            "overrides_digest": config.overrides_digest,
            "edits": len(node.runner.engine.replica),
            "conflicts": len(config.conflicts),
            "problems": [p.problem_json() for p in config.problems] + [finding.problem_json() for finding in diagnosis.local_findings],
        },
        "findings": [finding.json() for finding in with_cause_findings(diagnosis.findings, view.outages().causes)],
        "causes": causes_json(view),
        "drift": status_drift(view),
        "affects": impact_json(evidence.rows[MULTIPATH_MAP].values(), storages_on(view)),
        "counts": count_states(rows.values()),
        "luns": luns,
        "subsystems": [subsystem_json(view, row) for row in view.matrix.rows(NVME_SUBSYSTEM).values()],
        "nodes": [node_json(node, name) for name in view.node_names()],
    }


def lun_json(node: Node, row: Row) -> dict[str, Any]:
    """Return one LUN: its identity, the nodes that should have it and why, and each node's cell."""
    lun = _build_lun(node, row, map_details(row).values(), lambda name: _rounded(node.view.host_age_seconds(name)))
    return lun | {"affects": impact_json([row], storages_on(node.view))}


def _build_lun(node: Node, row: Row, details: Collection[MapDetail], age: Callable[[str], object]) -> dict[str, Any]:
    view = node.view
    config = view.config
    lun = config.monitored.luns.get(row.id)
    expected = config.expected.get(row.id)
    return {
        "wwid": row.id,
        "alias": (lun.alias or _first_reported(detail.alias for detail in details)) if lun else reported_map_name(row),
        "configured": lun is not None and lun.enabled and lun.configured,
        "vendor": _first_reported(detail.vendor for detail in details),
        "product": _first_reported(detail.product for detail in details),
        "size_bytes": _first_reported(detail.size_bytes for detail in details),
        "device": device_path(row.id),
        "state": row.state.value,
        **view.matrix.state_since(row.kind, row.id).json(),
        "expected_nodes": sorted(expected.nodes) if expected else [],
        "expected_source": expected.source if expected else "none",
        "consumers": [{"storage": c.storage, "type": c.type, "via": c.via} for c in expected.consumers] if expected else [],
        "nodes": {
            name: {**cell_json(cell, view.seq(name, row.kind, row.id)), "age_seconds": age(name)} for name, cell in row.nodes.items()
        },
    }


def _first_reported(values: Iterable[_Value | None]) -> _Value | None:
    """Return the first value that is not empty, or None."""
    return next((value for value in values if value is not None and value != ""), None)


def node_json(node: Node, name: str) -> dict[str, Any]:
    """Return one node: its status, the state of its multipathd, its apply state and its cell counts.

    If the node has no fresh report, the multipathd and apply states are unknown, and the last reported ones appear under `last`.
    """
    view = node.view
    member = node.runner.engine.replica.registry.by_name[name]
    is_fresh = node.runner.engine.freshness(name, boottime_ms()) is Freshness.FRESH
    facts, direct = view.node_facts(name), view.direct_disks(name)
    apply_cell = view.cell(name, MULTIPATH_APPLY, "config")
    apply = apply_json(apply_cell)
    observed_at = view.matrix.observed_at(name)
    return {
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
        "direct_disks": {"complete": is_fresh and direct.complete, "disks": [disk.to_plain() for disk in direct.disks]},
        **({} if is_fresh else {"last": {"daemon": facts.daemon, "apply": apply["state"] if apply_cell is not None else None}}),
    }


def apply_json(cell: CellView | None) -> dict[str, Any]:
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


def _error_json(error: ReportedError) -> dict[str, Any]:
    return {
        "code": error.code,
        "message": error.message,
        "hint": error.hint,
        "since": error.since,
        "count": error.count,
        "severity": (Severity.ERROR if needs_action(error.code) else Severity.INFO).value,
    }


def _rounded(age: float | None) -> float | None:
    return None if age is None else round(age, 1)
