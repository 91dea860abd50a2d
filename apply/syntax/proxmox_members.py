"""A parser for /etc/pve/.members, the JSON file in which pmxcfs lists the nodes of a Proxmox VE cluster."""

from typing import NamedTuple

import msgspec

from apply.options.values import NODE_NAME_PATTERN
from store.limits import limit
from store.text_bounds import check_length
from store.text_decoding import InvalidText


class Members(NamedTuple):
    """This host's name in Proxmox VE, and the name and sorted nodes of its cluster. A single host has neither."""

    nodename: str = ""
    cluster: str = ""
    nodes: tuple[str, ...] = ()


class _Cluster(msgspec.Struct):
    name: str = ""


class _File(msgspec.Struct):
    nodename: str
    cluster: _Cluster | None = None
    nodelist: dict[str, msgspec.Raw] = {}


def read_members(text: str) -> Members | None:
    """Return the members, or None if the text is malformed. Nodes that are offline count, because they can return at any time."""
    try:
        check_length(text.encode(), limit("storage_cfg_bytes"))
        file = msgspec.json.decode(text, type=_File)
    except (InvalidText, msgspec.MsgspecError, RecursionError):
        return None
    if not all(map(NODE_NAME_PATTERN.fullmatch, (file.nodename, *file.nodelist))):
        return None
    return Members(file.nodename, file.cluster.name if file.cluster else "", tuple(sorted(file.nodelist)))
