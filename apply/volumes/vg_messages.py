"""Human-readable messages for the problems of a volume group. This module does no I/O."""

from collections.abc import Sequence

from apply.cells.storage import PROXMOX_PREFIX, VolumeGroupDetail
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
from store.codes.table import hint_for, lookup_condition
from store.errors import abbreviate_list

_MAX_LISTED = 3
_CODES_WITH_LUNS = frozenset({LVM_IGNORES_MAP, VG_LUN_LOST, PROXMOX_LUN_DEGRADED, PROXMOX_LUN_LOST, PROXMOX_MISSING})
"""The codes whose message lists the affected LUNs."""


def describe_vg_problem(code: Code, storage: str, detail: VolumeGroupDetail) -> tuple[str, str]:
    """Return the description of a problem and its hint, both filled in from the group's detail."""
    luns = _list_luns(detail, detail.luns)
    facts = ""
    if code in _CODES_WITH_LUNS:
        facts = luns
    elif code == COPIED_LUN:
        facts = f"{luns} has a copy of {_list_luns(detail, detail.on)}"
    elif code == VG_ELSEWHERE:
        facts = f"{abbreviate_list(detail.elsewhere, _MAX_LISTED)}{f', on {luns}' if luns else ''}"
    entry = lookup_condition(code)
    description = (entry.description if entry is not None else code) + (f" ({facts})" if facts else "")
    placeholders = {
        "ID": storage,
        "STORAGE": storage.removeprefix(PROXMOX_PREFIX),
        "VG": detail.vg,
        **({"LUN": detail.luns[0], "DEVICE": device_path(detail.luns[0])} if detail.luns else {}),
    }
    return description, hint_for(code, **placeholders)


def _list_luns(detail: VolumeGroupDetail, wwids: Sequence[str]) -> str:
    """Return an abbreviated list of LUNs, using aliases where they exist."""
    return abbreviate_list([detail.aliases.get(wwid, wwid) for wwid in wwids], _MAX_LISTED)
