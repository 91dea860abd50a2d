"""The cell in which a node reports one subject's facts for the audit."""

from typing import ClassVar, Generic, NamedTuple, TypeVar

import msgspec

from store.codes.advice import Advice, Role, Step
from store.health.cells import AUDIT_FACTS, Cell, CellView
from store.health.detail import Detail

NOT_REPORTED = "the node does not report these facts, probably because it runs an older version of Pathmesh"
TOO_LARGE = "the facts do not fit into the node's report"
MALFORMED = "this version of Pathmesh cannot read the node's report"


class Facts(Detail, frozen=True):
    """Base class for the facts of one subject. Every change is sent to all nodes, so they must contain no counter or age."""

    SUBJECT: ClassVar[str]
    """The ID of the cell."""


FactsT = TypeVar("FactsT", bound=Facts)


class Reading(NamedTuple, Generic[FactsT]):
    """The last facts that a node could read, and the reason why they are missing or out of date."""

    facts: FactsT | None
    error: str = ""


def reported_cure(cure: str, role: object) -> Advice:
    """Return a cure from a node's facts as one step. Without a known role, it is only quoted."""
    known = next((known for known in (Role.FIRST, Role.LOSES_DATA) if known == role), Role.QUOTED)
    return Advice.of(cure and Step(cure, known))


def facts_cell(subject: str, facts: Facts | None, error: str = "", wall: float = 0.0) -> Cell:
    """Return the cell that reports a reading."""
    detail = {"facts": None if facts is None else facts.to_plain(), "error": error}
    return Cell(AUDIT_FACTS, subject, "unknown" if error else "healthy", (), detail, {}, wall)


def read_facts(cell: CellView | None, facts_type: type[FactsT]) -> Reading[FactsT]:
    """Return the reading in a cell. Malformed facts are rejected as a whole, because the rest might pass a check."""
    if cell is None:
        return Reading(None, NOT_REPORTED)
    if cell.reasons:
        return Reading(None, TOO_LARGE)
    detail = cell.detail
    error = str(detail.get("error") or "")
    try:
        return Reading(msgspec.convert(detail.get("facts"), facts_type), error)
    except msgspec.ValidationError:
        return Reading(None, error or MALFORMED)
