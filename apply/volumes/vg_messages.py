"""Human-readable messages for the problems of a volume group. This module does no I/O."""

from collections.abc import Mapping, Sequence

from msgspec import UNSET

from apply.cells.storage import PROXMOX_PREFIX, VolumeGroupDetail
from apply.cells.storage_lock import StorageLock
from apply.options.wwid import device_path, namespace_path
from apply.volumes.activation.list_step import list_step
from apply.volumes.vg_commands import Locks, change_advice, separate_copy, stop_autoactivation
from store.codes.advice import Hint
from store.codes.entry import Code
from store.codes.maps import IO_HANGS
from store.codes.storages import (
    COPIED_LUN,
    LVM_IGNORES_MAP,
    PROXMOX_LUN_DEGRADED,
    PROXMOX_LUN_LOST,
    PROXMOX_MISSING,
    SHARED_AUTOACTIVATION,
    VG_ELSEWHERE,
    VG_LUN_LOST,
    VG_ON_TWO_LUNS,
)
from store.codes.table import advice_for, lookup_condition
from store.errors import abbreviate_list
from store.shell import shell_command

_MAX_LISTED = 3
_CODES_WITH_LUNS = frozenset({LVM_IGNORES_MAP, VG_LUN_LOST, VG_ON_TWO_LUNS, PROXMOX_LUN_DEGRADED, PROXMOX_LUN_LOST, PROXMOX_MISSING})
"""The codes whose message lists the affected LUNs."""
_REMOVE_COPY = (
    "Unmap the copy, because LVM activates no volume of the group until then. If a guest needs the copy, reject it with "
    "`global_filter` in the hosts' lvm.conf instead"
)


def describe_vg_problem(code: Code, storage: str, detail: VolumeGroupDetail) -> tuple[str, Hint]:
    """Return the description of a problem and its hint, both filled in from the group's detail."""
    if code == IO_HANGS:
        # Any map of the node can be the cause, so the code's own hint could retire a LUN that works.
        return "LVM cannot be queried, because I/O hangs on a LUN of the node", "Run `pathmesh status` to find that LUN, and repair it"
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
    path_of = namespace_path if detail.are_namespaces else device_path
    placeholders = {
        "ID": storage,
        "STORAGE": storage.removeprefix(PROXMOX_PREFIX),
        **({"LUN": detail.luns[0], "DEVICE": path_of(detail.luns[0])} if detail.luns else {}),
    }
    return description, advice_for(code, **placeholders)


def change_hint(code: Code, storage: str, affected: Sequence[str], groups: Mapping[str, VolumeGroupDetail]) -> str:
    """Return the hint for a problem whose cure changes the group, or else "". `groups` has the report of every node."""
    detail = groups.get(affected[0], VolumeGroupDetail())
    if code == SHARED_AUTOACTIVATION and any(group.needed for group in groups.values()):
        return _list_hint(affected, groups)
    if code == SHARED_AUTOACTIVATION and detail.vg:
        locks = {node: _reported_lock(storage, groups[node]) for node in (*affected, *sorted(groups)) if node in groups}
        advice = change_advice(stop_autoactivation(detail.vg), locks)
        return f"To turn this off, {advice}. Before LVM 2.03.12, set `auto_activation_volume_list` in lvm.conf on each node instead"
    if code == COPIED_LUN and detail.are_namespaces:  # no dry run of a retirement can show that the copy is unused
        return _REMOVE_COPY
    if code == COPIED_LUN and detail.vg and detail.luns:
        # The other nodes may not see the copy.
        return _copy_hint(detail.luns[0], detail.vg, {node: _reported_lock(storage, groups[node]) for node in affected if node in groups})
    return ""


def _list_hint(affected: Sequence[str], groups: Mapping[str, VolumeGroupDetail]) -> str:
    """Return the hint for a group of which some boot needs a volume. The group's flag would affect that volume too."""
    node, needing = next((node, group) for node, group in sorted(groups.items()) if group.needed)
    sentences = [f"Leave the group's autoactivation on, because {node} needs {abbreviate_list(needing.needed or (), _MAX_LISTED)} at boot"]
    for node in affected[:_MAX_LISTED]:
        detail = groups.get(node, VolumeGroupDetail())
        unwanted = f"the other volumes of {detail.vg}" if detail.needed else detail.vg
        sentences.append(list_step(node, detail.volume_list or None, [unwanted]))
    if len(affected) > _MAX_LISTED:
        sentences.append("The steps for the other nodes are shown afterwards")
    return ". ".join(sentences)


def _copy_hint(wwid: str, group: str, locks: Locks) -> str:
    """Return the hint for a LUN that contains a copy of a group. `locks` has the nodes that see the copy.

    Health reports do not show stopped guests, so the write is advised only after the inspection that does.
    """
    inspect = shell_command("pathmesh", "lun", "retire", wwid, "--dry-run")
    advice = change_advice(separate_copy(device_path(wwid), group), locks)
    return (
        f"{_REMOVE_COPY}. Turning it into a separate group writes to the copy. Only if "
        f"`{inspect}` has checked all nodes and lists no guest, mount or active volume, {advice}"
    )


def _reported_lock(storage: str, detail: VolumeGroupDetail) -> StorageLock | None:
    if detail.lock is not UNSET:
        return detail.lock
    return StorageLock(unknown="not reported") if storage.startswith(PROXMOX_PREFIX) else None


def _list_luns(detail: VolumeGroupDetail, wwids: Sequence[str]) -> str:
    """Return an abbreviated list of LUNs, using aliases where they exist."""
    return abbreviate_list([detail.aliases.get(wwid, wwid) for wwid in wwids], _MAX_LISTED)
