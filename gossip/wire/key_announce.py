"""Showing members the way to this node's new keys, with the old one: all that an old key is still used for.

Who was away during the change takes a connection with the old key only, and mostly hears of the new one from a third member. This is for
when there is none that it can reach.
"""

import asyncio
from collections.abc import Iterable, Sequence

from gossip.wire.keys import NodeKeys
from gossip.wire.link import Link
from gossip.wire.sockets import make_context
from gossip.wire.transport import Frames, PeerUp, TransportEvent
from store.replica.auth.members import Member


async def deliver(old: NodeKeys, members: Iterable[Member], messages: Sequence[Frames], seconds: float) -> None:
    """Connect to these members for so long, and send the messages to each that takes the connection. Nothing is received."""

    def happened(event: TransportEvent) -> None:
        for frames in messages if isinstance(event, PeerUp) else ():
            links[event.key].send(frames)

    context = make_context()
    links = {member.curve_key: Link(context, old, member.curve_key, member.endpoint, happened) for member in members}
    try:
        for link in links.values():
            link.open()
        await asyncio.sleep(seconds)
    finally:
        for link in links.values():
            link.close()
        context.destroy(linger=0)
