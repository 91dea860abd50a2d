"""The causes of a failed failover or reboot that no check can see. Remove an entry when a check covers it."""

from collections.abc import Collection
from typing import NamedTuple

from agent.base.german import german_texts
from agent.features.audit.model.evidence import AuditEvidence
from agent.responses.audit import AuditBlindSpotJson
from apply.cells.audit.boot import BootFacts
from apply.cells.audit.boot_disks import InitramfsFacts
from apply.cells.audit.layers import Kind, LayerFacts
from apply.cells.audit.mounts import MountFacts
from apply.host.identity.transports import Medium, Transport, transport_of
from store.health.cells import NVME_SUBSYSTEM

_ALWAYS, _SESSIONS, _FABRIC, _IP, _NATIVE_NVME, _GUESTS = "always", "sessions", "fabric", "ip", "native-nvme", "guests"
_BOOT_LUN, _LUKS, _MOUNTS = "boot-lun", "luks", "mounts"
_GERMAN = german_texts("blind-spot.")


class BlindSpot(NamedTuple):
    """One cause. It is listed if the checked nodes have any of the things in `applies_to`."""

    topic: str
    applies_to: Collection[str]
    text: str


BLIND_SPOTS = (
    BlindSpot(
        "array",
        [_ALWAYS],
        "The array's own state: its controllers, disks, pools and replication, and changes to its LUN masking.",
    ),
    BlindSpot(
        "vendor",
        [_ALWAYS],
        "Whether the settings are those that the array's vendor recommends, and how long the array takes to move a LUN.",
    ),
    BlindSpot(
        "switches",
        [_FABRIC],
        "The switches: whether their configuration is saved, and whether two paths share a switch, an uplink or a power supply.",
    ),
    BlindSpot(
        "chap",
        [_SESSIONS],
        "CHAP secrets and the targets' access lists. A wrong one fails only at the next login.",
    ),
    BlindSpot(
        "firewall",
        [_IP],
        "The firewall rules that a host loads at its next boot, and whether the commands in its network files succeed.",
    ),
    BlindSpot(
        "mounts",
        [_MOUNTS],
        "Whether the file systems pass their check at boot, and the key files of encrypted volumes. "
        "Also a failure at the last boot of an optional mount or a mount unit, if it was then mounted by hand and unmounted again.",
    ),
    BlindSpot(
        "luks",
        [_LUKS],
        "Whether the header of an encrypted volume still accepts its key file. A key that was changed there fails only at the next boot.",
    ),
    BlindSpot(
        "boot-lun",
        [_BOOT_LUN],
        "The boot firmware, the boot loader, and the contents of an initramfs, of which the audit compares only the age.",
    ),
    BlindSpot(
        "nvme",
        [_NATIVE_NVME],
        "Whether the NVMe discovery controllers answer and list the subsystems at the next boot, and whether stored keys are right.",
    ),
    BlindSpot(
        "guests",
        [_GUESTS],
        "The inside of guests: their disk timeouts, their file systems and their own SAN connections. "
        "Also whether a guest that starts directly after the login overtakes udev, which creates its disk.",
    ),
    BlindSpot(
        "shutdown",
        [_ALWAYS],
        "The shutdown: whether guests and mounts stop before their paths do, and whether a dead LUN makes it hang.",
    ),
    BlindSpot(
        "kernel",
        [_ALWAYS],
        "A new kernel: whether it has the drivers, and gives the network interfaces the same names.",
    ),
    BlindSpot(
        "real-event",
        [_ALWAYS],
        "A real failover or reboot. The audit reads settings and states, and never fails a path.",
    ),
)


def blind_spots_json(evidence: AuditEvidence, *, has_guests: bool) -> list[AuditBlindSpotJson]:
    """Return the entries that apply to the checked nodes."""
    present = {_ALWAYS, _GUESTS} if has_guests else {_ALWAYS}
    for node in evidence.nodes:
        transports = {transport_of(port.id) for port in evidence.cells.port_facts(node).array_ports}
        for situation in evidence.cells.maps(node).groups:
            # Many local disks have paths that name no transport. Unlike a port, such a path does not suggest a SAN.
            transports |= {transport_of(path.id) for path in situation.detail.path_list} - {None}
        present.update(*map(_things_of, transports))
        if evidence.cells.cells_of(node, NVME_SUBSYSTEM):
            present.add(_NATIVE_NVME)
    if any(facts.logins or facts.platform or facts.iscsi_unknown for facts in evidence.facts(BootFacts).values()):
        present.update((_FABRIC, _IP, _SESSIONS))
    if any(facts.boots_from_map for facts in evidence.facts(InitramfsFacts).values()):
        present.add(_BOOT_LUN)
    if any(facts.entries for facts in evidence.facts(MountFacts).values()):
        present.add(_MOUNTS)
    if any(layer.kind == Kind.LUKS for facts in evidence.facts(LayerFacts).values() for layer in facts.layers):
        present.add(_LUKS)
    spots = [spot for spot in BLIND_SPOTS if not present.isdisjoint(spot.applies_to)]
    return [{"topic": spot.topic, "text": spot.text, "text_de": _GERMAN[f"blind-spot.{spot.topic}"]} for spot in spots]


def _things_of(transport: Transport | None) -> set[str]:
    """Return the things in `applies_to` that a transport may involve."""
    if transport is None:
        return {_FABRIC, _IP}
    traits = {_FABRIC: transport.has_fabric, _IP: transport.medium is Medium.IP, _SESSIONS: transport.has_sessions}
    return {thing for thing, applies in traits.items() if applies}
