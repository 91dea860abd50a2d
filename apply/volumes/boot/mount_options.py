"""The mount options that are known to work without a trial. This module does no I/O.

The kernel hides the defaults of a file system and respells some options, so its mount table alone would put usual entries in doubt.
The tables have only options that every kernel since 4.18 accepts for any file system of the kind.
"""

import re

_OPTION = re.compile(r'(?:[^,"]|"[^"]*"?)+')
"""A quoted value can contain commas."""
_GENERIC = (
    "defaults|ro|rw|nofail|_netdev|async|sync|dirsync|silent|loud|nosymfollow|users|owner|group|user=.*|comment=.*"
    "|(no)?(auto|user|atime|diratime|relatime|strictatime|lazytime|dev|exec|suid|mand|iversion)|r?(private|shared|slave|unbindable)"
    r"|loop|(offset|sizelimit)=\w+|x-.*|X-mount\.mkdir(=[0-7]+)?|X-(?!mount\.).*"
)
"""The options of mount(8), of systemd and of all file systems."""
_EXT = (
    "acl|user_xattr|(no)?(barrier|discard|auto_da_alloc|block_validity|init_itable|grpid)|barrier=[01]|bsddf|bsdgroups|sysvgroups|noquota"
    r"|errors=(continue|remount-ro|panic)|res[ug]id=\d{1,9}|stripe=\d{1,9}"
)
_OF_EXT_JOURNAL = r"data=ordered|commit=\d{1,6}|journal_checksum"
_ACCEPTED = {
    "ext2": "acl|user_xattr|errors=(continue|remount-ro|panic)",
    "ext3": _EXT,
    "ext4": _EXT,
    "xfs": "(no)?(discard|grpid|largeio)|bsdgroups|sysvgroups|inode32|inode64|attr2|noquota|nouuid|swalloc|wsync|logbufs=[2-8]",
    "btrfs": (
        "(no)?(acl|autodefrag|barrier|datacow|datasum|discard|flushoncommit|ssd|treelog)"
        r"|commit=\d{1,6}|compress(-force)?(=(zlib|zstd|lzo|no))?"
    ),
    "gfs2": (
        "(no)?(acl|barrier|discard|loccookie|quota|rgrplvb|suiddir)|quota=(off|account|on)|data=(ordered|writeback)|errors=withdraw"
        r"|(commit|quota_quantum|statfs_quantum)=[1-9]\d{0,5}"
    ),
    "ocfs2": r"(no)?intr|barrier=[01]|data=(ordered|writeback)|coherency=(full|buffered)|errors=(remount-ro|panic)|commit=\d{1,6}",
    "zfs": "zfsutil",
    "tmpfs": r"size=\d+[kmgKMG%]?|nr_inodes=\d+[kmgKMG]?|mode=[0-7]{1,5}|[ug]id=\d{1,9}",
}
_SYNONYMS = {
    "xfs": {"quota": "usrquota", "uquota": "usrquota", "gquota": "grpquota", "pquota": "prjquota", "qnoenforce": "uqnoenforce"},
    "btrfs": {"space_cache=v1": "space_cache", "discard=sync": "discard", "norecovery": "rescue=nologreplay"},
    "ext4": {"noload": "norecovery", "dax": "dax=always"},
}
_XFS_SIZE = re.compile(r"(allocsize|logbsize)=([0-9]+)([kmg]?)", re.IGNORECASE)


def is_bind(options: str) -> bool:
    """Return whether these options make a bind mount."""
    return not {"bind", "rbind"}.isdisjoint(_OPTION.findall(options))


def is_read_only(options: str) -> bool:
    """Return whether these options make a mount read-only. The last of `ro` and `rw` applies."""
    flags = [option for option in _OPTION.findall(options) if option in ("ro", "rw")]
    return flags[-1:] == ["ro"]


def unproven_options(wanted: str, kind: str, shown: str, *, has_journal: bool = True) -> list[str]:
    """Return the `wanted` options that a file system of this kind may refuse. `shown` has the options of its running mount."""
    options = _OPTION.findall(wanted)
    if is_bind(wanted):  # no file system reads them
        return []
    accepted = [_GENERIC, _ACCEPTED.get(kind, "")]
    if kind in ("ext3", "ext4") and has_journal:
        accepted.append(_OF_EXT_JOURNAL)
    if kind == "ext4" and "data=journal" not in options:
        accepted.append("(no)?delalloc|dioread_(no)?lock")
    running = {_respelled(option, kind) for option in _OPTION.findall(shown)}
    return [option for option in options if not re.fullmatch("|".join(accepted), option) and _respelled(option, kind) not in running]


def _respelled(option: str, kind: str) -> str:
    """Return the one spelling of an option that has several."""
    option = option.replace('"', "")
    if kind == "xfs" and (size := _XFS_SIZE.fullmatch(option)):
        return f"{size[1]}={int(size[2]) * 1024 ** ('', 'k', 'm', 'g').index(size[3].lower())}"
    name, _, directory = option.partition("=")
    if name == "X-mount.subdir" or (kind == "btrfs" and name == "subvol"):
        return f"{name}={directory.strip('/')}"
    return _SYNONYMS.get(kind, {}).get(option, option)
