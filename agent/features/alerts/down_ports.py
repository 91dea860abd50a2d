"""The ports of the down paths that an alert has reported. This module does no I/O.

A fingerprint counts the usable paths, so it stays the same if one port returns and another fails. A running agent notices that from its
memory. After a restart of all agents, only these hashes do. They are not part of the fingerprints, which are stored.
"""

import hashlib
from collections import defaultdict
from collections.abc import Iterable

from agent.cluster.san.ports import path_ends
from agent.features.alerts.delivery_state import DownPorts
from agent.features.alerts.problem_tracker import AlertFinding
from store.codes.maps import FLAPPING
from store.limits import limit

_HASH_CHARS = 4
_PORTS_PER_MARK = 8
"""With this many ports for each permitted fingerprint, the record stays below a sixth of a cell."""


def down_ports(problems: Iterable[AlertFinding]) -> DownPorts:
    """Return the record for an alert with these problems. A node whose ports exceed the limit is left out."""
    record, room = {}, _PORTS_PER_MARK * limit("alert_marks")
    for node, hashes in sorted(_hashes_by_node(problems).items()):
        if 0 < len(hashes) <= room:
            record[node] = " ".join(sorted(hashes))
            room -= len(hashes) + 1 + len(node) // _HASH_CHARS
    return record


def has_unreported_port(problems: Iterable[AlertFinding], reported: DownPorts) -> bool:
    """Return whether a path is down at a port that the alert did not have. A node without a record counts as unchanged."""
    recorded = (problem for problem in problems if problem.node in reported and problem.finding.code != FLAPPING)
    return any(not hashes.issubset(reported[node].split()) for node, hashes in _hashes_by_node(recorded).items())


def _hashes_by_node(problems: Iterable[AlertFinding]) -> dict[str, set[str]]:
    paths: dict[str, set[str]] = defaultdict(set)
    for problem in problems:
        if problem.paths is not None:
            paths[problem.node].update(problem.paths.gone)
    ports = {node: {port for path in gone for port in path_ends(path) if port} for node, gone in paths.items()}
    return {node: set(map(_hash, names)) for node, names in ports.items()}


def _hash(port: str) -> str:
    return hashlib.sha256(port.encode(errors="replace")).hexdigest()[:_HASH_CHARS]
