"""What is known of this host at one poll: the cells of its maps are made from it. Pure."""

from collections.abc import Iterable, Mapping
from dataclasses import replace

from msgspec import Struct, field

from apply.cells.apply_outcome import ApplyOutcome
from apply.config.expected_nodes import ExpectedNodes
from apply.config.model import Lun, Model
from apply.health.baseline import Baseline, DiskRecord
from apply.health.maps.disk_risks import NOTHING_ACCEPTED, DiskAcceptance
from apply.health.path_history import FLAP_FAILURES
from apply.host.path_facts import NoFacts, PathFacts
from apply.multipathd.topology import Seen, Topology
from store.codes.entry import MaybeCode
from store.document import differing


class HostView(Struct, frozen=True):
    """Everything that one poll's cells are made from.

    `now` is in monotonic seconds, `wall` in unix seconds. `sizes` are the maps' own, `path_sizes` those of their paths by device, as far as
    the kernel told them. `topology` is None if the daemon could not be asked, and `failure` is then the
    error's code. `allowed_since` (unix seconds) says when a WWID entered the allow-list; `peer_sizes` how many paths other nodes expect,
    and `peer_priorities` the highest priority that any of them knows of it.
    `learning` is False in maintenance and shortly after boot. `sessions` are the iSCSI sessions that are logged in: (target, portal).
    `doing` is the daemon's own word for what it does, empty if it has none; `answered` (unix seconds) is when it last told of its maps, 0
    if it never did.
    """

    node: str
    now: float
    wall: float
    model: Model
    expected: Mapping[str, ExpectedNodes]
    topology: Topology | None
    failure: MaybeCode = ""
    seen: Mapping[str, Seen] = {}
    sizes: Mapping[str, int] = {}
    path_sizes: Mapping[str, Mapping[str, int]] = {}
    outside_map: Mapping[str, Mapping[str, int]] = {}
    """By WWID, the sizes of the path devices that exist on the host and are not part of the LUN's map."""
    facts: PathFacts = field(default_factory=NoFacts)
    attached: frozenset[str] = frozenset()
    outcome: ApplyOutcome | None = None
    allowed_since: Mapping[str, float] = {}
    peer_sizes: Mapping[str, tuple[int, ...]] = {}
    peer_priorities: Mapping[str, int] = {}
    disk_acceptances: Mapping[str, DiskAcceptance] = {}
    flap_failures: int = FLAP_FAILURES
    learning: bool = True
    sessions: frozenset[tuple[str, str]] = frozenset()
    doing: str = ""
    answered: float = 0.0

    def expected_here(self, among: Iterable[str]) -> set[str]:
        """Those of these LUNs of `expected` that this node should carry."""
        luns = self.model.luns
        return {wwid for wwid in among if self.node in self.expected[wwid].nodes and wwid in luns and luns[wwid].enabled}

    def by_lun(self) -> list[Mapping[str, object]]:
        """All that is known here of single LUNs beside their maps, and that the cell of a map may go by."""
        differing = dict.fromkeys(self.outcome.differing if self.outcome else (), True)
        return [
            self.model.luns,
            self.seen,
            self.sizes,
            self.path_sizes,
            self.outside_map,
            self.peer_sizes,
            self.peer_priorities,
            self.disk_acceptances,
            differing,
        ]

    def disk_acceptance(self, wwid: str) -> DiskAcceptance:
        """Return what admins have accepted for the disk behind a LUN."""
        return self.disk_acceptances.get(wwid, NOTHING_ACCEPTED)

    def disk_record(self, wwid: str, baseline: Baseline) -> DiskRecord:
        """Return what is remembered of a LUN's disk. The record of a LUN that is not enabled is not updated, so it does not apply."""
        return baseline.disk if wwid in self.model.enabled else DiskRecord()

    def may_carry(self, lun: Lun) -> bool:
        """Whether a LUN may have a map on this node."""
        return lun.enabled and (lun.nodes is None or self.node in lun.nodes)

    def does_otherwise(self, wwid: str) -> bool:
        """Whether apply found that the map does something else than is configured."""
        return self.outcome is not None and wwid in self.outcome.differing


def same_for_health(one: Model, other: Model) -> bool:
    """Whether two models make the same cells of a host: they differ at most in comments of LUNs and in what only multipathd is told."""
    if one.settings != other.settings or one.storages != other.storages:
        return False
    pairs = ((one.luns.get(wwid), other.luns.get(wwid)) for wwid in differing(one.luns, other.luns))
    return all(old and new and old == replace(new, comment=old.comment, options=old.options) for old, new in pairs)
