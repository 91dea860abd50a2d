"""The status document: the whole cluster as one JSON document, the same for people, scripts and monitoring."""

import asyncio
import time
from collections.abc import Callable, Iterable
from functools import lru_cache
from typing import Any, TypeVar

import msgspec

from agent.edits.writer import problem_json
from agent.node import Node
from agent.reports.diagnose import judgement
from agent.reports.nvme import subsystem_json
from agent.view.matrix.cell_json import cell_json, iso
from agent.view.single_flight import joined
from apply.cells.multipath_apply import ApplyDetail, ToldFault
from apply.cells.multipath_map import MapDetail
from apply.options.wwid import device_path
from gossip.runner import boottime_ms
from store.codes.entry import Severity
from store.codes.table import matters
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP, NVME_SUBSYSTEM, CellView
from store.health.matrix import Reporter, Row, count_states

SCHEMA = 1
_Value = TypeVar("_Value", str, int)
_GAP = b"\0"
"""Stands where something is filled in later: no JSON text holds this byte (RFC 8259, section 7)."""
_PASSES = 4
"""How often LUNs that changed meanwhile are encoded in turns; then the rest is done at once."""


async def status_body(node: Node) -> bytes:
    """The cluster as this node sees it at one moment of the call. A LUN is encoded once for as long as only its ages change."""
    await _encode_in_turns(node)
    picture = node.picture
    texts = [picture.lun_texts.get(wwid) or _encode(node, row) for wwid, row in picture.rows(MULTIPATH_MAP).items()]
    age = {name: msgspec.json.encode(_rounded(picture.host_age_seconds(name))) for name in picture.node_names()}
    ages = {names: tuple(age[name] for name in names) for names in {names for _, names in texts}}
    head, tail = msgspec.json.encode(_document(node, [msgspec.Raw(_GAP)])).split(_GAP)
    return await joined(head, (text % ages[names] for text, names in texts), tail)


async def _encode_in_turns(node: Node) -> None:
    """Leave no more rows to be encoded than make one turn."""
    picture = node.picture
    for _ in range(_PASSES):
        await picture.ready()
        await picture.refreshed()
        due, most = list(picture.rows(MULTIPATH_MAP).keys() - picture.lun_texts.keys()), picture.rows_at_once
        if len(due) <= most:
            return
        for start in range(0, len(due), most):
            rows = picture.rows(MULTIPATH_MAP)
            for wwid in rows.keys() & due[start : start + most]:
                _encode(node, rows[wwid])
            await asyncio.sleep(0)
            await picture.refreshed()


def _encode(node: Node, row: Row) -> tuple[bytes, tuple[str, ...]]:
    """A LUN's JSON as a format with a place for each age, and whose ages these are."""
    text = msgspec.json.encode(_lun(node, row, lambda _: msgspec.Raw(_GAP)))
    found = node.picture.lun_texts[row.id] = (text.replace(b"%", b"%%").replace(_GAP, b"%b"), _shared(tuple(row.nodes)))
    return found


@lru_cache(maxsize=64)
def _shared(names: tuple[str, ...]) -> tuple[str, ...]:
    """Most LUNs are on the same nodes: one object stands for them."""
    return names


def _document(node: Node, luns: list[Any]) -> dict[str, Any]:
    picture = node.picture
    config = picture.config
    rows = picture.rows(MULTIPATH_MAP)
    judged = judgement(node)
    return {
        "schema": SCHEMA,
        "generated": iso(time.time()),
        "node": node.birth.name,
        "cluster": node.birth.cluster_name,
        "cluster_state": judged.state.value,
        "config": {
            "digest": config.digest,
            "overrides_digest": config.overrides_digest,
            "edits": len(node.runner.engine.replica),
            "conflicts": len(config.conflicts),
            "problems": [problem_json(p) for p in config.problems] + [each.problem() for each in judged.of_agent],
        },
        "findings": [each.json() for each in judged.findings],
        "counts": count_states(rows.values()),
        "luns": luns,
        "subsystems": [subsystem_json(picture, row) for row in picture.rows(NVME_SUBSYSTEM).values()],
        "nodes": [node_json(node, name) for name in picture.node_names()],
    }


def lun_json(node: Node, row: Row) -> dict[str, Any]:
    """One LUN: what it is, who should carry it and why, and each node's cell."""
    return _lun(node, row, lambda name: _rounded(node.picture.host_age_seconds(name)))


def _lun(node: Node, row: Row, age: Callable[[str], object]) -> dict[str, Any]:
    picture = node.picture
    config = picture.config
    lun = config.model.luns.get(row.id)
    expected = config.expected.get(row.id)
    told = [shown.cell.read(MapDetail) for shown in row.nodes.values() if shown.cell is not None]
    return {
        "wwid": row.id,
        "alias": (lun.alias if lun else None) or _first(detail.alias for detail in told),
        "configured": lun is not None and lun.enabled,
        "vendor": _first(detail.vendor for detail in told),
        "product": _first(detail.product for detail in told),
        "size_bytes": _first(detail.size_bytes for detail in told),
        "device": device_path(row.id),
        "state": row.state.value,
        **picture.since(row.kind, row.id).json(),
        "expected_nodes": sorted(expected.nodes) if expected else [],
        "expected_source": expected.source if expected else "none",
        "consumers": [{"storage": c.storage, "type": c.type, "via": c.via} for c in expected.consumers] if expected else [],
        "nodes": {
            name: {**cell_json(shown, picture.seq(name, row.kind, row.id)), "age_seconds": age(name)} for name, shown in row.nodes.items()
        },
    }


def _first(told: Iterable[_Value | None]) -> _Value | None:
    """The first thing that a node told; None if none did."""
    return next((value for value in told if value is not None and value != ""), None)


def node_json(node: Node, name: str) -> dict[str, Any]:
    """One node: whether it is up, what its multipathd and its apply say, how its cells stand.

    Of one that is not heard now that is not known; what it said then stands beside it as `last`.
    """
    picture = node.picture
    member = node.runner.engine.replica.registry.by_name[name]
    heard_now = node.runner.engine.reporter(name, boottime_ms()) is Reporter.FRESH
    facts = picture.node_facts(name)
    apply_cell = picture.cell(name, MULTIPATH_APPLY, "config")
    apply = apply_json(apply_cell)
    heard = picture.observed_at(name)
    return {
        "node": name,
        "state": node.members.standing(name, boottime_ms()),
        "role": member.role.value,
        "maintenance": name in picture.maintenance(),
        "age_seconds": _rounded(picture.host_age_seconds(name)),
        "observed_at": iso(heard) if heard else None,
        "tools_version": facts.tools_version or None,
        "daemon": facts.daemon if heard_now else "unknown",
        "apply": apply if heard_now else {**apply, "state": "unknown", "errors": [], "notes": []},
        "cells": picture.map_counts(name),
        "notes": facts.notes,
        **({} if heard_now else {"last": {"daemon": facts.daemon, "apply": apply["state"] if apply_cell is not None else None}}),
    }


def apply_json(cell: CellView | None) -> dict[str, Any]:
    """A node's apply state, as it said last."""
    detail = cell.read(ApplyDetail) if cell is not None else ApplyDetail()
    return {
        "state": detail.state,
        "desired": detail.desired or None,
        "applied": detail.applied or None,
        "at": detail.at or None,
        "errors": [_fault_json(fault) for fault in detail.errors],
        "notes": [_fault_json(note) for note in detail.notes],
    }


def _fault_json(fault: ToldFault) -> dict[str, Any]:
    return {
        "code": fault.code,
        "message": fault.message,
        "hint": fault.hint,
        "since": fault.since,
        "count": fault.count,
        "severity": (Severity.ERROR if matters(fault.code) else Severity.INFO).value,
    }


def _rounded(age: float | None) -> float | None:
    return None if age is None else round(age, 1)
