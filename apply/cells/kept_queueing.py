"""The queueing that a node's map keeps against the configuration. The host decides it, and an editor predicts it in the same words."""

from collections.abc import Iterable
from enum import StrEnum

from store.codes.advice import Advice, Role, Step
from store.codes.finding import Finding, Subject, finding
from store.codes.host import QUEUEING_KEPT
from store.errors import abbreviate_list
from store.health.detail import Detail
from store.shell import shell_command

_MAX_LISTED = 40


class Cause(StrEnum):
    """Why a map must not queue for less time. The values are stored and reported."""

    OUTAGE = "outage"
    ROOT = "root"
    CONFLICT = "conflict"
    WAITING = "waiting"


_REASONS = {
    Cause.OUTAGE: "until a path has worked for a minute, because its queued I/O could fail otherwise",
    Cause.ROOT: "because the root file system is on it",
    Cause.CONFLICT: "until the conflict is resolved, because it is in use",
    Cause.WAITING: "because it is in use, and this node's configuration may be incomplete",
}


class KeptQueueing(Detail, frozen=True, omit_defaults=True):
    """The values that the map `name` keeps. It is part of an apply's outcome, which is stored and reported.

    `retries` and `flush` are those of `no_path_retry` and `flush_on_last_del`. Each is empty if it is not kept, or not known.
    """

    wwid: str = ""
    name: str = ""
    cause: str = ""
    """A value of `Cause`."""
    retries: str = ""
    flush: str = ""

    def rank(self) -> tuple[bool, str]:
        """Return the map's place in a list. Maps in an outage come first."""
        return self.cause != Cause.OUTAGE, self.name

    def to_finding(self) -> Finding:
        """Return the note about the map."""
        options = {"no-path-retry": self.retries, "flush-on-last-del": self.flush}
        values = " and ".join(f"{option} {value}" for option, value in options.items() if value)
        kept = f"its queueing with {values}" if values else "its queueing"
        reason = _REASONS[Cause(self.cause)] if self.cause in _REASONS else "for now"
        return Finding(QUEUEING_KEPT, f"the map {self.name} keeps {kept} {reason}", self._advice(), about=Subject.LUN, ids=(self.wwid,))

    def _advice(self) -> Advice | str:
        match self.cause:
            case Cause.OUTAGE:
                command = shell_command("multipathd", "disablequeueing", "map", self.name)
                return Advice.of(
                    "If no path works, restore one. The configured value applies automatically a minute later",
                    Step(f"To fail the queued I/O instead, which loses its data, run `{command}` <place:on that node>", Role.LOSES_DATA),
                )
            case Cause.ROOT:
                return "No action is required. If the root disk should queue for less time, set that option on the LUN itself"
            case Cause.CONFLICT:
                return "Run `pathmesh conflicts`, and resolve the conflict. The version that you choose then applies"
            case Cause.WAITING:
                return "Follow the steps that `pathmesh apply` shows <place:on that node>"
        return ""


def queueing_notes(kept: Iterable[KeptQueueing], most: int) -> list[Finding]:
    """Return a note for each of the first maps, and one that names the others."""
    ordered = sorted(kept, key=KeptQueueing.rank)
    notes = [item.to_finding() for item in ordered[:most]]
    if others := [item.name for item in ordered[most:]]:
        notes.append(finding(QUEUEING_KEPT, "further maps keep their queueing too: {maps}", maps=abbreviate_list(others, _MAX_LISTED)))
    return notes
