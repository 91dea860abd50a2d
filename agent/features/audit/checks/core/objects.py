"""The kinds of object that involve LUNs or that several checks examine, and the LUNs for which a check must not pass.

Each check counts its objects itself, with `Examined`. A check that has passed without any is shown as "not applicable".
"""

from collections.abc import Collection, Iterator, Sequence

from agent.cluster.san.caveats import Caveat, caveat
from agent.features.audit.model import steps
from agent.features.audit.model.check import Check, NotChecked, Objects, Result, Warn
from agent.features.audit.model.evidence import AuditEvidence
from apply.host.identity.transports import is_in_session
from store.codes.maps import DETACHING
from store.health.cells import NVME_SUBSYSTEM

PATH_DOWN = "path-down"
"""The code of the reasons that follow from paths that are down."""
NO_WORKING_PATH = caveat(PATH_DOWN, "the LUN has no working path", steps.RESTORE_PATHS)


def _maps(evidence: AuditEvidence, node: str) -> Collection[str]:
    return evidence.mapped[node]


def _iscsi_maps(evidence: AuditEvidence, node: str) -> Collection[str]:
    luns: set[str] = set()
    for situation, wwids in evidence.cells.maps(node).groups.items():
        if any(is_in_session(path.id) for path in situation.detail.path_list):
            luns.update(wwids)
    return luns


def attached_luns(evidence: AuditEvidence, node: str) -> Collection[str]:
    """Return a node's maps, its NVMe subsystems, and the disks that it uses without a map."""
    direct = (disk.wwid or disk.dev for disk in evidence.cells.direct_disks(node).disks)
    return {*evidence.mapped[node], *evidence.cells.cells_of(node, NVME_SUBSYSTEM), *direct}


MAPS = Objects("map", _maps, are_maps=True)
ATTACHMENTS = Objects("LUN attachment", attached_luns)
ISCSI_MAPS = Objects("map", _iscsi_maps, are_maps=True)
DISKS = Objects("disk", _maps, are_maps=True)
MAPPED_LUNS = Objects("LUN attachment", _maps)
HOSTS = Objects("host")
SESSIONS = Objects("session")
LINKS = Objects("link")


def unchecked_luns(check: Check, evidence: AuditEvidence, results: Sequence[Result]) -> Iterator[NotChecked]:
    """Yield the LUNs for which the check must not pass, although its `results` do not mention them."""
    luns_of = check.objects.luns
    if luns_of is None:
        return
    for node in evidence.nodes:
        unusable = list(unusable_luns(evidence, node))
        if not unusable:
            continue
        mentioned = {lun for result in results if isinstance(result, Warn | NotChecked) and result.node == node for lun in result.luns}
        remaining = set(luns_of(evidence, node)) - mentioned
        for doubt, luns in unusable:
            if affected := remaining.intersection(luns):
                yield NotChecked.of(node, doubt, affected)


def unusable_luns(evidence: AuditEvidence, node: str) -> Iterator[tuple[Caveat, Sequence[str]]]:
    """Yield the maps and NVMe subsystems of a node that no check can examine, each group with the reason."""
    for situation, luns in evidence.cells.situations(node):
        state, has_path = situation.fields.state, situation.detail.paths["usable"] > 0
        if DETACHING in situation.fields.reasons or state == "missing":
            continue
        if state == "unknown" or (state == "pending" and not has_path):
            yield caveat("paths-unknown", "the state of the map is {state}", steps.WAIT_FOR_STATE, state=state), luns
        elif not has_path:
            yield NO_WORKING_PATH, luns
        elif situation.detail.has_new_block:
            yield caveat(PATH_DOWN, "the kernel has just blocked a path", steps.WAIT), luns
