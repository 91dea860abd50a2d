"""The occurrences of this node's faults. The absence of a warning proves no repair, because the node may be unable to see the fault.

    state      event                                                     next state
    open       the check warns, or the fault's object is not checked     open
    open       the check has examined the object, and does not warn      repaired
    repaired   the check warns                                           open, as a new occurrence

An acceptance ends as soon as its object is in the state `repaired`, even if this process has never seen the fault.
"""

from collections.abc import Collection, Iterator, Mapping
from typing import NamedTuple

from agent.features.audit.acceptances.covers import CHECK_OPTION, Acceptances, digest
from agent.features.audit.checks.core.reported_doubts import NOT_COVERED
from agent.features.audit.checks.core.results import run_check
from agent.features.audit.model.check import Check
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.iscsid import IscsidFacts
from apply.cells.audit.paths import PASSED, STANDARD, PathFacts
from apply.cells.audit.usable import UNKNOWN_CAUSE, UsableFacts
from store.codes.audit.boot import SESSIONS_WITHOUT_ISCSID
from store.codes.audit.mounts import DATA_ON_OTHER_LUN, LUN_MISSING_AFTER_BOOT, MOUNT_MISSING_AFTER_BOOT, RUNNING_ON_COPY
from store.codes.audit.paths import LARGE_FRAMES_LOST
from store.codes.audit.usable import FILE_SYSTEM_ERRORS, IO_FAILING
from store.document import Options

BOUND_TO_BOOT = frozenset({LUN_MISSING_AFTER_BOOT, MOUNT_MISSING_AFTER_BOOT, RUNNING_ON_COPY, DATA_ON_OTHER_LUN})
"""The checks whose keys name a boot. A later occurrence has another key, so these need no watching."""
SURVIVE_RESTART = frozenset({SESSIONS_WITHOUT_ISCSID, LARGE_FRAMES_LOST, IO_FAILING, FILE_SYSTEM_ERRORS})
"""The checks whose first result after a start of the agent or of the host can prove a repair."""
WHOLE_NODE = ""
"""The stand-in for the LUN of a warning that has none."""


class FaultKey(NamedTuple):
    """A check's code, and the digests of a warning's key and of one of its LUNs."""

    code: str
    key: str
    lun: str


class Observation(NamedTuple):
    """The result of one check on this node."""

    warned: Collection[FaultKey]
    unchecked_luns: Collection[str]
    working_keys: Collection[str] | None
    """For a check whose objects can disappear without a repair: those that are known to work."""

    def shows_repair(self, fault: FaultKey) -> bool:
        """Return whether the fault is known to be absent."""
        if self.working_keys is not None:
            return fault.key in self.working_keys
        return fault not in self.warned and fault.lun not in self.unchecked_luns


def ends_with_repair(value: Options) -> bool:
    """Return whether an acceptance covers only one occurrence. A passive node's I/O fails again after each failover, so it is exempt."""
    is_passive_node = value.get(CHECK_OPTION) == IO_FAILING and value.get("object") == digest("")
    return value.get("broken") == "yes" and not is_passive_node


def observe(check: Check, evidence: AuditEvidence) -> Observation | None:
    """Run a check on the only node of the evidence. Return None if the node as a whole is not checked."""
    [node] = evidence.nodes
    if any(evidence.reading(node, facts).error for facts in check.needs):
        return None
    outcome, warned = run_check(check, evidence, Acceptances({})), set[FaultKey]()
    for item in outcome.warnings:
        key, luns = digest(item.warning.key), (digest(lun) for place in item.places for lun in place.luns)
        warned.update(FaultKey(check.code, key, lun) for lun in (WHOLE_NODE, *luns))
    if check.code in _WORKING_KEYS:
        return Observation(warned, (), set(map(digest, _WORKING_KEYS[check.code](evidence))))
    unchecked = set(_luns_without_cause(evidence)) if check.code == IO_FAILING else set()
    for reason, places in outcome.not_checked.items():
        if outcome.gaps[reason].cause == NOT_COVERED:
            continue  # these objects never get a warning, and would keep the acceptances of all others in effect
        if not all(place.luns for place in places):
            return None
        unchecked.update(lun for place in places for lun in place.luns)
    return Observation(warned, set(map(digest, unchecked)), None)


def _running_iscsid(evidence: AuditEvidence) -> Iterator[str]:
    """Yield the warning's key if iscsid was seen. A node without sessions does not look for it."""
    for facts in evidence.facts(IscsidFacts).values():
        if facts.sessions and not facts.stopped and not facts.unknown:
            yield ""


def _passing_links(evidence: AuditEvidence) -> Iterator[str]:
    """Yield the links on which all sessions carry their largest packets."""
    for facts in evidence.facts(PathFacts).values():
        doubtful = {link.key for link in facts.links if link.outcome not in (PASSED, STANDARD) or link.unchecked}
        yield from {link.key for link in facts.links} - doubtful


def _luns_without_cause(evidence: AuditEvidence) -> Iterator[str]:
    """Yield the failing LUNs that have not reported their disk. Their warning has another key, but may be the same fault."""
    for facts in evidence.facts(UsableFacts).values():
        yield from (facts.io_causes or {}).get(UNKNOWN_CAUSE, ())


_WORKING_KEYS = {SESSIONS_WITHOUT_ISCSID: _running_iscsid, LARGE_FRAMES_LOST: _passing_links}


class RecentRepairs:
    """The times of this node's last repairs, for an acceptance that arrives only after the fault has returned."""

    def __init__(self, capacity: int) -> None:
        self._capacity = capacity
        self._open: set[FaultKey] = set()
        self._repaired_at: dict[FaultKey, float] = {}

    def update(self, observations: Mapping[str, Observation], now: float) -> None:
        """Record the latest results by code. `now` is in monotonic seconds."""
        for fault in list(self._open):
            if fault.code in observations and observations[fault.code].shows_repair(fault):
                self._open.remove(fault)
                self._repaired_at.pop(fault, None)
                self._repaired_at[fault] = now
        for fault in list(self._repaired_at)[: -self._capacity]:
            del self._repaired_at[fault]
        for observation in observations.values():
            self._open.update(list(observation.warned)[: self._capacity - len(self._open)])

    def is_repaired_since(self, fault: FaultKey, time: float) -> bool:
        """Return whether an occurrence of the fault has ended after this time."""
        return self._repaired_at.get(fault, time) > time
