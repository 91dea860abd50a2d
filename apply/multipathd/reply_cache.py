"""A cache of multipathd's parsed replies, so that unchanged output is not parsed again.

Most replies equal the previous one, and in the others most maps are unchanged. Only the maps whose text differs are decoded again.
"""

import re
from dataclasses import replace
from functools import lru_cache, partial
from itertools import accumulate
from sys import intern
from typing import NamedTuple

import msgspec

from apply.memo import PerKeyCache
from apply.multipathd.map_states import parse_map_line, parse_map_states, parse_path_states
from apply.multipathd.topology import LunPaths, Map, Topology, parse_lun_paths, parse_sizes, parse_topology, path_lines_by_wwid

_HEAD = re.compile(r'\{\n   "major_version": [0-9],\n   "minor_version": [0-9],\n   "maps": \[')
_MAP_END, _TAIL = "\n   }", "]\n}\n"
_decoder = msgspec.json.Decoder(Map)
COMPARE_BATCH = 32
"""The number of maps that are compared with their previous text in one step."""


class _ParsedReply(NamedTuple):
    """A parsed reply. `lengths` has the length of each map's text plus its delimiter, or is empty if the layout is unusual."""

    text: str
    topology: Topology
    lengths: list[int]


class ReplyCache:
    """The parsers for one daemon, each of which caches its last reply. They may be called from any thread.

    Unchanged results keep their identity, so values derived from them can be cached too.
    """

    def __init__(self) -> None:
        self._maps = _ParsedReply("", parse_topology(""), [])
        self._paths: tuple[str, dict[str, LunPaths]] = ("", {})
        self.read_sizes = lru_cache(maxsize=1)(parse_sizes)
        # The guard reads these three times per apply. Parsing them each time costs 50 ms for 1,000 LUNs.
        self.read_map_states = lru_cache(maxsize=1)(partial(parse_map_states, cache=PerKeyCache(parse_map_line)))
        self.read_path_states = lru_cache(maxsize=1)(parse_path_states)

    def read_maps(self, text: str) -> Topology:
        """Parse a reply like `parse_topology`. An unchanged map stays the same object."""
        last = self._maps
        if text != last.text:
            last = self._maps = _parse_incrementally(text, last) or _parse_fully(text, last)
        return last.topology

    def read_paths(self, text: str) -> dict[str, LunPaths]:
        """Parse a reply like `parse_paths`. The paths of an unchanged LUN stay the same object."""
        last_text, last_luns = self._paths
        if text == last_text:
            return last_luns
        last_lines = path_lines_by_wwid(last_text)
        luns = {}
        for wwid, lines in path_lines_by_wwid(text).items():
            lun = last_luns[wwid] if lines == last_lines.get(wwid) else parse_lun_paths(wwid, lines)
            luns[wwid] = last_luns[wwid] if lun == last_luns.get(wwid) else lun  # the lines also change if the map is renamed
        self._paths = (text, luns)
        return luns


def _parse_incrementally(text: str, last: _ParsedReply) -> _ParsedReply | None:
    """Parse a reply map by map. Return None unless it consists of the usual head, comma-separated maps and the usual tail."""
    head = _HEAD.match(text)
    if head is None:
        return None
    starts = [*accumulate(last.lengths, initial=head.end())]  # all heads are equally long
    maps: list[Map] = []
    lengths: list[int] = []
    offset = head.end()
    while not maps or text[offset - 1] == ",":
        index = len(maps)
        for stop in (index + COMPARE_BATCH, index + 1) if index % COMPARE_BATCH == 0 else (index + 1,):
            if stop < len(starts) and text.startswith(last.text[starts[index] : starts[stop]], offset):
                maps += last.topology.maps[index:stop]
                lengths += last.lengths[index:stop]
                offset += starts[stop] - starts[index]
                break
        else:
            try:
                end = text.index(_MAP_END, offset) + len(_MAP_END)
                maps.append(_reuse_or_intern(_decoder.decode(text[offset:end]), last))
            except (ValueError, msgspec.MsgspecError, RecursionError):
                return None
            if end == len(text):
                return None
            lengths.append(end + 1 - offset)
            offset = end + 1
    topology = Topology(tuple(maps))
    complete = text[offset - 1 :] == _TAIL and len(topology.by_wwid) == len(maps) and "" not in topology.by_wwid
    return _ParsedReply(text, topology, lengths) if complete else None


def _parse_fully(text: str, last: _ParsedReply) -> _ParsedReply:
    topology = parse_topology(text)
    return _ParsedReply(text, replace(topology, maps=tuple(_reuse_or_intern(mpath, last) for mpath in topology.maps)), [])


def _reuse_or_intern(mpath: Map, last: _ParsedReply) -> Map:
    """Return the equal map of the last reply if there is one, or else this map with its WWID and name interned."""
    old = last.topology.by_wwid.get(mpath.uuid, mpath)
    if old is not mpath and old == mpath:
        return old
    return msgspec.structs.replace(mpath, uuid=intern(mpath.uuid), name=intern(mpath.name))
