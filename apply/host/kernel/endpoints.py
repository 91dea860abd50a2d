"""Whether the remote port, session or controller of a path can carry I/O, for any transport."""

from pathlib import Path

from apply.host.kernel import fc, iscsi, nvme
from apply.host.path_facts import Attachment, Bus

_READERS = {
    Bus.FC: (fc.port_state, fc.port_works),
    Bus.ISCSI: (iscsi.session_state, iscsi.session_works),
    Bus.NVME_FABRIC: (nvme.controller_state, nvme.controller_works),
    Bus.NVME_PCIE: (nvme.controller_state, nvme.controller_works),
}


def is_interrupted(sysfs: Path, attachment: Attachment) -> bool:
    """Return whether a device's endpoint is in a state that is not known to carry I/O. This reads one file.

    An endpoint without a state is being removed together with its devices, which the poll notices anyway.
    """
    if not attachment.endpoint or attachment.bus not in _READERS:
        return False
    read_state, works = _READERS[attachment.bus]
    state = read_state(sysfs, attachment.endpoint)
    return bool(state) and not works(state)
