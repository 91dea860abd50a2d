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

`network_managers` finds the responsible plan, `network_links` compares a link with it, and `network_gaps` weighs the other evidence.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import cached_property

from agent.cluster.diagnosis.file_owners import ANY_MANAGER, MANAGER_FILES
from agent.features.audit.layers.model import combined, fails, not_checked, returns, unreadable
from agent.features.audit.layers.network_gaps import SETTLE_SCRIPT, VerdictsBeyondPlans
from agent.features.audit.layers.network_links import PORT_MISSING, LinkComparison, unproven
from agent.features.audit.layers.network_managers import Claim, NetworkManagers
from apply.cells.audit.layers import RETURNS, Verdict
from apply.host.network.arp import answers_for_others, running_sysctls
from apply.host.network.routes import MAIN_TABLE, Route
from apply.volumes.boot.network.cloud_init import rewritten_links
from apply.volumes.boot.network.files import first_with
from apply.volumes.boot.network.naming import lost_name
from apply.volumes.boot.network.plan import NetworkHost, NotSetUp, Plan, PlannedLink
from apply.volumes.boot.network.routing import planned_routes, rival_route
from apply.volumes.boot.network.running import HARDWARE, Flow, stack_of
from apply.volumes.boot.network.sysctls import StoredSysctls
from store.codes.audit.boot import INTERFACE_NOT_STARTED

OTHER_PREFIX = "other-prefix"
_SETTLE_CLOUD_INIT = "Keep cloud-init from writing it, with the line 'network: {config: disabled}' in /etc/cloud/cloud.cfg.d/99-network.cfg"


class NetworkVerdicts:
    """The verdicts of one reading. All methods block."""

    def __init__(self, host: NetworkHost, plans: Sequence[Plan], flows: Collection[Flow], kernel_options: Collection[str]) -> None:
        self.links = host.links
        self.managers = NetworkManagers(host, plans, kernel_options)
        self._host = host
        self._flows = flows
        self._kernel_options = kernel_options
        self._comparison = LinkComparison(host, self.managers)
        self._gaps = VerdictsBeyondPlans(host, self.managers)

    def interface(self, name: str) -> Verdict:
        """Return whether a link starts as it runs now."""
        verdicts = [*self._planned_interface(name), *self._doubts_beyond_plans(name)]
        objections = [verdict for verdict in verdicts if verdict.result != RETURNS]
        return combined(objections) if objections else verdicts[0]

    def address(self, flow: Flow) -> Verdict:
        """Return whether the source of a flow returns on its interface, with its prefix."""
        source = flow.source
        claim = self.managers.claim(source.interface)
        if claim is None:
            return self._unplanned_address(flow, None)
        for candidate in self.managers.starting(source.interface) or [claim]:
            if source.address in candidate.link.addresses:
                return returns(f"{candidate.plan.manager} sets it with the same prefix")
            if source.is_leased and source.address.version in candidate.link.leases:
                return returns(f"{candidate.plan.manager} requests it from DHCP or a router")
        return self._unplanned_address(flow, claim)

    def route(self, flow: Flow) -> Verdict:
        """Return whether the packets of a flow take the same way after the boot."""
        route = flow.route
        if route is None:
            return unreadable("the host has no such route now", "Restore the route")
        if route.interface == "lo":
            return returns("the peer is this host")
        links = self.managers.planned_links()
        claim = self.managers.claim(route.interface)
        if claim is None and flow.is_direct and self.address(flow).result == RETURNS:
            links[route.interface] = PlannedLink()  # the kernel adds this route with the address, whichever manager sets that
        best_routes = planned_routes(flow, links)
        for planned, doubt in best_routes:
            if planned.interface == route.interface and planned.gateway == route.gateway:
                return self._planned_route(flow, doubt, links, claim)
        replacement = next((planned for planned, _ in best_routes), None)
        return self._unplanned_route(flow, route, replacement, claim)

    def _planned_interface(self, name: str) -> Iterator[Verdict]:
        """Yield a verdict for each difference and each doubt. If all of them return, the first has the evidence."""
        link = self.links[name]
        claim = self.managers.claim(name)
        flows = [flow for flow in self._flows if self._passes_over(flow, name)]
        if claim is None or claim.link.obstacle is not None:
            yield self._gaps.unstarted(link, claim, flows)
            return
        is_named_by_udev = link.kind == HARDWARE and not claim.link.sets_name
        if is_named_by_udev and (obstacle := lost_name(self._host, link)):
            yield fails(*obstacle, INTERFACE_NOT_STARTED)
        cure = f"Correct {MANAGER_FILES} {claim.plan.manager}"
        for fault, problem, value in self._comparison.differences(link, claim, flows):
            renamed = self._gaps.pending_rename(value) if fault == PORT_MISSING else None
            yield renamed or self._gaps.missing(NotSetUp(fault, problem, cure), value, flows, claim)
        if claim.plan.lost_wait:
            yield not_checked("no-wait", claim.plan.lost_wait, "Enable and unmask that unit")
        for doubt in self._comparison.doubts(link, claim):
            yield self._gaps.doubtful(doubt, claim, flows, INTERFACE_NOT_STARTED)
        yield returns(f"{claim.plan.manager} starts it with the same MTU", INTERFACE_NOT_STARTED)

    def _passes_over(self, flow: Flow, name: str) -> bool:
        return any(link.name == name for top in flow.interfaces for link in stack_of(top, self.links))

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
        return rewritten_links(self._host, self.managers.plans, self._kernel_options, [flow.source for flow in self._flows])

    def _answered_after_boot(self, name: str) -> str:
        """Return an interface of another path for which a link ignores ARP requests now, but not with the stored settings."""
        own = [flow for flow in self._flows if flow.source.interface == name and flow.peer.version == 4]
        others = [flow.source for flow in self._flows if flow.source.interface != name]
        neighbours = [other.interface for other in others if any(other.address.ip in flow.source.address.network for flow in own)]
        if not neighbours or answers_for_others(name, running_sysctls(self._host.root / "proc")):
            return ""
        if not answers_for_others(name, StoredSysctls(self._host).of_interface):
            return ""
        for plan in self.managers.started:
            has_command = first_with([*plan.files, *self.managers.own_programs(plan)], r"^[^#\n]*arp_(ignore|filter)") is not None
            if has_command and self.managers.last_boot_vouches(plan, own):
                return ""
        return min(neighbours)

    def _unplanned_address(self, flow: Flow, claim: Claim | None) -> Verdict:
        address = flow.source.address
        name = flow.source.interface
        manager = _manager_name(claim)
        cure = f"Give {name} the address {address} in {MANAGER_FILES} {manager}"
        if claim:
            for planned in claim.link.addresses:
                if planned.ip == address.ip:
                    return fails(OTHER_PREFIX, f"{manager} would give {name} the address {planned}, but it has {address} now", cure)
        obstacle = NotSetUp("address-missing", f"{manager} would not give {name} the address {address}", cure)
        verdict = self._gaps.missing(obstacle, str(address.ip), [flow], claim)
        return self._gaps.unless_renamed(verdict, name)

    def _planned_route(self, flow: Flow, doubt: str, links: Mapping[str, PlannedLink], claim: Claim | None) -> Verdict:
        """Return the verdict on a route that the plans have. `doubt` is empty if its entry could be evaluated."""
        rival = rival_route(flow, links, (plan.elsewhere for plan in self.managers.started))
        if doubt:
            return self._gaps.doubtful(unproven("unevaluated", doubt), claim, [flow])
        if rival:
            return self._gaps.doubtful(unproven("rival-route", f"after a boot, the packets may go {_way(rival)} instead"), claim, [flow])
        return returns("the address's prefix includes the peer" if flow.is_direct else "the network manager adds it")

    def _unplanned_route(self, flow: Flow, route: Route, replacement: Route | None, claim: Claim | None) -> Verdict:
        """Return the verdict on a route that the plans lack. `replacement` is the route that the flow would take instead."""
        is_bound_without_gateway = flow.is_bound and flow.peer.version == 4 and not route.gateway
        if replacement is None and is_bound_without_gateway:
            # The kernel then treats the peer as a neighbour. Whether it accepts the replies depends on rp_filter.
            why = f"the connection is bound to {route.interface}, which would have no route to {flow.peer}"
            settle = "Configure a route, or bind it to the interface in the peer's network. A new login interrupts this path"
            return not_checked("bound-without-route", why, settle)
        if claim and flow.source.is_leased and flow.peer.version in claim.link.leases:
            return not_checked("unknown-route", f"the route {_way(route)} may have been added by hand, or by DHCP", SETTLE_SCRIPT)
        current = f"the route to {flow.peer} goes {_way(route)} now"
        cure = f"Add the route to {MANAGER_FILES} {_manager_name(claim)}"
        if replacement is None:
            obstacle = NotSetUp("route-missing", f"{current}, but after a boot there would be none", cure)
        else:
            obstacle = NotSetUp("other-route", f"{current}, but after a boot it would go {_way(replacement)}", cure)
        verdict = self._gaps.missing(obstacle, route.gateway or str(flow.peer), [flow], claim)
        return self._gaps.unless_renamed(verdict, route.interface)


def _manager_name(claim: Claim | None) -> str:
    return claim.plan.manager if claim else ANY_MANAGER


def _way(route: Route) -> str:
    gateway = f"via {route.gateway} " if route.gateway else ""
    return f"{gateway}through {route.interface}" + ("" if route.table == MAIN_TABLE else f" by the table {route.table}")
