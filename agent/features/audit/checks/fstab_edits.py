"""The commands that correct one line of /etc/fstab. They keep the previous file as /etc/fstab.bak."""

import re

from apply.cells.audit.mounts import MountEntry
from store.shell import shell_command

FSTAB = "/etc/fstab"
_PLAIN = re.compile(r'[A-Za-z0-9_./:="-]+')
"""The words that fstab has without escapes, and that cannot be a command for sed."""


def add_netdev(entry: MountEntry) -> str:
    """Return the command that adds `_netdev` to the entry's options, or an empty string if there is no safe one."""
    if not _is_editable(entry, entry.target):
        return ""
    # Any source matches, because another cure may have replaced it.
    return _sed(rf"s|^(\s*[^#[:space:]]\S*\s+{_literal(entry.target)}/*\s+\S+)\s*|\1 _netdev,|")


def use_stable_source(entry: MountEntry) -> str:
    """Return the command that replaces the entry's source with its `stable_source`, or an empty string if there is no safe one."""
    if not _is_editable(entry, entry.source, entry.target, entry.stable_source):
        return ""
    return _sed(rf"s|^\s*{_literal(entry.source)}(\s+{_literal(entry.target)}/*\s)|{entry.stable_source}\1|")


def _is_editable(entry: MountEntry, *words: str) -> bool:
    return entry.file == FSTAB and all(map(_PLAIN.fullmatch, words))


def _literal(word: str) -> str:
    return word.replace(".", r"\.")


def _sed(script: str) -> str:
    return shell_command("sed", "-i.bak", "-E", "--follow-symlinks", script, FSTAB)
