"""The check that an apply never changes the SCSI persistent reservation key of a registered map.

multipathd registers the configured key on each path that comes back. After a key change, the array would treat the old and new
paths as two hosts. The node would then be fenced from its own disk, or could not be fenced.
"""

from collections.abc import Awaitable, Callable, Mapping
from types import MappingProxyType
from typing import NamedTuple

from apply.files.main_file import MainFile
from apply.multipathd.client import CommandFailed
from apply.multipathd.topology import DaemonSnapshot
from apply.syntax.effective_value import same_value
from store.codes.finding import Finding
from store.codes.host import KEY_REGISTERED
from store.codes.table import advice_for

SendCommand = Callable[[str], Awaitable[str]]
_KEY = "reservation_key"
_NOT_REGISTERED = frozenset({"0", "unset"})


class ReservationKeys(NamedTuple):
    """The sources of reservation keys in the managed files: the main file, and the `defaults` section of the free-form overrides."""

    main: MainFile = MainFile()
    defaults: Mapping[str, str] = MappingProxyType({})

    def key_for(self, wwid: str) -> str | None:
        """Return the key of a map, or None if the managed files set none."""
        return self.main.luns.get(wwid, {}).get(_KEY) or self.defaults.get(_KEY) or self.main.defaults.get(_KEY)


async def check_reservation_keys(before: ReservationKeys, after: ReservationKeys, live: DaemonSnapshot, ask: SendCommand) -> list[Finding]:
    """Return an error for each map whose key would change and that is registered, or whose registration status is unavailable."""
    blocks, defaults = live.luns, live.config.merged("defaults").get(_KEY)
    keyed = live.maps if defaults else [wwid for wwid, options in blocks.items() if _KEY in options and wwid in live.maps]
    errors = []
    for wwid in sorted(keyed):
        mpath, wanted, present = live.maps[wwid], after.key_for(wwid), blocks.get(wwid, {}).get(_KEY, defaults)
        if before.key_for(wwid) == wanted or not present or same_value(_KEY, wanted or "", present):
            continue
        if "file" in (wanted, present):
            file_key = await _query(ask, f"getprkey map {mpath.name}")
            wanted, present = (file_key if key == "file" else key for key in (wanted, present))
            if wanted and present and same_value(_KEY, wanted, present):
                continue
        if await _query(ask, f"getprstatus map {mpath.name}") not in _NOT_REGISTERED:
            becomes = "none" if wanted is None else "another"
            message = f"the map {mpath.name!r} is registered with its reservation key, which would become {becomes}"
            errors.append(Finding(KEY_REGISTERED, message, advice_for(KEY_REGISTERED, MAP=mpath.name), ids=(wwid,)))
    return errors


async def _query(ask: SendCommand, command: str) -> str:
    """Return the daemon's one-word reply, or an empty string if the command fails."""
    try:
        return (await ask(command)).strip()
    except CommandFailed:
        return ""
