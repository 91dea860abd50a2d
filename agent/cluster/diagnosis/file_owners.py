"""The owners of the files that a step tells an admin to edit. This module does no I/O.

Each node reports the owners that it knows (`apply.files.generated`). They are added to the finished steps of the problems and of the
audit, so that no check can forget them. If a new step edits another file, add that file to `EDITED_FILES`.
"""

import re
from collections import defaultdict
from collections.abc import Iterable, Mapping
from fnmatch import fnmatchcase
from typing import NamedTuple

from apply.syntax.keywords import FILE_GRAMMAR
from store.errors import abbreviate_list

FileOwners = Mapping[str, Mapping[str, str]]
"""The program that may overwrite a file, by node and path."""


class EditedFiles(NamedTuple):
    """Files of one kind."""

    patterns: tuple[str, ...]
    """Their glob patterns, relative to the root directory."""
    words: str = ""
    """A regular expression for the words with which a step or its finding refers to them, other than by their paths."""


MANAGER_FILES, ANY_MANAGER, HOST_MANAGER = "the configuration of", "the network manager", "the host's manager"
"""The terms by which a step names the files of a network manager. Build such a step from them, because it has no path."""
_OF_MANAGER = f"{MANAGER_FILES} ({{}}|{ANY_MANAGER}|{HOST_MANAGER})"

EDITED_FILES = (
    EditedFiles(("etc/fstab",), r"\bfstab\b"),
    EditedFiles(("etc/crypttab",), r"\bcrypttab\b"),
    EditedFiles(("etc/hosts", "etc/nvme/*", "etc/iscsi/initiatorname.iscsi", "etc/sysctl.d/90-storage.conf")),
    EditedFiles(("etc/iscsi/iscsid.conf",), r"\biscsid\.conf"),
    EditedFiles(("etc/lvm/lvm.conf", "etc/lvm/lvmlocal.conf"), r"\blvm(local)?\.conf"),
    EditedFiles(("etc/mdadm.conf", "etc/mdadm/mdadm.conf"), r"\bmdadm\.conf"),
    EditedFiles(("etc/systemd/system/*.mount", "etc/systemd/system/*.swap")),
    EditedFiles(("etc/network/interfaces", "etc/network/interfaces.d/*"), _OF_MANAGER.format("ifupdown")),
    EditedFiles(("etc/systemd/network/*",), _OF_MANAGER.format("systemd-networkd")),
    EditedFiles(("etc/NetworkManager/system-connections/*",), _OF_MANAGER.format("NetworkManager")),
    EditedFiles(("etc/netplan/*.yaml",), _OF_MANAGER.format("netplan|systemd-networkd|NetworkManager")),
)
"""multipathd's files are not listed, because their place is a setting."""

_MAX_FILES = 3
_MAX_NODES = 6
_FILE_AND_LINE = re.compile(r"(/\S+), line \d")
_MULTIPATH_FILE = re.compile(r"multipath\.conf$|/conf\.d/")
_DROP_IN_DIRECTORY = re.compile(r"multipath/conf\.d(?!/)")
_MULTIPATH_KEYWORD = re.compile(f"`({'|'.join(FILE_GRAMMAR.sections['defaults'].keywords)})[ `]")


def owner_warning(step: str, finding: str, nodes: Iterable[str], owners: FileOwners) -> str:
    """Return the sentences that precede the step for a finding on these nodes, or "" if it edits no file with a known owner."""
    all_nodes = sorted(set(nodes))
    nodes_by_file = defaultdict(list)
    for node in all_nodes:
        for path, owner in owners.get(node, {}).items():
            if step and owner not in step and _may_edit(step, finding, path):
                nodes_by_file[path, owner].append(node)
    warnings = []
    for (path, owner), owning_nodes in sorted(nodes_by_file.items())[:_MAX_FILES]:
        where = "" if owning_nodes == all_nodes else f" on {abbreviate_list(owning_nodes, _MAX_NODES)}"
        warnings.append(f"The file {path}{where} is managed by {owner}, which may overwrite an edit, so change it only through {owner}")
    return ". ".join(warnings)


def _may_edit(step: str, finding: str, path: str) -> bool:
    """Return whether a step may edit a file. Many steps say only "the line" or "the entry", so the finding counts too."""
    if places := _FILE_AND_LINE.findall(finding):
        return path in places
    text = f"{finding} {step}"
    if path in text and re.search(rf"{re.escape(path)}(?!\.?[\w/-])", text):
        return True
    for kind in EDITED_FILES:
        if any(fnmatchcase(path, f"/{pattern}") for pattern in kind.patterns):
            return bool(kind.words and re.search(kind.words, text))
    if not _MULTIPATH_FILE.search(path):
        return False
    sets_keyword_anywhere = _MULTIPATH_KEYWORD.search(step) and ".conf" not in step
    return bool(sets_keyword_anywhere or _DROP_IN_DIRECTORY.search(step))
