"""A preview of what a new node's agent will do to the host's existing maps, shown before the agent starts."""

import asyncio
from collections.abc import Iterator

from agent.base.settings.schema import MultipathSettings
from apply.multipathd.client import CommandFailed, MultipathdClient, MultipathdError
from apply.multipathd.facts import read_version
from store.errors import abbreviate_list

_REPLY_TIMEOUT_SECONDS = 2.0
_MAX_MAPS_LISTED = 8


def setup_client(settings: MultipathSettings) -> MultipathdClient:
    """Return a client for the queries of a command that runs without the agent."""
    return MultipathdClient(settings.socket, settings.program, _REPLY_TIMEOUT_SECONDS)


def read_map_names(settings: MultipathSettings) -> list[str]:
    """Return the sorted names of this host's maps. Raises MultipathdError."""
    reply = asyncio.run(_list_maps(setup_client(settings)))
    names = sorted(line.partition("|")[2].strip() for line in reply.splitlines() if "|" in line)
    if not names and reply.strip() not in ("", "ok"):
        raise CommandFailed("multipathd did not list its maps")
    return names


def preview_map_changes(settings: MultipathSettings, *, joined: bool) -> Iterator[str]:
    """Yield the lines of the preview. A node that has `joined` will get a configuration it does not know yet. A new cluster has none."""
    try:
        names = read_map_names(settings)
    except MultipathdError as error:
        yield f"Cannot list the maps of this host: {error.message}"
    else:
        if not names and not settings.monitor_only:
            yield "This host has no maps. The agent creates a map for each configured LUN that this host sees."
            return
        yield f"Existing maps on this host: {abbreviate_list(names, _MAX_MAPS_LISTED) or 'none'}"
    if settings.monitor_only:
        yield "This node is in monitor mode. The agent checks every map and changes nothing on this host."
        return
    if joined:
        yield "When the agent starts, it applies the cluster's configuration (see `pathmesh config show` on another node):"
    else:
        yield "The agent does not change any map while the configuration is empty. After you add to the configuration:"
    yield "- The map of each configured LUN gets its name and options from the configuration."
    if settings.accept_renames:
        yield "- Existing maps are renamed even if they are in use, because multipath.accept_renames is set."
        yield "- Unmanaged maps lose names such as mpatha, and may be removed when they are no longer in use."
    else:
        yield "- If adding a LUN would rename a map that is in use, the apply writes no file, and `pathmesh status` shows why."
        yield "- Unmanaged maps remain and keep their names."
    yield "- A map always keeps its name while it is mounted or encrypted, or while fstab, crypttab or a unit has that name."
    yield "- LUNs, names and options that Pathmesh wrote for another cluster stay until you agree to their removal."
    yield "- Overrides and some defaults apply to the whole host, so they also affect unmanaged maps."


async def _list_maps(client: MultipathdClient) -> str:
    await read_version(client)  # the form of the listing depends on it
    return await client.ask('show maps raw format "%w|%n"')
