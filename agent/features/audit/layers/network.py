"""The network's layers below an iSCSI session or an NVMe controller: its route, its address and its interfaces.

The plan of the network manager is compared with a session's gateway, routing table, address and prefix, and with each interface below:
its MTU, members, uplinks, bond mode and VLAN ID. Guests' ports do not count. Below Open vSwitch, only the existence of the ports is
checked. The route to a portal in the address's own subnet returns with the address.

An interface is not checked if cloud-init configures the network and its settings or renderers' files mention the interface, unless
neither has changed since the boot. An edited file passes if that boot found no datasource, or left a known instance alone.

It is also not checked if it shares a subnet with the interface of another path, and only the running kernel has its `arp_ignore` or
`arp_filter`. A file in `sysctl.d` counts, and so does a command in the manager's files after a boot.
"""

import asyncio
from collections.abc import Mapping, Sequence
from functools import cached_property
from ipaddress import ip_address
from pathlib import Path
from typing import NamedTuple

from agent.features.audit.layers.model import Layer, not_checked, returns, unreadable, with_objection
from agent.features.audit.layers.network_verdicts import OTHER_PREFIX, NetworkVerdicts
from agent.features.audit.layers.next_boot import NextBoot
from agent.host.readers.source import AuditHost
from apply.cells.audit.layers import DOES_NOT_RETURN, RETURNS, Kind, Verdict
from apply.host.kernel.iscsi import Connection
from apply.host.run_command import ProgramOutput
from apply.volumes.boot.iscsi_settings import read_kernel_options
from apply.volumes.boot.network.managers import read_plans, watched_paths
from apply.volumes.boot.network.plan import NetworkHost
from apply.volumes.boot.network.running import BOND, OPEN_VSWITCH, VLAN, Flow, Netlink, read_flows, read_links
from apply.volumes.boot.tools import change_times, host_path, run_tool
from store.codes.audit.boot import INTERFACE_NOT_STARTED
from store.threads import run_in_thread

_MODULES = {BOND: "bonding", VLAN: "8021q"}
_OPEN_VSWITCH_UNITS = ("openvswitch-switch.service", "openvswitch.service")


class Peer(NamedTuple):
    """The target of a session or a controller. `connection` is None if the kernel does not show it."""

    portal: str
    connection: Connection | None
    is_connected: bool = False


async def network_layers(
    host: AuditHost, boot: NextBoot, peers: Mapping[int | str, Peer], netlink: Netlink | None = None
) -> Mapping[int | str, Sequence[Layer]]:
    """Return the layers directly below each session, by its number, and each controller, by its name. Leave out the firmware's."""
    connections = {peer.connection for peer in peers.values() if peer.connection is not None}
    layers: Mapping[Connection, Layer] = {}
    if connections:
        options = await boot.tools.ask("cmdline", lambda programs: read_kernel_options(boot.root, programs))
        questions = _Questions(boot)
        reading = _Reading(boot, questions, netlink or Netlink(), options, is_proxmox=host.access.is_proxmox_host)
        try:
            layers = await run_in_thread(reading.layers, connections)
        finally:
            questions.is_cancelled = True
    return {key: [layers[peer.connection] if peer.connection else _unknown_route(peer)] for key, peer in peers.items()}


def _unknown_route(peer: Peer) -> Layer:
    verdict = unreadable("the session is not connected, or does not show its address", "Restore the session", INTERFACE_NOT_STARTED)
    if peer.is_connected:
        settle = "Check that the boot starts the interface that leads there. The kernel shows an address that was given with --host-traddr"
        verdict = not_checked("hidden-address", "the kernel does not show the host's address", settle, INTERFACE_NOT_STARTED)
    return Layer(Kind.ROUTE, f"to {peer.portal}", verdict)


class _Questions:
    """The way from the thread of a reading to the tools, which run on the event loop."""

    def __init__(self, boot: NextBoot) -> None:
        self._tools = boot.tools
        self._loop = asyncio.get_running_loop()
        self.inputs: object = None
        """The managers' files and the running network."""
        self.is_cancelled = False

    def __call__(self, *argv: str, stdin: Path | None = None, state: object = None) -> ProgramOutput:
        if self.is_cancelled:
            raise asyncio.CancelledError
        command = argv if stdin is None else ("sh", "-c", 'exec "$@" < "$0"', str(stdin), *argv)
        answer = self._tools.ask(argv[0], lambda programs: run_tool(programs, *command), key=command, state=(self.inputs, state))
        return asyncio.run_coroutine_threadsafe(answer, self._loop).result()


class _Reading:
    """One reading of the network. All methods block."""

    def __init__(self, boot: NextBoot, questions: _Questions, netlink: Netlink, kernel_options: Sequence[str], *, is_proxmox: bool) -> None:
        self._boot = boot
        self._questions = questions
        self._netlink = netlink
        self._kernel_options = kernel_options
        self._is_proxmox = is_proxmox
        self._flows: dict[Connection, Flow] = {}
        self._layers: dict[tuple[Kind, str], Layer] = {}

    def layers(self, connections: set[Connection]) -> dict[Connection, Layer]:
        """Return the top layer of each connection."""
        remote = {connection for connection in connections if not _is_loopback(connection)}
        layers = dict.fromkeys(connections - remote, Layer(Kind.INTERFACE, "lo", returns("systemd starts it", INTERFACE_NOT_STARTED)))
        try:
            self._flows = read_flows(remote, self._netlink)
            return layers | {connection: self._top(connection) for connection in sorted(remote)}
        except OSError as error:
            reason = f"cannot read {error.filename or 'the state of the network'}: {error.strerror or error}"
            verdict = unreadable(reason, code=INTERFACE_NOT_STARTED)
            return layers | {connection: Layer(Kind.ADDRESS, connection.source, verdict) for connection in remote}

    @cached_property
    def _verdicts(self) -> NetworkVerdicts:
        boot, flows = self._boot, set(self._flows.values())
        is_proxmox = self._is_proxmox or (boot.root / "usr/bin/pmxcfs").exists()
        links = read_links(boot.root, (name for flow in flows for name in flow.interfaces), self._netlink)
        times = frozenset(entry for path in watched_paths(boot.root, is_proxmox=is_proxmox) for entry in change_times(path))
        self._questions.inputs = (hash(times), links, flows)
        host = NetworkHost(boot.root, links, self._questions, boot.units, boot.last, is_proxmox)
        return NetworkVerdicts(host, read_plans(host), flows, self._kernel_options)

    def _top(self, connection: Connection) -> Layer:
        flow = self._flows.get(connection)
        if flow is None:
            verdict = not_checked(
                "no-interface", "no network interface has this address", "Check the boot settings of the adapter that has it"
            )
            return self._layers.setdefault((Kind.ADDRESS, connection.source), Layer(Kind.ADDRESS, connection.source, verdict))
        holder, *others = map(self._interface, flow.interfaces)
        if holder.verdict.result == DOES_NOT_RETURN and holder.verdict.code == INTERFACE_NOT_STARTED:
            return holder  # its address and its routes would only repeat the warning
        name = str(flow.source.address.ip)
        address = self._layers.get((Kind.ADDRESS, name)) or Layer(Kind.ADDRESS, name, self._address_verdict(flow), [holder])
        self._layers[Kind.ADDRESS, name] = address
        # With another prefix, the address still exists, so its route through a gateway can have a fault of its own.
        is_lost = address.verdict.result == DOES_NOT_RETURN and address.verdict.faults != OTHER_PREFIX
        if is_lost or (address.verdict.result != RETURNS and flow.is_direct):
            return address
        key = f"from {name} to {flow.peer}"  # acceptances store it
        return self._layers.setdefault((Kind.ROUTE, key), Layer(Kind.ROUTE, key, self._verdicts.route(flow), [address, *others]))

    def _address_verdict(self, flow: Flow) -> Verdict:
        """Return the verdict on the source of a flow. Its manager may have failed over another interface."""
        boot = self._boot
        verdict = self._verdicts.address(flow)
        service = self._verdicts.managers.service(flow.source.interface)
        would_be_set = verdict.result == RETURNS or verdict.faults == OTHER_PREFIX
        if not would_be_set or service is None:
            return verdict
        unit = service.unit
        if not boot.starts.has_failed(unit) or boot.starts.brought_up(unit, [flow.source.created], or_earlier=True):
            return verdict
        has_worked = boot.starts.brought_up(unit, (address.created for address in self._netlink.addresses()))
        may_be_new = boot.last.changed(host_path(boot.root, file) for file in self._verdicts.managers.files())
        if has_worked and may_be_new:
            return verdict
        return with_objection(verdict, boot.starts.failure(unit, "the address did not come up during it"))

    def _interface(self, name: str) -> Layer:
        if (Kind.INTERFACE, name) not in self._layers:
            managers = self._verdicts.managers
            link = self._verdicts.links[name]
            verdict = self._verdicts.interface(name)
            if link.kind in _MODULES:
                verdict = with_objection(verdict, self._boot.module_obstacle([_MODULES[link.kind]]))
            is_absent = verdict.result == DOES_NOT_RETURN and verdict.code == INTERFACE_NOT_STARTED
            below = [] if is_absent else [self._interface(lower) for lower in link.lowers if managers.is_attached(lower, name)]
            if service := managers.service(name):
                below.append(self._boot.service(service.unit, code=INTERFACE_NOT_STARTED, state=service, may_fail_in_part=True))
            if link.kind == OPEN_VSWITCH:
                below += [self._boot.service(unit) for unit in _OPEN_VSWITCH_UNITS if self._boot.units.exists(unit)]
            self._layers[Kind.INTERFACE, name] = Layer(Kind.INTERFACE, name, verdict, below)
        return self._layers[Kind.INTERFACE, name]


def _is_loopback(connection: Connection) -> bool:
    return ip_address(connection.source).is_loopback
