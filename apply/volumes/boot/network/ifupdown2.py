"""The plan of ifupdown2, from `ifquery`.

On Proxmox VE, it is the plan of `interfaces.new` if that file exists.
"""

import os
import re
from collections.abc import Iterable, Mapping, Sequence
from ipaddress import ip_interface

import msgspec

from apply.host.kernel import net
from apply.volumes.boot.network.commands import Commands
from apply.volumes.boot.network.files import first_with, text_of
from apply.volumes.boot.network.interfaces_files import (
    DEFAULTS,
    add_effects,
    add_unstarted,
    describe_open_vswitch,
    exclusions,
    is_open_vswitch,
    main_file_name,
    service_setting,
)
from apply.volumes.boot.network.plan import NetworkHost, NotSetUp, Plan, PlannedLink, bond_mode, is_true, number
from apply.volumes.boot.network.running import BOND, BRIDGE, ETHERNET_MTU, VLAN
from store.codes.host import PROGRAM_FAILED
from store.errors import UnavailableError
from store.shell import shell_command

SETTINGS = "etc/network/ifupdown2"
_NOTHING_TO_START = "no ifaces found"
_PATTERNS = frozenset({"all", "regex", "glob"})
_COMPARED_OR_HARMLESS = re.compile(r"address|netmask|gateway|mtu|alias|bridge-ports|bond-slaves|bond-mode|.*-?(up|down)|ovs-.*")
_DELAYS = frozenset({"bond-miimon", "bond-updelay", "bond-downdelay", "bridge-fd"})
"""The options that work with any number."""
_OTHER_KINDS = ("link-type", "vxlan-id", "vrf", "vrf-table", "tunnel-mode")


class _Stanza(msgspec.Struct):
    name: str
    addr_method: str = ""
    addr_family: str | list[str] = "inet"
    config: dict[str, str | list[str]] = {}
    config_status: dict[str, str | list[str]] = {}

    def values(self, option: str) -> list[str]:
        value = self.config.get(option, [])
        return [value] if isinstance(value, str) else value


def fill_plan(host: NetworkHost, plan: Plan) -> None:
    """Add the answers of ifupdown2 to `plan`. Raises ValueError if an answer is not understood."""
    _Ifupdown2(host, plan).fill()


class _Ifupdown2:
    def __init__(self, host: NetworkHost, plan: Plan) -> None:
        self._host = host
        self._plan = plan
        self._file = main_file_name(host)
        self._commands: list[Commands] = []

    def fill(self) -> None:
        host, plan = self._host, self._plan
        if "use_daemon=yes" in text_of(host.root / SETTINGS / "ifupdown2.conf"):
            plan.may_start = "ifquery would start the daemon of ifupdown2"
            return
        plan.rejection = self._obstacle_of_service()
        stanzas = [] if plan.rejection else self._started_stanzas()
        by_name: dict[str, list[_Stanza]] = {}
        for stanza in stanzas:
            if stanza not in by_name.setdefault(stanza.name, []):
                by_name[stanza.name].append(stanza)
        for name, own in by_name.items():
            plan.links[name] = self._link(name, own)
        for name in list(plan.links):
            self._add_lowers(name, by_name)
        add_effects(host, plan, self._commands)
        self._check({name: _first_values(by_name[name]) for name in sorted(host.links.keys() & by_name.keys())})
        if plan.rejection is None:
            add_unstarted(host, plan)

    def _obstacle_of_service(self) -> NotSetUp | None:
        root = self._host.root
        if not (root / DEFAULTS).exists():
            return NotSetUp("needs-file", f"networking.service does not start without /{DEFAULTS}", "Restore that file")
        if service_setting(root, "CONFIGURE_INTERFACES") == "no":
            return NotSetUp("turned-off", f"/{DEFAULTS} sets CONFIGURE_INTERFACES=no", "Remove that line")
        if not first_with([root / SETTINGS / "addons.conf"], r"^pre-up,address$"):
            return NotSetUp("addon-missing", f"/{SETTINGS}/addons.conf lacks the module that sets addresses", "Restore that file")
        return None

    def _query(self, *arguments: str) -> list[_Stanza]:
        stanzas = self._answer(self._file, *arguments)
        if stanzas is not None:
            return stanzas
        # The files are at fault only if the tool works without them. Under the agent's unit, it cannot create a missing state directory.
        if self._answer(os.devnull, "--all") is None:
            raise UnavailableError("`ifquery --all` fails even without a configuration", code=PROGRAM_FAILED)
        raise _RejectedError

    def _answer(self, file: str, *arguments: str) -> list[_Stanza] | None:
        output = self._host.ask("ifquery", "--format=json", f"--interfaces={file}", *arguments)
        if output.stdout.strip():
            return msgspec.json.decode(output.stdout, type=list[_Stanza])
        return None if output.status and _NOTHING_TO_START not in output.stderr else []

    def _started_stanzas(self) -> list[_Stanza]:
        excluded = exclusions(self._host.root)
        try:
            stanzas = self._query("--all", *excluded)
            if first_with(self._plan.files, r"^\s*allow-(hotplug|mgmt)\s"):
                # The service starts such an interface only if it exists already.
                further = self._query("--allow=hotplug", "--allow=mgmt", *excluded)
                stanzas += [stanza for stanza in further if net.has_hardware(self._host.root / "sys", stanza.name)]
            # `--all` omits the stanzas of ports that are not marked `auto`, although they are started too.
            names = {stanza.name for stanza in stanzas}
            uppers = sorted(name for name in names & self._host.links.keys() if self._host.links[name].lowers)
            return stanzas + (self._query("--with-depends", *excluded, "--", *uppers) if uppers else [])
        except _RejectedError:
            command = shell_command("ifquery", "--all", "--interfaces", self._file)
            self._plan.rejection = NotSetUp("rejected", "ifupdown2 rejects its files", f"Run `{command}`, and correct what it reports")
            return []

    def _link(self, name: str, stanzas: Sequence[_Stanza]) -> PlannedLink:
        link, options = PlannedLink(), _first_values(stanzas)
        link.mtu = number(options.get("mtu", ""))
        self._set_kind(name, link, options)
        commands = Commands(name, link, self._host.links, stops_at_failure=False)
        self._commands.append(commands)
        for stanza in stanzas:
            for command in stanza.values("pre-up"):
                commands.add(command)
            _add_addresses(link, stanza)
            for command in (*stanza.values("up"), *stanza.values("post-up")):
                commands.add(command)
        if is_true(options.get("link-down", "")):
            link.obstacle = NotSetUp("kept-down", f"the stanza of {name} has `link-down yes`", "Remove that line")
        if any(option in options for option in _OTHER_KINDS):
            link.doubt = f"{name} is a kind of interface that the audit does not know"
        running = self._host.links.get(name)
        if link.kind == BRIDGE and link.mtu is None and running is not None:
            # Some versions give such a bridge the default MTU, and others that of its ports.
            if running.mtu == ETHERNET_MTU:
                link.mtu = ETHERNET_MTU
            else:
                link.doubt = f"the stanza of {name} sets no MTU"
        return link

    def _set_kind(self, name: str, link: PlannedLink, options: Mapping[str, str]) -> None:
        running = self._host.links.get(name)
        dotted = re.fullmatch(r"(.+)\.(\d+)", name)
        if is_open_vswitch(running, options):
            describe_open_vswitch(self._host, self._plan, link, options)
        elif "bridge-ports" in options:
            link.kind, link.lowers = BRIDGE, [port for port in options["bridge-ports"].split() if port != "none"]
            link.has_stp, link.filters_vlans = is_true(options.get("bridge-stp", "")), is_true(options.get("bridge-vlan-aware", ""))
        elif "bond-slaves" in options:
            link.kind, link.lowers, link.bond_mode = BOND, options["bond-slaves"].split(), bond_mode(options.get("bond-mode", ""))
        elif dotted or "vlan-raw-device" in options:
            link.kind, link.lowers = VLAN, [options.get("vlan-raw-device") or name.rpartition(".")[0]]
            link.vlan_id = number(options.get("vlan-id") or (dotted[2] if dotted else name.removeprefix("vlan"))) or 0
        if running is not None and not _PATTERNS.isdisjoint(link.lowers):
            link.lowers, link.doubt = list(running.lowers), f"the ports of {name} are given as a pattern"

    def _add_lowers(self, name: str, stanzas: Mapping[str, Sequence[_Stanza]]) -> None:
        """Add the interfaces below `name` that need no stanza, and the VLANs that a bridge passes."""
        link = self._plan.links[name]
        for lower in link.lowers:
            if lower not in self._plan.links:
                self._plan.links[lower] = self._link(lower, ())
                self._add_lowers(lower, stanzas)
        if link.filters_vlans:
            of_bridge = _first_values(stanzas[name]).get("bridge-vids", "")
            lists = [_first_values(stanzas.get(port, ())).get("bridge-vids", of_bridge) for port in link.lowers]
            link.vlans = set.intersection(*map(_vlan_ids, lists)) if lists else set()

    def _check(self, options: Mapping[str, Mapping[str, str]]) -> None:
        """Doubt each link that runs with another value of an option than its stanza has. Only a running value is known to work."""
        try:
            stanzas = self._query("--check", "--", *options) if options else []
        except _RejectedError:
            stanzas = [_Stanza(name, config_status={"any option": "fail"}) for name in options]
        for stanza in (stanza for stanza in stanzas if stanza.name in options):
            for option, status in stanza.config_status.items():
                is_delay = option in _DELAYS and options[stanza.name].get(option, "").isdecimal()
                if "fail" in status and not is_delay and not _COMPARED_OR_HARMLESS.fullmatch(option):
                    link = self._plan.links[stanza.name]
                    link.doubt = link.doubt or f"`ifquery --check` finds that {stanza.name} differs from its stanza"


class _RejectedError(Exception):
    """ifquery has failed without an answer."""


def _first_values(stanzas: Iterable[_Stanza]) -> dict[str, str]:
    """Return the value of each option. Only the lists of a bridge can continue in a further line."""
    options: dict[str, str] = {}
    for stanza in stanzas:
        for option in stanza.config:
            values = stanza.values(option)
            options.setdefault(option, " ".join(values if option in ("bridge-ports", "bridge-vids") else values[:1]))
    return options


def _add_addresses(link: PlannedLink, stanza: _Stanza) -> None:
    if stanza.addr_method in ("dhcp", "auto"):
        families = [stanza.addr_family] if isinstance(stanza.addr_family, str) else stanza.addr_family
        link.leases.update(6 if family == "inet6" else 4 for family in families)
    if stanza.addr_method in ("dhcp", "ppp"):
        return
    addresses, masks = stanza.values("address"), stanza.values("netmask")
    try:
        # One invalid address keeps all addresses of the stanza away.
        link.addresses += [
            ip_interface(address if "/" in address or position >= len(masks) else f"{address}/{masks[position]}")
            for position, address in enumerate(addresses)
        ]
    except ValueError:
        return
    for gateway in stanza.values("gateway"):
        link.add_route("", gateway, metric="".join(stanza.values("metric")[:1]))


def _vlan_ids(text: str) -> set[int]:
    ranges = [re.fullmatch(r"(\d{1,4})(?:-(\d{1,4}))?", word) for word in text.replace(",", " ").split()]
    return {vlan for match in ranges if match for vlan in range(int(match[1]), int(match[2] or match[1]) + 1)}
