"""The initiator name that open-iscsi reads when it starts."""

import re
from pathlib import Path

from apply.host.kernel.files import read_or_empty

_INITIATOR_NAME = re.compile(r"^\s*InitiatorName\s*=\s*(\S+)", re.MULTILINE)


def configured_initiator_name(root: Path) -> str:
    """Return the name in the host's file, or "" if it has none. This call blocks."""
    names = _INITIATOR_NAME.findall(read_or_empty(root / "etc/iscsi/initiatorname.iscsi"))
    return names[-1] if names else ""
