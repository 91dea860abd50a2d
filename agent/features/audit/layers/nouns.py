"""The words for the kinds of layer, for the command line, the warnings and the web page. This module must be cheap to import."""

from collections.abc import Mapping
from typing import NamedTuple


class Noun(NamedTuple):
    """The words for one kind."""

    english: str
    german: str
    before_name: str | None = None
    """The words that introduce a layer's name in a sentence, if they are not its noun."""


NOUNS: Mapping[str, Noun] = {
    "mount": Noun("mount", "Mount"),
    "swap": Noun("swap area", "Swap", "the"),
    "guest": Noun("guest", "Gast", ""),
    "storage": Noun("storage", "Storage"),
    "device-name": Noun("device name", "Gerätename", "the name"),
    "zfs-pool": Noun("ZFS pool", "ZFS-Pool"),
    "logical-volume": Noun("logical volume", "Logical Volume"),
    "volume-group": Noun("volume group", "Volume Group"),
    "luks": Noun("encrypted volume", "verschlüsseltes Volume"),
    "md": Noun("md array", "md-Array"),
    "partition": Noun("partition", "Partition"),
    "unknown": Noun("device", "Gerät"),
    "map": Noun("map", "Map"),
    "disk": Noun("disk", "Disk"),
    "iscsi-session": Noun("iSCSI session", "iSCSI-Sitzung", "the session to"),
    "nvme-controller": Noun("NVMe controller", "NVMe-Controller", "the controller of"),
    "host-nqn": Noun("host NQN", "Host-NQN", "the host NQN"),
    "adapter": Noun("adapter", "Adapter"),
    "route": Noun("route", "Route"),
    "address": Noun("IP address", "IP-Adresse", "address"),
    "interface": Noun("interface", "Schnittstelle"),
    "service": Noun("service", "Dienst", ""),
    "software": Noun("package", "Paket"),
}
"""By the values of `apply.cells.audit.layers.Kind`."""


def layer_noun(kind: str) -> str:
    """Return the noun for a list of layers. A kind of a later version is its own noun."""
    return NOUNS[kind].english if kind in NOUNS else kind.replace("-", " ")


def words_before_name(kind: str) -> str:
    """Return the words that precede a layer's name in a sentence."""
    words = NOUNS[kind].before_name if kind in NOUNS else None
    return layer_noun(kind) if words is None else words
