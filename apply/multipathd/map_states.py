"""A compact record of every map of a host, taken immediately before and after `multipathd reconfigure` to detect side effects.

For the full description of maps and paths that health polls use, see `apply.multipathd.topology`.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from sys import intern
from typing import NamedTuple

from apply.memo import PerKeyCache
from apply.multipathd.topology import parse_size_bytes, sanitize
from apply.syntax.queueing import QUEUE_FEATURE

MAP_STATES_COMMAND = 'show maps raw format "%w|%d|%S|%Q|%N|%3|%r|%f|%n"'
"""The name comes last because it may contain the separator."""
PATH_STATES_COMMAND = 'show paths raw format "%w|%d|%S|%M"'


class MapState(NamedTuple):
    """One map. `device` is its `dm-N`, and `size` is in bytes (0 if unknown).

    `queueing` is multipathd's raw value (`on`, `off`, `-`, `5 chk`, `12 sec`), and `queues` is the kernel's flag. `active_paths`
    includes standby paths. `queued_seconds` is how long the map has counted down retries since the last `reconfigure`.
    """

    name: str
    device: str
    size: int
    queueing: str
    queues: bool
    active_paths: int
    queued_seconds: int
    read_only: bool


class PathState(NamedTuple):
    """One path device. `size` is in bytes; it is 0 if the array has unmapped the LUN or if the size is unknown.

    `listed` is False for a disk that only the kernel knows, because multipathd has refused or dropped it.
    """

    size: int
    marginal: bool = False
    listed: bool = True


@dataclass(frozen=True)
class MapStates:
    """The maps by WWID, and the paths by WWID and device name. Compare sizes only if both are exact, or both are rounded."""

    maps: Mapping[str, MapState]
    paths: Mapping[str, Mapping[str, PathState]]


def parse_map_states(text: str, cache: PerKeyCache[str, tuple[str, MapState] | None] | None = None) -> Mapping[str, MapState]:
    """Parse the reply to `MAP_STATES_COMMAND`, ignoring lines of another form. The sizes are rounded.

    `cache` is a cache of `parse_map_line`. Most edits change one map, and it saves parsing the others again (5 ms for 1,000 maps).
    """
    lines = text.splitlines()
    parsed = (cache or PerKeyCache(parse_map_line))({line: line for line in lines})
    return dict(entry for line in lines if (entry := parsed[line]) is not None)


def parse_map_line(line: str) -> tuple[str, MapState] | None:
    """Return the WWID and the state of one map, or None if the line has another form."""
    fields = [field.strip() for field in line.split("|", 8)]
    if len(fields) != 9 or not fields[0]:
        return None
    wwid, device, size, queueing, active, queued, access, features, name = fields
    size_bytes, queues, read_only = parse_size_bytes(size) or 0, QUEUE_FEATURE in features.split(), access == "ro"
    return intern(wwid), MapState(sanitize(name), device, size_bytes, sanitize(queueing), queues, _count(active), _count(queued), read_only)


def parse_path_states(text: str) -> Mapping[str, Mapping[str, PathState]]:
    """Parse the reply to `PATH_STATES_COMMAND`, ignoring lines of another form. The sizes are rounded."""
    devices: dict[str, dict[str, PathState]] = {}
    for line in text.splitlines():
        fields = [field.strip() for field in line.split("|")]
        if len(fields) == 4 and fields[0]:
            wwid, device, size, marginal = fields
            devices.setdefault(intern(wwid), {})[sanitize(device)] = PathState(parse_size_bytes(size) or 0, marginal == "marginal")
    return devices


def _count(text: str) -> int:
    return int(text) if text.isdecimal() and len(text) < 20 else 0
