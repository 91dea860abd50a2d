"""The writer of an episode's spans.

| state of a span | when | next state |
|--|--|--|
| none | an observation shows a new harm | growing |
| growing | an observation shows the same harm, or a wider failure hides it | growing |
| growing | the harm has changed or ended | closed |
| growing | its node does not report, or this agent stops | waiting |
| waiting | its node reports again | closed; a harm that still lasts gets a new span |

Only growing spans get longer, so unobserved time is in no span.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Set
from functools import cache
from typing import NamedTuple

from agent.features.incidents.faults import Share
from agent.features.incidents.model import Episode, GuestDisk, Incident, fewest
from agent.features.incidents.spans import Span, copied, mask_of, positions
from store.limits import limit

REPORT_SECONDS = 10.0
"""The reports of one failure arrive within this time. An earlier, narrower failure was not yet that of the wider part."""


class _Harm(NamedTuple):
    share: Share
    is_stopped: bool
    of_subject: bool


class Timeline:
    """The spans of one episode. It is replaced after a gap. All times are seconds from the start of the incident."""

    def __init__(self, episode: Episode) -> None:
        self._episode = episode
        self._growing: dict[_Harm, Span] = {}
        self._waiting = [span for span in episode.incident.spans or () if span.is_open]
        for span in self._waiting:
            span.borders_gap = True
        self._users: dict[str, dict[str, set[str]]] = defaultdict(dict)
        """The keys of the guests, by node and LUN."""
        self._new_users: set[str] = set()
        """The nodes whose guests were read since the last `record`."""

    def note_guests(self, node: str, luns: Iterable[str], disks: Iterable[GuestDisk], *, is_complete: bool) -> None:
        """Remember the guests on these LUNs. Only a complete list shows that a guest has left."""
        users = self._users[node]
        for lun in luns if is_complete else ():
            users.pop(lun, None)
        for disk in disks:
            users.setdefault(disk.lun, set()).add(disk.key)
        self._new_users.add(node)

    def extend(self, offset: float) -> None:
        """Count the time since the previous observation."""
        for span in self._growing.values():
            span.end = offset

    def stopped(self) -> dict[str, set[str]]:
        """Return the LUNs whose I/O has stopped, by node."""
        luns: dict[str, set[str]] = defaultdict(set)
        for harm in self._growing:
            if harm.is_stopped:
                luns[harm.share.node] |= harm.share.luns
        return luns

    def record(
        self,
        offset: float,
        shares: Iterable[Share],
        stopped: Mapping[str, Set[str]],
        *,
        is_hidden: Callable[[str], bool],
        is_unknown: Callable[[str], bool],
        was_unknown: Callable[[str], bool],
    ) -> None:
        """Record the current harm. The callbacks take a node. On a node without a share, a wider failure may hide the former harm."""
        of_subject = self._episode.narrowed_at is None
        harms = dict.fromkeys(harm for share in shares for harm in _split(share, stopped, of_subject))
        absent = {harm.share.node for harm in self._growing}.union(span.node for span in self._waiting)
        absent.difference_update(harm.share.node for harm in harms)
        unknown = set(filter(is_unknown, absent))
        hidden = set(filter(is_hidden, absent - unknown))
        for harm in self._growing:
            if harm.share.node in hidden:
                harms |= dict.fromkeys(_split(harm.share, stopped if harm.is_stopped else {}, harm.of_subject and of_subject))
        before, self._growing = self._growing, {}
        luns = self._episode.incident.luns
        encode = cache(lambda members: f"{mask_of(members, positions(luns)):x}")  # most nodes have the same LUNs
        for harm in harms:
            span = before.get(harm)
            if span is not None and (span.node not in self._new_users or span.guests == self._guests(harm.share)):
                self._growing[harm] = before.pop(harm)
            else:
                self._growing[harm] = self._open(harm, encode(harm.share.luns), offset, borders_gap=was_unknown(harm.share.node))
        ended, self._waiting = [*self._waiting, *before.values()], []
        for span in ended:
            if span.node in unknown:
                span.borders_gap = True
                self._waiting.append(span)
            else:
                span.is_open = False
        self._new_users.clear()
        self._bound()

    def close(self) -> None:
        """End all spans."""
        for span in (*self._growing.values(), *self._waiting):
            span.is_open = False
        self._growing, self._waiting = {}, []

    def widen(self, offset: float) -> None:
        """Note that the incident gets a wider subject, which was not down before."""
        for harm, span in list(self._growing.items()):
            if offset - span.start > REPORT_SECONDS:
                span.is_open = False
                del self._growing[harm]
        for span in self._episode.incident.spans or ():
            if offset - span.start > REPORT_SECONDS:
                span.of_subject = False

    def inherit(self, ended: Incident) -> None:
        """Take over the spans that an ended incident has of its remainder. Call this after the remainder's first `record`."""
        incident = self._episode.incident
        if ended.spans is None or incident.spans is None:
            return
        delay, foreign = incident.start - ended.start, ~mask_of(incident.luns, positions(ended.luns))
        kept, taken = list[Span](), list[Span]()
        for span in ended.spans:
            is_remainder = not span.of_subject and span.end > delay and span.start > delay - REPORT_SECONDS
            (taken if is_remainder and span.node in incident.nodes and not span.mask & foreign else kept).append(span)
        ended.spans = kept
        for span in incident.spans:
            span.start = span.end = incident.seconds
        for span in copied(taken, list(ended.luns), list(incident.luns), -delay):
            span.of_subject, span.start = True, max(0.0, span.start)
            incident.spans.append(span)
            incident.is_error |= span.is_error
            incident.partly_observed |= span.borders_gap
            incident.fewest_paths = fewest([incident.fewest_paths, span.paths_left])

    def _guests(self, share: Share) -> tuple[str, ...]:
        users = self._users[share.node]
        return tuple(sorted({key for lun in share.luns.intersection(users) for key in users[lun]}))

    def _open(self, harm: _Harm, luns: str, offset: float, *, borders_gap: bool) -> Span:
        incident, share = self._episode.incident, harm.share
        span = Span(offset, offset, share.node, luns, self._guests(share), share.paths_left, share.is_error, harm.is_stopped)
        span.of_subject, span.is_open, span.borders_gap = harm.of_subject, True, borders_gap
        if incident.spans is not None:
            incident.spans.append(span)
        return span

    def _bound(self) -> None:
        """Drop the least important spans of a very long incident. Its times are then lower bounds."""
        incident, most = self._episode.incident, limit("incident_spans")
        if incident.spans is not None and len(incident.spans) > most:
            incident.spans.sort(key=lambda span: (span.is_open, span.is_stopped, span.is_error, span.end - span.start), reverse=True)
            del incident.spans[most * 3 // 4 :]
            incident.spans_complete = False


def _split(share: Share, stopped: Mapping[str, Set[str]], of_subject: bool) -> Iterator[_Harm]:
    """Yield the harm of the LUNs whose I/O has stopped, and that of the others."""
    halted = share.luns.intersection(stopped.get(share.node, ()))
    if not halted:
        yield _Harm(share, False, of_subject)
        return
    yield _Harm(share._replace(luns=halted), True, of_subject)
    if running := share.luns - halted:
        yield _Harm(share._replace(luns=running), False, of_subject)
