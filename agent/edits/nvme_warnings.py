"""The warnings for a write that makes nodes connect an NVMe subsystem, or changes how long its I/O waits. This module does no I/O."""

from collections.abc import Iterator
from itertools import permutations

from agent.cluster.view.exclusive_volumes import subsystem_volumes
from agent.cluster.view.reported_cells import ReportedCells
from agent.edits.activation_checks import WARNED
from apply.cells.audit.boot import UNLIMITED
from apply.cells.audit.facts import read_facts
from apply.cells.connections import ConnectionFacts
from apply.cells.storage import SessionsDetail
from apply.config.expected_portals import is_enabled_on
from apply.config.message_aliases import section_finding
from apply.config.model import Storage, build_model
from apply.config.nvme_targets import NvmeTarget, connected_targets, is_shorter, nvme_target_of
from apply.options.option import Scope
from apply.volumes.activation.exclusive import describe, prevention
from store.codes.finding import Finding
from store.codes.storages import WAIT_GETS_SHORTER, WAIT_HAS_NO_EFFECT
from store.document import STORAGE_PREFIX, Changes, Document
from store.errors import abbreviate_list
from store.health.cells import AUDIT_FACTS, STORAGE

_WAIT = "fast-io-fail-tmo"
_MAX_LISTED = 8


def nvme_warnings(before: Document, after: Document, changes: Changes, cells: ReportedCells) -> Iterator[Finding]:
    """Yield each wait that gets shorter or has no effect, and each node that will defer its first connect. None is a refusal."""
    written = [document[key] for document in (before, after) for key in changes if document.get(key, {}).get("type") == Scope.NVMEOF]
    if not written:
        return
    old = _storages(before)
    new = _storages(after)
    names = {options.get("subsysnqn") for options in written}
    nodes_by_change: dict[tuple[str, int, int], list[str]] = {}
    managing = [node for node in cells.node_names() if not cells.node_facts(node).monitor_only]
    yield from _overridden_waits([storage for storage in new if storage.options.get("subsysnqn") in names], managing)
    for node in managing:
        previous = _connected_on(node, old)
        for name, (storage, target) in _connected_on(node, new).items():
            if previous.get(name) == (storage, target):
                continue
            wait = _reported_wait(cells, node, name, old)
            if wait is None and name in previous:
                wait = previous[name][1].fail_seconds
            if wait is not None and is_shorter(target.fail_seconds, wait):
                nodes_by_change.setdefault((storage, wait, target.fail_seconds), []).append(node)
            if name not in previous:
                yield from _deferral(cells, node, storage, name)
    for (storage, wait, seconds), nodes in nodes_by_change.items():
        yield _shorter_wait(storage, nodes, wait, seconds)


def _overridden_waits(storages: list[Storage], nodes: list[str]) -> Iterator[Finding]:
    """Yield a warning for each storage whose controllers get the longer waiting time of another storage."""
    nodes_by_override: dict[tuple[str, str], list[str]] = {}
    for node in nodes:
        targets = {storage.id: nvme_target_of(storage) for storage in storages if is_enabled_on(storage, node)}
        connected = {name: target for name, target in targets.items() if target is not None and target.connects}
        for (name, target), (other_name, other) in permutations(connected.items(), 2):
            if target.name == other.name and is_shorter(target.fail_seconds, other.fail_seconds):
                nodes_by_override.setdefault((name, other_name), []).append(node)
    for (name, other_name), affected in nodes_by_override.items():
        message = "fast-io-fail-tmo has no effect on {nodes}, because storage {other_storage} has the same subsystem and a longer time"
        hint = f"Set the same fast-io-fail-tmo in {name} and {other_name}"
        listed = abbreviate_list(affected, _MAX_LISTED)
        yield section_finding(WAIT_HAS_NO_EFFECT, STORAGE_PREFIX + name, message, _WAIT, hint, nodes=listed, other_storage=other_name)


def _storages(document: Document) -> list[Storage]:
    sections = {key: options for key, options in document.items() if options.get("type") == Scope.NVMEOF}
    return list(build_model(sections, {}).storages.values())


def _connected_on(node: str, storages: list[Storage]) -> dict[str, tuple[str, NvmeTarget]]:
    """Return the subsystems that a node connects, by NQN, each with the ID of one of its storages."""
    enabled = [storage for storage in storages if is_enabled_on(storage, node)]
    ids = {target.name: storage.id for storage in enabled if (target := nvme_target_of(storage)) is not None and target.connects}
    return {target.name: (ids[target.name], target) for target in connected_targets(enabled)}


def _reported_wait(cells: ReportedCells, node: str, nqn: str, storages: list[Storage]) -> int | None:
    """Return a node's present waiting time. The cell of a storage is more recent than the facts about its connections."""
    for storage in storages:
        cell = cells.cell(node, STORAGE, storage.id) if storage.options.get("subsysnqn") == nqn else None
        if cell is not None and isinstance(seconds := cell.read(SessionsDetail).wait_seconds, int):
            return seconds
    facts = read_facts(cells.cell(node, AUDIT_FACTS, ConnectionFacts.SUBJECT), ConnectionFacts).facts or ConnectionFacts()
    return (facts.subsystem_waits or {}).get(nqn)


def _shorter_wait(storage: str, nodes: list[str], old: int, new: int) -> Finding:
    now = "never" if old == UNLIMITED else f"after {old} s"
    message = "on {nodes}, I/O without a path will fail after {seconds} s instead of {before}"
    keep = "off" if old == UNLIMITED else old
    hint = f"To keep the present time, set fast-io-fail-tmo={keep}. A subsystem with a host's root file system keeps its time in any case"
    listed = abbreviate_list(nodes, _MAX_LISTED)
    return section_finding(WAIT_GETS_SHORTER, STORAGE_PREFIX + storage, message, _WAIT, hint, nodes=listed, seconds=new, before=now)


def _deferral(cells: ReportedCells, node: str, storage: str, nqn: str) -> Iterator[Finding]:
    present = [wwid for wwid, cell in cells.namespaces(node).items() if cell.state != "missing"]
    if held := subsystem_volumes(cells, nqn, node, present):
        message = "{node} connects for the first time only if its LVM settings exclude {volumes}"
        yield section_finding(WARNED, STORAGE_PREFIX + storage, message, hint=prevention(node, held), node=node, volumes=describe(held))
