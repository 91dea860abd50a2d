"""The paths of a namespace that the kernel has disabled because of their size. This module does no I/O.

A namespace has the size of the path that was scanned last. The kernel then stops using each path with another size until that is scanned
again (`nvme_mpath_revalidate_paths`), although its controller stays live and its ANA state does not change.

    path              event                     published state    diagnosis
    working           its size differs          `WRONG_SIZE`       unchanged
    size differs      `RESIZE_SECONDS` pass     `WRONG_SIZE`       failed
    not seen before   its size differs          `WRONG_SIZE`       failed
    size differs      the sizes agree           its ANA state      by its ANA state
"""

from collections.abc import Mapping
from dataclasses import replace
from math import inf

from apply.cells.nvme_subsystem import STANDBY_STATE, WRONG_SIZE
from apply.health.classify import PathClass, PathMemory, debounce_class
from apply.host.kernel.nvme_records import ANA_LOST, Namespace, Subsystem, controller_works

RESIZE_SECONDS = 10.0
"""How long the controllers may take to follow each other in a resize. Each scans as soon as the array notifies it."""

NvmeKey = tuple[str, str, int]
"""NQN, controller identity and NSID. The NSID 0 denotes the controller itself."""


def disabled_paths(subsystem: Subsystem, namespace: Namespace, *, has_standby: bool) -> list[str]:
    """Return the controllers whose path is down only because of its size. A standby path with another size cannot take over."""
    names = []
    for controller in subsystem.controllers if namespace.other_sizes else ():
        if controller.name not in namespace.other_sizes or not controller_works(controller.state):
            continue
        ana = namespace.ana[controller.name]
        if ana not in ANA_LOST or (has_standby and ana == STANDBY_STATE):
            names.append(controller.name)
    return names


def with_wrong_sizes(
    subsystem: Subsystem,
    ids: Mapping[str, str],
    before: Mapping[NvmeKey, PathMemory],
    memory: dict[NvmeKey, PathMemory],
    now: float,
    *,
    has_standby: bool,
) -> Subsystem:
    """Return the subsystem with `WRONG_SIZE` in place of the ANA state of each overdue path, and record the waits in `memory`."""
    namespaces = []
    for namespace in subsystem.namespaces:
        overdue = {}
        for name in disabled_paths(subsystem, namespace, has_standby=has_standby):
            was_seen = (subsystem.nqn, ids[name], namespace.nsid) in before
            key = (subsystem.nqn, f"{ids[name]} {WRONG_SIZE}", namespace.nsid)
            earlier = before.get(key) if was_seen else PathMemory(None, -inf)
            cls, memory[key] = debounce_class(PathClass.TRANSIENT, earlier, now, RESIZE_SECONDS)
            if cls is PathClass.SUSPECT:
                overdue[name] = WRONG_SIZE
        namespaces.append(replace(namespace, ana={**namespace.ana, **overdue}) if overdue else namespace)
    return replace(subsystem, namespaces=tuple(namespaces))
