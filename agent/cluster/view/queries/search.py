"""Search for LUNs by name, WWID, former name, device, serial number, port, logical volume, guest or part of the SAN.

`apply.config.lun_names` resolves a name to the one LUN that a command acts on. This module returns all matches, including partial ones.
"""

import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from functools import cache
from typing import Literal, NotRequired, TypedDict

import msgspec

from agent.cluster.diagnosis.redundancy import KINDS_WITH_PATHS
from agent.cluster.san.graph import San
from agent.cluster.san.parts import NAMED_KINDS
from agent.cluster.view.queries.guests import RunningGuest, is_called, running_guests
from agent.cluster.view.queries.volume_search import luns_of_volume, owner_of, split_volume
from agent.cluster.view.reported_cells import ReportedCells
from agent.responses.guests import RunningGuestJson
from apply.cells.guests import Guest
from apply.cells.multipath_map import MapDetail, MapMeasures
from apply.cells.nvme_subsystem import SubsystemDetail
from apply.config.lun_names import WwidDigits, closest_name
from apply.options.wwid_notations import PARTITION, interpret_wwid, strip_decoration
from store.document import WWID_PREFIX, Document
from store.health.cells import NVME_SUBSYSTEM, CellView
from store.health.detail import read_detail

MatchField = Literal["name", "wwid", "former", "device", "removed-device", "serial", "port", "volume", "guest", "part", "near"]

_DIRECTORY = re.compile(r"^(?:/dev/disk/by-id/dm-name-|/dev/mapper/|/dev/|dm-name-)")
_DEVICE = re.compile(r"(sd[a-z]+)\d*|dm-\d+|nvme[\dcn]+")
_DEVICE_NUMBER = re.compile(r"([0-9]{1,3}):([0-9]{1,7})")
_SCSI_DISK_MAJORS = (8, *range(65, 72), *range(128, 136))
_DM_MAJORS = range(240, 255)
"""The kernel gives device-mapper one of these numbers at boot. Nodes do not report which."""
_NUMBER = re.compile(r"(?:0x|naa\.|eui\.)?([0-9a-f]+(?:[:\- ][0-9a-f]+)*)")
_ADDRESS = re.compile(r"\d+(?:\.\d+){3}")
_MIN_SUBSTRING = 4
"""The minimum length of a substring query. Shorter ones match almost every serial number and port."""


class Hit(msgspec.Struct):
    """A matching LUN. `by` is the attribute that matched, `text` its value, and `nodes` the nodes that report that value."""

    wwid: str
    alias: str | None
    configured: bool
    by: MatchField
    text: str
    nodes: list[str] = []
    label: str | msgspec.UnsetType = msgspec.UNSET
    """The `text` with the names of its ports, if they have any."""


class PartHit(msgspec.Struct):
    """A matching part of the SAN, and the LUNs that have a path through it."""

    id: str
    kind: str
    name: str
    node: str | None
    luns: list[str]


class SearchJson(TypedDict):
    """The matches, exact ones first. `luns` includes the LUNs of the `guests` and the `parts`."""

    luns: list[Hit]
    guests: NotRequired[list[RunningGuestJson]]
    parts: NotRequired[list[PartHit]]


class _Query:
    """A search text, normalized into the forms that are compared."""

    def __init__(self, text: str) -> None:
        self.word = PARTITION.sub("", _DIRECTORY.sub("", strip_decoration(text).lower()))
        self.word = _device_with_number(self.word) or self.word
        parsed = interpret_wwid(text)
        self.wwids, self.misread = parsed.wwids, parsed.suggestions
        number, device = _NUMBER.fullmatch(self.word), _DEVICE.fullmatch(self.word)
        digits = re.sub(r"[:\- ]", "", number[1]) if number else ""
        # Names such as `db-01` are hexadecimal by accident, but they are short.
        parts = [self.word, *([digits] if len(digits) >= 2 * _MIN_SUBSTRING else [])] if len(self.word) >= _MIN_SUBSTRING else []
        if len(self.word) >= 2 * _MIN_SUBSTRING:
            parts.append(text.encode().hex())  # NetApp's WWIDs contain the hex-encoded serial number
        self._parts = re.compile(rf"(?<!\d){re.escape(self.word)}(?!\d)" if _ADDRESS.fullmatch(self.word) else _alternation(parts))
        self.devices = {self.word, device[1] or self.word} if device else set()
        self.matches: Callable[[str], bool] = cache(lambda whole: self._parts.search(whole.lower()) is not None)


def _device_with_number(word: str) -> str:
    """Return the name of the disk or the map that `MAJOR:MINOR` denotes, or an empty string. See the kernel's `devices.txt`."""
    match = _DEVICE_NUMBER.fullmatch(word)
    major, minor = map(int, match.groups()) if match else (0, 0)
    if major in _DM_MAJORS:
        return f"dm-{minor}"
    if major not in _SCSI_DISK_MAJORS:
        return ""
    # Each major has 16 disks in turn, with 16 minors each. After 256 disks, the majors repeat with higher minors.
    number = (minor & ~0xFF) + 16 * _SCSI_DISK_MAJORS.index(major) + (minor & 0xFF) // 16 + 1
    letters = ""
    while number:
        number, letter = divmod(number - 1, 26)
        letters = chr(ord("a") + letter) + letters
    return f"sd{letters}"


def _alternation(parts: Collection[str]) -> str:
    return "|".join(map(re.escape, parts)) or "(?!)"


def search(text: str, document: Document, former: Mapping[str, Collection[str]], cells: ReportedCells, san: San) -> SearchJson:
    """Return the matching LUNs, guests and parts. This function may read every cell, so call it in a worker thread.

    A node's name in the text (`sdb n2`) restricts devices, ports, volumes and guests to that node.
    """
    rest, nodes = _split_nodes(text, cells.node_names())
    whole, phrase = " ".join(text.lower().split()), rest.lower()
    group, volume = split_volume(phrase)
    guests = _search_guests(phrase, owner_of(volume), nodes, cells, san)
    parts = _search_parts(whole, san)
    if nodes and not parts:
        parts = [part for part in _search_parts(phrase, san) if part.node in (None, *nodes)]
    volumes = {match for node in nodes or cells.node_names() for match in luns_of_volume(group, volume, cells, node)}
    indirect: list[tuple[Collection[str], MatchField, str]] = [([wwid], "volume", name) for wwid, name in sorted(volumes)]
    indirect += [(guest.luns, "guest", guest.label) for guest in guests]
    indirect += [(part.luns, "part", part.name) for part in parts]
    subsystems = {wwid: nqn for node in san.nodes.values() for wwid, nqn in node.subsystems.items()}
    indirect = [([subsystems.get(wwid, wwid) for wwid in luns], by, name) for luns, by, name in indirect]  # the rows of namespaces
    luns = _search_luns(_Query(rest), nodes, document, former, cells, indirect)
    return {"luns": luns, "guests": [guest.json() for guest in guests], "parts": parts}


def _split_nodes(text: str, members: Sequence[str]) -> tuple[str, list[str]]:
    """Return the text without the names of nodes, and those nodes. A text of one word names no node."""
    words = text.split()
    nodes = [node for node in members if node in words] if len(words) > 1 else []
    dropped = {*nodes, "on"} if nodes else set()  # as in `VM 102 (db1) on n2`
    return " ".join(word for word in words if word not in dropped), nodes


def _is_part_of(phrase: str, name: str) -> bool:
    return len(phrase) > 1 and phrase in name.lower()


def _search_guests(phrase: str, owner: str, nodes: Collection[str], cells: ReportedCells, san: San) -> list[RunningGuest]:
    """Return the guests that the phrase names. `owner` is the ID of the guest whose volume it names."""

    def is_named(guest: Guest) -> bool:
        return is_called(guest, phrase) or _is_part_of(phrase, guest.name or "") or owner == str(guest.id)

    named = running_guests(cells, {name for name, node in san.nodes.items() if node.fresh}, is_named)
    matches = [guest for guest in named if not nodes or guest.node in nodes]
    return sorted(matches, key=lambda guest: not guest.is_called(phrase))


def _search_parts(phrase: str, san: San) -> list[PartHit]:
    exact = san.find_all(phrase) if phrase else []
    partial = []
    for part in san.parts:
        if part.kind not in NAMED_KINDS or part in exact:
            continue
        # A part without a label is named after an address, and a few digits such as a guest's ID occur in many addresses.
        is_label = part.port in san.labels and san.labels[part.port].name == part.name
        if phrase in (part.name.lower(), part.title.lower()):
            exact.append(part)
        elif is_label and _is_part_of(phrase, part.name):
            partial.append(part)
    return [PartHit(part.id, part.kind, part.name, part.node or None, sorted(san.luns_of(part))) for part in (*exact, *partial)]


def _search_luns(
    query: _Query,
    nodes: Sequence[str],
    document: Document,
    former: Mapping[str, Collection[str]],
    cells: ReportedCells,
    indirect: Sequence[tuple[Collection[str], MatchField, str]],
) -> list[Hit]:
    """Return the matching LUNs, exact matches first. If none match, return the closest one, assuming a typo.

    `former` contains earlier names by WWID. `indirect` has the LUNs of each matching volume, guest and part.
    """
    members = cells.node_names()
    if not query.word:
        return []
    aliases = {key.removeprefix(WWID_PREFIX): options.get("alias") for key, options in document.items() if key.startswith(WWID_PREFIX)}
    wwids = {*aliases, *former, *_reported_luns(cells, members)}
    hits: dict[str, Hit] = {}

    def hit(wwid: str, by: MatchField, matched: str) -> Hit:
        return hits.setdefault(wwid, Hit(wwid, aliases.get(wwid), wwid in aliases, by, matched))

    names: list[tuple[str, MatchField, str]] = [(wwid, "name", alias) for wwid, alias in aliases.items() if alias]
    names += [(wwid, "former", name) for wwid, earlier in former.items() for name in sorted(earlier, key=len)]
    for wwid, by, name in _name_matches(query, names):
        hit(wwid, by, name)
    is_name = bool(hits) and not query.devices
    for wwid in _wwid_matches(query, wwids):
        hit(wwid, "wwid", wwid)
    for node in () if is_name else nodes or members:
        for wwid, by, matched in _node_matches(query, cells, node):
            result = hit(wwid, by, matched)
            if (result.by, result.text) == (by, matched):
                result.nodes.append(node)
    for luns, by, matched in indirect:
        for wwid in wwids.intersection(luns):
            hit(wwid, by, matched)
    if not hits and not indirect:
        candidates = {wwid: wwid for wwid in wwids} | {name: wwid for wwid, _, name in reversed(names)}
        if near := _nearest(query, wwids, candidates):
            hit(candidates[near], "near", near)
    return sorted(hits.values(), key=lambda item: (item.text.lower() != query.word, item.alias or item.text, item.wwid))


def _reported_luns(cells: ReportedCells, nodes: Sequence[str]) -> set[str]:
    """Return the LUNs and subsystems that any of these nodes sees, with or without a map."""
    wwids: set[str] = set()
    for node in nodes:
        wwids.update(cells.cells_with_paths(node))
        wwids.update(lun.wwid for lun in cells.visible_luns(node))
    return wwids


def _name_matches(query: _Query, names: Sequence[tuple[str, MatchField, str]]) -> list[tuple[str, MatchField, str]]:
    return [(wwid, by, name) for wwid, by, name in names if query.word in name.lower()]


def _wwid_matches(query: _Query, wwids: Collection[str]) -> list[str]:
    return [wwid for wwid in wwids if wwid in query.wwids or query.matches(wwid)]


def _nearest(query: _Query, wwids: set[str], candidates: Mapping[str, str]) -> str | None:
    """Return the WWID or the name that the user most likely meant, if any is close."""
    for wwid in query.misread:
        if wwid in wwids:
            return wwid
    return WwidDigits(wwids).contained_in(query.word) or closest_name(query.word, candidates)


def _node_matches(query: _Query, cells: ReportedCells, node: str) -> list[tuple[str, MatchField, str]]:
    """Return the matches on one node. A removed device counts only until another disk gets its name."""
    return list(_present_matches(query, cells, node)) or list(_removed_devices(query, cells, node))


def _removed_devices(query: _Query, cells: ReportedCells, node: str) -> Iterator[tuple[str, MatchField, str]]:
    """Yield the maps that still list such a device. A node keeps the name of a lost path until another device of the map changes."""
    for wwid, cell in cells.maps(node).cells.items() if query.devices else ():
        yield from ((wwid, "removed-device", name) for name in query.devices.intersection(cell.devices.names))


def _present_matches(query: _Query, cells: ReportedCells, node: str) -> Iterator[tuple[str, MatchField, str]]:
    for lun in cells.visible_luns(node):
        yield from ((lun.wwid, "device", name) for name in (lun.devs or "").split() if name in query.devices)
    for kind in KINDS_WITH_PATHS:
        for wwid, cell in cells.cells_of(node, kind).items():
            if match := next(_cell_matches(query, cell), None):
                yield wwid, *match


def _cell_matches(query: _Query, cell: CellView) -> Iterator[tuple[MatchField, str]]:
    if query.devices:
        measures = read_detail(cell.measures, MapMeasures)
        yield from (("device", name) for name in (measures.sysfs, *measures.devs.values()) if name in query.devices)
        return
    detail = cell.read(MapDetail)
    if detail.alias and detail.alias.lower() == query.word:
        yield "device", detail.alias
    serials = detail.serials or ()
    if cell.kind == NVME_SUBSYSTEM:
        subsystem = cell.read(SubsystemDetail)
        serials = (subsystem.serial,)
        yield from (
            ("wwid", namespace.wwid)
            for namespace in subsystem.namespaces or ()
            if namespace.wwid in query.wwids or query.matches(namespace.wwid)
        )
    yield from (("serial", serial) for serial in serials if query.matches(serial))
    for path in filter(query.matches, (*(path.id for path in detail.path_list), *detail.missing_paths)):
        yield "port", next(filter(query.matches, path.partition(":")[2].split(">")), path)
