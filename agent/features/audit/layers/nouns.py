"""The words for the kinds of layer, for the command line, the warnings and the web page. This module must be cheap to import."""

from collections.abc import Mapping
from typing import NamedTuple


class Noun(NamedTuple):
    """The words for one kind."""

    english: str
    before_name: str | None = None
    """The words that introduce a layer's name in a sentence, if they are not its noun."""


NOUNS: Mapping[str, Noun] = {
    "mount": Noun("mount"),
    "swap": Noun("swap area", "the"),
    "guest": Noun("guest", ""),
    "storage": Noun("storage"),
    "device-name": Noun("device name", "the name"),
    "zfs-pool": Noun("ZFS pool"),
    "logical-volume": Noun("logical volume"),
    "volume-group": Noun("volume group"),
    "luks": Noun("encrypted volume"),
    "md": Noun("md array"),
    "partition": Noun("partition"),
    "unknown": Noun("device"),
    "map": Noun("map"),
    "disk": Noun("disk"),
    "iscsi-session": Noun("iSCSI session", "the session to"),
    "nvme-controller": Noun("NVMe controller", "the controller of"),
    "host-nqn": Noun("host NQN", "the host NQN"),
    "adapter": Noun("adapter"),
    "route": Noun("route"),
    "address": Noun("IP address", "address"),
    "interface": Noun("interface"),
    "service": Noun("service", ""),
    "software": Noun("package"),
}
"""By the values of `apply.cells.audit.layers.Kind`."""


def layer_noun(kind: str) -> str:
    """Return the noun for a list of layers. A kind of a later version is its own noun."""
    return NOUNS[kind].english if kind in NOUNS else kind.replace("-", " ")


def words_before_name(kind: str) -> str:
    """Return the words that precede a layer's name in a sentence."""
    words = NOUNS[kind].before_name if kind in NOUNS else None
    return layer_noun(kind) if words is None else words
