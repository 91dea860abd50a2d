"""The reader of the facts from which any node can predict the effect of a new alias on this host."""

from collections.abc import Mapping, Sequence
from itertools import islice
from typing import TypeVar

import msgspec

from agent.host.readers.source import AuditHost, Source, root_of
from apply.cells.map_names import Content, LvmFilters, MapNameFacts, MdListing
from apply.files.friendly_names import aliases_in, can_preserve_name
from apply.files.host_paths import HostPaths, read_or_empty
from apply.files.render import MAIN_DROP_IN, OVERRIDES_DROP_IN
from apply.multipathd.topology import sanitize
from apply.reconcile.names.prediction import generated_names
from apply.reconcile.setting_origins import Place
from apply.volumes.names.filter_facts import filtered_devices, read_filters
from apply.volumes.names.filters import may_change
from apply.volumes.names.md_members import md_listings
from apply.volumes.names.systemd import SystemdState
from apply.volumes.names.users import NameUsers
from store.errors import PathmeshError
from store.limits import limit
from store.text_decoding import escape_undecoded_bytes
from store.threads import run_in_thread, run_scan

READ_SECONDS = 3600.0
"""The interval matters little, because a write that changes a name asks for a reading."""
_CELL_SHARE = 0.75
_PINNED = "defaults {\n\tuser_friendly_names no\n}\n"
_Value = TypeVar("_Value")


class MapNameReader:
    """The reader of one host."""

    def __init__(self, host: AuditHost) -> None:
        self._host = host
        self._programs = host.access.programs.sibling()

    async def read(self, requested: bool) -> MapNameFacts:
        """Return the current facts."""
        access = self._host.access
        filters = await read_filters(root_of(self._host), self._programs if access.is_real and access.has_tools else None)
        return await run_scan(self._facts, filters, await self._generated())

    async def _generated(self) -> dict[str, str]:
        texts = await run_in_thread(_files_without_luns, self._host.access.paths)
        if not texts:
            return {}
        try:
            live = await self._host.snapshot()
        except PathmeshError:  # the other facts do not depend on multipathd
            return {}
        places = await run_in_thread(generated_names, live, texts)
        return {sanitize(wwid): _describe(place) for wwid, place in places.items()}

    def _facts(self, filters: LvmFilters | None, generated: dict[str, str]) -> MapNameFacts:
        users = NameUsers(root_of(self._host), SystemdState(), self._host.devices)
        obstacles = {}
        tools = {}
        listings = {}
        for wwid, name in sorted(users.map_names().items()):
            if of_md := md_listings(users, wwid, name):
                listings[sanitize(wwid)] = of_md
            if obstacle := users.running_user(wwid) or users.file_with(name) or users.unread_program_file():
                obstacles[sanitize(wwid)] = sanitize(obstacle)
            if using := users.cluster_tools_with(name):
                tools[sanitize(wwid)] = using
        written = aliases_in(*self._host.access.paths.foreign_files().values())
        aliases = {sanitize(wwid): alias for wwid, alias in written.items() if can_preserve_name(wwid, alias)}
        facts = MapNameFacts(_bounded(obstacles), _bounded(aliases), _bounded(tools), generated=_bounded(generated))
        facts = _with_md_listings(facts, listings)
        return facts if filters is None else _with_filters(facts, filters, users)


def _files_without_luns(paths: HostPaths) -> dict[str, str]:
    """Return the files as they are while Pathmesh sets no alias, or none if the host's own do not mention friendly names."""
    if not any("user_friendly_names" in text for text in paths.foreign_files().values()):
        return {}
    return paths.texts_with({MAIN_DROP_IN: _PINNED, OVERRIDES_DROP_IN: read_or_empty(paths.conf_dir / OVERRIDES_DROP_IN)})


def _describe(place: Place | None) -> str:
    return sanitize(escape_undecoded_bytes(f"{place.file}, line {place.line}")) if place else ""


def _with_md_listings(facts: MapNameFacts, listings: Mapping[str, Sequence[MdListing]]) -> MapNameFacts:
    """Return the facts with as many LUNs as fit into half of the remaining room, because the filters need the rest."""
    room = (limit("cell_bytes") * _CELL_SHARE - _size(facts)) / 2
    fitting = {}
    for wwid, of_lun in listings.items():
        room -= _size((wwid, of_lun))
        if room < 0:
            break
        fitting[wwid] = of_lun
    return msgspec.structs.replace(facts, md_listings=fitting)


def _with_filters(facts: MapNameFacts, filters: LvmFilters, users: NameUsers) -> MapNameFacts:
    """Return the facts with the filters and as many LUNs as fit into the cell. Known physical volumes come first."""
    room = limit("cell_bytes") * _CELL_SHARE - _size(facts) - _size(filters)
    luns = {sanitize(wwid): filtered_devices(filters, users, wwid) for wwid in sorted(users.map_names())}
    filtered = {}
    for wwid, devices in sorted(luns.items(), key=lambda item: all(device.content != Content.VOLUME for device in item[1])):
        size = _size((wwid, devices))
        if size <= room and any(may_change(filters, device) for device in devices):
            filtered[wwid] = devices
            room -= size
    return msgspec.structs.replace(facts, filters=filters, filtered=filtered) if filtered else facts


def _size(value: object) -> int:
    return len(msgspec.msgpack.encode(value))


def _bounded(values: dict[str, _Value]) -> dict[str, _Value]:
    return dict(islice(values.items(), limit("map_name_facts")))


MAP_NAMES = Source(MapNameFacts, MapNameReader, interval=READ_SECONDS)
