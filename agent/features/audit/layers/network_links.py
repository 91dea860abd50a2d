"""The comparison of a running link with its manager's plan: how it would start differently, and why the plan may not work."""

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from agent.features.audit.layers.last_starts import REBOOT_OR_ACCEPT
from agent.features.audit.layers.model import not_checked
from agent.features.audit.layers.network_managers import Claim, NetworkManagers
from apply.cells.audit.layers import Verdict
from apply.volumes.boot.network.naming import mtu_from_udev, naming_doubt, rule_doubt
from apply.volumes.boot.network.plan import BOND_MODES, NetworkHost, PlannedLink
from apply.volumes.boot.network.running import BOND, BRIDGE, ETHERNET_MTU, HARDWARE, OPEN_VSWITCH, VLAN, Flow, Link

PORT_MISSING = "port-missing"
_KNOWN_KINDS = (HARDWARE, BOND, BRIDGE, VLAN)


class Difference(NamedTuple):
    """A way in which a link would start differently: its token, its sentence, and the value that the link has now."""

    fault: str
    problem: str
    value: str


def unproven(fault: str, reason: str, code: str = "") -> Verdict:
    """Return the verdict on something that a plan may not set up."""
    return not_checked(fault, reason, f"Check that the files of the network manager set this up. Then {REBOOT_OR_ACCEPT}", code)


class LinkComparison:
    """The differences and doubts of one host's links. All methods block."""

    def __init__(self, host: NetworkHost, managers: NetworkManagers) -> None:
        self._host = host
        self._managers = managers

    def differences(self, link: Link, claim: Claim, flows: Sequence[Flow]) -> Iterator[Difference]:
        """Yield each way in which a link would start differently. `flows` are those that pass over it."""
        planned = claim.link
        starts = f"{claim.plan.manager} would start {link.name}"
        if planned.kind == OPEN_VSWITCH and planned.mtu is None:
            return
        if planned.kind != OPEN_VSWITCH and link.kind in _KNOWN_KINDS:
            if planned.kind != link.kind:
                problem = f"{claim.plan.manager} would not create {link.name} with the type {link.kind}"
                yield Difference("other-link-type", problem, link.name)
                return
            yield from self._other_settings(link, planned, starts)
        mtu = self._planned_mtu(link)
        if self._is_wrong_mtu(link, mtu, flows):
            yield Difference("other-mtu", f"{starts} with the MTU {mtu}, but it has {link.mtu} now", str(link.mtu))

    def _other_settings(self, link: Link, planned: PlannedLink, starts: str) -> Iterator[Difference]:
        for lower in link.lowers:
            if lower not in planned.lowers:
                yield Difference(PORT_MISSING, f"{starts} without {lower}", lower)
        vlan = link.details.vlan_id
        if link.kind == VLAN and planned.vlan_id != vlan:
            yield Difference("other-vlan", f"{starts} with the VLAN ID {planned.vlan_id}, but it has {vlan} now", str(vlan))
        mode = BOND_MODES[link.details.bond_mode % len(BOND_MODES)]
        if link.kind == BOND and planned.bond_mode != mode:
            yield Difference("other-bond-mode", f"{starts} in the mode {planned.bond_mode}, but it is in {mode} now", mode)
        bridge = self._filtering_bridge(link)
        if bridge and bridge.vlans is not None and vlan not in bridge.vlans:
            yield Difference("vlan-blocked", f"{starts} on a bridge that does not pass the VLAN {vlan}", str(vlan))

    def _is_wrong_mtu(self, link: Link, planned_mtu: int, flows: Sequence[Flow]) -> bool:
        # A bond sets the MTU of its members.
        if planned_mtu == link.mtu or is_bond_member(link, self._host.links):
            return False
        tops = {name for flow in flows for name in flow.interfaces}
        if link.name in tops:
            return True
        # A lower link only has to carry the packets of the interface at the top.
        largest_packet = max(self._host.links[top].mtu for top in tops)
        return planned_mtu < min(link.mtu, largest_packet)

    def _planned_mtu(self, link: Link) -> int:
        """Return the MTU of a link after the boot. A link that would not start has a warning of its own, and counts as unchanged."""
        claim = self._managers.claim(link.name)
        if claim is None or claim.link.obstacle is not None:
            return link.mtu
        if claim.link.mtu is not None:
            return claim.link.mtu
        if link.kind == HARDWARE:
            return mtu_from_udev(self._host, link) or link.initial_mtu
        inherited = [self._planned_mtu(self._host.links[lower]) for lower in link.lowers if link.kind != BOND]
        return min(inherited, default=ETHERNET_MTU)

    def doubts(self, link: Link, claim: Claim) -> Iterator[Verdict]:
        """Yield each reason why a link may not start as planned."""
        planned = claim.link
        managers = [other.plan.manager for other in self._managers.starting(link.name)]
        if planned.doubt:
            yield unproven("unevaluated", planned.doubt)
        if len(managers) > 1:
            yield unproven("two-managers", f"both {managers[0]} and {managers[1]} configure {link.name}")
        if doubt := rule_doubt(self._host, link):
            yield unproven("udev-rule", doubt)
        if planned.kind == OPEN_VSWITCH:
            return
        if link.kind not in _KNOWN_KINDS:
            yield unproven("unknown-kind", f"{link.name} is a kind of interface that the audit does not know")
        if link.kind == HARDWARE and not planned.sets_name and (doubt := naming_doubt(self._host, link)):
            yield unproven("unproven-name", doubt)
        yield from self._doubts_about_ports(link, claim)

    def _doubts_about_ports(self, link: Link, claim: Claim) -> Iterator[Verdict]:
        planned = claim.link
        if link.kind == BRIDGE and not link.lowers:
            yield unproven("no-uplink", f"the bridge {link.name} has no uplink that the audit knows")
        if link.kind == BRIDGE and (planned.has_stp > link.details.has_stp or planned.filters_vlans != link.details.filters_vlans):
            yield unproven("bridge-settings", f"the bridge {link.name} would start with another setting for STP or VLAN filtering")
        if further := sorted(set(planned.lowers) - set(link.lowers)):
            yield unproven("further-port", f"{link.name} would start with the port {further[0]}, which it does not have now")
        for name, upper in claim.plan.links.items():
            if upper.kind in (BOND, BRIDGE) and link.name in upper.lowers and name != link.master:
                yield unproven("becomes-port", f"{link.name} would become a port of {name}")
        if (bridge := self._filtering_bridge(link)) and bridge.vlans is None:
            yield unproven("vlan-filter", f"the bridge below {link.name} filters VLANs")

    def _filtering_bridge(self, link: Link) -> PlannedLink | None:
        """Return the plan of the bridge below a VLAN interface, if that bridge would filter VLANs."""
        if link.kind != VLAN or not link.lowers:
            return None
        claim = self._managers.claim(link.lowers[0])
        return claim.link if claim and claim.link.filters_vlans else None


def is_bond_member(link: Link, links: Mapping[str, Link]) -> bool:
    """Return whether a link is a member of a bond now."""
    return link.master in links and links[link.master].kind == BOND
