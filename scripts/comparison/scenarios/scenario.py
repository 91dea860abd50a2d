"""The type of a scenario."""

from collections.abc import Callable
from typing import NamedTuple

from scripts.comparison.recording import Recorder


class Scenario(NamedTuple):
    """A series of steps. `play` sets everything up, and records the answers after each step."""

    name: str
    description: str
    play: Callable[[Recorder], None]
