"""The backoff schedule for requesting missing edits between periodic pulls.

A node requests missing edits as soon as it learns of them. The request or its reply may be lost, so it retries at growing
intervals. In the end it relies on the periodic pull alone, because it may be that no peer can supply the edits.
"""

EDIT_RETRY_DELAYS_MS = (100, 100, 100, 200, 200, 300, 500)
"""The delay before each retry, measured from the previous request."""


class RetrySchedule:
    """Counts the retries since edits were found to be missing."""

    def __init__(self) -> None:
        self._retries = 0

    @property
    def has_retries(self) -> bool:
        """Whether any retries remain."""
        return self._retries < len(EDIT_RETRY_DELAYS_MS)

    def due(self, since_ms: int) -> bool:
        """Return whether a retry is due `since_ms` after the last request. If so, count it."""
        due = self.has_retries and since_ms >= EDIT_RETRY_DELAYS_MS[self._retries]
        self._retries += due
        return due

    def reset(self) -> None:
        """Reset the schedule once no edits are missing."""
        self._retries = 0
