"""Selection of events by the times and filters of incidents.

An event names neither its guests, nor the LUNs and nodes of a cause. These come from the incidents that were open at its time.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from itertools import accumulate
from operator import attrgetter
from typing import NamedTuple

import msgspec

from agent.cluster.events.log import LoggedEvent
from agent.cluster.san.ports import path_ends
from agent.features.incidents.guests import guest_disks
from agent.features.incidents.list_lookups import ListLookups
from agent.features.incidents.model import GuestDisk, Incident
from agent.features.incidents.query import Query, scan
from agent.features.incidents.recorder import IncidentRecorder
from store.document import WWID_PREFIX
from store.replica.edits import decode_edit
from store.threads import run_in_worker

LEAD_SECONDS, TRAIL_SECONDS = 5.0, 60.0
"""How long before and after an incident its events can be logged."""


class _Fields(msgspec.Struct):
    """The fields by which events of any kind name their subjects."""

    kind: str
    node: str | None = None
    nodes: list[str] | int = 0
    author: str | None = None
    wwid: str | None = None
    id: str | None = None
    ids: list[str] = []
    wwids: list[str] = []
    keys: list[str] = []
    key: str = ""
    more_keys: int = 0
    count: int = 0
    cause: str = ""
    paths: list[str] | int = 0

    def concerns(self, luns: Iterable[str]) -> bool:
        """Return whether the event names one of these lower-case WWIDs, or stands for LUNs that it does not list."""
        return self.kind in ("cells", "more") or bool(self.more_keys) or 0 < len(self.ids) < self.count or self.lists(luns)

    def lists(self, luns: Iterable[str]) -> bool:
        """Return whether the event names one of these lower-case WWIDs."""
        names = (self.wwid, self.id, self.key, *self.ids, *self.wwids, *self.keys)
        return not {name.removeprefix(WWID_PREFIX).lower() for name in names if name}.isdisjoint(luns)


class _LunFields(msgspec.Struct):
    """The fields that show a LUN's name at the time, and its first appearance."""

    kind: str
    wwid: str = ""
    name: str = ""
    before: str = ""


class _Window(NamedTuple):
    """The time of a matching incident, its parts, and the wanted LUN and guest in it."""

    start: float
    end: float
    parts: set[str]
    luns: list[str]
    disks: list[GuestDisk]


class EventFilter:
    """The filter for one request."""

    def __init__(self, recorder: IncidentRecorder, query: Query) -> None:
        self._recorder, self.query = recorder, query
        self._filters = query.filters(recorder.view)
        self._windows: list[_Window] = []
        """In the order of their start."""
        self._latest_ends: list[float] = []
        """For each window, the latest end of it and of those before it."""
        self._lookups = ListLookups()
        self._present_disks: list[GuestDisk] = []
        self._lun_since = 0.0
        """When the wanted LUN appeared, if the events show that."""
        self._has_seen_lun = False
        self._has_searched_names = False
        self._subsystems: dict[str, str] = {}
        """The NQN of each namespace, because events name only that."""
        self._links = {link for part in query.parts(recorder.view) for link in part.links} if query.part else set()

    async def select(self, events: Sequence[LoggedEvent]) -> tuple[LoggedEvent, ...]:
        """Return the events that are in the range and pass all filters."""
        in_range = tuple(event for event in events if self.query.since <= int(event.at) <= self.query.until)
        if not in_range or not self._filters:
            return in_range
        if "lun" in self._filters:
            await self._trace_lun(events)
        await self._refresh(min(event.at for event in in_range))
        return await run_in_worker(lambda: tuple(filter(self._matches, in_range)))

    async def _trace_lun(self, events: Sequence[LoggedEvent]) -> None:
        """Find the WWIDs of a name that no LUN has any more, and the time at which the wanted LUN appeared."""
        logged = await run_in_worker(_lun_events, events)
        terms = self._filters["lun"]
        if len(terms) == 1 and not self._has_searched_names:  # the name did not resolve
            self._has_searched_names = True
            former = {fields.wwid for _, fields in logged if fields.name.lower() in terms}
            former |= await run_in_worker(_former_owners, self._recorder.view.raw_edits(), self.query.lun)
            terms = terms.union(map(str.lower, former))
            self._filters = {**self._filters, "lun": terms}
        for at, fields in logged:
            if fields.kind == "lun" and fields.wwid.lower() in terms:
                if fields.before == "unused" and not self._has_seen_lun:
                    self._lun_since = at - LEAD_SECONDS
                self._has_seen_lun = True

    async def _refresh(self, since: float) -> None:
        """Read the incidents that the events from this time on may belong to."""
        self._windows, view = [], self._recorder.view
        await scan(self._recorder, self.query._replace(since=since - TRAIL_SECONDS, until=self.query.until + LEAD_SECONDS), self._add)
        self._windows.sort(key=attrgetter("start"))
        self._latest_ends = list(accumulate((window.end for window in self._windows), max))
        if "guest" in self._filters:
            self._present_disks = []
            self._subsystems = {wwid: nqn for node in view.san().nodes.values() for wwid, nqn in node.subsystems.items()}
            for node in view.node_names():
                disks, _ = guest_disks(view, node, view.lun_ids(node))
                self._present_disks += self._wanted(disks)

    def _matches(self, event: LoggedEvent) -> bool:
        try:
            fields = msgspec.json.decode(event.body, type=_Fields)
        except msgspec.ValidationError:
            return True  # an event of another version may concern anything
        if event.at < self._lun_since and not fields.lists(self._filters["lun"]):
            return False
        windows = self._windows_at(event.at)
        is_of_incident = any(fields.cause in window.parts for window in windows)
        if is_of_incident and fields.kind.startswith("cause-"):
            return True
        return all(self._passes(name, fields, windows) for name in self._filters)

    def _windows_at(self, at: float) -> list[_Window]:
        first = bisect_left(self._latest_ends, at)
        last = bisect_right(self._windows, at, key=attrgetter("start"))
        return [window for window in self._windows[first:last] if at <= window.end]

    def _passes(self, name: str, fields: _Fields, windows: list[_Window]) -> bool:
        terms = self._filters[name]
        if name == "node" and isinstance(fields.nodes, list):
            return any(node.lower() in terms for node in fields.nodes)
        if name == "node":
            return fields.kind == "more" or (fields.node or fields.author or "").rpartition("@")[2].lower() in terms
        if name == "lun":
            return fields.concerns(terms.union(*(window.luns for window in windows)))
        if name == "guest":
            disks = [disk for window in windows for disk in window.disks] or self._present_disks
            luns = [disk.lun.lower() for disk in disks if fields.node in (None, disk.node)]
            luns += [self._subsystems[disk.lun].lower() for disk in disks if disk.lun in self._subsystems and fields.node == disk.node]
            return bool(luns) and (fields.kind == "node" or fields.concerns(luns))
        if fields.cause.lower() in terms or any(key.lower().endswith(f"/{term}") for key in fields.keys for term in terms):
            return True
        if isinstance(fields.paths, list) and self._links:
            return len(fields.paths) < fields.count or any((fields.node, *path_ends(path)) in self._links for path in fields.paths)
        return any(fields.cause in window.parts for window in windows)

    def _add(self, incident: Incident) -> None:
        wanted = self._filters.get("lun")
        luns = [wwid.lower() for wwid in self._lookups.luns_called(wanted, incident.luns)] if wanted else []
        self._windows.append(
            _Window(incident.start - LEAD_SECONDS, incident.end + TRAIL_SECONDS, incident.parts, luns, self._wanted(incident.guests))
        )

    def _wanted(self, disks: Collection[GuestDisk]) -> list[GuestDisk]:
        wanted = self._filters.get("guest")
        return list(self._lookups.disks_of(wanted, disks)) if wanted else []


def _lun_events(events: Iterable[LoggedEvent]) -> list[tuple[float, _LunFields]]:
    """Return the time and the fields of each event about one LUN."""
    decoded = []
    for event in events:
        with suppress(msgspec.ValidationError):
            decoded.append((event.at, msgspec.json.decode(event.body, type=_LunFields)))
    return [(at, fields) for at, fields in decoded if fields.wwid]


def _former_owners(raw_edits: Iterable[bytes], alias: str) -> set[str]:
    """Return the WWIDs to which one of these edits has given the alias."""
    owners = set()
    needle = alias.encode(errors="replace")
    for raw in raw_edits:
        if needle not in raw:  # saves decoding the whole history
            continue
        for key, options in decode_edit(raw).edit.changes.items():
            if key.startswith(WWID_PREFIX) and options is not None and options.get("alias") == alias:
                owners.add(key.removeprefix(WWID_PREFIX))
    return owners
