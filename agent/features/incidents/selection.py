"""The harm that an incident did to a selection of guests, LUNs and nodes. This module does no I/O."""

from collections import defaultdict
from collections.abc import Collection, Iterator
from functools import cached_property
from typing import NamedTuple

from agent.features.incidents.list_lookups import ListLookups
from agent.features.incidents.model import Filters, GuestDisk, Incident, Level, fewest
from agent.features.incidents.spans import Interval, Span, mask_of, times
from store.grouping import group_by


class Figures(NamedTuple):
    """An incident's figures for a selection. All times are Unix times. `stopped` is None if it was not recorded."""

    start: float
    end: float
    is_open: bool
    is_error: bool
    fewest_paths: int | None
    failures: int
    down: list[Interval]
    stopped: list[Interval] | None
    partly_observed: bool
    estimated: bool = False

    def overlaps(self, since: float, until: float) -> bool:
        """Return whether the harm began or lasted within a range."""
        return self.start <= until and (self.is_open or self.end >= since)


class Selection:
    """The spans of an incident that pass the filters. A filter that matches only because a list is incomplete selects everything."""

    def __init__(self, incident: Incident, filters: Filters, lookups: ListLookups | None = None) -> None:
        self.incident = incident
        self._lookups = lookups or ListLookups()
        self.is_uncertain = False
        self._is_narrowed = not filters.keys().isdisjoint(("guest", "lun", "node"))
        self._nodes, self._luns, self._guests = filters.get("node"), self._certain(filters, "lun"), self._certain(filters, "guest")
        self._spans = list(self._matching_spans()) if self._is_narrowed else incident.spans or []

    def figures(self) -> Figures | None:
        """Return the figures, or None if the incident did not affect the selection."""
        if not self._is_narrowed:
            return self.of_incident()
        if self._spans:
            # As without a filter, the time in which only a precursor or a remainder was down does not count for the subject.
            figures = self._of_spans(self._spans)
            return figures._replace(down=self.subject_down() or figures.down)
        is_known = self.incident.spans is not None and self.incident.spans_complete
        return None if is_known else self._without_spans(estimated=True)

    def of_incident(self) -> Figures:
        """Return the figures of an unfiltered incident. Its down time is that of its subject."""
        incident = self.incident
        if incident.spans is None:
            return self._without_spans(estimated=incident.partly_observed)
        return self._without_spans(estimated=False)._replace(
            down=self.subject_down(),
            stopped=self._absolute([span for span in incident.spans if span.is_stopped]),
            partly_observed=incident.partly_observed or not incident.spans_complete,
        )

    def subject_down(self) -> list[Interval]:
        """Return the time in which the subject itself was down. The incident must have spans."""
        return self._absolute([span for span in self._spans if span.of_subject])

    def guests(self) -> dict[str, GuestDisk]:
        """Return one disk of each selected guest, by its key."""
        return self._lookups.guests(self._disks())

    def by_guests(self) -> Iterator[tuple[Collection[str], Figures]]:
        """Yield the keys of selected guests that have the same figures, and these figures."""
        guests = self.guests()
        if self.incident.spans is None:
            yield guests, self._without_spans(estimated=True)
            return
        spans_of_guest: defaultdict[str, int] = defaultdict(int)
        for position, span in enumerate(self._spans):
            bit = 1 << position
            for key in span.guests:
                spans_of_guest[key] |= bit
        for mask, keys in group_by(spans_of_guest.keys() & guests.keys(), spans_of_guest.__getitem__).items():
            yield keys, self._of_spans([span for position, span in enumerate(self._spans) if mask >> position & 1])

    def _certain(self, filters: Filters, field: str) -> frozenset[str] | None:
        terms = filters.get(field)
        is_complete = self.incident.luns_complete if field == "lun" else self.incident.guests_complete
        if terms is not None and not is_complete and terms.isdisjoint(self.incident.terms(field)):
            self.is_uncertain = True
            return None
        return terms

    def _has_node(self, node: str) -> bool:
        return self._nodes is None or node.lower() in self._nodes

    def _has_lun(self, lun: str) -> bool:
        return self._luns is None or lun.lower() in self._luns or self.incident.luns.get(lun, "").lower() in self._luns

    def _disks(self) -> Collection[GuestDisk]:
        disks = self.incident.guests
        if self._guests is not None:
            disks = self._lookups.disks_of(self._guests, disks)
        if self._nodes is None and self._luns is None:
            return disks
        return [disk for disk in disks if self._has_node(disk.node) and self._has_lun(disk.lun)]

    def _matching_spans(self) -> Iterator[Span]:
        if not self.incident.spans:
            return
        bits = self._lookups.bits(self.incident.luns)
        luns = mask_of(self._lookups.luns_called(self._luns, self.incident.luns), bits) if self._luns else None
        disks = [(disk, mask_of([disk.lun], bits)) for disk in self._disks()] if self._guests else None
        for span in self.incident.spans:
            if not self._has_node(span.node) or (luns is not None and not luns & span.mask):
                continue
            if disks is None or any(disk.node == span.node and disk.key in span.guests and bit & span.mask for disk, bit in disks):
                yield span

    def _absolute(self, spans: list[Span]) -> list[Interval]:
        return [(self.incident.start + start, self.incident.start + end) for start, end in times(spans)]

    def _of_spans(self, spans: list[Span]) -> Figures:
        incident, down = self.incident, self._absolute(spans)
        is_open = incident.is_open and (any(span.is_open for span in spans) or self._is_outlasted_by_part(spans))
        return Figures(
            start=down[0][0],
            end=incident.end if is_open else down[-1][1],
            is_open=is_open,
            is_error=any(span.is_error for span in spans),
            fewest_paths=fewest(span.paths_left for span in spans),
            failures=min(incident.failures, len(down)),
            down=down,
            stopped=self._absolute([span for span in spans if span.is_stopped]),
            partly_observed=not incident.spans_complete or any(span.borders_gap for span in spans),
        )

    def _is_outlasted_by_part(self, spans: list[Span]) -> bool:
        """Return whether the last span has ended only because its LUNs have left the incident of a part that is still down on its node.

        That happens when another fault takes all paths of a LUN. The LUNs of a guest that has merely moved or stopped stay in the incident.
        """
        if self.incident.headline.level is not Level.PART:
            return False
        end = max(span.end for span in spans)
        last = (span for span in spans if span.end == end and span.node in self._luns_behind_part)
        return any(span.mask & ~self._luns_behind_part[span.node] for span in last)

    @cached_property
    def _luns_behind_part(self) -> dict[str, int]:
        """The mask of the LUNs that the subject still harms, for each node that has some."""
        masks: dict[str, int] = {}
        for span in self.incident.spans or ():
            if span.is_open and span.of_subject:
                masks[span.node] = masks.get(span.node, 0) | span.mask
        return masks

    def _without_spans(self, *, estimated: bool) -> Figures:
        """Return the figures that need no spans. They are those of the whole incident, and the times of its pauses are unknown."""
        incident = self.incident
        return Figures(
            start=incident.start,
            end=incident.end,
            is_open=incident.is_open,
            is_error=incident.is_error,
            fewest_paths=incident.fewest_paths,
            failures=incident.failures,
            down=[(incident.start, max(incident.start, incident.end - incident.up_seconds))],
            stopped=None if incident.stopped else [],
            partly_observed=incident.partly_observed,
            estimated=estimated,
        )
