"""Announcement of this node's new keys over connections made with its old key, which has no other remaining use.

A member that was down during the key rotation accepts only the old key. It usually learns the new one from a third member. This
module covers the case in which it cannot reach any.
"""

import asyncio
from collections.abc import Iterable, Sequence

from gossip.wire.keys import NodeKeys
from gossip.wire.link import PeerLink
from gossip.wire.sockets import make_context
from gossip.wire.transport import Frames, PeerUp, TransportEvent
from store.replica.auth.members import Member


async def send_with_old_key(old: NodeKeys, members: Iterable[Member], messages: Sequence[Frames], seconds: float) -> None:
    """Connect to the members for `seconds`, and send the messages to each that accepts the connection. Nothing is received."""

    def on_event(event: TransportEvent) -> None:
        for frames in messages if isinstance(event, PeerUp) else ():
            links[event.key].send(frames)

    context = make_context()
    links = {member.curve_key: PeerLink(context, old, member.curve_key, member.endpoint, on_event) for member in members}
    try:
        for link in links.values():
            link.open()
        await asyncio.sleep(seconds)
    finally:
        for link in links.values():
            link.close()
        context.destroy(linger=0)
