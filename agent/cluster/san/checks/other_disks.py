"""Disks whose paths are not ordinary links of the SAN: local disks, and storages to which the guests connect themselves."""

from collections.abc import Sequence
from ipaddress import ip_address

from agent.cluster.san.checks.dependence import Dependence, array_address
from agent.cluster.san.checks.exposure import Exposures
from agent.cluster.san.graph import San
from agent.cluster.san.parts import Link, Part, PartKind
from agent.cluster.san.paths import Group, SanNode
from agent.cluster.san.ports import is_pcie_port, iscsi_port
from apply.cells.ports import LocalLun
from apply.host.identity.transports import Medium
from apply.options.portals import canonical_portal


def unrelated_luns(node: SanNode, group: Group, parts: Sequence[Part], exposures: Exposures) -> frozenset[str]:
    """Return the group's LUNs whose transport or adapter proves that they cannot lead through the parts, whatever their state."""
    links = [Link(node.name, path.host_port, path.array_port) for path in group.pattern.paths]
    if any(link in part.links for link in links for part in parts):
        return frozenset()
    if links and all(is_pcie_port(link.array_port) for link in links):
        return group.luns
    if {link.medium for link in links} == {Medium.SAS}:
        asks_about_sas = any(exposures.may_use(part, Medium.SAS) for part in parts)
        if not asks_about_sas and all(exposures.of(link, parts).dependence is Dependence.NO for link in links):
            return group.luns
    if any(link.host_port for link in links):
        return frozenset()
    local = (lun for lun in node.ports.local_luns or () if lun.wwid in group.luns)
    return frozenset(lun.wwid for lun in local if all(_avoids(lun, node, part, exposures) for part in parts))


def _avoids(lun: LocalLun, node: SanNode, part: Part, exposures: Exposures) -> bool:
    if not exposures.may_use(part, Medium.SAS):
        return True
    if not part.node:
        return lun.internal
    adapter = exposures.host_facts(min(part.links)).adapter
    return part.node != node.name or (bool(lun.adapter and adapter) and lun.adapter != adapter)


def pathless_links(san: San, node: str, portal: str) -> list[Link]:
    """Return the links that a guest on the node may use to reach a portal. A host name may stand for any address."""
    port = iscsi_port(canonical_portal(portal) or "")
    try:
        ip_address(array_address(port).strip("[]"))
    except ValueError:
        return [Link(node, "", "")]
    known = [link for link in san.links if (link.node, link.array_port) == (node, port)]
    return known or [Link(node, "", port)]


def may_carry_ip(part: Part, exposures: Exposures) -> bool:
    """Return whether the part may carry an iSCSI connection. A controller or an array can have ports that no host has a path to."""
    return exposures.may_use(part, Medium.IP) or part.kind in (PartKind.CONTROLLER, PartKind.ARRAY)
