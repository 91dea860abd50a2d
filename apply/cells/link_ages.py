"""The contents of the cell (health report) that says for how long the links of a node have been unchanged.

All ages are seconds on the reporting node's monotonic clock, at the poll that last changed the cell. They need no synchronised clocks,
and they are lower bounds from then on.
"""

from collections.abc import Mapping, Sequence
from enum import Enum, auto

from msgspec import UNSET, UnsetType

from store.health.cells import SAN_LINKS
from store.health.detail import Detail

LINK_AGES_CELL = (SAN_LINKS, "ages")
"""The kind and id of the cell."""
MAX_CHANGED_LINKS = 128
"""How many links a cell lists. Older changes are merged into `LinkAges.others`."""
STOP_PREFIX = "stop/"
"""Before a node's name in `LinkAges.answered`, it denotes the requests of `ok-to-stop`."""


class Purpose(Enum):
    """The reasons to ask for a new poll. Each needs its own slow readers."""

    FULL = auto()
    TRIAL = auto()
    STOP = auto()


class LinkAge(Detail, frozen=True):
    """A link, and the seconds since a path over it last failed, appeared or returned."""

    host_port: str = ""
    array_port: str = ""
    seconds: float = 0.0
    new: bool | UnsetType = UNSET
    """True if that change was the first appearance of the link, so that it shows no outage."""
    suspected: bool | UnsetType = UNSET
    """True if that change was only a failure that multipathd counted for a whole map. It may have been on another link."""


class LinkAges(Detail, frozen=True):
    """The ages of one node's links, and its part in the exchange by which one node asks all others for a new poll."""

    changed: Sequence[LinkAge] = ()
    others: float = 0.0
    """The age of all links that are not listed. It starts at zero whenever the node could not observe its paths."""
    request: int = 0
    """The number of this node's latest request for a new poll, or 0."""
    answered: Mapping[str, int] = {}
    """By node: its latest request that this node had received before it began the poll."""
    last_change: float = 0.0
    """The monotonic time of the last change. It makes two changes of one link differ, although the age is zero after each."""
    simulated: bool = False
    """Whether the host is simulated without block devices, so that it has no disks that could be in use without a map."""
    returned: Mapping[str, int] | UnsetType = UNSET
    """The parts in maintenance whose paths have gone down and returned, each with the `since` of its maintenance."""
    full_request: int | UnsetType = UNSET
    """Set if `request` is that of a trial, which needs only some facts: the number of the latest request that needs all, or 0."""
    requests: tuple[int, int, int] | UnsetType = UNSET
    """Set once this node has asked for `ok-to-stop`: the latest such request, the latest other one, and the latest other full one.

    It then replaces `request` and `full_request`.
    """
    earlier: Sequence[LinkAge] | UnsetType = UNSET
    """The links that last changed before a time without polls. They give the order of failures, but never show that a link has settled."""
    earlier_others: float | UnsetType = UNSET
    """Set with `earlier`: the age, for that order, of the links in neither list."""

    def answer_to(self, asker: str, purpose: Purpose) -> int:
        """Return the latest request of a node that this report answers."""
        return self.answered.get(STOP_PREFIX + asker if purpose is Purpose.STOP else asker, 0)
