"""Which LUNs a text may mean, and why. `apply.config.lun_names` gives the one that a command acts on; this gives all, also by parts."""

import re
from collections.abc import Callable, Collection, Iterator, Mapping
from functools import cache
from typing import Literal

import msgspec

from agent.diagnosis.redundancy import WITH_PATHS
from agent.view.reported_cells import Told
from apply.cells.multipath_map import MapDetail, MapMeasures
from apply.cells.nvme_subsystem import SubsystemDetail
from apply.config.lun_names import nearest
from apply.config.wwid_digits import WwidDigits
from apply.options.wwid_notations import PARTITION, clean, meaning
from store.document import WWID_PREFIX, Document
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, CellView
from store.health.detail import read

By = Literal["name", "wwid", "former", "device", "serial", "port", "near"]

_DIRECTORY = re.compile(r"^(?:/dev/disk/by-id/dm-name-|/dev/mapper/|/dev/|dm-name-)")
_DEVICE = re.compile(r"(sd[a-z]+)\d*|dm-\d+|nvme[\dcn]+")
_NUMBER = re.compile(r"(?:0x|naa\.|eui\.)?([0-9a-f]+(?:[:\- ][0-9a-f]+)*)")
_ADDRESS = re.compile(r"\d+(?:\.\d+){3}")
_LEAST = 4
"""Fewer characters are part of nearly every serial number and port."""


class Hit(msgspec.Struct):
    """A LUN that fits `by` its name, port or the like, which reads `text`; on these `nodes` if hosts tell it."""

    wwid: str
    alias: str | None
    configured: bool
    by: By
    text: str
    nodes: list[str] = []


class _Sought:
    """A text in the forms in which it is compared."""

    def __init__(self, text: str) -> None:
        self.word = PARTITION.sub("", _DIRECTORY.sub("", clean(text).lower()))
        meant = meaning(text)
        self.wwids, self.misread = meant.wwids, meant.instead
        number, device = _NUMBER.fullmatch(self.word), _DEVICE.fullmatch(self.word)
        digits = re.sub(r"[:\- ]", "", number[1]) if number else ""
        # Where a name like `db-01` is all digits by chance, it is short.
        parts = [self.word, *([digits] if len(digits) >= 2 * _LEAST else [])] if len(self.word) >= _LEAST else []
        if len(self.word) >= 2 * _LEAST:
            parts.append(text.encode().hex())  # NetApp's WWIDs hold the letters of the serial number
        self._parts = re.compile(rf"(?<!\d){re.escape(self.word)}(?!\d)" if _ADDRESS.fullmatch(self.word) else _any_of(parts))
        self.devices = {self.word, device[1] or self.word} if device else set()
        self.within: Callable[[str], bool] = cache(lambda whole: self._parts.search(whole.lower()) is not None)


def _any_of(parts: Collection[str]) -> str:
    return "|".join(map(re.escape, parts)) or "(?!)"


def search(text: str, document: Document, former: Mapping[str, Collection[str]], told: Told) -> list[Hit]:
    """The LUNs that fit, whole names first; or the one that is a slip of the finger away. `former` are earlier names by WWID.

    A node's name beside the text (`sdb n2`) says whose devices and ports are meant. May read every cell: not for the event loop.
    """
    words, members = text.split(), told.node_names()
    nodes = [node for node in members if node in words] if len(words) > 1 else []
    sought = _Sought(" ".join(word for word in words if word not in nodes))
    if not sought.word:
        return []
    aliases = {key.removeprefix(WWID_PREFIX): options.get("alias") for key, options in document.items() if key.startswith(WWID_PREFIX)}
    wwids = {*aliases, *former}
    for node in members:
        wwids.update(told.cells_of(node, MULTIPATH_MAP), told.cells_of(node, NVME_SUBSYSTEM), (lun.wwid for lun in told.visible_luns(node)))
    hits: dict[str, Hit] = {}

    def hit(wwid: str, by: By, said: str) -> Hit:
        return hits.setdefault(wwid, Hit(wwid, aliases.get(wwid), wwid in aliases, by, said))

    names: list[tuple[str, By, str]] = [(wwid, "name", alias) for wwid, alias in aliases.items() if alias]
    names += [(wwid, "former", name) for wwid, earlier in former.items() for name in sorted(earlier, key=len)]
    for wwid, by, name in names:
        if sought.word in name.lower():
            hit(wwid, by, name)
    is_name = bool(hits) and not sought.devices
    for wwid in wwids:
        if wwid in sought.wwids or sought.within(wwid):
            hit(wwid, "wwid", wwid)
    for node in () if is_name else nodes or members:
        for wwid, by, said in _on_node(sought, told, node):
            if (found := hit(wwid, by, said)).text == said and found.by == by:
                found.nodes.append(node)
    if not hits:
        known = {wwid: wwid for wwid in wwids} | {name: wwid for wwid, _, name in reversed(names)}
        misread = next((wwid for wwid in sought.misread if wwid in wwids), None)
        if near := misread or WwidDigits(wwids).contained_in(sought.word) or nearest(sought.word, known):
            hit(known[near], "near", near)
    return sorted(hits.values(), key=lambda each: (each.text.lower() != sought.word, each.alias or each.text, each.wwid))


def _on_node(sought: _Sought, told: Told, node: str) -> Iterator[tuple[str, By, str]]:
    for lun in told.visible_luns(node):
        yield from ((lun.wwid, "device", name) for name in (lun.devs or "").split() if name in sought.devices)
    for kind in WITH_PATHS:
        for wwid, cell in told.cells_of(node, kind).items():
            if found := next(_in_cell(sought, cell), None):
                yield wwid, *found


def _in_cell(sought: _Sought, cell: CellView) -> Iterator[tuple[By, str]]:
    if sought.devices:
        measures = read(cell.measures, MapMeasures)
        yield from (("device", name) for name in (measures.sysfs, *measures.devs.values()) if name in sought.devices)
        return
    detail = cell.read(MapDetail)
    if detail.alias and detail.alias.lower() == sought.word:
        yield "device", detail.alias
    serials = detail.serials or ()
    if cell.kind == NVME_SUBSYSTEM:
        subsystem = cell.read(SubsystemDetail)
        serials = (subsystem.serial,)
        yield from (("wwid", each.wwid) for each in subsystem.namespaces or () if each.wwid in sought.wwids or sought.within(each.wwid))
    yield from (("serial", serial) for serial in serials if sought.within(serial))
    for path in filter(sought.within, (*(path.id for path in detail.path_list), *detail.missing_paths)):
        yield "port", next(filter(sought.within, path.partition(":")[2].split(">")), path)
