"""The reader of the libvirt guests that start when this host boots, for the comparison between nodes."""

from agent.features.audit.facts.guest_disks import GuestDisks
from agent.features.audit.facts.mounts import TOO_MANY, shows_mounts
from agent.features.audit.model.cell_size import fit_into_cell
from agent.host.readers.source import AuditHost, Source, root_of
from apply.cells.audit.autostart_guests import AutostartFacts, AutostartGuest
from apply.tasks.inspection.domains import Domain, autostart_files, read_domain
from apply.volumes.inventory.reader import describe_unread
from store.errors import UsageError
from store.threads import run_in_thread


class AutostartReader:
    """The reader of the definitions that have an autostart link."""

    def __init__(self, host: AuditHost) -> None:
        self._host = host

    async def read(self, requested: bool) -> AutostartFacts:
        """Return the current facts."""
        return await run_in_thread(self._facts)

    def _facts(self) -> AutostartFacts:
        root = root_of(self._host)
        files = autostart_files(root)
        if not files or not shows_mounts(self._host):
            return AutostartFacts()
        disks = GuestDisks(root)
        guests = []
        gaps = []
        for file in files:
            try:
                domain = read_domain(file, root)
            except UsageError as error:
                gaps.append(error.message)
                continue
            if domain is None:
                continue
            domain = domain._replace(disks=[disks.follow_links(path) for path in domain.disks])
            guest = AutostartGuest(domain.name, domain.uuid, sorted(disks.volumes(domain, domain.disks)), _lacks_device(domain, disks))
            if guest.volumes or guest.lacks_device:
                guests.append(guest)
        listed = fit_into_cell(guests, lambda guest: bool(guest.volumes), is_local=self._host.is_local)
        gaps += describe_unread(disks.inventory.unread)
        if len(listed) < len(guests):
            gaps.append(TOO_MANY)
        return AutostartFacts(listed, next(iter(gaps), ""))


def _lacks_device(domain: Domain, disks: GuestDisks) -> bool:
    return any(path.startswith("/dev/") and not disks.device(path) for path in domain.disks)


SOURCES = (Source(AutostartFacts, AutostartReader),)
