"""The reader of whether iscsid is running. It reads only the process list, because a connection or iscsiadm would start the daemon."""

from asyncio import sleep

from agent.host.readers.source import AuditHost, Source, root_of
from apply.cells.audit.iscsid import IscsidFacts
from apply.host.daemon_process import DaemonProcess
from apply.host.kernel.iscsi import FIRMWARE_DRIVER, session_details
from apply.multipathd.topology import sanitize
from store.threads import run_in_thread

READ_SECONDS = 120.0
RESTART_SECONDS = 3.0
"""How long iscsid must be absent, so that its restart is not a problem."""


class IscsidReader:
    """The reader of iscsid's state."""

    def __init__(self, host: AuditHost) -> None:
        self._root = root_of(host)
        self._daemon = DaemonProcess("iscsid", self._root)
        self._was_stopped = False

    async def read(self, requested: bool) -> IscsidFacts:
        """Return the current facts."""
        facts = await run_in_thread(self._facts)
        if facts.stopped and not self._was_stopped:
            await sleep(RESTART_SECONDS)
            facts = await run_in_thread(self._facts)
        self._was_stopped = facts.stopped
        return facts

    def _facts(self) -> IscsidFacts:
        sessions = session_details(self._root / "sys", with_disks=False)
        dependent = [session for session in sessions if session.driver != FIRMWARE_DRIVER]
        if not dependent or self._daemon.is_running():
            return IscsidFacts(len(dependent))
        if not self._daemon.sees_all_processes():
            return IscsidFacts(len(dependent), unknown="the host's processes are hidden, so iscsid cannot be seen")
        firmware_portals = {session.portal for session in sessions} - {session.portal for session in dependent}
        return IscsidFacts(len(dependent), stopped=True, firmware_portals=sorted(map(sanitize, firmware_portals)))


SOURCES: tuple[Source, ...] = (Source(IscsidFacts, IscsidReader, interval=READ_SECONDS, follows_maps=True),)
