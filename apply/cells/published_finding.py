"""The form in which cells and stored records carry a finding: its texts, and beside them its typed steps and its parameters.

To keep a cell small, a step has no text of its own, but its length in the hint. The steps of the code table are left out.
"""

from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from typing import Annotated, Any, Self

import msgspec
from msgspec import UNSET, UnsetType

from store.codes.advice import BY_HAND_MARKER, SEPARATOR, Advice, Hint, Role, Step, as_advice, steps_json
from store.codes.entry import Code
from store.codes.finding import Finding, Note, Parameter, Parameters, decode_note, encode_note
from store.codes.finding_json import MessageJson
from store.codes.hints import Marks, marks_in, with_marks
from store.codes.table import advice_for
from store.errors import PathmeshError
from store.health.detail import Detail


class StepSpan(msgspec.Struct, frozen=True, array_like=True, omit_defaults=True):
    """A `Step` whose text is the next `length` characters of the hint."""

    role: str
    length: Annotated[int, msgspec.Meta(ge=0)]
    retires: str = ""
    nodes: tuple[str, ...] = ()
    marks: Marks = ()


class NamedValue(msgspec.Struct, frozen=True, array_like=True):
    """A parameter of a finding."""

    name: str
    value: Parameter


NoteValues = Mapping[str, tuple[NamedValue, ...]]
"""The parameters of the notes that have any, by their position in the list."""


class _TypedParts(Detail, frozen=True, kw_only=True):
    spans: tuple[StepSpan, ...] | UnsetType = UNSET
    values: tuple[NamedValue, ...] | UnsetType = UNSET


class PublishedFinding(_TypedParts, frozen=True):
    """A finding without its subject. Set `hint` only through `of` or `advised`, because a hint without its steps is only quoted."""

    code: str = ""
    message: str = ""
    hint: str = ""

    @classmethod
    def of(cls, cause: Finding | PathmeshError, **fields: Any) -> Self:
        """Return the published form of a finding or an error, with further fields of this class."""
        values = _values(cause.parameters) if isinstance(cause, Finding) else ()
        return cls(cause.code, cause.message, values=values or UNSET, **fields).advised(cause.advice)

    def advised(self, hint: Hint) -> Self:
        """Return a copy with this hint."""
        advice = as_advice(hint)
        spans = tuple(StepSpan(step.role.value, len(step.text), step.retires, step.nodes, marks_in(step.template)) for step in advice.steps)
        return msgspec.structs.replace(self, hint=advice.text, spans=UNSET if _has_table_hint(self.code, advice.text) else spans)

    @property
    def advice(self) -> Advice:
        """The hint with its steps. An empty hint stands for the one in the code table."""
        return advice_for(self.code) if _has_table_hint(self.code, self.hint) else _read_steps(self.hint, self.spans or ())

    def to_finding(self) -> Finding:
        """Return the finding, as an error."""
        return Finding(Code(self.code), self.message, self.advice, parameters=_parameters(self.values or ()))

    def json(self) -> MessageJson:
        """Return the form in which responses carry the finding."""
        document: MessageJson = {
            "code": self.code,
            "message": self.message,
            "hint": self.hint,
            "steps": steps_json(self.hint and self.advice),
        }
        if self.values:
            document["parameters"] = {item.name: item.value for item in self.values}
        return document


def publish_notes(notes: Sequence[Note]) -> tuple[list[str], NoteValues | UnsetType]:
    """Return the texts and the parameters of notes, for a cell."""
    texts = [note if isinstance(note, str) else encode_note(note.code, note.message) for note in notes]
    values = {str(index): _values(note.parameters) for index, note in enumerate(notes) if isinstance(note, Finding) and note.parameters}
    return texts, values or UNSET


def read_notes(texts: Sequence[str], values: NoteValues | UnsetType) -> list[Note]:
    """Return the notes of a cell with their parameters."""
    notes: list[Note] = []
    for index, text in enumerate(texts):
        own = values.get(str(index)) if values else None
        notes.append(decode_note(text)._replace(parameters=_parameters(own)) if own else text)
    return notes


def merge_reports(reports: Iterable[tuple[str, Finding]]) -> list[Finding]:
    """Return one finding with its nodes for all equal reports."""
    merged: dict[object, Finding] = {}
    for node, item in reports:
        key = (item.code, item.severity, item.message, item.hint)
        earlier = merged.get(key, item)
        merged[key] = earlier._replace(nodes=(*earlier.nodes, node))
    return list(merged.values())


def _values(parameters: Parameters) -> tuple[NamedValue, ...]:
    return tuple(NamedValue(name, value if isinstance(value, str) else int(value)) for name, value in parameters)  # a bool would not decode


def _parameters(values: Iterable[NamedValue]) -> Parameters:
    return tuple((item.name, item.value) for item in values)


def _has_table_hint(code: str, hint: str) -> bool:
    return hint in ("", advice_for(code).text)


@lru_cache(maxsize=256)
def _read_steps(hint: str, spans: tuple[StepSpan, ...]) -> Advice:
    """Return the steps of a hint. Unless they are known and cover it exactly, any part may lose data, so the whole hint is quoted."""
    quoted = Advice.of(Step(hint, Role.QUOTED))
    steps, start = [], 0
    for span in spans:
        if span.role not in tuple(Role):
            return quoted
        marker = BY_HAND_MARKER if span.role == Role.BY_HAND else ""
        template = with_marks(hint[start + len(marker) : start + span.length], span.marks)
        steps.append(Step(template, Role(span.role), span.retires, span.nodes))
        start += span.length + len(SEPARATOR)
    advice = Advice.of(*steps)
    return advice if advice.text == hint and start == len(hint) + len(SEPARATOR) else quoted
