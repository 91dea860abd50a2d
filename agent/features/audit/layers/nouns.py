"""The words for the kinds of layer. The command line uses them, so this module must be cheap to import."""

_NOUNS = {
    "address": "IP address",
    "host-nqn": "host NQN",
    "iscsi-session": "iSCSI session",
    "luks": "encrypted volume",
    "md": "md array",
    "nvme-controller": "NVMe controller",
    "software": "package",
    "swap": "swap area",
    "unknown": "device",
    "zfs-pool": "ZFS pool",
}
_BEFORE_NAME = {
    "address": "address",
    "device-name": "the name",
    "host-nqn": "the host NQN",
    "iscsi-session": "the session to",
    "nvme-controller": "the controller of",
    "service": "",
    "swap": "the",
}
"""The kinds that a sentence introduces with other words than their noun."""


def layer_noun(kind: str) -> str:
    """Return the noun for a list of layers. Most kinds, and those of a later version, are their own noun."""
    return _NOUNS.get(kind, kind.replace("-", " "))


def words_before_name(kind: str) -> str:
    """Return the words that precede a layer's name in a sentence."""
    return _BEFORE_NAME.get(kind, layer_noun(kind))
