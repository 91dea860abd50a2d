"""The replacement of path identities with labels such as `n2-hba0 > CT0.FC0`, in text that people read.

The command line uses this module too, so it must stay cheap to import.
"""

import re
from collections.abc import Callable, Mapping
from typing import Any

from apply.host.identity.transports import PREFIX_PATTERN

Labeller = Callable[[str], str]
"""A function that returns a text with labels in place of the path identities. `str` is the labeller of a cluster without labels."""

_IDENTITY = rf"\b(?P<key>{PREFIX_PATTERN}[^\s>]{{0,255}}+>[^\s,;#()]*[\w\]-])(?:,[^\s,]+,[^\s,;#()]*[\w*])?(?P<count>#\d+)?"
"""A path identity. The length of the host port is bounded, because the search reads on from every prefix in a text."""
_ADDRESS = r"(?:0x)?(?P<address>[\w\[][\w.:\]]*\w)"
_COMMAND = r"`[^`]*`"


def label_key(identity: str) -> str:
    """Return a path's key in `path_labels`. It lacks the iSCSI target and the count, so all paths between two ports share it."""
    return identity.partition(",")[0].partition("#")[0]


def label_paths(lookup: Callable[[str], str | None], text: str) -> str:
    """Return the text with each identity replaced for whose key `lookup` has a label. Commands in backticks are not changed."""

    def replace(match: re.Match[str]) -> str:
        if not match["key"] or not (label := lookup(match["key"])):
            return match[0]
        return f"{label} {match['count']}" if match["count"] else label

    return re.sub(f"{_COMMAND}|{_IDENTITY}", replace, text)


def label_ports(names: Mapping[str, str], text: str) -> str:
    """Return the text with the name after each port address in `names`. The address stays, because the admin needs it for a repair."""

    def replace(match: re.Match[str]) -> str:
        name = names.get(match["address"])
        return f"{match[0]} ({name})" if name else match[0]

    return re.sub(f"{_COMMAND}|{_ADDRESS}", replace, text)


def labeller_of(response: Mapping[str, Any]) -> Labeller:
    """Return the labeller for a response of the API. Some responses omit the labels if there are none."""
    labels = response.get("path_labels")
    return (lambda text: label_paths(labels.get, text)) if labels else str
