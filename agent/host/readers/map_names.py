"""The reader of the facts from which any node can predict the effect of a new alias on this host."""

from itertools import islice

from agent.host.readers.source import AuditHost, Source, root_of
from apply.cells.map_names import MapNameFacts
from apply.files.friendly_names import aliases_in, can_preserve_name
from apply.multipathd.topology import sanitize
from apply.volumes.names.systemd import SystemdState
from apply.volumes.names.users import NameUsers
from store.limits import limit
from store.threads import run_in_thread

READ_SECONDS = 3600.0
"""The interval matters little, because a write that changes a name asks for a reading."""


class MapNameReader:
    """The reader of one host."""

    def __init__(self, host: AuditHost) -> None:
        self._host = host

    async def read(self, requested: bool) -> MapNameFacts:
        """Return the current facts."""
        return await run_in_thread(self._facts)

    def _facts(self) -> MapNameFacts:
        users = NameUsers(root_of(self._host), SystemdState(), self._host.devices)
        obstacles = {}
        for wwid, name in sorted(users.map_names().items()):
            if obstacle := users.running_user(wwid) or users.file_with(name):
                obstacles[sanitize(wwid)] = sanitize(obstacle)
        written = aliases_in(*self._host.access.paths.foreign_files().values())
        aliases = {sanitize(wwid): alias for wwid, alias in written.items() if can_preserve_name(wwid, alias)}
        return MapNameFacts(_bounded(obstacles), _bounded(aliases))


def _bounded(values: dict[str, str]) -> dict[str, str]:
    return dict(islice(values.items(), limit("map_name_facts")))


MAP_NAMES = Source(MapNameFacts, MapNameReader, interval=READ_SECONDS)
