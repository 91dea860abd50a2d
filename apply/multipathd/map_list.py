"""An answer to `show maps json`, read beside the one before: only maps that are printed otherwise are decoded. Pure."""

import re
from dataclasses import replace
from typing import NamedTuple

import msgspec

from apply.multipathd.topology import Map, Topology, distinct, parse

_HEAD = re.compile(r'\{\n   "major_version": [0-9],\n   "minor_version": [0-9],\n   "maps": \[')
_MAP_END, _TAIL = "\n   }", "]\n}\n"
_decoder = msgspec.json.Decoder(Map)


class _Answer(NamedTuple):
    """`places` are where each map stands in the text; none if that is not laid out as the daemon does it."""

    text: str
    topology: Topology
    places: list[slice]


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
    former = zip(last.places, last.topology.maps, strict=False)
    maps, places, at = [], [], head.end()
    while True:
        old = next(former, None)
        if old is not None and text.startswith(printed := last.text[old[0]], at):
            end, found = at + len(printed), old[1]
        else:
            try:
                end = text.index(_MAP_END, at) + len(_MAP_END)
                found = _shared(_decoder.decode(text[at:end]), last)
            except (ValueError, msgspec.MsgspecError, RecursionError):
                return None
        maps.append(found)
        places.append(slice(at, end))
        if text[end : end + 1] != ",":
            break
        at = end + 1
    topology = distinct(tuple(maps), ())
    return _Answer(text, topology, places) if text[end:] == _TAIL and len(topology.maps) == len(maps) else None


def _at_once(text: str, last: _Answer) -> _Answer:
    topology = parse(text)
    return _Answer(text, replace(topology, maps=tuple(_shared(found, last) for found in topology.maps)), [])


def _shared(found: Map, last: _Answer) -> Map:
    old = last.topology.by_wwid.get(found.uuid, found)
    return old if old == found else found
