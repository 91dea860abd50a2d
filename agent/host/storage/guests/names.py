"""The types and names of Proxmox VE guests, from `.vmlist` and the guests' configuration files.

These files are on pmxcfs, which can hang. They are read in the background by subprocesses, as storage.cfg is (see `proxmox_polling`).
A guest's configuration can contain secrets, so the subprocess returns only the line with the name.
"""

import asyncio
import math
import re
from collections.abc import Callable, Collection, Mapping
from pathlib import Path

import msgspec
import structlog

from apply.cells.guests import Guest, Guests, GuestType
from apply.host.pmxcfs import run_reader
from apply.host.run_command import ProgramRunner
from store.errors import UnavailableError
from store.limits import limit
from store.text_bounds import check_length
from store.text_decoding import InvalidText, replace_unprintable
from store.threads import run_in_own_thread

READ_TIMEOUT_SECONDS = 5.0
REFRESH_SECONDS = 60.0
"""How often the names are read again. A guest that starts triggers a read sooner."""
_TYPES = {"qemu": (GuestType.VM, "qemu-server"), "lxc": (GuestType.CONTAINER, "lxc")}
_NAME_OR_SECTION = r"^((host)?name:|\[)"
"""The first match is the name, unless it starts a section. Sections contain snapshots and pending changes, which have other names."""
_NAME_LINE = re.compile(r"/([0-9]+)\.conf:(?:(?:host)?name:[ \t]*(\S*)|\[).*$", re.MULTILINE)
_NODE_NAME = re.compile(r"\w[\w.-]{0,254}", re.ASCII)

log = structlog.get_logger("host")


class _ListedGuest(msgspec.Struct):
    node: str = ""
    type: str = ""


class _GuestList(msgspec.Struct):
    ids: dict[int, _ListedGuest] = {}


def _parse_guest_list(text: str, ids: Collection[int]) -> dict[int, _ListedGuest]:
    """Return the entries of `.vmlist` for these guests. Raises InvalidText, MsgspecError or RecursionError."""
    check_length(text.encode(), limit("storage_cfg_bytes"))
    entries = msgspec.json.decode(text, type=_GuestList).ids.items()
    return {vmid: entry for vmid, entry in entries if vmid in ids and entry.type in _TYPES and _NODE_NAME.fullmatch(entry.node)}


class GuestNames:
    """The last successfully read type and name of each running guest. `on_update()` is called when they change."""

    def __init__(self, directory: Path, programs: ProgramRunner, monotonic: Callable[[], float], on_update: Callable[[], object]) -> None:
        self.by_id: dict[int, Guest] = {}
        self._directory = directory
        self._programs = programs
        self._monotonic = monotonic
        self._on_update = on_update
        self._requested: frozenset[int] = frozenset()
        self._requested_at = -math.inf
        self._task: asyncio.Task[None] | None = None

    def request(self, ids: frozenset[int]) -> None:
        """Start reading the names of these guests if that is due. Return immediately."""
        is_due = not ids <= self._requested or self._monotonic() - self._requested_at >= REFRESH_SECONDS
        if ids and is_due and (self._task is None or self._task.done()):
            self._requested, self._requested_at = ids, self._monotonic()
            self._task = asyncio.create_task(self.read(ids), name="guest-names")

    async def stop(self) -> None:
        """Cancel the read that is in progress."""
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])

    async def read(self, ids: Collection[int]) -> None:
        """Read the names of these guests. Keep the previous name of a guest whose files cannot be read."""
        try:
            output = await run_reader(self._programs, "cat", str(self._directory / ".vmlist"), seconds=READ_TIMEOUT_SECONDS)
            listed = await run_in_own_thread(_parse_guest_list, output.stdout, ids)
            files = [f"{self._directory}/nodes/{entry.node}/{_TYPES[entry.type][1]}/{vmid}.conf" for vmid, entry in listed.items()]
            argv = ("grep", "--with-filename", "--text", "--max-count=1", "--extended-regexp", _NAME_OR_SECTION, *files)
            output = await run_reader(self._programs, *argv, seconds=READ_TIMEOUT_SECONDS)
        except (UnavailableError, InvalidText, msgspec.MsgspecError, RecursionError) as error:
            log.debug("failed to read the names of guests", why=type(error).__name__)
            return
        names = {vmid: guest.name for vmid, guest in self.by_id.items()} if output.stderr else {}
        names |= {int(vmid): name or None for vmid, name in await run_in_own_thread(_NAME_LINE.findall, output.stdout)}
        guests = {vmid: Guest(_TYPES[entry.type][0].value, vmid, names.get(vmid)) for vmid, entry in listed.items()}
        if guests != self.by_id:
            self.by_id = guests
            self._on_update()


def named_guests(
    guests: Collection[Guest], on_images: Collection[Guest], names: GuestNames | None, max_listed: int, *, complete: bool
) -> Guests:
    """Return the guests with their names, each once, sorted and bounded. Those `on_images` get the room that the others leave.

    An ID from a volume's name counts only if Proxmox VE has such a guest. Otherwise the volume's user is unknown.
    """
    existing = names.by_id if names is not None else {}
    on_device = _identified(guests, existing)
    only_on_images = [guest for guest in _identified(on_images, existing) if guest not in on_device]
    listed = tuple(map(_with_short_name, on_device[:max_listed]))
    listed_on_images = tuple(map(_with_short_name, only_on_images[: max_listed - len(listed)]))
    omitted = len(on_device) + len(only_on_images) - len(listed) - len(listed_on_images)
    all_exist = all(_exists(guest, existing) for guest in guests)
    return Guests(listed, omitted, complete and all_exist and not on_images, listed_on_images or msgspec.UNSET)


def _identified(guests: Collection[Guest], existing: Mapping[int, Guest]) -> list[Guest]:
    unique = {(guest.id or 0, guest.name or ""): existing.get(guest.id or 0, guest) for guest in guests if _exists(guest, existing)}
    return [unique[key] for key in sorted(unique)]


def _exists(guest: Guest, existing: Mapping[int, Guest]) -> bool:
    return guest.type != GuestType.UNKNOWN or guest.id in existing


def _with_short_name(guest: Guest) -> Guest:
    name = replace_unprintable((guest.name or "")[: limit("guest_name_chars")])
    return msgspec.structs.replace(guest, name=name or None)
