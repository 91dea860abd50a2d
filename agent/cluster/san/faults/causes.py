"""The cause of failed, lost or sick paths: a part of the SAN, or a LUN, that explains them. `search.py` finds the causes.

A cause states what the hosts see, not what is broken.
"""

from collections.abc import Iterable, Mapping
from enum import StrEnum
from typing import NamedTuple

from agent.cluster.san.faults.direct_paths import DirectPath
from agent.cluster.san.faults.remainder import RemainingPaths
from agent.cluster.san.parts import ARRAY_SIDE, Link, Part
from agent.responses.san import SanCauseJson
from store.codes.sentence import Summary


class CauseKind(StrEnum):
    """What a cause says about its paths."""

    DOWN = "down"  # all paths through a part are down
    FAILING = "failing"  # some are: multipathd checks paths one by one, so the others may follow
    LUN = "lun"  # a LUN has no path left, although its links work for other LUNs
    SICK = "sick"  # paths through a part are up, but slow or erring
    FLAPPING = "flapping"  # paths through a part are up, but have failed repeatedly


class Harm(NamedTuple):
    """The affected LUNs by node, and the lowest number of paths that one of them still has."""

    luns: Mapping[str, frozenset[str]]
    paths_left: int
    direct: tuple[DirectPath, ...] = ()


class Cause(NamedTuple):
    """One cause.

    `id` is the ID of the first part, or `lun:<WWID>`, or `luns`. It stays the same when a failing part goes down completely.
    `parts` fit the observations equally well. `alternatives` are other sets of parts that, with as few faults, explain the same.
    `links` are down, and `failing_links` are up with some paths down. `affected` has the LUNs with such a path, by node.
    `paths_left` is the lowest number of paths that one of them still has.

    A cause of the kind `sick` has the ID `sick:<part>`, and only `sick_links`. One of the kind `flapping` also has only these links,
    but keeps the ID that it has while its part is down.
    """

    id: str
    kind: CauseKind
    affected: Mapping[str, frozenset[str]]
    paths: int
    luns: int
    nodes: int
    paths_left: int
    message: str
    parts: tuple[Part, ...] = ()
    alternatives: tuple[tuple[Part, ...], ...] = ()
    links: frozenset[Link] = frozenset()
    failing_links: frozenset[Link] = frozenset()
    sick_links: frozenset[Link] = frozenset()
    direct: tuple[DirectPath, ...] = ()
    """The disks that are in use without or beside a map, and have lost their path. `paths_left` is then 0."""
    truncated: bool = False
    """Whether an affected LUN has more paths than its node reports, so that the numbers of paths are not exact."""
    summary: Summary = Summary()
    """The first sentence of `message` without its full stop, if the cause names a part."""
    flapping: bool = False
    """Whether the part fails repeatedly. It may be up or down now."""
    own: Harm | None = None
    """The harm without the LUNs that have no path because of another fault. None if there are none."""
    charged_to_others: Mapping[str, frozenset[str]] = {}
    """By node, the affected LUNs whose outage belongs to other causes (`agent.cluster.san.faults.charges`)."""
    is_behind_another: bool = False
    """Whether the paths would be down anyway, so that only host ports without a link show this fault."""
    is_blameless: bool = False
    """Whether each LUN without a path looks unmapped or is charged to another cause."""
    others_work: bool = True
    """Whether other LUNs clear the links of a cause that names LUNs. Otherwise, only NVMe connections do."""
    unconfirmed: Part | None = None
    """A part that only other nodes clear, which have not had time to notice a failure (`agent.cluster.san.faults.unconfirmed`)."""

    link: Part | None = None
    """The link that the sentences name instead of a host port, because either end of that link may be at fault."""
    opening: str = ""
    """The sentences of `message` before those of the `remainder`."""
    array_side_opening: str = ""
    array_side_summary: Summary = Summary()
    """If the first part is a host port: the sentences for the case that the port has a link, and its array ports have left the fabric."""
    only_missing: bool = False
    """Whether a `failing` part has no failed path, but lacks the devices of some LUNs, as it does while they return after a boot."""
    remainder: RemainingPaths = RemainingPaths()
    """The paths that are left, whose sentences end the messages of a part that is down."""

    def is_explained_by(self, in_maintenance: Iterable[Part]) -> bool:
        """Return whether the maintenance of these parts, which have only their certain links, explains the down links."""
        parts = (part for part in in_maintenance if not (self.is_behind_another and part.kind in ARRAY_SIDE))
        return not self.sick_links and not (self.links | self.failing_links).difference(*(part.links for part in parts))

    @property
    def current_message(self) -> str:
        """The message with the `unconfirmed` part, which is of no interest in a record of the past."""
        return f"{self.message} {self.closing}" if self.closing else self.message

    @property
    def closing(self) -> str:
        """The sentence about the `unconfirmed` part, if there is one."""
        return f"The other nodes may not have noticed yet, so the cause may also be {self.unconfirmed.title}." if self.unconfirmed else ""

    def json(self) -> SanCauseJson:
        """Return the form that the API shows."""
        document: SanCauseJson = {
            "id": self.id,
            "kind": self.kind.value,
            "parts": [part.id for part in self.parts],
            "alternatives": [[part.id for part in parts] for parts in self.alternatives],
            "message": self.current_message,
            "paths": self.paths,
            "luns": self.luns,
            "nodes": self.nodes,
            "paths_left": self.paths_left,
        }
        if self.link is not None:
            document["link"] = self.link.id
        if self.truncated:
            document["truncated"] = True
        if any(share.lacks_access for share in self.remainder.shares):
            document["lacks_access"] = True
        if self.remainder.lacks_reports:
            document["lacks_reports"] = True
        if self.flapping:
            document["flapping"] = True
        return document
