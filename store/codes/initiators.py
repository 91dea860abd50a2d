"""The note `same-initiator`, and the step that its parameters select."""

from typing import NamedTuple

from store.codes.advice import Advice
from store.codes.finding import Finding, finding
from store.codes.host import SAME_INITIATOR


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

_KINDS = {kind.file: kind for kind in (ISCSI_NAME, HOST_NQN, HOST_ID)}
_THEN_REBOOT = "Allow the new name on the array, and reboot the host when it is empty"
_MEANWHILE = "Until then, the array treats the hosts as one, and a login by one can end the session of the other"


def shared_name_note(kind: NameKind, name: str, *, is_in_file: bool) -> Finding:
    """Return the note about a name that this host shares with another."""
    template = "several hosts have the {kind} {name}" + ("" if is_in_file else ", which is not in {file}")
    return finding(SAME_INITIATOR, template, kind=kind.noun, name=name, file=kind.file, in_file=int(is_in_file))


def shared_name_advice(note: Finding) -> Advice | None:
    """Return the step for such a note, or None if it lacks the parameters."""
    kind = _KINDS.get(str(note.parameter("file")))
    if kind is None:
        return None
    if note.parameter("in_file"):
        return Advice.of(kind.replacement, _THEN_REBOOT, _MEANWHILE)
    find_source = f"Unless you have just edited that file, the name comes from {kind.elsewhere}. Set a unique name there"
    return Advice.of(find_source, _THEN_REBOOT, _MEANWHILE)
