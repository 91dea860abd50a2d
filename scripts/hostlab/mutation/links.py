"""The network links of the setups, and their configuration for each network manager.

A setup's first path uses a link and a subnet of its own, so that a mistake in them affects no other setup. All second paths use `SHARED`.
"""

import shlex
from dataclasses import dataclass

from scripts.hostlab.mutation.disks import Manager
from scripts.hostlab.network import BRIDGE


@dataclass(frozen=True)
class Link:
    """The interface `name` with the guest's address in `subnet`, on the physical `ports`."""

    name: str
    ports: tuple[str, ...]
    subnet: str
    """The first three bytes of the addresses. The subnets are far apart, so that an altered digit leads into no other one."""
    kind: str = "ethernet"
    vlan: int = 0
    mtu: int = 0
    routed: str = ""
    """The subnet of the portal, if the guest reaches it through a gateway."""

    @property
    def address(self) -> str:
        return f"{self.subnet}.1/24"

    @property
    def peer(self) -> str:
        """The address at the other end of the link."""
        return f"{self.subnet}.{BRIDGE}"

    @property
    def portal_address(self) -> str:
        return f"{self.routed or self.subnet}.{BRIDGE}"


SHARED = Link("vec2", ("vec2",), "10.91.2")
PLAIN = Link("vec3", ("vec3",), "10.92.15")
SMALL_MTU = Link("vec4", ("vec4",), "10.92.25", mtu=1400)
ROUTED = Link("vec5", ("vec5",), "10.92.35", routed="10.94.35")
BOND = Link("bond0", ("vec6", "vec7"), "10.92.45", kind="bond")
BRIDGED = Link("br0", ("vec8",), "10.92.55", kind="bridge")
VLAN = Link("vec9.40", ("vec9",), "10.92.65", kind="vlan", vlan=40)
OWN_LINKS = (PLAIN, SMALL_MTU, ROUTED, BOND, BRIDGED, VLAN)
"""In the order of their ports."""


def configure(manager: Manager, link: Link) -> str:
    """Return the shell commands with which an admin stores the link's configuration and starts it."""
    if manager is Manager.NETWORK_MANAGER:
        return _nmcli_commands(link)
    if manager is Manager.NETPLAN:
        return f"(umask 077; {write_file(f'/etc/netplan/50-{link.name}.yaml', _netplan_lines(link))}); netplan apply"
    file = f"/etc/network/interfaces.d/{link.name.replace('.', '-')}"
    ifup = "ifup --with-depends" if manager is Manager.IFUPDOWN2 else "ifup"
    return f"{write_file(file, _interfaces_lines(link))}; {ifup} {link.name}"


def write_file(path: str, lines: list[str]) -> str:
    """Return a shell command that creates a file with these lines."""
    return f"printf '%s\\n' {shlex.join(lines)} > {path}"


def _interfaces_lines(link: Link) -> list[str]:
    ports = " ".join(link.ports)
    options = [f"address {link.address}"]
    if link.kind == "bond":
        options += [f"bond-slaves {ports}", "bond-mode active-backup", "bond-miimon 100"]
    if link.kind == "bridge":
        options += [f"bridge_ports {ports}", "bridge_stp off", "bridge_fd 0"]
    if link.mtu:
        options.append(f"mtu {link.mtu}")
    if link.routed:
        options.append(f"up ip route add {link.routed}.0/24 via {link.peer}")
    port_stanzas = [f"iface {port} inet manual" for port in link.ports if port != link.name]
    return [*port_stanzas, f"auto {link.name}", f"iface {link.name} inet static", *(f"    {option}" for option in options)]


def _netplan_lines(link: Link) -> list[str]:
    ports = ", ".join(link.ports)
    options = [f"addresses: [{link.address}]", "link-local: []"]
    if link.kind == "bond":
        options += [f"interfaces: [{ports}]", "parameters:", "  mode: active-backup", "  mii-monitor-interval: 100"]
    if link.kind == "bridge":
        options += [f"interfaces: [{ports}]", "parameters:", "  stp: false", "  forward-delay: 0"]
    if link.vlan:
        options += [f"id: {link.vlan}", f"link: {ports}"]
    if link.mtu:
        options.append(f"mtu: {link.mtu}")
    if link.routed:
        options += ["routes:", f"  - to: {link.routed}.0/24", f"    via: {link.peer}"]
    lines = ["network:", "  version: 2"]
    if link.kind != "ethernet":
        lines += ["  ethernets:", *(f"    {port}: {{link-local: []}}" for port in link.ports)]
    return [*lines, f"  {link.kind}s:", f"    {link.name}:", *(f"      {option}" for option in options)]


def _nmcli_commands(link: Link) -> str:
    def add(kind: str, name: str, settings: str) -> str:
        # A fixed UUID makes the stored files equal each time that the setup is built.
        uuid = f"00000000-0000-4000-8000-{name.encode().hex()[-12:]:0>12}"
        return f"nmcli connection add type {kind} con-name {name} ifname {name} connection.uuid {uuid} {settings}"

    settings = f"ipv4.method manual ipv4.addresses {link.address} ipv6.method disabled"
    if link.kind == "bond":
        settings += " bond.options mode=active-backup,miimon=100"
    if link.kind == "bridge":
        settings += " bridge.stp no"
    if link.vlan:
        settings += f" vlan.parent {link.ports[0]} vlan.id {link.vlan}"
    if link.mtu:
        settings += f" ethernet.mtu {link.mtu}"
    if link.routed:
        settings += f" ipv4.routes '{link.routed}.0/24 {link.peer}'"
    commands = [add(link.kind, link.name, settings)]
    if link.kind in ("bond", "bridge"):
        commands += [add("ethernet", port, f"controller {link.name} port-type {link.kind}") for port in link.ports]
    return "; ".join(commands)
