"""SCSI persistent reservations: no apply changes the key of a map that is registered with it.

multipathd registers the key that its configuration names on each path that comes back. With another one there, the paths of before and
after would be two hosts to the array: the node is fenced from its own disk, or cannot be fenced.
"""

from collections.abc import Awaitable, Callable, Mapping
from types import MappingProxyType
from typing import NamedTuple

from apply.cells.apply_outcome import ApplyError
from apply.files.main_file import MainFile
from apply.memo import ByKey, found_in
from apply.multipathd.client import CommandFailed
from apply.multipathd.topology import Live
from apply.syntax.same_value import same_value
from store.codes.host import KEY_REGISTERED
from store.codes.table import advice

Ask = Callable[[str], Awaitable[str]]
_KEY = "reservation_key"
_NOT_REGISTERED = frozenset({"0", "unset"})

_keyed: ByKey[Mapping[str, str], bool] = ByKey(lambda options: _KEY in options)


class Keys(NamedTuple):
    """Where our files name keys: the main one, and what the free-form one sets as `defaults`."""

    main: MainFile = MainFile()
    defaults: Mapping[str, str] = MappingProxyType({})

    def of(self, wwid: str) -> str | None:
        """The key of a map; None if our files name none."""
        return self.main.luns.get(wwid, {}).get(_KEY) or self.defaults.get(_KEY) or self.main.defaults.get(_KEY)


async def keys_in_use(before: Keys, after: Keys, live: Live, ask: Ask) -> list[ApplyError]:
    """An error for each map whose key our files would change, and that is registered, or of which multipathd does not say."""
    printed, defaults = live.luns, live.config.merged("defaults").get(_KEY)
    errors, keyed = [], _keyed(printed)
    for wwid in sorted(live.maps if defaults else filter(live.maps.__contains__, found_in(keyed))):
        found, ours, present = live.maps[wwid], after.of(wwid), printed.get(wwid, {}).get(_KEY, defaults)
        if before.of(wwid) == ours or not present or same_value(_KEY, ours or "", present):
            continue
        if "file" in (ours, present):
            kept = await _answer(ask, f"getprkey map {found.name}")
            ours, present = (kept if key == "file" else key for key in (ours, present))
            if ours and present and same_value(_KEY, ours, present):
                continue
        if await _answer(ask, f"getprstatus map {found.name}") not in _NOT_REGISTERED:
            message = (
                f"the map {found.name!r} is registered with its reservation key, which would become {'none' if ours is None else 'another'}"
            )
            errors.append(ApplyError(KEY_REGISTERED, message, advice(KEY_REGISTERED, MAP=found.name), wwid=wwid))
    return errors


async def _answer(ask: Ask, question: str) -> str:
    """What the daemon says, in one word; "" if it refuses to say."""
    try:
        return (await ask(question)).strip()
    except CommandFailed:
        return ""
