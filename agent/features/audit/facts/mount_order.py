"""systemd's rules for whether an entry starts before the network, as in systemd.mount(5) and systemd.swap(5)."""

import re
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path

from apply.cells.audit.mounts import EARLY_SWAP, NO_NETDEV, OPTIONAL_NO_NETDEV, OWN_ORDER, UNKNOWN_SYSTEMD
from apply.volumes.boot.backing import CLUSTER_FILE_SYSTEMS
from apply.volumes.boot.entries import INITRAMFS_MOUNTS, BootEntry

SWAP = "swap"
NETWORK_SWAP_VERSION = 261
"""The first version of systemd that can enable swap after the network has started."""
_NETWORK_FILE_SYSTEMS = CLUSTER_FILE_SYSTEMS | {"afs", "ceph", "cifs", "davfs", "glusterfs", "nfs", "nfs4", "orangefs", "smb3", "sshfs"}


def waits_for_network(entry: BootEntry) -> bool:
    """Return whether the entry asks to start after the network."""
    return "_netdev" in entry.options or entry.kind.removeprefix("fuse.") in _NETWORK_FILE_SYSTEMS


def order_verdict(entry: BootEntry, root: Path) -> tuple[str, str]:
    """Return the fault and the doubt of an entry that can only start after the network. This call blocks."""
    if entry.has_own_order:
        return ("", "") if waits_for_network(entry) else ("", OWN_ORDER)
    if entry.kind == SWAP:
        version = _debian_systemd_version(root)
        if version is None and waits_for_network(entry):
            return "", UNKNOWN_SYSTEMD
        if version is None or version < NETWORK_SWAP_VERSION:
            return EARLY_SWAP, ""
    if waits_for_network(entry):
        return "", ""
    return OPTIONAL_NO_NETDEV if "nofail" in entry.options or entry.is_automount else NO_NETDEV, ""


def dependents(entries: Sequence[BootEntry], late: Collection[BootEntry]) -> Iterator[tuple[BootEntry, BootEntry]]:
    """Yield each other entry that needs one of the `late` mounts, directly or not, together with that mount.

    systemd mounts everything above an entry's mount point first, and also above the source of a bind mount or a file.
    """
    origins = {entry: entry for entry in late}
    pending = [entry for entry in late if entry.target.startswith("/") and entry.target not in INITRAMFS_MOUNTS]
    while pending:
        parent = pending.pop(0)
        for entry in entries:
            is_below = entry.target.startswith(f"{parent.target}/") or f"{entry.source}/".startswith(f"{parent.target}/")
            if is_below and entry not in origins:
                origins[entry] = origins[parent]
                pending.append(entry)
                yield entry, origins[entry]


def _debian_systemd_version(root: Path) -> int | None:
    """Return the version in the name of systemd's library. Other distributions add features to old versions, so they have none."""
    names = (library.name for library in root.glob("usr/lib/*-linux-*/systemd/libsystemd-shared-*.so"))
    return max((int(match[0]) for name in names if (match := re.search("[0-9]+", name))), default=None)
