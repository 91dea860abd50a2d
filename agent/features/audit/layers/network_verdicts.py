"""The verdicts on routes, addresses and interfaces: what runs, compared with the plans of the network managers.

| the manager's plan | verdict |
|--|--|
| has it as it runs | returns |
| has it, with a doubt | returns if the last boot vouches for it, and is otherwise not checked |
| lacks it, but the answer is incomplete | the same, and the manager's files must also mention it |
| lacks it, but a script may create it, or the files use the next name of its hardware | not checked |
| lacks it, or has it differently | does not return |

The last boot vouches for a layer if the address above it appeared during that boot, and none of the manager's files has changed since.

An answer is incomplete if a stanza has a command other than a plain `ip` call, if udev sets a name or a property, or with another manager
such as wicked or RHEL's network-scripts. The initramfs counts like a script.
"""

from collections.abc import Collection, Iterator, Sequence
from functools import cached_property
from pathlib import Path
from typing import NamedTuple

from agent.features.audit.layers.last_starts import REBOOT_OR_ACCEPT
from agent.features.audit.layers.model import combined, fails, not_checked, returns, unreadable
from apply.cells.audit.boot import Service, Start
from apply.cells.audit.layers import DOES_NOT_RETURN, RETURNS, Verdict
from apply.host.network.arp import answers_for_others, running_sysctls
from apply.host.network.routes import MAIN_TABLE, Route
from apply.volumes.boot.iscsi_settings import initramfs_may_log_in
from apply.volumes.boot.network.cloud_init import rewritten_links
from apply.volumes.boot.network.files import first_with, mentioning, mentions, with_contents
from apply.volumes.boot.network.naming import lost_name, mtu_from_udev, naming_doubt, naming_evidence, pending_name, rule_doubt
from apply.volumes.boot.network.plan import BOND_MODES, NetworkHost, Obstacle, Plan, PlannedLink
from apply.volumes.boot.network.routing import planned_routes, rival_route
from apply.volumes.boot.network.running import BOND, BRIDGE, ETHERNET_MTU, HARDWARE, OPEN_VSWITCH, VLAN, Flow, Link, stack_of
from apply.volumes.boot.network.sysctls import StoredSysctls
from store.codes.audit.boot import INTERFACE_NOT_STARTED

OTHER_PREFIX = "other-prefix"
_SETTLE = f"Check that the files of the network manager set this up. Then {REBOOT_OR_ACCEPT}"
"""Applying the files would interrupt a path, and settle nothing, because only a boot vouches for them."""
_SETTLE_SCRIPT = "Move it into the configuration of the network manager"
_SETTLE_CLOUD_INIT = "Keep cloud-init from writing it, with the line 'network: {config: disabled}' in /etc/cloud/cloud.cfg.d/99-network.cfg"
_BY_LAST_BOOT = "it came up during the last boot, and its files have not changed since"
_SCRIPTS = (
    "etc/rc.local",
    "etc/rc.d/rc.local",
    "etc/systemd/system",
    "etc/network/if-up.d",
    "etc/network/routes",
    "etc/NetworkManager/dispatcher.d",
    "etc/networkd-dispatcher",
    "usr/local/sbin",
)
"""The usual places of an admin's own commands."""


class _Doubt(NamedTuple):
    """A reason why a plan may not work, after the token of its kind."""

    fault: str
    reason: str


class _Claim(NamedTuple):
    """A manager that defines a link."""

    plan: Plan
    link: PlannedLink

    @property
    def service(self) -> Service:
        return self.link.service or self.plan.service


class NetworkVerdicts:
    """The verdicts of one reading. All methods block."""

    def __init__(self, host: NetworkHost, plans: Sequence[Plan], flows: Collection[Flow], kernel_options: Collection[str]) -> None:
        self.links = host.links
        self._host = host
        self._plans = plans
        self._flows = flows
        self._kernel_options = kernel_options
        self._has_early_login = initramfs_may_log_in(host.root, kernel_options)
        self._started = [plan for plan in plans if plan.service.start is not Start.UNKNOWN and not plan.service.stays_stopped]

    def service(self, name: str) -> Service | None:
        """Return the unit that must start for a link."""
        claim = self._claim(name)
        return claim.service if claim else next((plan.service for plan in self._incomplete if _files_about(name, plan)), None)

    def files(self) -> list[Path]:
        """Return the configuration of the managers that start at boot."""
        return [file for plan in self._started for file in plan.files]

    def unmarked_in(self, name: str) -> str:
        """Return the file that defines a link without starting it, if there is one."""
        claim = self._claim(name)
        return claim.link.unmarked_in if claim else ""

    def is_attached(self, lower: str, upper: str) -> bool:
        """Return whether a link needs a verdict of its own. That on `upper` already reports a port which its manager omits."""
        claim = self._claim(upper)
        return claim is None or lower in claim.link.lowers or self._claim(lower) is not None

    def interface(self, name: str) -> Verdict:
        """Return whether a link starts as it runs now."""
        verdicts = [*self._planned_interface(name), *self._doubts_beyond_plans(name)]
        objections = [verdict for verdict in verdicts if verdict.result != RETURNS]
        return combined(objections) if objections else verdicts[0]

    def _doubts_beyond_plans(self, name: str) -> Iterator[Verdict]:
        if name in self._rewritten:
            reason = "cloud-init may write its file again at the next boot, which undoes any edit"
            yield not_checked("rewritten-at-boot", reason, _SETTLE_CLOUD_INIT)
        if neighbour := self._answered_after_boot(name):
            reason = (
                f"no file in /etc/sysctl.d has its ARP settings, so after a boot it may take the traffic of {neighbour} in the same subnet"
            )
            settle = f"Add the line 'net/ipv4/conf/{name}/arp_ignore = 1' to /etc/sysctl.d/90-storage.conf, and likewise arp_announce = 2"
            yield not_checked("arp-settings", reason, settle)

    @cached_property
    def _rewritten(self) -> set[str]:
        return rewritten_links(self._host, self._plans, self._kernel_options, [flow.source for flow in self._flows])

    def _answered_after_boot(self, name: str) -> str:
        """Return an interface of another path for which a link ignores ARP requests now, but not with the stored settings."""
        own = [flow for flow in self._flows if flow.source.interface == name and flow.peer.version == 4]
        others = [flow.source for flow in self._flows if flow.source.interface != name]
        neighbours = [other.interface for other in others if any(other.address.ip in flow.source.address.network for flow in own)]
        if not neighbours or answers_for_others(name, running_sysctls(self._host.root / "proc")):
            return ""
        if not answers_for_others(name, StoredSysctls(self._host).of_interface):
            return ""
        for plan in self._started:
            has_command = first_with([*plan.files, *self._own_programs(plan)], r"^[^#\n]*arp_(ignore|filter)") is not None
            if has_command and self._last_boot_vouches(plan, own):
                return ""
        return min(neighbours)

    def _planned_interface(self, name: str) -> Iterator[Verdict]:
        """Yield a verdict for each difference and each doubt. If all of them return, the first has the evidence."""
        link, claim, flows = self.links[name], self._claim(name), self._flows_over(name)
        if claim is None or claim.link.obstacle is not None:
            yield self._unstarted(link, claim, flows)
            return
        if link.kind == HARDWARE and not claim.link.sets_name and (obstacle := lost_name(self._host, link)):
            yield fails(*obstacle, INTERFACE_NOT_STARTED)
        cure = f"Correct the configuration of {claim.plan.manager}"
        for fault, problem, value in self._differences(link, claim):
            renamed = self._pending_rename(value) if fault == "port-missing" else None
            yield renamed or self._missing(Obstacle(fault, problem, cure), value, flows, claim)
        if claim.plan.lost_wait:
            yield not_checked("no-wait", claim.plan.lost_wait, "Enable and unmask that unit")
        evidence = f"{claim.plan.manager} starts it with the same MTU"
        for doubt in self._doubts(link, claim):
            yield self._with_doubt(evidence, doubt, claim.plan, flows, INTERFACE_NOT_STARTED)
        yield returns(evidence, INTERFACE_NOT_STARTED)

    def address(self, flow: Flow) -> Verdict:
        """Return whether the source of a flow returns on its interface, with its prefix."""
        address, name = flow.source.address, flow.source.interface
        claim = self._claim(name)
        for other in self._claims(name) or ([claim] if claim else []):
            if address in other.link.addresses:
                return returns(f"{other.plan.manager} sets it with the same prefix")
            if flow.source.is_leased and address.version in other.link.leases:
                return returns(f"{other.plan.manager} requests it from DHCP or a router")
        manager = claim.plan.manager if claim else "the network manager"
        cure = f"Give {name} the address {address} in the configuration of {manager}"
        if claim and (planned := next((planned for planned in claim.link.addresses if planned.ip == address.ip), None)):
            return fails(OTHER_PREFIX, f"{manager} would give {name} the address {planned}, but it has {address} now", cure)
        obstacle = Obstacle("address-missing", f"{manager} would not give {name} the address {address}", cure)
        verdict = self._missing(obstacle, str(address.ip), [flow], claim)
        return self._unless_renamed(verdict, name)

    def route(self, flow: Flow) -> Verdict:
        """Return whether the packets of a flow take the same way after the boot."""
        route = flow.route
        if route is None:
            return unreadable("the host has no such route now", "Restore the route")
        if route.interface == "lo":
            return returns("the peer is this host")
        links = {name: link for plan in self._started for name, link in plan.links.items() if link.obstacle is None}
        links |= {name: claim.link for name in self.links if (claim := self._claim(name)) and claim.link.obstacle is None}
        claim = self._claim(route.interface)
        if claim is None and flow.is_direct and self.address(flow).result == RETURNS:
            links[route.interface] = PlannedLink()  # the kernel adds this route with the address, whichever manager sets that
        planned = planned_routes(flow, links)
        same = next((doubt for other, doubt in planned if other[:2] == route[:2]), None)
        if same is not None:
            evidence = "the address's prefix includes the peer" if flow.is_direct else "the network manager adds it"
            rival = rival_route(flow, links, (plan.elsewhere for plan in self._started))
            doubt = _Doubt("unevaluated", same) if same else None
            if doubt is None and rival:
                doubt = _Doubt("rival-route", f"after a boot, the packets may go {_way(rival)} instead")
            return self._with_doubt(evidence, doubt, claim.plan if claim else None, [flow])
        if not planned and flow.is_bound and flow.peer.version == 4 and not route.gateway:
            # The kernel then treats the peer as a neighbour. Whether it accepts the replies depends on rp_filter.
            why = f"the connection is bound to {route.interface}, which would have no route to {flow.peer}"
            settle = "Configure a route, or bind it to the interface in the peer's network. A new login interrupts this path"
            return not_checked("bound-without-route", why, settle)
        instead = f"it would go {_way(planned[0][0])}" if planned else "there would be none"
        problem = f"the route to {flow.peer} goes {_way(route)} now, but after a boot {instead}"
        cure = f"Add the route to the configuration of {claim.plan.manager if claim else 'the network manager'}"
        obstacle = Obstacle("other-route" if planned else "route-missing", problem, cure)
        if claim and flow.source.is_leased and flow.peer.version in claim.link.leases:
            return not_checked("unknown-route", f"the route {_way(route)} may have been added by hand, or by DHCP", _SETTLE_SCRIPT)
        verdict = self._missing(obstacle, route.gateway or str(flow.peer), [flow], claim)
        return self._unless_renamed(verdict, route.interface)

    def _claims(self, name: str) -> list[_Claim]:
        """Return the managers that would start a link."""
        return [claim for claim in self._definitions(name) if claim.link.obstacle is None and not claim.service.stays_stopped]

    def _definitions(self, name: str) -> list[_Claim]:
        return [_Claim(plan, plan.links[name]) for plan in self._plans if name in plan.links]

    def _claim(self, name: str) -> _Claim | None:
        """Return the manager that is responsible for a link. One whose unit does not start counts only if no other can be."""
        definitions = self._claims(name) or [claim for claim in self._definitions(name) if not claim.service.stays_stopped]
        if not definitions and not self._has_early_login and not any(plan.may_start or plan.rejection for plan in self._started):
            definitions = self._definitions(name)
        return next(iter(definitions), None)

    @cached_property
    def _incomplete(self) -> list[Plan]:
        return [plan for plan in self._started if plan.may_start]

    def _flows_over(self, name: str) -> list[Flow]:
        return [flow for flow in self._flows if any(link.name == name for top in flow.interfaces for link in stack_of(top, self.links))]

    def _unstarted(self, link: Link, claim: _Claim | None, flows: Sequence[Flow]) -> Verdict:
        obstacle = claim.link.obstacle if claim else next((plan.rejection for plan in self._started if plan.rejection), None)
        obstacle = obstacle or self._removed_manager(link)
        if any(self._last_boot_vouches(plan, flows) and self._is_described(link, plan) for plan in self._incomplete):
            return returns(_BY_LAST_BOOT, INTERFACE_NOT_STARTED)
        if self._incomplete:
            return self._unanswered(self._incomplete[0], INTERFACE_NOT_STARTED)
        if self._has_early_login:
            return not_checked("early-login", f"the initramfs may bring up {link.name}", _SETTLE_SCRIPT, INTERFACE_NOT_STARTED)
        if obstacle is not None:
            return fails(*obstacle, INTERFACE_NOT_STARTED)
        if renamed := self._pending_rename(link.name, INTERFACE_NOT_STARTED):
            return renamed
        if other := self._other_origin([str(flow.source.address.ip) for flow in flows], flows):
            return not_checked("no-entry", f"no network manager starts {link.name}, but {other}", _SETTLE_SCRIPT, INTERFACE_NOT_STARTED)
        obstacle = Obstacle(
            "no-entry", f"no network manager starts {link.name} at boot", "Add it to the configuration of the host's manager"
        )
        return fails(*_with_cause(obstacle, self._started), INTERFACE_NOT_STARTED)

    def _unless_renamed(self, verdict: Verdict, name: str) -> Verdict:
        """Return the verdict on an address or a route of a link, unless the plans may have that link under its next name."""
        is_lost = verdict.result == DOES_NOT_RETURN and self._claim(name) is None
        return (self._pending_rename(name) if is_lost else None) or verdict

    def _pending_rename(self, name: str, code: str = "") -> Verdict | None:
        """Return the doubt about a link if the managers' files already use the next name of the hardware at or below it."""
        files = [file for plan in self._started for file in plan.files if file.suffix != ".link"]
        for link in stack_of(name, self.links):
            new_name = pending_name(self._host, link)
            if new_name and mentioning(files, new_name):
                reason = f"the next boot may rename {link.name} to {new_name}, so the configuration cannot be compared with what runs"
                settle = f"Check that the configuration gives {new_name} the settings of {link.name}, and reboot while the host is empty"
                return not_checked("pending-rename", reason, settle, code)
        return None

    def _removed_manager(self, link: Link) -> Obstacle | None:
        # netplan has a plan for each renderer, and needs only one of them.
        installed = {plan.manager for plan in self._plans if plan.service.start is not Start.UNKNOWN}
        for plan in self._plans:
            if plan.manager not in installed and (file := mentioning(plan.files, link.name)):
                return Obstacle(
                    "not-installed", f"{self._host.name_of(file)} mentions {link.name}, but {plan.manager} is not installed", "Install it"
                )
        return None

    def _is_described(self, link: Link, plan: Plan) -> bool:
        """Return whether a manager that gives no answer has a file about a link, which also has its MTU unless that is the default."""
        files = _files_about(link.name, plan)
        default = min((self.links[lower].mtu for lower in link.lowers if link.kind != BOND), default=link.initial_mtu)
        return bool(files) and (link.mtu == default or self._is_member(link) or mentioning(files, str(link.mtu)) is not None)

    def _is_member(self, link: Link) -> bool:
        return link.master in self.links and self.links[link.master].kind == BOND

    def _missing(self, obstacle: Obstacle, value: str, flows: Sequence[Flow], claim: _Claim | None) -> Verdict:
        """Return the verdict on something that the plans lack. A file that creates it all the same would mention `value`."""
        doubts = [(claim.plan, claim.link.may_add)] if claim and claim.link.may_add else []
        doubts += [(plan, "a stanza's command mentions it") for plan in self._started if mentions("\n".join(plan.commands), value)]
        origins = [plan for plan, _ in doubts if mentions("\n".join(plan.commands), value) or mentioning(self._own_programs(plan), value)]
        origins += [plan for plan in self._incomplete if claim is None and mentioning(plan.files, value)]
        if any(self._last_boot_vouches(plan, flows) for plan in origins):
            return returns(_BY_LAST_BOOT)
        if doubts:
            return not_checked(obstacle.fault, f"it seems that {obstacle.problem}; however, {doubts[0][1]}", _SETTLE)
        if other_plan := next((plan for plan in self._incomplete if claim is None or plan is not claim.plan), None):
            return self._unanswered(other_plan)
        # The kernel records only when an address appeared, so anything else may have been changed by hand since.
        is_address = any(value == str(flow.source.address.ip) for flow in flows)
        other = self._other_origin([f"mtu {value}" if value.isdecimal() else value], flows if is_address else [])
        if claim is None and self._has_early_login:
            other = "the initramfs may set it up"
        return (
            not_checked(obstacle.fault, f"{obstacle.problem}; however, {other}", _SETTLE_SCRIPT)
            if other
            else fails(*_with_cause(obstacle, [claim.plan] if claim else []))
        )

    def _own_programs(self, plan: Plan) -> list[Path]:
        return [file for file in plan.programs if self._host.name_of(file).startswith(("/etc/", "/usr/local/", "/opt/", "/root/"))]

    def _other_origin(self, values: Sequence[str], flows: Sequence[Flow]) -> str:
        """Return a sign that something other than a network manager creates a layer, or an empty string."""
        scripts = with_contents(self._host.root, *_SCRIPTS)
        for value in values:
            if script := mentioning(scripts, value):
                return f"{self._host.name_of(script)} may set it up"
        if flows and all(self._last_boot_vouches(plan, flows) for plan in self._plans):
            return "something else did so during the last boot"
        return ""

    def _unanswered(self, plan: Plan, code: str = "") -> Verdict:
        return unreadable(plan.may_start, code=code) if plan.is_unreadable else not_checked("unanswered", plan.may_start, _SETTLE, code)

    def _with_doubt(self, evidence: str, doubt: _Doubt | None, plan: Plan | None, flows: Sequence[Flow], code: str = "") -> Verdict:
        if doubt is None:
            return returns(evidence, code)
        return returns(_BY_LAST_BOOT, code) if plan and self._last_boot_vouches(plan, flows) else not_checked(*doubt, _SETTLE, code)

    def _last_boot_vouches(self, plan: Plan, flows: Sequence[Flow]) -> bool:
        """Return whether the flows' addresses came up during the last boot, from the files that the next boot will use."""
        host, times = self._host, [flow.source.created or 0.0 for flow in flows]
        if not all(map(host.last_boot.includes, times)):
            return False
        others = [file for other in self._started if other is not plan for file in other.files]
        files = [*plan.files, *plan.programs, *others, *host.units.files(plan.service.unit), *naming_evidence(host)]
        return not host.changed_since(files, min(times))

    def _doubts(self, link: Link, claim: _Claim) -> Iterator[_Doubt]:
        planned, managers = claim.link, [other.plan.manager for other in self._claims(link.name)]
        if planned.doubt:
            yield _Doubt("unevaluated", planned.doubt)
        if len(managers) > 1:
            yield _Doubt("two-managers", f"both {managers[0]} and {managers[1]} configure {link.name}")
        if doubt := rule_doubt(self._host, link):
            yield _Doubt("udev-rule", doubt)
        if planned.kind == OPEN_VSWITCH:
            return
        if link.kind not in (HARDWARE, BOND, BRIDGE, VLAN):
            yield _Doubt("unknown-kind", f"{link.name} is a kind of interface that the audit does not know")
        if link.kind == HARDWARE and not planned.sets_name and (doubt := naming_doubt(self._host, link)):
            yield _Doubt("unproven-name", doubt)
        yield from self._doubts_about_ports(link, claim)

    def _doubts_about_ports(self, link: Link, claim: _Claim) -> Iterator[_Doubt]:
        planned = claim.link
        if link.kind == BRIDGE and not link.lowers:
            yield _Doubt("no-uplink", f"the bridge {link.name} has no uplink that the audit knows")
        if link.kind == BRIDGE and (planned.has_stp > link.details.has_stp or planned.filters_vlans != link.details.filters_vlans):
            yield _Doubt("bridge-settings", f"the bridge {link.name} would start with another setting for STP or VLAN filtering")
        if further := sorted(set(planned.lowers) - set(link.lowers)):
            yield _Doubt("further-port", f"{link.name} would start with the port {further[0]}, which it does not have now")
        for name, upper in claim.plan.links.items():
            if upper.kind in (BOND, BRIDGE) and link.name in upper.lowers and name != link.master:
                yield _Doubt("becomes-port", f"{link.name} would become a port of {name}")
        if (bridge := self._filtering_bridge(link)) and bridge.vlans is None:
            yield _Doubt("vlan-filter", f"the bridge below {link.name} filters VLANs")

    def _filtering_bridge(self, link: Link) -> PlannedLink | None:
        claim = self._claim(link.lowers[0]) if link.kind == VLAN and link.lowers else None
        return claim.link if claim and claim.link.filters_vlans else None

    def _differences(self, link: Link, claim: _Claim) -> Iterator[tuple[str, str, str]]:
        """Yield each way in which a link would start differently: its token, its sentence, and the value that the link has now."""
        planned, starts = claim.link, f"{claim.plan.manager} would start {link.name}"
        if planned.kind == OPEN_VSWITCH and planned.mtu is None:
            return
        if planned.kind != OPEN_VSWITCH and link.kind in (HARDWARE, BOND, BRIDGE, VLAN):
            if planned.kind != link.kind:
                yield "other-link-type", f"{claim.plan.manager} would not create {link.name} with the type {link.kind}", link.name
                return
            yield from (("port-missing", f"{starts} without {lower}", lower) for lower in link.lowers if lower not in planned.lowers)
            yield from self._other_settings(link, planned, starts)
        mtu, flows = self._planned_mtu(link), self._flows_over(link.name)
        # A lower link only has to carry the packets of the interface at the top. A bond sets the MTU of its members.
        is_top = any(link.name in flow.interfaces for flow in flows)
        needed = min(link.mtu, max(self.links[top].mtu for flow in flows for top in flow.interfaces))
        if mtu != link.mtu and (is_top or mtu < needed) and not self._is_member(link):
            yield "other-mtu", f"{starts} with the MTU {mtu}, but it has {link.mtu} now", str(link.mtu)

    def _other_settings(self, link: Link, planned: PlannedLink, starts: str) -> Iterator[tuple[str, str, str]]:
        vlan, mode = link.details.vlan_id, BOND_MODES[link.details.bond_mode % len(BOND_MODES)]
        if link.kind == VLAN and planned.vlan_id != vlan:
            yield "other-vlan", f"{starts} with the VLAN ID {planned.vlan_id}, but it has {vlan} now", str(vlan)
        if link.kind == BOND and planned.bond_mode != mode:
            yield "other-bond-mode", f"{starts} in the mode {planned.bond_mode}, but it is in {mode} now", mode
        if (bridge := self._filtering_bridge(link)) and bridge.vlans is not None and vlan not in bridge.vlans:
            yield "vlan-blocked", f"{starts} on a bridge that does not pass the VLAN {vlan}", str(vlan)

    def _planned_mtu(self, link: Link) -> int:
        """Return the MTU of a link after the boot. A link that would not start has a warning of its own, and counts as unchanged."""
        claim = self._claim(link.name)
        if claim is None or claim.link.obstacle is not None:
            return link.mtu
        if claim.link.mtu is not None:
            return claim.link.mtu
        if link.kind == HARDWARE:
            return mtu_from_udev(self._host, link) or link.initial_mtu
        inherited = [self._planned_mtu(self.links[lower]) for lower in link.lowers if link.kind != BOND]
        return min(inherited, default=ETHERNET_MTU)


def _with_cause(obstacle: Obstacle, plans: Sequence[Plan]) -> Obstacle:
    """Return the obstacle with its likely cause, if one of these managers skips a part of its files."""
    skipped = next((plan.skipped for plan in plans if plan.skipped), None)
    return Obstacle(obstacle.fault, f"{obstacle.problem}, and {skipped.problem}", skipped.cure) if skipped else obstacle


def _files_about(name: str, plan: Plan) -> list[Path]:
    return [file for file in plan.files if file.name == f"ifcfg-{name}" or mentioning([file], name)]


def _way(route: Route) -> str:
    gateway = f"via {route.gateway} " if route.gateway else ""
    return f"{gateway}through {route.interface}" + ("" if route.table == MAIN_TABLE else f" by the table {route.table}")
