"""The inputs from which one poll derives the cells of this host's maps."""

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
from apply.multipathd.topology import LunPaths, Topology
from store.codes.entry import MaybeCode
from store.document import changed_keys


class PollInputs(Struct, frozen=True):
    """All inputs of one poll's cells.

    `now` is in monotonic seconds and `wall` in unix seconds. `learning` is False during maintenance and shortly after boot.
    `sessions` are the logged-in iSCSI sessions, as (target, portal).

    `topology` is None if the daemon was unreachable, and `failure` is then the error code. `doing` is the daemon's own status,
    which may be empty. `answered` is when it last listed its maps (unix seconds, 0 = never).

    The mappings are keyed by WWID. `sizes` are the map sizes, and `path_sizes` the path sizes by device, where the kernel reported
    them. `allowed_since` is when a LUN entered the allow-list (unix seconds). `peer_sizes` are the path counts that other nodes
    expect, and `peer_priorities` the highest priority that any of them knows.
    """

    node: str
    now: float
    wall: float
    model: Model
    expected: Mapping[str, ExpectedNodes]
    topology: Topology | None
    failure: MaybeCode = ""
    lun_paths: Mapping[str, LunPaths] = {}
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
    daemon_status: str = ""
    answered: float = 0.0

    def expected_here(self, among: Iterable[str]) -> set[str]:
        """Return the WWIDs in `among` that this node should carry. All of them must be keys of `expected`."""
        luns = self.model.luns
        return {wwid for wwid in among if self.node in self.expected[wwid].nodes and wwid in luns and luns[wwid].enabled}

    def per_lun_inputs(self) -> list[Mapping[str, object]]:
        """Return all per-LUN inputs, other than the maps themselves, on which a map's cell may depend."""
        differing = dict.fromkeys(self.outcome.differing if self.outcome else (), True)
        return [
            self.model.luns,
            self.lun_paths,
            self.sizes,
            self.path_sizes,
            self.outside_map,
            self.peer_sizes,
            self.peer_priorities,
            self.disk_acceptances,
            differing,
        ]

    def disk_acceptance(self, wwid: str) -> DiskAcceptance:
        """Return the admins' acceptances for the disk behind a LUN."""
        return self.disk_acceptances.get(wwid, NOTHING_ACCEPTED)

    def disk_record(self, wwid: str, baseline: Baseline) -> DiskRecord:
        """Return the record of a LUN's disk. The record of a LUN that is not enabled is not updated, so it does not apply."""
        return baseline.disk if wwid in self.model.enabled_wwids else DiskRecord()

    def may_carry(self, lun: Lun) -> bool:
        """Return whether a LUN may have a map on this node."""
        return lun.enabled and (lun.nodes is None or self.node in lun.nodes)

    def has_drifted(self, wwid: str) -> bool:
        """Return whether the last apply found that the map differs from its configuration."""
        return self.outcome is not None and wwid in self.outcome.differing


def same_for_health(model: Model, other: Model) -> bool:
    """Return whether two models yield the same cells, differing at most in LUN comments and in options that only multipathd uses."""
    if model.settings != other.settings or model.storages != other.storages:
        return False
    pairs = ((model.luns.get(wwid), other.luns.get(wwid)) for wwid in changed_keys(model.luns, other.luns))
    return all(old and new and old == replace(new, comment=old.comment, options=old.options) for old, new in pairs)
