"""The owners of a host's files. An edit is lost when the owner next writes the file.

Proxmox VE's drop-ins are known by name, and no hint may ask to edit them. Any other owner is known from the file's header, and
`agent.cluster.diagnosis.file_owners` adds it to each step that edits the file.
"""

import re
from fnmatch import fnmatchcase
from pathlib import PurePath

from apply.files.other_managers import manager_of
from store.codes.precautions import RELEASE
from store.shell import in_sentence

_INSTALLER = re.compile(r"anaconda|curtin|subiquity|installer", re.IGNORECASE)
"""The programs that write a file only once."""
_RELEASED_BY_VDSM = re.compile(r"[^\n]*\n# VDSM PRIVATE")
"""With this second line, VDSM leaves the file to the admin."""
_LUN_ENTRIES = "pve-aliases.conf"
_FIXED_DEFAULTS = "pve-defaults.conf"
_NAMING_KEYWORDS = ("alias", "user_friendly_names")


def is_generated_by_proxmox(path: str) -> bool:
    """Return whether the path is that of a drop-in that Proxmox VE generates."""
    return fnmatchcase(PurePath(path).name, "pve-*.conf")


def owner_of(path: str, text: str) -> str:
    """Return the program that may overwrite a file, or "" if none is known. The start of the file's text is enough."""
    if is_generated_by_proxmox(path):
        return "Proxmox VE"
    owner = manager_of(text).partition(". ")[0]
    return "" if _RELEASED_BY_VDSM.match(text) or _INSTALLER.search(owner) else owner


def removal_hint(path: str, keyword: str) -> str:
    """Return the hint for a foreign file that overrides `keyword`."""
    precaution = f"If the following change renames a map, first {RELEASE}. " if keyword in _NAMING_KEYWORDS else ""
    return precaution + _removal(path, keyword)


def _removal(path: str, keyword: str) -> str:
    if not is_generated_by_proxmox(path):
        return f"Remove `{keyword}` from {in_sentence(path)}"
    if PurePath(path).name == _FIXED_DEFAULTS:
        return f"Proxmox VE always sets `{keyword}`. Use the same value in Pathmesh, or set it only in {_source(path)}"
    return f"Proxmox VE generates this file. Use the same value in Pathmesh, or change `{keyword}` in {_source(path)}"


def correction_hint(path: str) -> str:
    """Return the hint for a foreign file with errors, or "" if the usual hint applies."""
    return f"Proxmox VE generates this file. Correct the setting in {_source(path)}" if is_generated_by_proxmox(path) else ""


def _source(path: str) -> str:
    """Return the place in Proxmox VE at which an admin changes the settings of a generated file."""
    place = "the LUN's multipath entry" if PurePath(path).name == _LUN_ENTRIES else "Multipath Overrides"
    return f"{place} under Datacenter > SAN in Proxmox VE"
