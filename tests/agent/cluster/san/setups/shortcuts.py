"""Work that agents in virtual time can omit without any effect on their behaviour."""

import contextlib
from collections.abc import Iterator
from unittest.mock import patch

from nacl.bindings import crypto_sign, crypto_sign_open

from gossip.wire.ed25519 import KEY_BYTES


@contextlib.contextmanager
def shortcuts() -> Iterator[None]:
    """Skip the preallocation of each WAL, and the verification of messages that libsodium has signed in this block.

    A message that differs in one bit from all signed ones, or that is checked with another key, is still verified.
    """
    genuine: set[tuple[bytes, bytes]] = set()

    def sign(data: bytes, key_pair: bytes) -> bytes:
        message = crypto_sign(data, key_pair)
        genuine.add((message, key_pair[-KEY_BYTES:]))
        return message

    def verify(message: bytes, public: bytes) -> None:
        if (message, public) not in genuine:
            crypto_sign_open(message, public)

    with (
        patch.multiple("gossip.wire.ed25519", crypto_sign=sign, crypto_sign_open=verify),
        patch("store.database.sqlite.preallocate", lambda _database: None),
    ):
        yield
