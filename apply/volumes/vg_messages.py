"""Human-readable messages for the problems of a volume group. This module does no I/O."""

from collections.abc import Sequence

from apply.cells.storage import PROXMOX_PREFIX, GroupDetail
from apply.options.wwid import device_path
from store.codes.entry import Code
from store.codes.storages import (
    COPIED_LUN,
    LVM_IGNORES_MAP,
    PROXMOX_LUN_DEGRADED,
    PROXMOX_LUN_LOST,
    PROXMOX_MISSING,
    VG_ELSEWHERE,
    VG_LUN_LOST,
)
from store.codes.table import advice, explain
from store.errors import listed

_NAMED = 3
_ON_LUNS = frozenset({LVM_IGNORES_MAP, VG_LUN_LOST, PROXMOX_LUN_DEGRADED, PROXMOX_LUN_LOST, PROXMOX_MISSING})
"""The codes whose message lists the affected LUNs."""


def in_words(code: Code, storage: str, told: GroupDetail) -> tuple[str, str]:
    """Return the description of a problem and its hint, both filled in from the group's detail."""
    luns = _named(told, told.luns)
    facts = ""
    if code in _ON_LUNS:
        facts = luns
    elif code == COPIED_LUN:
        facts = f"{luns} has a copy of {_named(told, told.on)}"
    elif code == VG_ELSEWHERE:
        facts = f"{listed(told.elsewhere, _NAMED)}{f', on {luns}' if luns else ''}"
    entry = explain(code)
    description = (entry.words if entry is not None else code) + (f" ({facts})" if facts else "")
    placeholders = {
        "ID": storage,
        "STORAGE": storage.removeprefix(PROXMOX_PREFIX),
        "VG": told.vg,
        **({"LUN": told.luns[0], "DEVICE": device_path(told.luns[0])} if told.luns else {}),
    }
    return description, advice(code, **placeholders)


def _named(told: GroupDetail, wwids: Sequence[str]) -> str:
    """Return an abbreviated list of LUNs, using aliases where they exist."""
    return listed([told.aliases.get(wwid, wwid) for wwid in wwids], _NAMED)
