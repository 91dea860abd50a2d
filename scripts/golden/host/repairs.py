"""The cell and the record of the repairs that end acceptances, and the record of a LUN with a path that was given up."""

from agent.features.audit.repairs.reader import Memory
from apply.cells.audit.repairs import Repair, RepairFacts
from apply.health.baseline import Acceptance, Baseline, apply_acceptance

REPAIR_FACTS = RepairFacts((Repair("6bf2fd9b", "a:1", "n1"), Repair("6bf2fd9b", "a:1", "n2", ("c15adcd3",))))
REPAIR_MEMORY = Memory(REPAIR_FACTS.repairs, {"8181380c": ("a:2", {"36001": 2})})
BASELINE = apply_acceptance(Baseline(("fc:0xa>0x5a", "fc:0xb>0x5b")), Acceptance("a:3", ("fc:0xa>0x5a",)), 0.0)
