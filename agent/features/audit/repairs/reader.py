"""The source that ends acceptances on this node, and reports that in a cell.

1. The node that has seen a repair stores it, and then reports it. That needs neither a role nor a feature level.
2. A few peers store and report a copy, so that the repair survives a restore of the node from an older backup.
3. When an acceptance has ended on all of its nodes, one node deletes it.
"""

import math
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from operator import is_

import msgspec
import structlog

from agent.cluster.problems.collector import Problems, stale_view_reason
from agent.edits.writer import EditWriter
from agent.features.audit.acceptances.covers import CHECK_OPTION, covered_luns
from agent.features.audit.acceptances.in_effect import accepted_in_effect, has_expired, is_stored, repair_facts, reported_repairs
from agent.features.audit.checks.diagnosed import DOCTOR_CHECK
from agent.features.audit.checks.table import CHECKS
from agent.features.audit.facts.needed import BOOT_SECONDS
from agent.features.audit.model.cell_size import fit_into_cell
from agent.features.audit.model.evidence import AuditEvidence
from agent.features.audit.repairs.faults import (
    BOUND_TO_BOOT,
    SURVIVE_RESTART,
    WHOLE_NODE,
    FaultKey,
    Observation,
    RecentRepairs,
    ends_with_repair,
    observe,
)
from agent.features.audit.repairs.uncovered import PathCounts, watch_uncovered
from agent.features.audit.report.cluster import host_problems
from agent.host.health.baseline_recovery import choose_responders
from apply.cells.audit.repairs import Repair, RepairFacts
from gossip.engine import Engine
from store.document import ACCEPTED_PREFIX, Options
from store.errors import PathmeshError
from store.health.cells import MULTIPATH_APPLY, STORAGE
from store.health.matrix import Freshness
from store.kv import Records
from store.replica.auth.members import may_author

READ_SECONDS = 5.0
"""Shorter than the interval of every other source, so that no reading is missed."""
SLOW_SECONDS = 30.0
"""The pause between two diagnoses for an accepted `host-problem`, and after a deletion has failed."""
CLOCK_TOLERANCE_SECONDS = 10.0
MAX_RECENT_REPAIRS = 4096
RECORD_KIND, RECORD = "repairs", "node"

log = structlog.get_logger("host")


class Memory(msgspec.Struct, frozen=True):
    """The reader's record. `watched` has the acceptances of the module `uncovered`, by ID, each with its edit."""

    repairs: tuple[Repair, ...] = ()
    watched: dict[str, tuple[str, PathCounts]] = {}


def decode_memory(stored: bytes) -> Memory:
    """Return the stored state, or an empty one if the record is missing or damaged."""
    try:
        return msgspec.json.decode(stored, type=Memory)
    except (msgspec.DecodeError, UnicodeDecodeError):
        return Memory()


class RepairReader:
    """The reader of the repairs. Unlike the other readers, it reads this node's own report and not the host."""

    def __init__(
        self, problems: Problems, writer: EditWriter, engine: Engine, records: Records, clock_offsets: Callable[[], Mapping[str, float]]
    ) -> None:
        self._problems, self._view, self._writer, self._engine = problems, problems.view, writer, engine
        self._records, self._clock_offsets = records, clock_offsets
        self._memory = self._stored = Memory()
        self._recent = RecentRepairs(MAX_RECENT_REPAIRS)
        self._started_at: float | None = None
        self._diagnosed_at = self._deletion_failed_at = -math.inf
        self._inputs: tuple[object, ...] = (None,)
        self._known_edits: set[str] = set()

    async def read(self, requested: bool) -> RepairFacts:
        """Return the repairs. The first call only loads them, so that an acceptance does not apply again after a restart."""
        if self._started_at is None:
            self._memory = self._stored = decode_memory((await self._records.load(RECORD_KIND)).get(RECORD, b""))
            self._started_at = time.monotonic()
        else:
            await self._update(is_settled=time.monotonic() - self._started_at >= BOOT_SECONDS)
            await self._store()
            await self._delete_ended()
        return RepairFacts(tuple(fit_into_cell(self._memory.repairs, lambda repair: repair.node == self._view.own_name)))

    async def _update(self, *, is_settled: bool) -> None:
        view, repairs, watched = self._view, list(self._memory.repairs), self._memory.watched
        inputs = (view.config, view.entries(view.own_name), is_settled)
        has_changed = not all(map(is_, inputs, self._inputs))  # this saves an idle node all checks
        if has_changed and (watched or accepted_in_effect(view)):
            watched, ended = await self._watch_uncovered()
            repairs += ended
        # No further `await` may follow this one, or an observation could be older than an acceptance that it ends.
        observations = await self._observe_host_problems() if is_settled else {}
        if has_changed:
            observations |= self._observe_checks(is_settled=is_settled)
        self._recent.update(observations, time.monotonic())
        repairs += self._repaired_faults(observations)
        repairs += self._copies()
        self._memory = Memory(_merged(repair for repair in repairs if is_stored(view.config, repair)), watched)
        self._inputs = inputs

    async def _watch_uncovered(self) -> tuple[dict[str, tuple[str, PathCounts]], list[Repair]]:
        view = self._view
        edits = {key.removeprefix(ACCEPTED_PREFIX): edit for key, edit in view.config.san_edits.items()}
        before = {name: counts for name, (edit, counts) in self._memory.watched.items() if edits.get(name) == edit}
        watched, ended = await watch_uncovered(view, before)
        repairs = [Repair(name, edits[name], view.own_name) for name in ended]
        return {name: (edits[name], counts) for name, counts in watched.items() if name in edits}, repairs

    def _observe_checks(self, *, is_settled: bool) -> dict[str, Observation]:
        evidence = AuditEvidence(self._view, [self._view.own_name], config=self._view.config, cluster_san=self._view.san)
        observations: dict[str, Observation] = {}
        for check in CHECKS:
            is_watched = check.in_status and check.code not in BOUND_TO_BOOT and (is_settled or check.code in SURVIVE_RESTART)
            if is_watched and (observation := observe(check, evidence)) is not None:
                observations[check.code] = observation
        return observations

    async def _observe_host_problems(self) -> dict[str, Observation]:
        """Return the observation of `host-problem`, if one is accepted and nothing can hide it."""
        view, node, now = self._view, self._view.own_name, time.monotonic()
        if now - self._diagnosed_at < SLOW_SECONDS:
            return {}
        self._diagnosed_at = now
        if not any(value[CHECK_OPTION] == DOCTOR_CHECK.code for value in self._accepted_faults().values()):
            return {}
        status = await self._problems.current()
        # Some problems come from a comparison with the other nodes.
        lacks_reports = stale_view_reason(status) or any(freshness is not Freshness.FRESH for freshness in status.reporters.values())
        cells = (cell for kind in (STORAGE, MULTIPATH_APPLY) for cell in view.cells_of(node, kind).values())
        if lacks_reports or view.maintenance() or view.san_maintenance() or any(cell.state in ("unknown", "pending") for cell in cells):
            return {}
        observation = observe(DOCTOR_CHECK, AuditEvidence(view, [node], config=view.config, problems=host_problems(status, [node])))
        return {} if observation is None else {DOCTOR_CHECK.code: observation}

    def _accepted_faults(self) -> dict[str, Options]:
        """Return the acceptances that end when this node sees a repair, by key."""
        return {
            key: value
            for key, value in self._view.config.san.items()
            if CHECK_OPTION in value and ends_with_repair(value) and self._view.own_name in covered_luns(value)
        }

    def _repaired_faults(self, observations: Mapping[str, Observation]) -> Iterator[Repair]:
        node, edits = self._view.own_name, self._view.config.san_edits
        known, self._known_edits = self._known_edits, set(edits.values())
        for key, value in self._accepted_faults().items():
            observation, luns = observations.get(value[CHECK_OPTION]), covered_luns(value)[node] or {WHOLE_NODE}
            # The age is used only on arrival, so that a later step of a clock cannot end an acceptance.
            written_at = math.inf if edits[key] in known else self._written_at(key)
            repaired = set()
            for lun in luns:
                fault = FaultKey(value[CHECK_OPTION], value.get("object", ""), lun)
                if (observation is not None and observation.shows_repair(fault)) or self._recent.is_repaired_since(fault, written_at):
                    repaired.add(lun)
            if repaired:
                yield Repair(key.removeprefix(ACCEPTED_PREFIX), edits[key], node, () if repaired == luns else tuple(repaired))

    def _written_at(self, key: str) -> float:
        """Return the latest monotonic time at which an acceptance may have been written."""
        winner = self._engine.replica.registers.winner(key)
        offset = self._clock_offsets().get(winner.author, 0.0) if winner is not None else 0.0
        return time.monotonic() - (self._view.seconds_since_change(key) + offset) + CLOCK_TOLERANCE_SECONDS

    def _copies(self) -> Iterator[Repair]:
        """Yield the reported repairs of this node, and of the peers for which it keeps a copy."""
        view = self._view
        if not any(key.startswith(ACCEPTED_PREFIX) for key in view.config.san):
            return
        repairs = reported_repairs(view)
        nodes = {repair.node for repair in repairs}
        kept = {node for node in nodes if view.own_name in (node, *choose_responders(node, view.config.members))}
        yield from (repair for repair in repairs if repair.node in kept)

    async def _store(self) -> None:
        """Store the record if it has changed."""
        memory = self._memory
        if memory == self._stored:
            return
        await self._records.change(RECORD_KIND, {RECORD: msgspec.json.encode(memory)})
        self._stored = memory

    async def _delete_ended(self) -> None:
        """Delete the acceptances that have ended everywhere. Concurrent deletions are equal, so they do not conflict."""
        config, in_effect = self._view.config, accepted_in_effect(self._view)
        ended = [key for key in config.san if key.startswith(ACCEPTED_PREFIX) and key not in in_effect and key not in config.conflicts]
        if not ended or time.monotonic() - self._deletion_failed_at < SLOW_SECONDS or not self._is_deleter(ended):
            return
        expired = [key for key in ended if has_expired(self._view, key)]
        reason = "the acceptance has expired" if expired else "the acceptance has ended with a repair"
        try:
            await self._writer.record(dict.fromkeys(expired or ended), reason=reason)
        except PathmeshError as error:
            self._deletion_failed_at = time.monotonic()
            log.warning("failed to delete ended acceptances", why=error.message)

    def _is_deleter(self, keys: Iterable[str]) -> bool:
        """Return whether this is the first reachable node that can delete the keys. A node that is behind might delete a newer value."""
        view = self._view
        if not self._engine.caught_up and len(view.config.members) > 1:
            return False
        permitted = {member.name for member in self._engine.replica.registry.active if may_author(member.role, keys)}
        able = (name for name in view.fresh_nodes() if name in permitted and repair_facts(view, name) is not None)
        return next(able, None) == view.own_name


def _merged(repairs: Iterable[Repair]) -> tuple[Repair, ...]:
    """Return one repair for each acceptance and node."""
    merged: dict[tuple[str, str], Repair] = {}
    for repair in repairs:
        earlier = merged.get((repair.acceptance, repair.node), repair)
        luns = tuple(sorted({*earlier.luns, *repair.luns})) if earlier.luns and repair.luns else ()
        merged[repair.acceptance, repair.node] = msgspec.structs.replace(repair, luns=luns)
    return tuple(sorted(merged.values()))
