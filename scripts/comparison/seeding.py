"""Seeded randomness for agents that run in this process. The comparison and the tests' virtual clusters use it."""

import contextlib
import random
import sys
from collections.abc import Iterator
from unittest.mock import patch

import zmq
from zmq.utils import z85


class SeededRandomness:
    """A source that makes keys, identities and the timing of the gossip repeat.

    Each calling function has a sequence of its own, so that a new use of randomness changes no other identity.
    """

    def __init__(self) -> None:
        self._sequences: dict[str, random.Random] = {}

    @contextlib.contextmanager
    def installed(self) -> Iterator[None]:
        """Replace the system's source, unless another seeded source already does. A later block continues the sequences."""
        if zmq.curve_keypair.__module__ == __name__:
            yield
            return
        with patch("random._urandom", self._random_bytes), patch("zmq.curve_keypair", self._curve_keypair):
            yield

    def _random_bytes(self, count: int) -> bytes:
        frame = sys._getframe(1)
        while frame.f_back and frame.f_globals["__name__"] in (__name__, "random", "secrets"):
            frame = frame.f_back
        caller = frame.f_code.co_name.lstrip("_")  # a function becomes public when it moves to a module of its own
        return self._sequences.setdefault(caller, random.Random(caller)).randbytes(count)

    def _curve_keypair(self) -> tuple[bytes, bytes]:
        secret = z85.encode(self._random_bytes(32))
        return zmq.curve_public(secret), secret
