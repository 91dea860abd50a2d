"""An answer to `show maps json`, read beside the one before: only maps that are printed otherwise are decoded. Pure."""

import re
from dataclasses import replace
from itertools import accumulate
from sys import intern
from typing import NamedTuple

import msgspec

from apply.multipathd.topology import Map, Topology, parse

_HEAD = re.compile(r'\{\n   "major_version": [0-9],\n   "minor_version": [0-9],\n   "maps": \[')
_MAP_END, _TAIL = "\n   }", "]\n}\n"
_decoder = msgspec.json.Decoder(Map)
RUN = 32
"""So many maps are compared with their former text at once."""


class _Answer(NamedTuple):
    """`lengths` are those of each map's text with the character behind it; none if that is not laid out as the daemon does it."""

    text: str
    topology: Topology
    lengths: list[int]


class MapList:
    """Reads as `parse` does, and holds the last answer alone. A map that did not change stays the same object."""

    def __init__(self) -> None:
        self._last = _Answer("", parse(""), [])

    def read(self, text: str) -> Topology:
        """What the answer says; any thread may ask."""
        last = self._last
        if text != last.text:
            last = self._last = _map_by_map(text, last) or _at_once(text, last)
        return last.topology


def _map_by_map(text: str, last: _Answer) -> _Answer | None:
    """None unless the text is the usual head, whole maps with commas between them, and the usual end."""
    head = _HEAD.match(text)
    if head is None:
        return None
    starts = [*accumulate(last.lengths, initial=head.end())]  # all heads are equally long
    maps: list[Map] = []
    lengths: list[int] = []
    at = head.end()
    while not maps or text[at - 1] == ",":
        place = len(maps)
        for after in (place + RUN, place + 1) if place % RUN == 0 else (place + 1,):
            if after < len(starts) and text.startswith(last.text[starts[place] : starts[after]], at):
                maps += last.topology.maps[place:after]
                lengths += last.lengths[place:after]
                at += starts[after] - starts[place]
                break
        else:
            try:
                end = text.index(_MAP_END, at) + len(_MAP_END)
                maps.append(_shared(_decoder.decode(text[at:end]), last))
            except (ValueError, msgspec.MsgspecError, RecursionError):
                return None
            if end == len(text):
                return None
            lengths.append(end + 1 - at)
            at = end + 1
    topology = Topology(tuple(maps))
    whole = text[at - 1 :] == _TAIL and len(topology.by_wwid) == len(maps) and "" not in topology.by_wwid
    return _Answer(text, topology, lengths) if whole else None


def _at_once(text: str, last: _Answer) -> _Answer:
    topology = parse(text)
    return _Answer(text, replace(topology, maps=tuple(_shared(found, last) for found in topology.maps)), [])


def _shared(found: Map, last: _Answer) -> Map:
    old = last.topology.by_wwid.get(found.uuid, found)
    if old is not found and old == found:
        return old
    return msgspec.structs.replace(found, uuid=intern(found.uuid), name=intern(found.name))
