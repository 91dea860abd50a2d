"""The exception that the lab raises when it cannot continue."""


class LabError(Exception):
    """A lab failure, with a one-line message and an optional hint on how to fix it."""

    def __init__(self, message: str, hint: str = "") -> None:
        super().__init__(message)
        self.message = message
        self.hint = hint

    def __str__(self) -> str:
        return f"{self.message}\n  hint: {self.hint}" if self.hint else self.message
