"""Detection of other programs that manage the same multipath settings as Pathmesh on this host.

Two managers of one setting undo each other's work. Another manager's file is recognized by its header comment. It is reported if it
sets a keyword or a LUN that Pathmesh's file also sets. A file without such a comment is assumed to be written by an admin, and is
reported only when it takes precedence (`overridden-locally`). Proxmox VE also manages the allow-list, and is recognized by
the option `managed-multipath` in its storage.cfg.
"""

import re
from collections.abc import Collection, Iterable

from apply.files.host_paths import HostPaths, read_or_empty
from apply.files.render import MAIN_DROP_IN
from apply.syntax.reader import Statement, read_conf
from apply.syntax.storage_cfg import ProxmoxStorage
from store.codes.finding import encode_note
from store.codes.host import DUPLICATE_MULTIPATH_OWNER
from store.errors import abbreviate_list

HEAD_BYTES = 2000
"""How much of the start of a file is searched for a manager's marker."""
_MARKS = (
    (re.compile(r"^#\s*VDSM (?:REVISION|PRIVATE)", re.MULTILINE), "VDSM (oVirt)"),
    (re.compile(r"^#.*\bansible[ _-]managed\b", re.MULTILINE | re.IGNORECASE), "Ansible"),
    (re.compile(r"^#.*\bmanaged by (?!hand\b)([A-Za-z][\w .-]{1,40})", re.MULTILINE | re.IGNORECASE), ""),
    (re.compile(r"^#.*\b(?:generated|created|written) by (?!hand\b|mpathconf\b)([A-Za-z][\w .-]{1,40})", re.MULTILINE | re.IGNORECASE), ""),
)


def manager_of(text: str) -> str:
    """Return the program that manages a file according to its header comments, or "" if there is none."""
    head = "\n".join(line for line in text[:HEAD_BYTES].splitlines() if line.startswith("#"))
    for mark, name in _MARKS:
        match = mark.search(head)
        if match is not None:
            return name or match[1].strip(" .")
    return ""


def other_manager_notes(paths: HostPaths) -> tuple[str, ...]:
    """Return a note, prefixed with its code, for each file of another manager that overlaps with Pathmesh's. This call blocks."""
    managed = read_conf(read_or_empty(paths.conf_dir / MAIN_DROP_IN))
    if not managed.children:
        return ()
    notes = []
    for path, text in paths.foreign_files().items():
        owner = manager_of(text)
        overlap = _overlap(managed, read_conf(text)) if owner else []
        if overlap:
            both = abbreviate_list(overlap, 3)
            notes.append(
                encode_note(
                    DUPLICATE_MULTIPATH_OWNER,
                    f"{path} is written by {owner} and also sets {both}. Manage this with only one of the two tools",
                )
            )
    return tuple(notes)


def proxmox_manager_notes(storages: Iterable[ProxmoxStorage], names: Collection[str]) -> tuple[str, ...]:
    """Return a note, prefixed with its code, if Proxmox VE manages the maps of a storage on the host with these names."""
    managed = [storage.id for storage in storages if storage.manages_maps_on(names)]
    if not managed:
        return ()
    message = (
        f"Proxmox VE also manages multipath on this host, because its storage {abbreviate_list(managed, 3)} has `managed-multipath`. "
        'Turn that option off, or set multipath.mode = "monitor" on this node and restart its agent'
    )
    return (encode_note(DUPLICATE_MULTIPATH_OWNER, message),)


def _overlap(managed: Statement, foreign: Statement) -> list[str]:
    """Return the keywords of `defaults` and the LUNs that both files set."""
    keywords = {*foreign.merged("defaults"), *foreign.merged("overrides")}
    luns = managed.luns().keys() & foreign.luns().keys()
    return [*sorted(managed.merged("defaults").keys() & keywords), *(f"options of the LUN {wwid}" for wwid in sorted(luns))]
