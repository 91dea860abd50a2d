"""Exponential backoff for retrying a failed reconcile.

An agent that is too slow to read multipathd's replies reports `agent-overloaded`, keeps the apply pending, and retries with this
backoff too.
"""

from dataclasses import dataclass

INITIAL_BACKOFF_SECONDS = 10.0
MAX_BACKOFF_SECONDS = 300.0


@dataclass(frozen=True)
class Backoff:
    """The delay doubles with each failure of one digest, from 10 s to 5 min. A new digest is tried immediately."""

    digest: str = ""
    failures: int = 0

    @property
    def seconds(self) -> float:
        """The delay before the next attempt. It is 0 after a success or for a new digest."""
        return 0.0 if not self.failures else min(MAX_BACKOFF_SECONDS, INITIAL_BACKOFF_SECONDS * 2 ** min(self.failures - 1, 16))

    def failed(self, digest: str) -> "Backoff":
        """Return the backoff after a failure to apply `digest`."""
        return Backoff(digest, self.failures + 1 if digest == self.digest else 1)

    def for_digest(self, digest: str) -> "Backoff":
        """Return the backoff for the desired `digest`, which is reset if the digest has changed."""
        return self if digest == self.digest else Backoff(digest)

    def succeeded(self, digest: str) -> "Backoff":
        """Return the backoff after `digest` was applied."""
        return Backoff(digest)
