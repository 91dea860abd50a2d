"""The array ports that belong to the portals of a storage."""

from apply.cells.storage import SessionsDetail
from apply.host.identity.transports import nvme_port


def missing_ports(sessions: SessionsDetail) -> tuple[str, ...]:
    """Return the portals without a session, in the form that `normalize_port` reads. A bare portal is one of iSCSI."""
    return tuple(map(nvme_port, sessions.missing) if sessions.is_nvme else sessions.missing)
