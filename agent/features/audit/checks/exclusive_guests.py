"""The check that no boot starts a second copy of a libvirt guest.

A lock manager changes nothing, because virtlockd by default does not lock a LUN across hosts. The admin can accept the warning.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from agent.features.audit.checks.examined import totals
from agent.features.audit.model.check import Check, NotChecked, Objects, Result, Warn, about
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.autostart_guests import AutostartFacts, AutostartGuest
from apply.cells.audit.current_mounts import CurrentMountFacts
from store.codes.audit.mounts import GUEST_ON_SEVERAL_NODES
from store.codes.entry import Effect
from store.errors import abbreviate_list

_CHECK_DISKS = (
    "If the two guests share a disk, turn off the autostart on each node that does not own the guest. Otherwise accept this warning"
)


class _Copy(NamedTuple):
    """A guest that a node runs now, or starts at boot."""

    node: str
    guest: AutostartGuest
    at_boot: bool


def _second_copies(evidence: AuditEvidence) -> Iterator[Result]:
    reports = evidence.facts(AutostartFacts)
    copies = _copies(evidence) if any(facts.guests for facts in reports.values()) else {}
    unknown_peers = _unknown_peers(evidence) if copies else {}
    for node, facts in reports.items():
        for guest in facts.guests:
            namesakes = [copy for key in (guest.name, guest.uuid) for copy in copies.get(key, ()) if copy.node != node]
            yield from _check_guest(node, guest, namesakes, unknown_peers)
        yield from totals(node, len(facts.guests), facts.unknown)


def _check_guest(node: str, guest: AutostartGuest, namesakes: Sequence[_Copy], unknown_peers: Mapping[str, set[str]]) -> Iterator[Result]:
    volumes = set(guest.volumes)
    luns = sorted({lun for lun, _ in volumes})
    if rivals := [copy for copy in namesakes if not volumes.isdisjoint(copy.guest.volumes)]:
        running = sorted({copy.node for copy in rivals if not copy.at_boot})
        others = running or sorted({copy.node for copy in rivals})
        use = "runs" if running else "also starts at boot"
        text = about("the boot starts VM {guest}, which " + use + " on {others}", guest=guest.name, others=abbreviate_list(others, 3))
        yield Warn(node, text, luns=luns, key=guest.name)
    elif doubtful := [copy.node for copy in namesakes if guest.lacks_device or copy.guest.lacks_device]:
        # On shared LVM, this is the usual state after a migration, and the boot activates the volume again.
        template = "the boot starts VM {guest}, which {other} has too, and one of its disks cannot be compared because it is absent"
        text = about(template, guest=guest.name, other=doubtful[0])
        yield Warn(node, text, _CHECK_DISKS, luns, guest.name, reboot=Effect.DOUBTS, faults="absent-disk")
    elif peers := [peer for peer, of_peer in unknown_peers.items() if peer != node and not of_peer.isdisjoint(luns)]:
        step = f"Check that {peers[0]} neither runs nor starts these guests"
        yield NotChecked(node, f"{peers[0]} has the LUN too, and does not report all of its guests", luns, settle=step)


def _copies(evidence: AuditEvidence) -> dict[str, list[_Copy]]:
    """Return the copies by name and by UUID. The last report of an unreachable node counts too."""
    copies = []
    for node in evidence.cells.node_names():
        if (at_boot := evidence.reading(node, AutostartFacts).facts) is not None:
            copies += [_Copy(node, guest, at_boot=True) for guest in at_boot.guests]
        if (now := evidence.reading(node, CurrentMountFacts).facts) is not None:
            copies += [_Copy(node, AutostartGuest(item.target, item.guest_uuid, item.volumes), at_boot=False) for item in now.guests or ()]
    by_key = defaultdict(list)
    for copy in copies:
        for key in filter(None, (copy.guest.name, copy.guest.uuid)):
            by_key[key].append(copy)
    return by_key


def _unknown_peers(evidence: AuditEvidence) -> dict[str, set[str]]:
    """Return the LUNs of each node whose reports may lack a guest."""
    luns = {}
    for node in evidence.cells.node_names():
        at_boot, boot_error = evidence.reading(node, AutostartFacts)
        now, error = evidence.reading(node, CurrentMountFacts)
        knows_boot = at_boot is not None and not (boot_error or at_boot.unknown)
        knows_running = now is not None and now.has_all_guests and not error
        if node not in evidence.nodes or not (knows_boot and knows_running):
            luns[node] = evidence.cells.lun_ids(node)
    return luns


CHECK = Check(
    GUEST_ON_SEVERAL_NODES,
    "No boot starts a guest that another node runs or starts too",
    "Two copies of the guest write to one disk, which destroys its file systems",
    _second_copies,
    objects=Objects("guest"),
    failover=Effect.NONE,
    reboot=Effect.REFUTES,
    needs=(AutostartFacts,),
    compares_nodes=True,
)
