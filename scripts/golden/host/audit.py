"""The cell with the faults of a host's files, the values that accept a warning of `pathmesh audit`, and the kinds of fault."""

import json
from collections.abc import Iterator

import msgspec

from agent.features.audit.acceptances.covers import Place, acceptance_value, accepting_values, warning_id
from agent.features.audit.model.check import Warn
from agent.features.audit.san.weaknesses import ACCEPTED_PREFIX
from apply.cells.audit.facts import facts_cell
from apply.cells.audit.files import FileFacts, FileFault
from apply.cells.audit.layers import LayerFacts, LayerGroup, Verdict
from apply.cells.audit.mounts import MountEntry, MountFacts
from store.codes.audit.boot import LAYER_NOT_PERSISTENT
from store.codes.audit.files import HOST_PROBLEM

_FAULTS = [FileFault("key", "evidence", "Cure")]
FILE_FACTS = FileFacts(_FAULTS, _FAULTS, _FAULTS, ["cannot read a file"], "multipathd is not running")
OWNER_FACTS = FileFacts(owners={"/etc/fstab": "Ansible"})
WARNING = Warn("n2", "a path has failed", luns=["36001405a"], key="path-failed", broken=True)
PREFIX = Warn("n1", "another prefix", key="address 10.0.1.11", faults="other-prefix")
LOST_ADDRESS = PREFIX._replace(evidence="no address", faults="address-missing")
LAYER_FACTS = LayerFacts(
    [LayerGroup("address", ["10.0.1.11"])], [Verdict("does-not-return", "the fault", "the cure", faults="other-prefix")]
)
MOUNT_FACTS = MountFacts([MountEntry("/etc/fstab", "UUID=2", "/srv", source_fault="elsewhere", rival_sources=["UUID=1", "UUID=2"])])


def audit_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of each file."""
    yield "files.cell", msgspec.msgpack.encode(facts_cell(FILE_FACTS.SUBJECT, FILE_FACTS))
    folded = (HOST_PROBLEM, WARNING._replace(faults=None), [Place(("n1", "n2"), ("36001405a",)), Place(("n3",), ("36001405b",))])
    yield "accepted.json", json.dumps({ACCEPTED_PREFIX + warning_id(*folded): acceptance_value(*folded, "test nodes")}).encode()


def owner_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of the cell with the owners of a host's files."""
    yield "files.cell", msgspec.msgpack.encode(facts_cell(OWNER_FACTS.SUBJECT, OWNER_FACTS))


def fault_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of each file with the tokens of faults, or with the sources of rival lines in fstab."""
    for facts in (LAYER_FACTS, MOUNT_FACTS):
        yield f"{facts.SUBJECT}.cell", msgspec.msgpack.encode(facts_cell(facts.SUBJECT, facts))
    warnings = [(LAYER_NOT_PERSISTENT, warning, [Place(("n1",), ())]) for warning in (PREFIX, LOST_ADDRESS)]
    yield "accepted.json", json.dumps(accepting_values(warnings, "intended", {})).encode()
