"""How far each port of a host without any SAN LUN gets: link, target, login, LUN. This is information, and never a problem.

This module does no I/O.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from apply.cells.audit.boot import Logins
from apply.cells.connections import ConnectionFacts, Protocol, Reach, Stage
from apply.cells.ports import HostPort
from store.errors import abbreviate_list
from store.shell import shell_command

_MAX_LISTED = 4
_PROTOCOL_NAMES: dict[str, str] = {Protocol.FC: "Fibre Channel port", Protocol.ISCSI: "iSCSI initiator", Protocol.NVME: "NVMe host"}
_STATES: dict[tuple[str, str], str] = {
    (Protocol.FC, Stage.LINK): "has no link",
    (Protocol.FC, Stage.TARGET): "has a link, but sees no target",
    (Protocol.FC, Stage.LOGIN): "has a link and has seen {targets}, but is not logged in",
    (Protocol.FC, Stage.LUN): "has a link and is logged in to {targets}, but gets no LUN",
    (Protocol.ISCSI, Stage.TARGET): "knows no target",
    (Protocol.ISCSI, Stage.LOGIN): "knows {targets}, but is not logged in",
    (Protocol.ISCSI, Stage.LUN): "is logged in to {targets}, but gets no LUN",
    (Protocol.NVME, Stage.TARGET): "has no controller of any subsystem",
    (Protocol.NVME, Stage.LOGIN): "has a controller of {targets}, which is not connected",
    (Protocol.NVME, Stage.LUN): "is connected to {targets}, but gets no namespace",
}
_STEPS: dict[tuple[str, str], str] = {
    (Protocol.FC, Stage.LINK): "Check the cable, the transceiver and the switch port",
    (Protocol.FC, Stage.TARGET): "Zone this port with the array's ports, and check that those are online",
    (Protocol.FC, Stage.LOGIN): "Check the zoning, and that the array's ports are online",
    (Protocol.FC, Stage.LUN): "On the array, map a LUN to this WWPN. Then {rescan}",
    (Protocol.ISCSI, Stage.TARGET): "If the host uses iSCSI, allow this name on the array, discover its targets, and log in",
    (Protocol.ISCSI, Stage.LOGIN): "Check that the portal is reachable and allows this name and its CHAP secret. Then log in",
    (Protocol.ISCSI, Stage.LUN): "On the array, map a LUN to this name. Then {rescan}",
    (Protocol.NVME, Stage.TARGET): "If the host uses NVMe over Fabrics, allow this NQN on the array, and connect the subsystem",
    (Protocol.NVME, Stage.LOGIN): "Check that the array's port is reachable, and that the array allows this NQN and its key",
    (Protocol.NVME, Stage.LUN): "On the array, attach a namespace to this NQN",
}


class PortStall(NamedTuple):
    """The first stage that a port does not reach, and the step that leads further."""

    reach: Reach
    message: str
    hint: str


def port_gaps(facts: ConnectionFacts, logins: Sequence[Logins], host_ports: Sequence[HostPort], node: str | None) -> list[PortStall]:
    """Return the gaps of a host that sees no LUN. `node` is its name, or None if it has no agent."""
    if node is None:
        rescan = "scan for it, for example with rescan-scsi-bus.sh from sg3_utils"
    else:
        rescan = f"run `{shell_command('pathmesh', 'lun', 'rescan', '--node', node)}`"
    gaps = list(_interfaces_without_link(host_ports))
    for reach in _with_unconnected(facts, logins):
        key = (reach.protocol, reach.gap)
        if key in _STATES:  # a later version may know more
            state = _STATES[key].format(targets=abbreviate_list(reach.targets, _MAX_LISTED))
            subject = " ".join(filter(None, (_PROTOCOL_NAMES[key[0]], reach.initiator)))
            gaps.append(PortStall(reach, f"{subject} {state}", _STEPS[key].format(rescan=rescan)))
    return gaps


def _interfaces_without_link(host_ports: Sequence[HostPort]) -> Iterator[PortStall]:
    """Yield the network interfaces without a link that sessions or controllers use, or have used."""
    for name in sorted({port.interface for port in host_ports if port.interface and port.link == "down"}):
        yield PortStall(
            Reach(Protocol.IP, name, Stage.LINK), f"Network interface {name} has no link", "Check the cable and the switch port"
        )


def _with_unconnected(facts: ConnectionFacts, logins: Sequence[Logins]) -> Iterator[Reach]:
    """Yield the reported ports, the iSCSI targets that have only a record, and the initiators that have no target."""
    reported = facts.reach or ()
    yield from reported
    protocols = {reach.protocol for reach in reported}
    idle = sorted({f"{target} at {entry.portal}" for entry in logins if not entry.has_session for target in entry.targets})
    if idle:
        yield Reach(Protocol.ISCSI, ", ".join(facts.iscsi_names), Stage.LOGIN, idle)
    elif Protocol.ISCSI not in protocols:
        yield from (Reach(Protocol.ISCSI, name, Stage.TARGET) for name in facts.iscsi_names)
    if Protocol.NVME not in protocols:
        yield from (Reach(Protocol.NVME, name, Stage.TARGET) for name in facts.host_nqns)
