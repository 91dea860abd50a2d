"""Evidence from the peers' digests that health reports do not arrive, although heartbeats and other small messages do.

A digest lists its sender's position in each health stream, and so acknowledges this node's report. Agents of all versions send these
positions. Only alerts read this evidence, and replication does not depend on it.
"""

from typing import NamedTuple

STUCK_MS = 8_000
"""How long a peer must stay behind without progress. A report normally arrives in reply to the first digest that lacks it."""
EVIDENCE_MS = 30_000
"""How long a digest counts as evidence."""

_Position = tuple[int, int]
NO_REPORT: _Position = (-1, -1)


class _Receipt(NamedTuple):
    """A position in this node's stream, when a digest last showed it, and when a digest first showed it to be outdated."""

    position: _Position = NO_REPORT
    seen_ms: int = 0
    behind_since_ms: int | None = None

    def after(self, position: _Position, own: _Position, now_ms: int) -> "_Receipt":
        if position >= own:
            return _Receipt(position, now_ms)
        was_behind_here = position == self.position and self.behind_since_ms is not None
        return _Receipt(position, now_ms, self.behind_since_ms if was_behind_here else now_ms)

    def is_stuck(self, now_ms: int) -> bool:
        if self.behind_since_ms is None or now_ms - self.seen_ms >= EVIDENCE_MS:
            return False
        return self.seen_ms - self.behind_since_ms >= STUCK_MS


class ReportReceipts:
    """Each peer's position in this node's stream and in its own stream, according to its last digest."""

    def __init__(self) -> None:
        self._receipts: dict[str, _Receipt] = {}
        self._furthest = _Receipt()
        """The furthest position of any peer. In a large cluster, most nodes get this node's report only through its peers."""
        self._announced: dict[str, tuple[_Position, int]] = {}

    def record_receipt(self, name: str, position: _Position, own: _Position, now_ms: int) -> None:
        """Record that a peer has this node's report up to `position`, while the report is at `own`."""
        if position > own:  # the peer has the report of a clone, or one from before a restore
            return
        self._receipts[name] = self._receipts.get(name, _Receipt()).after(position, own, now_ms)
        self._furthest = self._furthest.after(max(position, self._furthest.position), own, now_ms)

    def record_announcement(self, name: str, position: _Position, now_ms: int) -> None:
        """Record the position of a peer's own report."""
        self._announced[name] = (position, now_ms)

    def lacks_own_report(self, name: str, now_ms: int) -> bool:
        """Return whether this node's report is known not to reach the other node."""
        return self._furthest.is_stuck(now_ms) or self._receipts.get(name, _Receipt()).is_stuck(now_ms)

    def is_outdated(self, name: str, received: _Position, now_ms: int) -> bool:
        """Return whether a peer has announced a newer report than this node has received from it."""
        position, seen_ms = self._announced.get(name, (NO_REPORT, 0))
        return position > received and now_ms - seen_ms < EVIDENCE_MS
