"""The interface between the protocol engine and the network.

A transport carries whole messages (a header frame and a body frame) between peers, which are identified by their CURVE public keys.
It never blocks, never raises because of a peer's behaviour, and queues very little. A message that cannot be sent immediately is
refused. The caller may drop it, because the engine tracks what it owes each peer.

    add_peer(key, endpoint)   connect, or change the endpoint
    remove_peer(key)          disconnect, and receive nothing more from the peer
    send(key, frames)         True if queued. False if disconnected or the buffer is full (retry at the next `PeerUp`)
    close()                   drop everything immediately

All events go to one sink, on the event loop's thread. `MessageReceived` carries exactly two frames from an authenticated key. The
receiver must check for every message that the key belongs to a member. `PeerUp` and `PeerDown` report the state of the outgoing
connection. `Knocked` reports a refused key, and a transport may deliver it separately.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Protocol

import msgspec

Frames = tuple[bytes, bytes]


class MessageReceived(msgspec.Struct, frozen=True, gc=False):
    """Two frames arrived from the authenticated peer `key` (z85 text of its CURVE public key, 40 characters)."""

    key: str
    header: bytes
    body: bytes


@dataclass(frozen=True, slots=True)
class PeerUp:
    """The outgoing connection to `key` is established and authenticated, and accepts messages."""

    key: str


@dataclass(frozen=True, slots=True)
class PeerDown:
    """The outgoing connection to `key` was lost or refused. The transport retries automatically."""

    key: str


@dataclass(frozen=True, slots=True)
class Knocked:
    """The holder of `key` tried to connect or send, and was refused."""

    key: str


TransportEvent = MessageReceived | PeerUp | PeerDown | Knocked
Sink = Callable[[TransportEvent], None]


class Transport(Protocol):
    """The operations that the runner needs from a transport."""

    def add_peer(self, key: str, endpoint: str) -> None:
        """Connect to the peer with this public key. This is idempotent, and a changed endpoint replaces the connection."""

    def remove_peer(self, key: str) -> None:
        """Close the connection to the peer. Unknown keys are ignored."""

    def send(self, key: str, frames: Frames) -> bool:
        """Queue one message on the peer's socket without blocking. Return False if that is not possible now."""

    def close(self) -> None:
        """Close all sockets immediately, discarding undelivered messages."""
