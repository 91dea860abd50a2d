"""A probe for another process that holds this node's key for peer connections, such as the original of a restored copy.

Peers cannot warn a copy about its original, because they connect to the original's address. The probe performs the first half of a
CURVE handshake (ZeroMQ RFC 23 and RFC 26). It does not use libzmq: the original refuses its own key, and libzmq reports that refusal in
the same way as an unauthenticated ERROR command, which any program can send.
"""

import socket
import time

from nacl.bindings import crypto_box, crypto_box_keypair, crypto_box_open
from nacl.exceptions import CryptoError
from zmq.utils import z85

from gossip.wire.addresses import parse_endpoint
from gossip.wire.keys import NodeKeys
from store.errors import UsageError

CLONE_PROBE_SECONDS = 2.0
_GREETING = b"\xff" + bytes(8) + b"\x7f\x03\x00" + b"CURVE".ljust(20, b"\0") + bytes(32)
_HELLO = b"\x04\xc8\x05HELLO\x01\x00" + bytes(72)
_WELCOME = b"\x04\xa8\x07WELCOME"
_NONCE_BYTES, _BOX_BYTES = 16, 144


def holds_mesh_key(endpoint: str, keys: NodeKeys) -> bool:
    """Return whether the process at this endpoint proves that it holds the secret mesh key. Blocks.

    Call this before the node listens, or it may find itself. The client key is new for each call, so an answer cannot be replayed.
    """
    server_key, (public, secret), counter = z85.decode(keys.mesh_public.encode()), crypto_box_keypair(), (1).to_bytes(8, "big")
    hello = _HELLO + public + counter + crypto_box(bytes(64), b"CurveZMQHELLO---" + counter, server_key, secret)
    try:
        target = parse_endpoint(endpoint)
        with socket.create_connection((target.host, target.port), CLONE_PROBE_SECONDS) as connection:
            connection.sendall(_GREETING + hello)
            reply = _receive(connection, len(_GREETING) + len(_WELCOME) + _NONCE_BYTES + _BOX_BYTES)
        welcome = reply[len(_GREETING) + len(_WELCOME) :]
        crypto_box_open(welcome[_NONCE_BYTES:], b"WELCOME-" + welcome[:_NONCE_BYTES], server_key, secret)
    except (OSError, UnicodeError, UsageError, CryptoError):
        return False
    return True


def _receive(connection: socket.socket, size: int) -> bytes:
    """Read exactly `size` bytes within the time limit, or raise OSError."""
    received, deadline = b"", time.monotonic() + CLONE_PROBE_SECONDS
    while len(received) < size:
        connection.settimeout(max(deadline - time.monotonic(), 0.001))
        if not (part := connection.recv(size - len(received))):
            raise ConnectionResetError
        received += part
    return received
