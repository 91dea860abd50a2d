"""All targets, for the suite and for `scripts/fuzz` alike."""

from collections.abc import Callable
from typing import NamedTuple

from scripts.fuzzing import http, peers, texts


class Target(NamedTuple):
    """`check` raises if a parser breaks its promise with these bytes, and else says whether they were taken. `samples` all are."""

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
