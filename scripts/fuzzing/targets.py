"""The table of all fuzz targets, shared by the test suite and `scripts/fuzz`."""

from collections.abc import Callable
from typing import NamedTuple

from scripts.fuzzing import http, peers, texts


class Target(NamedTuple):
    """A fuzz target. `check` raises if the parser violates its contract, and otherwise returns whether the input was accepted.

    All `samples` are accepted inputs.
    """

    check: Callable[[bytes], bool]
    samples: tuple[bytes, ...]


TARGETS = {
    "codec": Target(peers.codec, peers.MESSAGES),
    "join": Target(peers.join, peers.JOINS),
    "tokens": Target(peers.token, peers.TOKENS),
    "http": Target(http.request, http.REQUESTS),
    "section-config": Target(texts.sections, texts.SECTIONS),
    "multipath-conf": Target(texts.multipath_conf, texts.CONFS),
    "multipathd": Target(texts.answer, texts.ANSWERS),
}
