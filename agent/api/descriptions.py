"""The descriptions of the fields in the published schemas, with the known values of each state.

Known values are prose and no `enum`, because a generated client would otherwise reject the values of later versions.
"""

import tomllib
from collections.abc import Iterable
from pathlib import Path
from string import Template
from typing import Any

from agent.cluster.diagnosis.nagios import PluginStatus
from agent.cluster.san.faults.causes import CauseKind
from agent.cluster.view.matrix.rows import ROW_KINDS
from apply.cells.apply_outcome import ApplyState
from apply.cells.guests import GuestType
from apply.cells.path_reasons import Reason
from apply.health.classify import Redundancy
from apply.options.option import Scope
from gossip.join.tokens import TokenState
from gossip.peers.failure_detector import PeerStatus
from gossip.wire.failures import FailureReason
from store.codes.advice import Role as StepRole
from store.codes.entry import Severity
from store.codes.finding import Subject
from store.health.matrix import CellState, Freshness, RollUp
from store.replica.auth.members import MemberState, Role

DESCRIPTIONS_FILE = Path(__file__).parents[1] / "responses/descriptions.toml"
_KNOWN_VALUES: dict[str, Iterable[str]] = {
    "apply_states": [*ApplyState, "unknown"],
    "cause_kinds": CauseKind,
    "cell_states": CellState,
    "connection_failures": FailureReason,
    "freshness": Freshness,
    "guest_types": GuestType,
    "liveness": [*PeerStatus, MemberState.LEFT, MemberState.RETIRED],
    "member_states": MemberState,
    "overall_states": RollUp,
    "path_reasons": Reason,
    "redundancies": Redundancy,
    "roles": Role,
    "row_kinds": ROW_KINDS,
    "section_types": Scope,
    "severities": Severity,
    "step_roles": StepRole,
    "subjects": Subject,
    "token_states": TokenState,
    "verdicts": PluginStatus.__members__,
}


def describe_fields(schemas: dict[str, Any]) -> None:
    """Add the descriptions to the schemas, which are given by published name. This reads a file."""
    sentences = {name: _list_known(values) for name, values in _KNOWN_VALUES.items()}
    sentences["time"] = "The format is RFC 3339, in UTC."
    for names, texts in tomllib.loads(DESCRIPTIONS_FILE.read_text(encoding="utf-8")).items():
        for name in schemas.keys() & names.split():
            fields = schemas[name]["properties"]
            for field in fields.keys() & texts.keys():
                # During an upgrade, the file can be newer than the running agent.
                fields[field]["description"] = Template(texts[field]).safe_substitute(sentences)


def _list_known(values: Iterable[str]) -> str:
    listed = ", ".join(f"`{value}`" for value in values)
    return f"Known values: {listed}. Later versions may add others."
