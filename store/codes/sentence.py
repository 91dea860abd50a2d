"""A message in parts, so that a display with little room can shorten its place and its fault separately."""

from typing import NamedTuple


class Sentence(NamedTuple):
    """A message of the form `NAMES on NODES: FAULT`. Without `names`, it is only the fault."""

    fault: str = ""
    names: str = ""
    nodes: str = ""
    first_name: str = ""
    """The first of the `names`, if they are a list."""

    @property
    def place(self) -> str:
        return f"{self.names} on {self.nodes}" if self.nodes else self.names

    @property
    def text(self) -> str:
        return f"{self.place}: {self.fault}" if self.names else self.fault


class Summary(NamedTuple):
    """The first sentence of a problem without its full stop, in three lengths."""

    text: str = ""
    without_figures: str = ""
    brief: Sentence = Sentence()
