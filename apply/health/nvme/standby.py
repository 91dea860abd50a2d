"""The standby paths of an active/standby NVMe target, such as Ceph's gateways.

Such a target reports a namespace as `inaccessible` on all controllers but one. On other arrays that state is a fault, so only an admin's
acceptance makes it a standby path. The acceptance covers the whole subsystem on all nodes. Each node applies it and marks its cell, and
readers go by that mark, so a cell is always read as its node has judged it.

Unlike a non-optimized path, a standby path serves no I/O. A namespace that has only such paths has failed.
"""

from collections.abc import Iterable

STANDBY_PREFIX = "ack/_standby/"
"""With the NQN, the key of the acceptance."""


def standby_subsystems(keys: Iterable[str]) -> frozenset[str]:
    """Return the NQNs of the subsystems whose acceptances are among these keys."""
    return frozenset(key.removeprefix(STANDBY_PREFIX) for key in keys if key.startswith(STANDBY_PREFIX))
