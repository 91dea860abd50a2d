"""The network's layers below an iSCSI session: its route, its address and its interfaces."""

from collections.abc import Mapping, Sequence

from agent.features.audit.layers.model import Layer
from agent.features.audit.layers.next_boot import NextBoot
from agent.host.readers.source import AuditHost
from apply.host.kernel.iscsi import SessionDetail


async def network_layers(host: AuditHost, boot: NextBoot, sessions: Sequence[SessionDetail]) -> Mapping[int, Sequence[Layer]]:
    """Return the layers directly below each session, by its number. The firmware's sessions are not among the `sessions`.

    There are none, because the check `interface-not-started` examines the network with facts of its own.
    """
    return {}
