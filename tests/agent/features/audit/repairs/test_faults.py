"""The evidence that a fault is repaired, and the stored forms of repairs."""

from pathlib import Path

import msgspec
import pytest

from agent.features.audit.acceptances.covers import Place, acceptance_value, digest
from agent.features.audit.checks.table import CHECKS
from agent.features.audit.facts.usable import NATIVE_NVME, TOO_MANY
from agent.features.audit.model.check import Warn
from agent.features.audit.repairs.faults import WHOLE_NODE, FaultKey, Observation, RecentRepairs, ends_with_repair, observe
from agent.features.audit.repairs.reader import Memory, decode_memory
from apply.cells.audit.facts import facts_cell, read_facts
from apply.cells.audit.iscsid import IscsidFacts
from apply.cells.audit.mounts import NeededLunFacts, ReturnFacts
from apply.cells.audit.paths import FAILED, PASSED, STANDARD, PathFacts, ProbedLink
from apply.cells.audit.repairs import RepairFacts
from apply.cells.audit.usable import UNKNOWN_CAUSE, UNMAPPED, WRITES, FailedFileSystem, UsableFacts
from apply.health.baseline import decode_baseline
from apply.volumes.usable.failing_io import STALE
from apply.volumes.usable.file_systems import NO_SIGNAL, UNDATED
from scripts.golden.host.repairs import BASELINE, REPAIR_FACTS, REPAIR_MEMORY
from store.health.cells import NODE_FACTS, Cell
from tests.agent.features.audit.evidence import evidence_of

ISCSID = FaultKey("sessions-without-iscsid", digest(""), WHOLE_NODE)
FILE_SYSTEM = FaultKey("file-system-errors", digest("/dev/mapper/a"), digest("a"))
UNMAPPED_LUN = FaultKey("io-failing", digest(UNMAPPED), digest("a"))
FRAMES = FaultKey("large-frames-lost", digest("10.0.0.1>10.0.0.2:3260"), digest("a"))
COPY = FaultKey("file-system-copied", digest("uuid"), digest("a"))


def links(*outcomes, unchecked=""):
    return [ProbedLink("10.0.0.1", "10.0.0.2:3260", "10.0.0.2", outcome=outcome, unchecked=unchecked) for outcome in outcomes]


@pytest.mark.parametrize(
    ("fault", "report", "is_repaired"),
    [
        (ISCSID, IscsidFacts(1), True),
        (ISCSID, IscsidFacts(1, stopped=True), False),
        (ISCSID, IscsidFacts(0), False),
        (ISCSID, IscsidFacts(1, unknown="hidden"), False),
        (ISCSID, facts_cell("iscsid", None, "the agent has just started"), False),
        (ISCSID, facts_cell("iscsid", IscsidFacts(1), "out of date"), False),
        (FILE_SYSTEM, UsableFacts(), True),
        (FILE_SYSTEM, UsableFacts({}, [FailedFileSystem("/dev/mapper/a", [], ["a"])]), False),
        (FILE_SYSTEM, UsableFacts({}, [FailedFileSystem("/dev/mapper/b", [], ["a"])]), True),
        (FILE_SYSTEM, UsableFacts(unchecked_file_systems={UNDATED: ["a"]}), False),
        (FILE_SYSTEM, UsableFacts(unchecked_file_systems={UNDATED: ["b"]}), True),
        (FILE_SYSTEM, UsableFacts(unchecked_file_systems={TOO_MANY: []}), False),
        (FILE_SYSTEM, UsableFacts(unchecked_file_systems={NATIVE_NVME: [], f"the file system (xfs) {NO_SIGNAL}": ["a"]}), True),
        (UNMAPPED_LUN, UsableFacts({WRITES: ["a"]}, io_causes={UNMAPPED: ["a"]}), False),
        (UNMAPPED_LUN, UsableFacts({WRITES: ["a"]}, io_causes={UNKNOWN_CAUSE: ["a"]}), False),
        (UNMAPPED_LUN, UsableFacts(unchecked_io={STALE: ["a"]}), False),
        (UNMAPPED_LUN, UsableFacts({WRITES: ["a"]}), True),
        (UNMAPPED_LUN, UsableFacts({WRITES: ["b"]}, io_causes={UNMAPPED: ["b"]}), True),
        (FRAMES, PathFacts([*links(PASSED, STANDARD), ProbedLink("10.0.1.1", "10.0.1.2:3260", unchecked="no answer")]), True),
        (FRAMES, PathFacts(links(PASSED, FAILED)), False),
        (FRAMES, PathFacts(links(PASSED, unchecked="no answer")), False),
        (FRAMES, PathFacts(), False),
        (COPY, NeededLunFacts(returned=ReturnFacts()), True),
        (COPY, NeededLunFacts(returned=ReturnFacts(unknown="cannot read a disk")), False),
    ],
)
def test_only_evidence_is_a_repair(fault, report, is_repaired):
    [check] = [check for check in CHECKS if check.code == fault.code]
    node = Cell(NODE_FACTS, "node", "healthy", (), {"daemon": "running"})
    observation = observe(check, evidence_of(object() if check.compares_nodes else None, n1=[node, report]))
    assert check.in_status and (observation is not None and observation.shows_repair(fault)) is is_repaired


@pytest.mark.parametrize(
    ("code", "key", "broken", "ends"),
    [("io-failing", "", True, False), ("io-failing", UNMAPPED, True, True), (ISCSID.code, "", True, True), (COPY.code, "a", False, False)],
)
def test_weaknesses_and_passive_nodes_stay_accepted(code, key, broken, ends):
    assert ends_with_repair(acceptance_value(code, Warn("", "", key=key, broken=broken), [Place(("n1",), ())], "")) is ends


def test_the_latest_repairs_are_remembered():
    recent, code = RecentRepairs(capacity=2), ISCSID.code
    faults = [ISCSID._replace(key=key) for key in "abc"]
    for now, warned in enumerate([faults[:1], faults[1:2], faults[2:], []]):
        recent.update({code: Observation(warned, (), None)}, now)
    assert [recent.is_repaired_since(fault, 0) for fault in faults] == [False, True, True]
    assert [recent.is_repaired_since(fault, 2.5) for fault in faults] == [False, False, True]


def test_the_golden_files_are_read():
    golden = Path(__file__).parents[4] / "data/golden/repairs-1"
    assert read_facts(msgspec.msgpack.decode((golden / "repairs.cell").read_bytes(), type=Cell), RepairFacts) == (REPAIR_FACTS, "")
    assert decode_memory((golden / "memory.json").read_bytes()) == REPAIR_MEMORY
    assert decode_baseline((golden / "baseline.record").read_bytes()) == BASELINE
    assert decode_memory(b"\xff") == Memory()
