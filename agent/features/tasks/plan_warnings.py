"""The warnings of a task's plan. A message can quote a host, so only the separate advice has commands to copy."""

from typing import NamedTuple

from agent.responses.tasks import PlanWarningJson
from store.codes.advice import Hint, steps_json, text_of


class PlanWarning(NamedTuple):
    """A risk of a task, and what to do about it."""

    message: str
    hint: Hint = ""

    @property
    def text(self) -> str:
        """The message and the hint as one text."""
        return f"{self.message}. {text_of(self.hint)}" if self.hint else self.message

    def json(self) -> PlanWarningJson:
        """Return the form in which a plan carries the warning."""
        return {"message": self.message, "hint": text_of(self.hint), "steps": steps_json(self.hint)}


def as_warning(warning: PlanWarning | str) -> PlanWarning:
    """Return a warning as a record. A string is a message without advice."""
    return PlanWarning(warning) if isinstance(warning, str) else warning
