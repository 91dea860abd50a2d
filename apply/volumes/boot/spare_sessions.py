"""The iSCSI sessions that are logged in to a LUN's target, but provide no path to the LUN."""

from collections import defaultdict
from collections.abc import Collection, Sequence

from apply.host.kernel.iscsi import SessionDetail
from apply.multipathd.topology import sanitize


class SpareSessions:
    """An index of a host's sessions at one moment."""

    def __init__(self, sessions: Sequence[SessionDetail]) -> None:
        self._by_disk = {disk: session for session in sessions for disk in session.disks}
        self._sources: dict[str, dict[int, str]] = defaultdict(dict)
        """By target: the source address of each session that is logged in."""
        for session in sessions:
            if session.logged_in and session.connection is not None:
                self._sources[session.target][session.number] = session.connection.source

    def are_iscsi(self, disks: Collection[str]) -> bool:
        """Return whether there are paths, and all of them belong to iSCSI sessions."""
        return bool(disks) and all(disk in self._by_disk for disk in disks)

    def sources(self, disks: Collection[str]) -> tuple[str, ...]:
        """Return the source addresses of the sessions that lead to the targets of these paths, and have none of them."""
        used = [self._by_disk[disk] for disk in disks if disk in self._by_disk]
        numbers, sources = {session.number for session in used}, set[str]()
        for target in {session.target for session in used}:
            sources.update(sanitize(source) for number, source in self._sources[target].items() if number not in numbers)
        return tuple(sorted(sources))
