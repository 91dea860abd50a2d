"""How often a node asks again for edits that it missed, between its regular pulls.

Who learns that edits are lacking here asks for them at once. Question or answer may be lost, so somebody who has them is asked again: soon
at first, then more rarely, and in the end by the regular pull alone, for what is lacking may be what nobody can send.
"""

AGAIN_MS = (100, 100, 100, 200, 200, 300, 500)
"""How long after the last question each further one comes."""


class Missed:
    """How many further questions there were since edits are lacking."""

    def __init__(self) -> None:
        self._again = 0

    @property
    def goes_on(self) -> bool:
        """Whether there is a further question."""
        return self._again < len(AGAIN_MS)

    def due(self, since_ms: int) -> bool:
        """Whether to ask now, so long after the last question. If so, it counts."""
        due = self.goes_on and since_ms >= AGAIN_MS[self._again]
        self._again += due
        return due

    def end(self) -> None:
        """Nothing is lacking any more."""
        self._again = 0
