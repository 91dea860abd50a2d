"""What `pathmesh check` tells: the verdict on the cluster, or on a part of it."""

import asyncio
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from agent.diagnosis.cluster import Evidence
from agent.diagnosis.nagios import Status, Verdict, lun_verdict, verdict
from agent.diagnosis.redundancy import WITH_PATHS
from agent.diagnosis.scope import lun_by_lun, of_node, of_nodes, of_resources
from agent.node import Node
from agent.reports.diagnose import evidence
from agent.reports.storages import storages_json
from agent.view.lun_names import lun_names
from store.codes.cluster import CATCHING_UP, JOINING, LEFT, NAME_TAKEN, RETIRED
from store.codes.revocation import KEY_REPLACED
from store.errors import UsageError, listed
from store.health.cells import MULTIPATH_MAP, NODE_FACTS, NVME_SUBSYSTEM, STORAGE
from store.health.matrix import CellState, Reporter, RollUp, Row

_OUTSIDE = frozenset({JOINING, CATCHING_UP, LEFT, RETIRED, NAME_TAKEN, KEY_REPLACED})


async def snapshot(node: Node) -> Evidence:
    """The evidence now, which a thread may read. A node that has not looked at its host yet was not heard."""
    picture = node.picture
    await picture.ready()
    await picture.refreshed()
    found = evidence(node)
    reporters = {
        name: Reporter.UNHEARD if reporter is Reporter.FRESH and picture.cell(name, NODE_FACTS, "node") is None else reporter
        for name, reporter in found.reporters.items()
    }
    return replace(found, rows={kind: dict(rows) for kind, rows in found.rows.items()}, reporters=reporters)


def outdated(whole: Evidence) -> str:
    """Why this node's picture is not the cluster's; empty if it is."""
    return next((f"{each.message} ({each.code})" for each in whole.own if each.code in _OUTSIDE), "")


def of_storage(found: Evidence, storage: Mapping[str, Any]) -> Evidence:
    """What concerns one of `storages_json` and its LUNs, on the nodes that should have it."""
    name, status = storage["id"], storage["status"]
    part = of_nodes(of_resources(found, {STORAGE: (name,), MULTIPATH_MAP: [lun["wwid"] for lun in storage["luns"]]}), status)
    reporters = {node: reporter for node, reporter in found.reporters.items() if node in status}
    if not part.rows[STORAGE] and any(status[node]["state"] == CellState.UNKNOWN for node in reporters):
        part = replace(part, rows={**part.rows, STORAGE: {name: Row(STORAGE, name, RollUp.UNKNOWN, {})}})
    return replace(part, reporters=reporters)


async def check_document(node: Node, *, lun: str | None, on: str | None, storage: str | None, each: bool) -> dict[str, Any]:
    """The verdict on what all names that are given have in common, with `each` also on each LUN of it. UsageError if that is nothing."""
    part = await snapshot(node)
    if why := outdated(part):
        return {**_json(Verdict(Status.UNKNOWN, why, {})), **({"luns": []} if each else {})}
    resting = sorted(name for name in node.picture.maintenance() if on in (None, name))
    if on is not None:
        if on not in part.reporters and not resting:
            raise UsageError(f"no node named {on[:80]!r} is a member", code="not-found", hint="see `pathmesh node ls`")
        part = await asyncio.to_thread(of_node, part, on)
    if storage is not None:
        part = await asyncio.to_thread(of_storage, part, _storage(node, storage, on))
    if lun is not None:
        part = _of_lun(node, part, lun)

    def told(row: Row | None, found: Evidence) -> dict[str, Any]:
        note = f"in maintenance, and not judged: {listed(resting, 3)}"
        if resting and on is not None:
            return _json(Verdict(Status.OK, note, {}))
        said = verdict(found) if row is None else lun_verdict(row, found)
        return _json(said._replace(summary=f"{said.summary}; {note}") if resting else said)

    def document() -> dict[str, Any]:
        whole = told(None, part) if lun is None else told(*next(lun_by_lun(part)))
        return {**whole, "luns": [{"id": row.id, **told(row, found)} for row, found in lun_by_lun(part)]} if each else whole

    return await asyncio.to_thread(document)


def _storage(node: Node, name: str, on: str | None) -> Mapping[str, Any]:
    found = next((each for each in storages_json(node) if each["id"] == name), None)
    if found is None:
        fault = f"no storage named {name[:80]!r}"
    elif not found["status"] or (on is not None and on not in found["status"]):
        fault = f"the storage {name} is not enabled on {on or 'any node'}"
    else:
        return found
    raise UsageError(fault, code="not-found", hint="see `pathmesh storage ls`")


def _of_lun(node: Node, part: Evidence, text: str) -> Evidence:
    names = lun_names(node.picture)
    name = text if text in node.picture.rows(NVME_SUBSYSTEM) else names.existing(text)
    for kind in WITH_PATHS:
        if name in part.rows[kind]:
            return of_resources(part, {kind: (name,)})
        if name in node.picture.rows(kind):
            hint = f"see `pathmesh lun show {name}`"
            raise UsageError(f"{part.name_of(name)} is no LUN of that node or storage", code="not-found", hint=hint)
    raise names.missing(text)


def _json(said: Verdict) -> dict[str, Any]:
    return {"status": said.status.name, "summary": said.summary, "values": said.values}
