"""The SCSI devices that exist on the host and are not in a map: those that are still arriving, and those that were left out.

The kernel creates devices at a boot, a login and a rescan. Each joins its map only after udev has handled it, which takes minutes on a
busy host. This module does no I/O of its own, and all times are monotonic seconds.

    state       event                                                          next state
    (absent)    the kernel creates the device                                  arriving
    arriving    it has been in a map for `AFTER_UDEV_SECONDS`                  member
    arriving    `AFTER_UDEV_SECONDS` since udev has handled it                 left out
    arriving    `MAX_ARRIVING_SECONDS` since it was first seen                 left out
    member      it has been outside its map for `OUTSIDE_GRACE_SECONDS`        left out
    left out    it is in a map                                                 member

An arriving device is reported only while it is outside its map. It may be in the map for a moment before udev has handled it, because
a table can still have its number from a removed device.
"""

from collections import Counter
from collections.abc import Mapping, Set
from dataclasses import dataclass
from typing import NamedTuple, Protocol

from apply.multipathd.topology import Topology
from store.document import changed_keys

AFTER_UDEV_SECONDS = 30.0
"""How long multipathd may take to add a device that udev has handled."""
MAX_ARRIVING_SECONDS = 600.0
"""How long a device may be arriving in total, in case udev is stopped or has lost the event."""
OUTSIDE_GRACE_SECONDS = 5.0
"""How long any device is outside its map before that is reported. The next poll then also knows whether it is used directly."""


class ArrivalFacts(Protocol):
    """The kernel's and udev's facts about block devices. `Sysfs` describes the methods."""

    def inodes(self) -> dict[str, int]: ...

    def path_size(self, dev: str) -> int | None: ...

    def handled_at(self, dev: str) -> float | None: ...


class Outside(NamedTuple):
    """The result of one poll, by WWID: the sizes of the devices that an existing map lacks, and the number of arriving devices."""

    left_out: dict[str, dict[str, int]]
    arriving: dict[str, int]


@dataclass
class _Arrival:
    """A new device. `absent_at` is the last poll that did not see it, or None if it was there at the agent's first poll."""

    absent_at: float | None
    seen_at: float
    handled_at: float | None = None
    joined_at: float | None = None

    def lasts(self, now: float) -> bool:
        """Return whether the device still has time to settle in its map."""
        is_recent = all(moment is None or now - moment < AFTER_UDEV_SECONDS for moment in (self.handled_at, self.joined_at))
        return is_recent and now - self.seen_at < MAX_ARRIVING_SECONDS


class OutsidePaths:
    """The tracker of the devices that are not in a map."""

    def __init__(self) -> None:
        self._inodes: Mapping[str, int] = {}
        self._polled_at: float | None = None
        self._arrivals: dict[str, _Arrival] = {}
        self._outside_since: dict[tuple[str, str], float] = {}

    def __bool__(self) -> bool:
        """Return whether a device is outside its existing map, even if that is not reported yet."""
        return bool(self._outside_since)

    def update(self, disks: Mapping[str, str], topology: Topology | None, facts: ArrivalFacts, now: float) -> Outside:
        """Record a poll. `disks` has the WWID of each SCSI device. A device of size 0 is unmapped, and is ignored."""
        if topology is None:
            self._outside_since = {}
            return Outside({}, {})
        members = {path.dev for mpath in topology.maps for group in mpath.path_groups for path in group.paths} if disks else set()
        outside = {dev: wwid for dev, wwid in disks.items() if dev not in members}
        self._follow_arrivals(outside, members, facts, now)
        places = [(wwid, dev) for dev, wwid in outside.items() if wwid in topology.by_wwid]
        self._outside_since = {place: self._outside_since.get(place, now) for place in places}
        left_out: dict[str, dict[str, int]] = {}
        for (wwid, dev), since in self._outside_since.items():
            if dev not in self._arrivals and now - since >= OUTSIDE_GRACE_SECONDS and (size := facts.path_size(dev)):
                left_out.setdefault(wwid, {})[dev] = size
        return Outside(left_out, Counter(outside[dev] for dev in self._arrivals if dev in outside and facts.path_size(dev)))

    def _follow_arrivals(self, outside: Mapping[str, str], members: Set[str], facts: ArrivalFacts, now: float) -> None:
        """Note every new device, because a poll can see one before its WWID is known."""
        inodes: Mapping[str, int] = facts.inodes()
        if inodes == self._inodes:
            inodes = self._inodes  # `changed_keys` compares one object in constant time
        new = outside.keys() if self._polled_at is None else changed_keys(self._inodes, inodes)  # the kernel reuses names, but not inodes
        arrivals = {**self._arrivals, **{dev: _Arrival(self._polled_at, now) for dev in new}}
        for dev, arrival in arrivals.items():
            if dev in members and arrival.joined_at is None:
                arrival.joined_at = now
            elif dev in outside:
                arrival.joined_at = None
                if arrival.handled_at is None:
                    arrival.handled_at = _handled_at(arrival, facts.handled_at(dev), now)
        self._inodes, self._polled_at = inodes, now
        self._arrivals = {dev: arrival for dev, arrival in arrivals.items() if dev in inodes and arrival.lasts(now)}


def _handled_at(arrival: _Arrival, recorded: float | None, now: float) -> float | None:
    """Return when udev has handled a new device, or None if it has not yet. `recorded` is the time in udev's database."""
    if recorded is None:
        return None
    if arrival.absent_at is None and arrival.seen_at == now:  # otherwise each start of the agent would hide a left-out device
        return min(recorded, now)
    # While udev lags, it still has the record of a removed device with the same number.
    is_outdated = arrival.absent_at is not None and 0 < recorded < arrival.absent_at
    return None if is_outdated else now
