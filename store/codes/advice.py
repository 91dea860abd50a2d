"""Advice: a hint as a record of steps. Decisions read the roles and traits of the record, so any step can be reworded.

The text is derived from the steps, and only `Advice.of` joins them. `apply.cells.published_finding` has the form for cells.
"""

from collections.abc import Callable, Iterable, Sequence
from enum import StrEnum
from itertools import takewhile
from typing import TYPE_CHECKING, NamedTuple

from store.codes.commands import Command, pathmesh_commands
from store.codes.hints import fill_problem_ids, without_marks

if TYPE_CHECKING:
    from store.codes.finding_json import CommandJson, StepJson

BY_HAND_MARKER = "By hand: "
"""Part of the wire format: the span of such a step includes these words, and a reader quotes a hint that lacks them."""
SEPARATOR = ". "
_QUOTE = "The node advises this, which may include steps that lose data: "


class Role(StrEnum):
    """The purpose of a step, which decides where it is shown."""

    FIRST = "first"  # a part of the next step
    GUESS = "guess"  # the same, but a known reason replaces it, although the rest of the advice is not general
    DETAILS = "details"  # like FIRST, but its commands only show details, so they are not repeated for each node
    ACCEPT = "accept"  # offers `pathmesh accept ID`; it gets the problem's ID, or is left out if the command would refuse
    BY_HAND = "by-hand"  # another way to do the same; the next step ends before it
    LOSES_DATA = "loses-data"  # discards data or writes; the next step omits it
    QUOTED = "quoted"  # a node's whole hint, whose steps are unknown; any part of it may lose data, so it has no commands


class Step(NamedTuple):
    """One or more sentences without the last full stop. They can have placeholders (see `store.codes.hints`)."""

    template: str
    role: Role = Role.FIRST
    retires: str = ""
    """The WWID or the placeholder of the LUN that the step offers to retire, in case the array has removed it."""
    nodes: tuple[str, ...] = ()
    """The nodes on which to run the step's commands, if that matters and they are known."""
    has_ids: bool = False
    """Of an offer of an acceptance: whether its command has got the problems' IDs."""
    variants: tuple[tuple[str, str], ...] = ()
    """The templates for other distributions than Debian (see `store.codes.distributions`)."""

    @property
    def text(self) -> str:
        """The step as it is shown."""
        return without_marks(BY_HAND_MARKER + self.template if self.role is Role.BY_HAND else self.template)

    @property
    def commands(self) -> list[Command]:
        """The commands of Pathmesh that the step runs."""
        return [] if self.role is Role.QUOTED else pathmesh_commands(self.template)

    def json(self) -> "StepJson":
        """Return the form in which responses carry the step."""
        commands: list[CommandJson] = [
            {"name": command.name, "arguments": list(command.arguments), "placeholders": command.placeholders} for command in self.commands
        ]
        return {"role": self.role.value, "text": self.text, "commands": commands, "nodes": list(self.nodes)}


class Advice(NamedTuple):
    """The steps of a hint. Create it with `Advice.of`, and share it as a constant, because findings are built for thousands of rows."""

    steps: tuple[Step, ...]
    text: str
    """Derived from the steps, as is `offers_acceptance`."""
    offers_acceptance: bool
    """Whether a step offers `pathmesh accept` and still lacks the ID."""
    key: str = ""
    """The key of the web page's translation. The page shows a hint without a key in English, so that it never gives other advice."""
    is_general: bool = False
    """Whether the advice only guesses at the fault, so that a known reason may replace it."""
    default_of: str = ""
    """The code whose entry in the table has this advice. For a finding with that code it counts as general too."""
    forbids_resuming: bool = False
    """Whether a guest must stay paused, so that no other step may advise resuming it."""

    @staticmethod
    def of(*parts: "Advice | Step | str", key: str = "", is_general: bool = False) -> "Advice":
        """Return the advice with the steps of all parts. A string is one `FIRST` step. The traits of a part are not inherited."""
        steps: list[Step] = []
        for part in parts:
            if isinstance(part, Advice):
                steps += part.steps
            elif part:
                steps.append(part if isinstance(part, Step) else Step(part))
        offers_acceptance = any(step.role is Role.ACCEPT and not step.has_ids for step in steps)
        return Advice(tuple(steps), SEPARATOR.join(step.text for step in steps), offers_acceptance, key, is_general)

    def __bool__(self) -> bool:
        return bool(self.steps)

    @property
    def is_quoted(self) -> bool:
        """Whether the advice has a node's hint whose steps are unknown."""
        return any(step.role is Role.QUOTED for step in self.steps)

    def rewritten(self, rewrite: Callable[[str], str]) -> "Advice":
        """Return the advice with a function applied to each template. The roles and the traits stay."""
        return self.with_steps(step._replace(template=rewrite(step.template)) for step in self.steps)

    def with_steps(self, steps: Iterable[Step]) -> "Advice":
        """Return the advice with changed copies of its steps. The traits stay."""
        changed = Advice.of(*steps)
        return self if changed.steps == self.steps else self._replace(steps=changed.steps, text=changed.text)

    def only(self, keeps: Callable[[Step], bool]) -> "Advice":
        """Return the advice with some of its steps. Its translation no longer fits, but it stays general if it was."""
        return Advice.of(*filter(keeps, self.steps), is_general=self.is_general)._replace(default_of=self.default_of)

    def with_problem_ids(self, ids: Sequence[str]) -> "Advice":
        """Return the advice with these IDs in its `pathmesh accept`. Without any, nothing can be accepted, so that step is removed."""
        if not self.offers_acceptance:
            return self
        steps = []
        for step in self.steps:
            if step.role is not Role.ACCEPT or step.has_ids:
                steps.append(step)
            elif ids:
                steps.append(step._replace(template=fill_problem_ids(step.template, ids), has_ids=True))
        return Advice.of(*steps)

    def first_steps(self) -> "Advice":
        """Return the advice without the steps that may lose data and without the way by hand, unless nothing else is left."""
        usual = takewhile(lambda step: step.role is not Role.BY_HAND, self.steps)
        safe = [step for step in usual if step.role not in (Role.LOSES_DATA, Role.QUOTED)]
        if not safe and self.is_quoted:
            return Advice.of(Step(_QUOTE + self.text, Role.QUOTED))
        if not safe:
            return self
        last = safe[-1]._replace(template=safe[-1].template.rstrip(". "))  # a reported hint can end with a full stop
        return Advice.of(*safe[:-1], last, key=self.key)


NO_ADVICE = Advice.of()
RETIRE_IF_REMOVED = Step("If the array has removed the LUN, run `pathmesh lun retire LUN --dead`", Role.LOSES_DATA, retires="LUN")
Hint = Advice | str
"""What to do. A string is one `FIRST` step, whatever its words."""


def as_advice(hint: Hint) -> Advice:
    """Return a hint as a record."""
    return Advice.of(hint) if isinstance(hint, str) else hint


def text_of(hint: Hint) -> str:
    """Return a hint as text, to show or to publish it."""
    return without_marks(hint) if isinstance(hint, str) else hint.text


def steps_json(hint: Hint) -> "list[StepJson]":
    """Return the field `steps` of a response. Its field `hint` is the text of the same hint."""
    return [step.json() for step in as_advice(hint).steps]
