"""A preview of what a new node's agent will do to the host's existing maps, shown before the agent starts."""

import asyncio
from collections.abc import Iterator

from agent.settings.schema import MultipathSettings
from apply.multipathd.client import MultipathdClient, MultipathdError
from store.errors import abbreviate_list

_REPLY_TIMEOUT_SECONDS = 2.0
_MAX_MAPS_LISTED = 8


def preview_map_changes(settings: MultipathSettings, *, joined: bool) -> Iterator[str]:
    """Yield the lines of the preview. A node that has `joined` will get a configuration it does not know yet. A new cluster has none."""
    client = MultipathdClient(settings.socket, settings.program, _REPLY_TIMEOUT_SECONDS)
    try:
        reply = asyncio.run(client.ask('show maps raw format "%w|%n"'))
    except MultipathdError as error:
        yield f"the maps of this host are not known: {error.message}"
    else:
        names = sorted(line.partition("|")[2] for line in reply.splitlines() if "|" in line)  # the reply is `ok` if there are no maps
        if not names:
            yield "this host has no maps; the agent makes one of each LUN that it sees and that the cluster configures"
            return
        yield f"maps of this host: {abbreviate_list(names, _MAX_MAPS_LISTED)}"
    if joined:
        yield "as soon as the agent starts it applies the cluster's configuration (`pathmesh config show` on a member):"
    else:
        yield "the agent changes no map until something is configured; from then on:"
    yield "- the map of a configured LUN gets the cluster's name and settings for it"
    if settings.accept_renames:
        yield "- multipath.accept_renames is set: maps in use are renamed too; other maps lose names like mpatha, and may go once unused"
    else:
        yield "- a map in use is not renamed: apply stops before it writes, and `pathmesh status` shows the reason"
        yield "- other maps stay, and keep their names"
    yield "- overrides and some defaults are for the whole host, and so reach other maps too"
