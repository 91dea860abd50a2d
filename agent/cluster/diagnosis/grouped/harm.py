"""The guests of a problem, each with the harm that it suffers. This module does no I/O."""

from collections.abc import Mapping, Set

from agent.responses.cells import GuestsJson
from agent.responses.problems import AffectedGuestJson, Harm

MAX_GUESTS = 100
"""How many guests a problem lists. The others are counted."""

GuestsByNode = Mapping[str, GuestsJson | None]


class HarmedGuests:
    """The guests in the order in which they are added. Each has the first harm with which it is added."""

    def __init__(self) -> None:
        self._listed: dict[tuple[object, ...], AffectedGuestJson] = {}
        self._counts: dict[Harm, int] = {}
        self._counted_on: dict[str, int] = {}
        self._cut_short: set[str] = set()

    def add(self, harm: Harm, reports: GuestsByNode, nodes: Set[str] | None = None) -> None:
        """Add the reports of these nodes, or of all. A node's report must include the guests of its earlier ones."""
        for node, report in reports.items():
            if report is None or (nodes is not None and node not in nodes):
                continue
            further = max(0, len(report["running"]) + report["omitted"] - self._counted_on.get(node, 0))
            self._counted_on[node] = self._counted_on.get(node, 0) + further
            self._counts[harm] = self.count(harm) + further
            if node in self._cut_short:  # a further guest may be one that an earlier report has only counted, with a worse harm
                continue
            for guest in report["running"]:
                self._listed.setdefault((node, *guest.values()), {**guest, "node": node, "harm": harm})
            if report["omitted"]:
                self._cut_short.add(node)

    def count(self, harm: Harm) -> int:
        """Return the number of guests with this harm, whether or not they are listed."""
        return self._counts.get(harm, 0)

    @property
    def listed(self) -> list[AffectedGuestJson]:
        """The first guests."""
        return list(self._listed.values())[:MAX_GUESTS]

    @property
    def omitted(self) -> int:
        """The number of the guests that are not `listed`."""
        return max(0, sum(self._counts.values()) - len(self.listed))
