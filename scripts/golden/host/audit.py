"""The cell with the faults of a host's files, and the value that accepts a warning of `pathmesh audit`."""

import json
from collections.abc import Iterator

import msgspec

from agent.features.audit.acceptances.covers import Place, acceptance_value, warning_id
from agent.features.audit.model.check import Warn
from agent.features.audit.san.weaknesses import ACCEPTED_PREFIX
from apply.cells.audit.facts import facts_cell
from apply.cells.audit.files import FileFacts, FileFault
from store.codes.audit.files import HOST_PROBLEM

_FAULTS = [FileFault("key", "evidence", "Cure")]
FILE_FACTS = FileFacts(_FAULTS, _FAULTS, _FAULTS, ["cannot read a file"], "multipathd is not running")
WARNING = Warn("n2", "a path has failed", luns=["36001405a"], key="path-failed", broken=True)


def audit_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of each file."""
    yield "files.cell", msgspec.msgpack.encode(facts_cell(FILE_FACTS.SUBJECT, FILE_FACTS))
    folded = (HOST_PROBLEM, WARNING, [Place(("n1", "n2"), ("36001405a",)), Place(("n3",), ("36001405b",))])
    yield "accepted.json", json.dumps({ACCEPTED_PREFIX + warning_id(*folded): acceptance_value(*folded, "test nodes")}).encode()
