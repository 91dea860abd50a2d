"""The acceptances that are in effect: the stored ones that have not expired, without the nodes and LUNs on which a repair has ended them.

A stored value is never narrowed, because two nodes that did so at the same time would cause a conflict.
"""

import time
from collections import defaultdict
from collections.abc import Collection, Iterable

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.config_view import ConfigView
from agent.features.audit.acceptances.covers import CHECK_OPTION, covered_luns, with_covered_luns
from agent.features.audit.acceptances.remainders import has_mount_ended
from apply.cells.audit.facts import read_facts
from apply.cells.audit.repairs import Repair, RepairFacts
from store.document import ACCEPTED_PREFIX, Options
from store.health.cells import AUDIT_FACTS


def accepted_in_effect(view: ClusterView) -> dict[str, Options]:
    """Return the values of the acceptances by key. Those that have ended everywhere are left out."""
    config = view.config
    values = {key: value for key, value in config.san.items() if key.startswith(ACCEPTED_PREFIX) and not has_expired(view, key)}
    repairs_by_key = defaultdict(list)
    for repair in reported_repairs(view) if values else ():
        if (key := ACCEPTED_PREFIX + repair.acceptance) in values:
            repairs_by_key[key].append(repair)
    for key, repairs in repairs_by_key.items():
        if (rest := _without_repairs(values[key], repairs, config.members)) is None:
            del values[key]
        else:
            values[key] = rest
    return {key: value for key, value in values.items() if not has_mount_ended(view, key, value)}


def expiry_of(view: ClusterView, key: str) -> float:
    """Return when a stored acceptance expires, in unix seconds by this node's clock, or 0 if it never does."""
    period = view.expiry_timers.local_period(key, view.config.san[key])
    return 0.0 if period is None else period.expires


def has_expired(view: ClusterView, key: str) -> bool:
    """Return whether a stored acceptance has expired. `RepairReader` then deletes it, which also reaches the nodes' caches."""
    return 0 < expiry_of(view, key) <= time.time()


def reported_repairs(view: ClusterView) -> set[Repair]:
    """Return the repairs of stored acceptances. The last report of an unreachable node counts, because no repair is taken back."""
    reports = (repair_facts(view, node) for node in view.node_names())
    return {repair for facts in reports if facts is not None for repair in facts.repairs if is_stored(view.config, repair)}


def repair_facts(view: ClusterView, node: str) -> RepairFacts | None:
    """Return a node's report, or None if it has just started."""
    return read_facts(view.cell(node, AUDIT_FACTS, RepairFacts.SUBJECT), RepairFacts).facts


def is_stored(config: ConfigView, repair: Repair) -> bool:
    """Return whether the acceptance that a repair has ended is still the stored one."""
    return config.san_edits.get(ACCEPTED_PREFIX + repair.acceptance) == repair.edit


def _without_repairs(value: Options, repairs: Iterable[Repair], members: Collection[str]) -> Options | None:
    if CHECK_OPTION not in value:
        return None  # the ID of a weakness of the SAN depends on all of its nodes
    covered = {node: luns for node, luns in covered_luns(value).items() if node in members}
    for repair in repairs:
        luns = covered.pop(repair.node, frozenset())
        if repair.luns and (rest := luns.difference(repair.luns)):
            covered[repair.node] = rest
    return with_covered_luns(value, covered) if covered else None
