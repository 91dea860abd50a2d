"""A probe for another process that holds this node's key for peer connections, such as the original of a cloned machine.

Peers cannot warn a copy about its original, because they connect to the original's address. The probe performs the first half of a
CURVE handshake (ZeroMQ RFC 23 and RFC 26). It does not use libzmq: the original refuses its own key, and libzmq reports that refusal in
the same way as an unauthenticated ERROR command, which any program can send.
"""

import asyncio
import contextlib
from collections.abc import Callable

from nacl.bindings import crypto_box, crypto_box_keypair, crypto_box_open
from nacl.exceptions import CryptoError
from zmq.utils import z85

from gossip.wire.addresses import TcpEndpoint, parse_endpoint
from gossip.wire.keys import NodeKeys
from gossip.wire.resolver import Resolver
from store.errors import UsageError

CLONE_PROBE_SECONDS = 2.0
"""The longest time for which the probe delays a start, including the lookup of a name."""
_GREETING = b"\xff" + bytes(8) + b"\x7f\x03\x00" + b"CURVE".ljust(20, b"\0") + bytes(32)
_HELLO = b"\x04\xc8\x05HELLO\x01\x00" + bytes(72)
_WELCOME = b"\x04\xa8\x07WELCOME"
_NONCE_BYTES, _BOX_BYTES = 16, 144


async def holds_mesh_key(endpoint: str, keys: NodeKeys, skip: Callable[[TcpEndpoint], bool] = lambda _: False) -> bool:
    """Return whether a process at one of the endpoint's addresses proves in time that it holds the secret mesh key.

    Call this before the node listens, or it may find itself. No attempt outlives the call. `skip` excludes numeric addresses.
    """
    attempts: list[asyncio.Task[bool]] = []
    try:
        async with asyncio.timeout(CLONE_PROBE_SECONDS):
            addresses = await Resolver(parse_endpoint(endpoint)).addresses(CLONE_PROBE_SECONDS)
            # The attempts run concurrently, so that a silent address cannot use up the time of the others.
            attempts = [asyncio.create_task(_proves_key(address, keys)) for address in addresses if not skip(address)]
            for attempt in asyncio.as_completed(attempts):
                if await attempt:
                    return True
        return False
    except (TimeoutError, UsageError):
        return False
    finally:
        for task in attempts:
            task.cancel()
        await asyncio.gather(*attempts, return_exceptions=True)


async def _proves_key(address: TcpEndpoint, keys: NodeKeys) -> bool:
    """Return whether the address sends a valid WELCOME. The client key is new for each call, so an answer cannot be replayed."""
    server_key = z85.decode(keys.mesh_public.encode())
    public, secret = crypto_box_keypair()
    counter = (1).to_bytes(8, "big")
    hello = _HELLO + public + counter + crypto_box(bytes(64), b"CurveZMQHELLO---" + counter, server_key, secret)
    try:
        reader, writer = await asyncio.open_connection(address.host, address.port)
        with contextlib.closing(writer):
            if writer.is_closing():  # uvloop raises RuntimeError for a write after a reset
                return False
            writer.write(_GREETING + hello)
            await reader.readexactly(len(_GREETING) + len(_WELCOME))
            nonce = await reader.readexactly(_NONCE_BYTES)
            box = await reader.readexactly(_BOX_BYTES)
        crypto_box_open(box, b"WELCOME-" + nonce, server_key, secret)
    except (OSError, EOFError, CryptoError):
        return False
    return True
