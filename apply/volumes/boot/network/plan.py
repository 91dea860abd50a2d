"""What a network manager would create at the next boot, in the same terms for all managers."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_interface, ip_network
from pathlib import Path
from typing import NamedTuple, Protocol

from apply.cells.audit.boot import Service
from apply.host.network.interfaces import IpInterface
from apply.host.network.routes import MAIN_TABLE
from apply.host.run_command import ProgramOutput
from apply.volumes.boot.last_boot import LastBoot
from apply.volumes.boot.network.running import HARDWARE, IpAddress, Link
from apply.volumes.boot.tools import host_path
from apply.volumes.boot.units import Units

BOND_MODES = ("balance-rr", "active-backup", "balance-xor", "broadcast", "802.3ad", "balance-tlb", "balance-alb")
"""In the order of the kernel's numbers."""

IpNetwork = IPv4Network | IPv6Network


class Ask(Protocol):
    """A function that runs a program which changes nothing. Raises UnavailableError if it is missing or takes too long.

    The answer is cached until a manager's file, a link or the `state` changes.
    """

    def __call__(self, *argv: str, stdin: Path | None = None, state: object = None) -> ProgramOutput: ...


@dataclass(frozen=True)
class NetworkHost:
    """The host whose managers are asked about the running `links`."""

    root: Path
    links: Mapping[str, Link]
    ask: Ask
    units: Units
    last_boot: LastBoot
    is_proxmox: bool = False

    def changed_since(self, files: Iterable[Path], uptime: float) -> str:
        """Return one of the files that has changed since this uptime, or an empty string."""
        return self.last_boot.changed(map(self.name_of, files), after=uptime)

    def name_of(self, file: Path) -> str:
        """Return the path that a file has on the host."""
        return host_path(self.root, file)


class NotSetUp(NamedTuple):
    """A reason why the next boot will not create a part of the network, and the cure."""

    fault: str
    """The token for the kind of fault, as in `Verdict.faults`."""
    problem: str
    cure: str = ""


class PlannedRoute(NamedTuple):
    """A route through the link that lists it."""

    destination: IpNetwork
    gateway: IpAddress | None = None
    table: str = MAIN_TABLE
    metric: int | None = None
    doubt: str = ""


class PlannedRule(NamedTuple):
    """A rule of the routing policy. A missing selector matches all packets."""

    table: str
    source: IpNetwork | None = None
    destination: IpNetwork | None = None


@dataclass
class PlannedLink:
    """An interface as the manager would start it."""

    kind: str = HARDWARE
    lowers: list[str] = field(default_factory=list)
    mtu: int | None = None
    """None if the manager leaves it to the kernel."""
    vlan_id: int = 0
    bond_mode: str = BOND_MODES[0]
    has_stp: bool = False
    filters_vlans: bool = False
    vlans: set[int] | None = None
    """The VLANs that a filtering bridge passes, or None if they are unknown."""
    addresses: list[IpInterface] = field(default_factory=list)
    leases: set[int] = field(default_factory=set)
    """The IP versions for which DHCP or a router gives an address."""
    routes: list[PlannedRoute] = field(default_factory=list)
    rules: list[PlannedRule] = field(default_factory=list)
    sets_name: bool = False
    """Whether the manager gives the hardware its name."""
    service: Service | None = None
    """The unit that starts this link, if it is not the manager's."""
    obstacle: NotSetUp | None = None
    """Why the link is defined, but would not start."""
    doubt: str = ""
    """Something that the tool does not evaluate, and that may keep the link from working."""
    may_add: str = ""
    """Something that the tool does not evaluate, and that may add addresses or routes, or set the MTU."""

    def add_address(self, text: str) -> None:
        """Add an address, unless it is invalid."""
        try:
            self.addresses.append(ip_interface(text))
        except ValueError:
            return

    def add_route(self, destination: str, gateway: str = "", *, table: str = "", metric: str = "", doubt: str = "") -> bool:
        """Add a route, and return whether it is valid. An empty destination stands for the default route."""
        try:
            via = ip_address(gateway) if gateway else None
            everything = "::/0" if via is not None and via.version == 6 else "0.0.0.0/0"
            network = ip_network(everything if destination in ("", "default") else destination, strict=False)
            priority = int(metric) if metric else None
        except ValueError:
            return False
        self.routes.append(PlannedRoute(network, None if via is None or via.is_unspecified else via, _table(table), priority, doubt))
        return True

    def add_rule(self, table: str, source: str = "", destination: str = "") -> bool:
        """Add a rule, and return whether it is valid."""
        try:
            selectors = [None if text in ("", "all") else ip_network(text, strict=False) for text in (source, destination)]
        except ValueError:
            return False
        self.rules.append(PlannedRule(_table(table), *selectors))
        return True

    def add_routing_of(self, other: "PlannedLink") -> None:
        """Add the routes and rules of another link."""
        self.routes += other.routes
        self.rules += other.rules

    def source_doubt(self, source: str) -> str:
        """Return a doubt about a route that prefers this source address, which the kernel accepts only if the host has it."""
        is_own = not source or any(str(address.ip) == source for address in self.addresses)
        return "" if is_own else "the route has a source address that its interface lacks"


@dataclass
class Plan:
    """The answer of one manager about the running links."""

    manager: str
    service: Service
    """Its start is `UNKNOWN` if the manager is not installed."""
    files: list[Path]
    """Its configuration, including the directories."""
    programs: list[Path] = field(default_factory=list)
    """The further files on which its work depends."""
    links: dict[str, PlannedLink] = field(default_factory=dict)
    elsewhere: PlannedLink = field(default_factory=PlannedLink)
    """The routes and rules that may be added besides those of `links`. They are no evidence, but can take a session's packets."""
    commands: list[str] = field(default_factory=list)
    """The admin's commands whose effect is unknown. They can contain secrets."""
    rejection: NotSetUp | None = None
    """Why the manager would start nothing."""
    skipped: NotSetUp | None = None
    """Why the manager would ignore a part of its files. It is the likely cause of anything that `links` lack."""
    may_start: str = ""
    """Why the manager may start more than `links`, for example because it cannot be asked."""
    is_unreadable: bool = False
    """Whether `may_start` is a failure of its tool."""
    lost_wait: str = ""
    """A doubt about all links, which the last boot cannot settle."""


def bond_mode(text: str) -> str:
    """Return the name of a bond's mode, which may be given as a number. The kernel keeps its default if the mode is invalid."""
    numbered = {str(number): name for number, name in enumerate(BOND_MODES)}
    return text if text in BOND_MODES else numbered.get(text, BOND_MODES[0])


def is_true(text: str) -> bool:
    """Return whether a value is one of the usual spellings of yes."""
    return text.lower() in ("1", "yes", "y", "true", "t", "on")


def number(text: str) -> int | None:
    """Return a positive decimal number, or None."""
    return int(text) or None if text.isascii() and text.isdecimal() else None


def _table(name: str) -> str:
    return MAIN_TABLE if name in ("", "0", "main") else name
