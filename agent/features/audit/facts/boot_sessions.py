"""The iSCSI sessions for which the audit examines the next boot."""

from pathlib import Path

from apply.host.kernel.iscsi import SessionDetail, session_details


def sessions_to_restore(root: Path, *, with_disks: bool = True) -> list[SessionDetail]:
    """Return the sessions that the next boot of the host below `root` must restore. This call blocks.

    A simulated host takes its sessions from its LUN file. They depend on its configuration only if it was given an /etc/iscsi.
    """
    is_simulated = root != Path("/") and (root / "run/simulated").is_dir()
    if is_simulated and not (root / "etc/iscsi").is_dir():
        return []
    return session_details(root / "sys", with_disks=with_disks)
