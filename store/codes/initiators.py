"""The message and the step of `same-initiator`.

A note has no step of its own, so the step is selected by the names in its message: the shared name, whose syntax shows its kind, and the
path of the host's file, which is there only if the file lacks that name.
"""

import re
from typing import NamedTuple

from store.codes.advice import Advice


class NameKind(NamedTuple):
    """A kind of name by which an array knows a host. `elsewhere` lists the usual sources of a name other than `file`."""

    noun: str
    file: str
    replacement: str
    elsewhere: str


_NVME_SOURCES = "a container with its own /etc/nvme, such as a CSI driver, the options of `nvme connect`, or the firmware"
ISCSI_NAME = NameKind(
    "iSCSI initiator name",
    "/etc/iscsi/initiatorname.iscsi",
    "Put a name from `iscsi-iname` into /etc/iscsi/initiatorname.iscsi",
    "a container with its own iscsid, such as a CSI driver, an iface record, or the firmware",
)
_NEW_NVME_NAMES = (
    "Put a new random UUID into /etc/nvme/hostid, and replace a shared host NQN in /etc/nvme/hostnqn by "
    "nqn.2014-08.org.nvmexpress:uuid: with that UUID"
)
HOST_NQN = NameKind("NVMe host NQN", "/etc/nvme/hostnqn", _NEW_NVME_NAMES, _NVME_SOURCES)
HOST_ID = NameKind("NVMe host ID", "/etc/nvme/hostid", _NEW_NVME_NAMES, _NVME_SOURCES)

_SYNTAX = (
    (ISCSI_NAME, re.compile(r" (?:iqn|eui|naa)\.")),
    (HOST_NQN, re.compile(r" nqn\.")),
    (HOST_ID, re.compile(r" [0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}\b")),
)
_THEN_REBOOT = "Allow the new name on the array, and reboot the host when it is empty"
_MEANWHILE = "Until then, the array treats the hosts as one, and a login by one can end the session of the other"


def shared_name_message(kind: NameKind, name: str, *, is_in_file: bool) -> str:
    """Return the message for a name that this host shares with another."""
    message = f"several hosts have the {kind.noun} {name}"
    return message if is_in_file else f"{message}, which is not in {kind.file}"


def shared_name_advice(message: str) -> Advice | None:
    """Return the step for a message, or None if its name has no standard form."""
    kind = next((kind for kind, syntax in _SYNTAX if syntax.search(message)), None)
    if kind is None:
        return None
    if kind.file not in message:
        return Advice.of(kind.replacement, _THEN_REBOOT, _MEANWHILE)
    find_source = f"Unless you have just edited that file, the name comes from {kind.elsewhere}. Set a unique name there"
    return Advice.of(find_source, _THEN_REBOOT, _MEANWHILE)
