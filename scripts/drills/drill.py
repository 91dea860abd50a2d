"""The definition of a drill, the evaluation of its result, and its report line."""

import traceback
from collections.abc import Callable
from dataclasses import dataclass
from http.client import HTTPException
from typing import Literal

from scripts.drills.harness import DrillHarness, EditsMissing
from scripts.drills.machine import Requirement, Unavailable

DrillFunction = Callable[[DrillHarness], str]


@dataclass(frozen=True)
class DrillResult:
    """The result of a drill. `lost` is None if the drill aborted with the fault still active, or if a node could not be queried."""

    verdict: Literal["ok", "BROKEN", "LOST", "skipped"]
    observed: str
    acknowledged: int = 0
    lost: int | None = None
    recovery_seconds: float | None = None

    @property
    def failed(self) -> bool:
        return self.verdict in ("BROKEN", "LOST")


@dataclass(frozen=True)
class Drill:
    """One fault scenario. `how` describes how the real fault is approximated. A `long` drill is excluded from samples."""

    number: int
    promised: str
    act: DrillFunction
    how: str = ""
    need: Requirement | None = None
    long: bool = False

    @property
    def name(self) -> str:
        return self.act.__name__.replace("_", "-")

    def run(self, rig: DrillHarness) -> DrillResult:
        """Inject the fault, wait for the cluster to converge, and count the lost edits."""
        try:
            observed, passed, settled = self.act(rig), True, True
            rig.wait_converged()
        except Unavailable as reason:
            return DrillResult("skipped", str(reason))
        except Exception as error:
            traceback.print_exc()
            observed, passed, settled = f"{type(error).__name__}: {error}"[:600], False, isinstance(error, EditsMissing)
        try:
            lost = len(rig.edits.missing(rig.replicas)) if settled else None
        except (OSError, KeyError, HTTPException):
            lost, passed = None, False
        return DrillResult(
            "LOST" if lost else "ok" if passed else "BROKEN", observed, len(rig.edits.acknowledged), lost, rig.recovery_seconds
        )

    def format_result(self, outcome: DrillResult) -> str:
        """Format the result as one line."""
        head = f"{self.number:2} {self.name:20} {outcome.verdict:7}"
        observed = " ".join(outcome.observed.split())
        if outcome.verdict == "skipped":
            return f"{head} {observed}"
        lost = f"{'?' if outcome.lost is None else outcome.lost} of {outcome.acknowledged}"
        healed = "-" if outcome.recovery_seconds is None or outcome.failed else f"{outcome.recovery_seconds:.1f} s"
        how = f" | how: {self.how}" if self.how else ""
        return f"{head} lost {lost:9} healed {healed:>6} | promised: {self.promised} | seen: {observed}{how}"


def drill(
    number: int, promised: str, *, how: str = "", need: Requirement | None = None, long: bool = False
) -> Callable[[DrillFunction], Drill]:
    """Return a decorator that turns a function into a `Drill`."""
    return lambda act: Drill(number, promised, act, how, need, long)
