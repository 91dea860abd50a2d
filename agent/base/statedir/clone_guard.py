"""The check at each start whether this node is a copy of a node that is running.

Only a proof of the node's own key at its registered address counts. A node that has moved finds nothing there, or another node's key.
A node cannot find itself, because it holds the lock of its state directory and does not listen yet.
See `agent.features.membership.restored_copy` for the behaviour of a copy.
"""

import os
from functools import partial
from ipaddress import ip_address
from pathlib import Path

from agent.base.settings.own_addresses import external_addresses, is_local, is_wildcard, listens_on, with_host
from agent.base.settings.schema import Settings
from agent.base.statedir.watermark import Watermark
from gossip.wire import clone_probe
from gossip.wire.addresses import TcpEndpoint
from gossip.wire.keys import NodeKeys
from store import atomic_file
from store.codes.cluster import CLONE
from store.codes.finding import Finding
from store.codes.node_lifecycle import STATE_DIR
from store.errors import UnavailableError, abbreviate_list

COPY_MARKER = "restored-copy"
"""An empty file that marks a copy which has found its original. It is outside the database, so that it survives another restore."""
_MAX_LISTED = 3


def is_marked_copy(directory: Path) -> bool:
    """Return whether the node in this state directory has ever found its original running."""
    return os.path.lexists(directory / COPY_MARKER)


async def detect_original(settings: Settings, watermark: Watermark, keys: NodeKeys) -> tuple[Finding, ...]:
    """Durably mark this node as a copy and return the alarm, if another process answers with its key at its registered address."""
    endpoint = watermark.own_endpoint
    if endpoint is None or not await clone_probe.holds_mesh_key(endpoint, keys, partial(_is_own_port, settings.gossip.listen)):
        return ()
    marker = settings.node.state_dir / COPY_MARKER
    try:
        atomic_file.write(marker, b"")
    except OSError as error:
        raise UnavailableError(f"{marker}: cannot be written: {error.strerror}", code=STATE_DIR) from None
    return (Finding(CLONE, f"this node is a clone: {describe_copy(settings, watermark)}"),)


def describe_copy(settings: Settings, watermark: Watermark) -> str:
    """Return a clause with the addresses of both hosts. It ignores `gossip.advertise`, which a clone has copied from its original."""
    listen = settings.gossip.listen
    own = [with_host(address.ip, listen) for address in external_addresses(listen)] if is_wildcard(listen) else []
    return (
        f"this host ({abbreviate_list(own or [listen], _MAX_LISTED)}) is a copy of {watermark.birth.name}, "
        f"and has found the original running at {watermark.own_endpoint or 'its registered address'}"
    )


def _is_own_port(listen: str, address: TcpEndpoint) -> bool:
    """Return whether the agent is about to bind this address, which fails if another process has it.

    That is the usual case, so an ordinary start makes no connection, and cannot wait for a firewall that drops packets.
    """
    return listen.endswith(f":{address.port}") and listens_on(listen, ip_address(address.host)) and is_local(str(address))
