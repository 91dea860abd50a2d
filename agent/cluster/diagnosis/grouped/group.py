"""The findings of one problem, before they are put into words. This module does no I/O."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field

from agent.cluster.diagnosis.outages import Outage
from store.codes.entry import SEVERITY_RANK
from store.codes.finding import Finding
from store.codes.table import LACKS_DEVICE, NAMES_PATH_FAULT, RISKS_DATA, STOPS_IO, worst_first

NO_ACCESS = STOPS_IO | LACKS_DEVICE
"""The codes of a LUN that a node cannot use for lack of paths."""


@dataclass(eq=False)
class Group:
    """The ungrouped findings of one problem. Either an `outage` or the `leads` name it."""

    id: str = ""
    outage: Outage | None = None
    leads: list[Finding] = field(default_factory=list)
    symptoms: list[Finding] = field(default_factory=list)
    planned: bool = False
    """Whether the maintenance of a part explains the problem."""
    general: bool = False
    """Whether the messages of the leads are complete, so that they need no names of LUNs and nodes."""
    last_leads: Sequence[Finding] = ()
    """The equal findings in the last reports of silent nodes. Only the ID depends on them."""

    @property
    def findings(self) -> list[Finding]:
        """The leads and the symptoms."""
        return [*self.leads, *self.symptoms]


def lead_order(item: Finding) -> tuple[object, ...]:
    """Return a sort key that puts first the finding that names a problem best."""
    return SEVERITY_RANK[item.severity], item.code not in RISKS_DATA, item.code not in NAMES_PATH_FAULT, worst_first(item.code)


def on_nodes(item: Finding, nodes: Sequence[str]) -> Finding:
    """Return an ungrouped finding for some of its nodes."""
    return item if len(nodes) == len(item.nodes) else item._replace(nodes=tuple(nodes))


def restricted_to(nodes: set[str], findings: Iterable[Finding]) -> Iterator[Finding]:
    """Yield the ungrouped findings as far as they concern these nodes."""
    for item in findings:
        if common := [node for node in item.nodes if node in nodes]:
            yield on_nodes(item, common)
