"""The number of paths that a map should have on this node, and the source of that number."""

from apply.config.expected_portals import missing_portals
from apply.health.baseline import Baseline, PeerComparison, compare_path_counts, most_common_count
from apply.health.classify import PathExpectation
from apply.health.maps.path_inputs import PathInputs


def path_expectation(inputs: PathInputs, baseline: Baseline) -> PathExpectation:
    """Return a map's expected paths from the first source that specifies them."""
    settings, lun = inputs.settings, inputs.enabled_lun
    if lun is None and baseline.attachment and baseline.identities and settings.expected_paths != "none":
        # The cluster's path counts describe its own LUNs. Other software may give a map fewer paths on purpose.
        known = len(baseline.identities)
        explicit = baseline.source == "accepted"
        return PathExpectation(known, baseline.source, frozenset(baseline.identities), explicit, min(settings.min_paths, known))
    present = [path.id for path in inputs.mpath.paths]
    lun_setting = lun.expected_paths if lun is not None else "none"
    minimum = lun.min_paths if lun is not None and lun.min_paths is not None else settings.min_paths
    if isinstance(lun_setting, int):
        return PathExpectation(lun_setting, "configured", explicit=True, min_paths=minimum)
    if lun_setting != "none" and isinstance(settings.expected_paths, int):
        return PathExpectation(settings.expected_paths, "defaults", explicit=True, min_paths=minimum)
    if lun is not None and lun.proxmox_paths and "none" not in (lun_setting, settings.expected_paths):
        learned = frozenset(baseline.identities if len(present) < lun.proxmox_paths else ())  # only to name the lost paths
        return PathExpectation(lun.proxmox_paths, "proxmox", learned, explicit=True, min_paths=minimum)
    accepted = baseline.source == "accepted"
    identities = {*baseline.identities, *present}
    portals = inputs.portals if lun is not None and not accepted else {}
    if lun_setting == "none" or settings.expected_paths == "none":
        return PathExpectation(None, "none", min_paths=minimum if lun is not None else 1)
    if not (baseline.identities or portals):
        count = most_common_count(inputs.peer_sizes)
        source = "none" if count is None else "peers"
        return PathExpectation(count, source, min_paths=minimum, fewer_than_peers=len(present) < (count or 0))
    missing = missing_portals(portals, identities)
    names = frozenset((*baseline.identities, *missing))
    count = max(len(names), sum(map(len, portals.values())))
    source = "portals" if missing or not baseline.identities else baseline.source
    fewer = compare_with_peers(inputs, baseline) is PeerComparison.FEWER
    return PathExpectation(count, source, names, explicit=accepted, min_paths=minimum, fewer_than_peers=fewer)


def compare_with_peers(inputs: PathInputs, baseline: Baseline) -> PeerComparison:
    """Compare the learned path count with those of the other nodes. An accepted baseline is correct by definition."""
    peers = inputs.peer_sizes if baseline.source == "learned" else ()
    return compare_path_counts(len(baseline.identities), baseline.agreed, peers)
