"""The only source of printed commands that change a volume group's metadata. This module does no I/O.

LVM's own locks are local to a host. Proxmox VE therefore changes a shared group only inside `PVE::Cluster::cfs_lock_storage`, and also
does so without an admin, for example during a backup. A concurrent change can destroy the group's metadata. The lock ends after 60 s
even if the program is still running, so it cannot protect a long operation.
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from apply.cells.storage_lock import StorageLock
from store.shell import shell_command

Locks = Mapping[str, StorageLock | None]
"""The nodes that can run a command, the preferred one first, each with its lock of the group. None means that it has not reported that."""

_MAX_NAMED_LOCKS = 4
"""More storages are looked up, which keeps the command short."""
_LOOK_UP = StorageLock(unknown="not reported")


class GroupChange(NamedTuple):
    """An LVM command. `program` has its name and options, which are constants without special characters of Perl."""

    program: tuple[str, ...]
    operands: Sequence[str]
    group: str


def grow_physical_volume(device: str, group: str) -> GroupChange:
    """Return the change that grows a physical volume to the size of its device."""
    return GroupChange(("pvresize",), [device], group)


def stop_autoactivation(group: str, volumes: Sequence[str] = ()) -> GroupChange:
    """Return the change that turns off the autoactivation of these volumes, or else of the whole group."""
    if volumes:
        return GroupChange(("lvchange", "--setautoactivation", "n"), [f"{group}/{volume}" for volume in volumes], group)
    return GroupChange(("vgchange", "--setautoactivation", "n"), [group], group)


def allow_autoactivation(group: str, volume: str) -> GroupChange:
    """Return the change that sets the autoactivation flag of one volume."""
    return GroupChange(("lvchange", "--setautoactivation", "y"), [f"{group}/{volume}"], group)


def stop_skipping(group: str, volume: str) -> GroupChange:
    """Return the change that clears the activation skip flag of one volume."""
    return GroupChange(("lvchange", "--setactivationskip", "n"), [f"{group}/{volume}"], group)


def separate_copy(device: str, group: str) -> GroupChange:
    """Return the change that turns a copy of a group into a group of its own."""
    return GroupChange(("vgimportclone",), [device], group)


def change_command(change: GroupChange, lock: StorageLock) -> str:
    """Return the command that makes a change under all locks that it needs. It looks up storages that are unknown."""
    program, operands = change.program, change.operands
    # A name from a peer's report must not become an option of Perl or LVM.
    separator = ("--",) if any(operand.startswith("-") for operand in operands) else ()
    if not lock.required:
        return shell_command(*program, *separator, *operands)
    count = len(operands)
    words = ", ".join(f'"{word}"' for word in (*program, *separator))
    arguments = "$ARGV[0]" if count == 1 else f"@ARGV[0..{count - 1}]"
    script = rf'system({words}, {arguments}) == 0 or die "{program[0]} failed\n"'
    if lock.unknown or len(lock.storages) > _MAX_NAMED_LOCKS:
        return shell_command("perl", "-MPVE::Storage", "-e", _under_all_locks(script), *separator, *operands, change.group)
    for position in reversed(range(count, count + len(lock.storages))):
        script = _under_lock(f"$ARGV[{position}]", f"sub {{ {script} }}")
    return shell_command("perl", "-MPVE::Cluster", "-e", script, *separator, *operands, *lock.storages)


def change_advice(change: GroupChange, locks: Locks) -> str:
    """Return the instruction for a change, with the command and the node. It begins with "run", and has no final full stop."""
    repetition = f"If it times out, do not repeat it while {change.program[0]} is still running"
    for node, lock in locks.items():
        if lock is not None and lock.required:
            return f"run `{change_command(change, lock)}` on {node}. It takes Proxmox VE's storage lock. {repetition}"
    node = next(iter(locks))
    unlocked = f"`{change_command(change, StorageLock())}` on {node}, while no node changes the group"
    # All hosts of Proxmox VE have the same storage.cfg, so one of them can answer for the others.
    has_proxmox_answer = any(lock is not None and lock.is_proxmox_host for lock in locks.values())
    if has_proxmox_answer or None not in locks.values():
        return f"run {unlocked}"
    locked = f"`{change_command(change, _LOOK_UP)}` on a node of Proxmox VE if one of its storages uses the group"
    return f"run {locked}. {repetition}. Without such a storage, run {unlocked}"


def autoactivation_advice(group: str, locks: Locks, *, of_guest: bool | None) -> str:
    """Return the sentences that say how to keep a group's volumes inactive. `of_guest` is None if the group may be inside a guest's disk.

    Turning autoactivation off for a guest's own group would write to its disk, and could stop it from booting.
    """
    host_filter = "reject the LUN with `global_filter` in the hosts' lvm.conf"
    if of_guest:
        return f"The group is inside a guest's disk. To prevent autoactivation, {host_filter}"
    command = change_advice(stop_autoactivation(group), locks)
    if of_guest is None:
        return f"To prevent autoactivation, {host_filter} if the group is inside a guest's disk. Otherwise, {command}"
    return f"To prevent autoactivation, {command}"


def _under_lock(storage: str, function: str) -> str:
    """Return Perl code that calls a function under a storage's lock. The lock function reports errors only in `$@`."""
    return f"PVE::Cluster::cfs_lock_storage({storage}, undef, {function}); die $@ if $@"


def _under_all_locks(script: str) -> str:
    """Wrap Perl code in the locks of all storages on the group that the last argument names. Without a storage, the code does not run."""
    find = (
        "PVE::Cluster::cfs_update(1); $ids = PVE::Storage::config()->{ids}; "
        r'@locks = sort grep { $ids->{$_}{vgname} eq $ARGV[-1] } keys %$ids; @locks or die "found no storage on $ARGV[-1]\n"'
    )
    take_next = _under_lock("shift @locks", r"\&run")
    return f"{find}; sub run {{ if (@locks) {{ {take_next} }} else {{ {script} }} }} run()"
