"""Caveats: the reasons against a plain yes of `ok-to-stop`, and against a passed check of the audit."""

from collections.abc import Sequence
from typing import NamedTuple

from store.codes.advice import Advice
from store.codes.finding import Parameter, Parameters, with_hosts
from store.codes.hints import without_marks
from store.errors import abbreviate_list
from store.replica.feature_level import FIRST_LEVEL
from store.shell import shell_command
from store.wording import capitalized

_MAX_NAMED = 6


class Retry(NamedTuple):
    """A step that asks `ok-to-stop` again with further `options`. `before` and `after` are the rest of its sentence."""

    options: tuple[str, ...]
    before: str = ""
    after: str = ""

    def text(self, command: Sequence[str] = (), *, is_waiting: bool = False) -> str:
        """Return the step, with the whole `command` if that is given. A caller that waits is not told to add --wait."""
        if is_waiting and self.options == WAIT.options:
            action = "" if self == WAIT else "wait"
        else:
            action = f"{'run' if command else 'add'} `{shell_command(*command, *self.options)}`"
        return capitalized(f"{self.before}{action}{self.after}")


WAIT = Retry(("--wait",))


class Caveat(NamedTuple):
    """One reason. `code` names its kind, and the `steps` remove it. They need the feature `level`."""

    code: str
    template: str
    steps: tuple[str | Retry, ...] = ()
    parameters: Parameters = ()
    level: int = FIRST_LEVEL
    nodes: tuple[str, ...] = ()
    """The nodes that it is about, once they are known."""

    @property
    def why(self) -> str:
        """The reason as a clause."""
        return self.template.format_map(dict(self.parameters))

    @property
    def remedy(self) -> str:
        """The steps as one template."""
        return ". ".join(filter(None, (step.text() if isinstance(step, Retry) else step for step in self.steps)))

    def step_texts(self, command: Sequence[str] = (), *, is_waiting: bool = False) -> list[str]:
        """Return the steps. The arguments are those of `Retry.text`."""
        return [without_marks(template) for template in self._templates(command, is_waiting=is_waiting)]

    def advice(self, command: Sequence[str]) -> Advice:
        """Return the steps with the whole `command`, and with the nodes on which to run a host-specific command."""
        advice = Advice.of(*self._templates(command, is_waiting=False))
        return with_hosts(advice, self.nodes, abbreviate_list(self.nodes, _MAX_NAMED)) if self.nodes else advice

    def _templates(self, command: Sequence[str], *, is_waiting: bool) -> list[str]:
        texts = (step.text(command, is_waiting=is_waiting) if isinstance(step, Retry) else step for step in self.steps)
        return [text for text in texts if text]

    def text(self, *, is_waiting: bool = False) -> str:
        """Return the reason with its steps."""
        return ". ".join([self.why, *self.step_texts(is_waiting=is_waiting)])

    def after(self, template: str, **parameters: Parameter) -> "Caveat":
        """Return the caveat with further words at its beginning."""
        return self._replace(template=f"{template} {self.template}", parameters=(*parameters.items(), *self.parameters))

    def then(self, *steps: str | Retry) -> "Caveat":
        """Return the caveat with further steps."""
        return self._replace(steps=(*self.steps, *steps))


def caveat(code: str, template: str, *steps: str | Retry, **parameters: Parameter) -> Caveat:
    """Create a caveat. The template is for `str.format`, so text from elsewhere must be a parameter."""
    return Caveat(code, template, steps, tuple(parameters.items()))
