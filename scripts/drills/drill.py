"""A drill, how it is judged, and the line that tells it."""

import traceback
from collections.abc import Callable
from dataclasses import dataclass
from http.client import HTTPException
from typing import Literal

from scripts.drills.harness import EditsMissing, Rig
from scripts.drills.machine import Need, Unavailable

Act = Callable[[Rig], str]


@dataclass(frozen=True)
class Outcome:
    """How a drill went. `lost` is None where it broke off with the fault still on, or not every node could be asked."""

    verdict: Literal["ok", "BROKEN", "LOST", "skipped"]
    seen: str
    acknowledged: int = 0
    lost: int | None = None
    healed: float | None = None

    @property
    def failed(self) -> bool:
        return self.verdict in ("BROKEN", "LOST")


@dataclass(frozen=True)
class Drill:
    """One fault. `how` says what stands in for the real thing; `long` keeps it out of samples."""

    number: int
    promised: str
    act: Act
    how: str = ""
    need: Need | None = None
    long: bool = False

    @property
    def name(self) -> str:
        return self.act.__name__.replace("_", "-")

    def play(self, rig: Rig) -> Outcome:
        """Do the fault, and count what is lost."""
        try:
            seen, kept, settled = self.act(rig), True, True
            rig.settle()
        except Unavailable as reason:
            return Outcome("skipped", str(reason))
        except Exception as fault:
            traceback.print_exc()
            seen, kept, settled = f"{type(fault).__name__}: {fault}"[:600], False, isinstance(fault, EditsMissing)
        try:
            lost = len(rig.ledger.missing(rig.holders)) if settled else None
        except (OSError, KeyError, HTTPException):
            lost, kept = None, False
        return Outcome("LOST" if lost else "ok" if kept else "BROKEN", seen, len(rig.ledger.acknowledged), lost, rig.healed)

    def line(self, outcome: Outcome) -> str:
        """The outcome in one line."""
        head = f"{self.number:2} {self.name:20} {outcome.verdict:7}"
        seen = " ".join(outcome.seen.split())
        if outcome.verdict == "skipped":
            return f"{head} {seen}"
        lost = f"{'?' if outcome.lost is None else outcome.lost} of {outcome.acknowledged}"
        healed = "-" if outcome.healed is None or outcome.failed else f"{outcome.healed:.1f} s"
        how = f" | how: {self.how}" if self.how else ""
        return f"{head} lost {lost:9} healed {healed:>6} | promised: {self.promised} | seen: {seen}{how}"


def drill(number: int, promised: str, *, how: str = "", need: Need | None = None, long: bool = False) -> Callable[[Act], Drill]:
    """Makes a drill of a function."""
    return lambda act: Drill(number, promised, act, how, need, long)
