"""What a node tells of a volume group in words, with the facts of the case: pure."""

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
"""Of these the LUNs are told that they are about."""


def in_words(code: Code, storage: str, told: GroupDetail) -> tuple[str, str]:
    """What is so, and what to do about it."""
    luns = _named(told, told.luns)
    facts = ""
    if code in _ON_LUNS:
        facts = luns
    elif code == COPIED_LUN:
        facts = f"{luns} has a copy of {_named(told, told.on)}"
    elif code == VG_ELSEWHERE:
        facts = f"{listed(told.elsewhere, _NAMED)}{f', on {luns}' if luns else ''}"
    entry = explain(code)
    words = (entry.words if entry is not None else code) + (f" ({facts})" if facts else "")
    known = {
        "ID": storage,
        "STORAGE": storage.removeprefix(PROXMOX_PREFIX),
        "VG": told.vg,
        **({"LUN": told.luns[0], "DEVICE": device_path(told.luns[0])} if told.luns else {}),
    }
    return words, advice(code, **known)


def _named(told: GroupDetail, wwids: Sequence[str]) -> str:
    """A few LUNs for people."""
    return listed([told.aliases.get(wwid, wwid) for wwid in wwids], _NAMED)
