"""The settings that are in effect for a node's maps, for the comparison with other nodes."""

from collections.abc import Mapping, Sequence

from msgspec import UNSET, UnsetType

from apply.cells.audit.facts import Facts
from store.health.detail import Detail

QUEUEING_DISABLED = "disabled"
"""The value of `no_path_retry` after `multipathd disablequeueing`."""


class MapSettings(Detail, frozen=True):
    """The settings of some maps of one array model."""

    vendor: str = ""
    product: str = ""
    values: Mapping[str, str] = {}
    """The canonical values by multipath.conf keyword. An unknown value is omitted."""
    ignores_alua: bool = False
    """Whether the maps use the ALUA handler, but the configuration gives all paths one priority."""
    luns: Sequence[str] = []
    """The WWIDs. The model's most common settings list none, and apply to all its other maps."""
    unset: Sequence[str] | UnsetType = UNSET
    """The keywords that have neither a value nor a default."""


class PeerFacts(Facts, frozen=True):
    """The distinct settings of a node's maps."""

    SUBJECT = "peers"

    settings: Sequence[MapSettings] = []
    alias_prefixes: Sequence[str] | UnsetType = UNSET
    """The values of `alias_prefix`, with which generated names begin."""
