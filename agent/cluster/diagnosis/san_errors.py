"""Errors of LUNs that only the view of the whole SAN shows, with the guests that they affect. This module does no I/O.

They are no findings of a row, so neither a cause nor a maintenance explains them.
"""

from collections.abc import Collection, Iterable, Iterator
from typing import NamedTuple

from agent.cluster.diagnosis.impact.collect import guests_json
from agent.cluster.diagnosis.impact.namespaces import LunRows
from agent.cluster.diagnosis.impact.text import describe_guests
from apply.cells.direct_disks import DirectDisk
from store.codes.finding import Finding

_MAX_NAMED_GUESTS = 8


class SanError(NamedTuple):
    """One error on one node. `ids` are its LUNs or subsystems. If it concerns direct uses and not maps, `disks` lists them."""

    template: Finding
    node: str
    ids: frozenset[str]
    disks: tuple[DirectDisk, ...] = ()

    def finding(self, luns: LunRows) -> Finding:
        """Return the ungrouped finding, which names the guests."""
        ids = tuple(sorted(self.ids))
        if self.disks:
            guests = guests_json((), [disk for disk in self.disks if (disk.wwid or disk.dev) in self.ids])
        else:
            guests = guests_json(row.nodes[self.node] for row in luns.on_node(self.node, ids) if self.node in row.nodes)
        named = self.template.reworded("{message} (guests: {guests})", guests=describe_guests(guests, _MAX_NAMED_GUESTS))
        return named._replace(ids=ids, nodes=(self.node,))


def errors_of(errors: Iterable[SanError], ids: Collection[str]) -> Iterator[SanError]:
    """Yield the errors as far as they concern these LUNs or subsystems."""
    for error in errors:
        if common := error.ids.intersection(ids):
            yield error._replace(ids=common)
