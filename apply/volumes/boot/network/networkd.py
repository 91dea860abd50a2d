"""The plan of systemd-networkd.

No program reads its files but the daemon, and `networkctl` shows neither the MTU and the members that they configure, nor when the daemon
last read them. Those few settings are therefore taken from the files. The daemon vouches for everything else in a file, but only if it
uses that file and the file is older than the daemon. In a newer file, any setting that is not known to be harmless is a doubt.
"""

import re
from collections.abc import Mapping, Sequence
from fnmatch import fnmatchcase
from ipaddress import ip_address
from pathlib import Path
from typing import NamedTuple

import msgspec

from apply.host.daemon_process import DaemonProcess
from apply.volumes.boot.network.files import by_precedence, last, merged, text_of
from apply.volumes.boot.network.plan import NetworkHost, NotSetUp, Plan, PlannedLink, bond_mode, is_true, number
from apply.volumes.boot.network.running import BOND, BRIDGE, ETHERNET_MTU, HARDWARE, VLAN, Link
from apply.volumes.boot.systemd_syntax import Section, sections_of

UNIT = "systemd-networkd.service"
DIRECTORIES = ("etc/systemd/network", "usr/local/lib/systemd/network", "usr/lib/systemd/network", "lib/systemd/network")
"""In order of precedence. The files in /run do not survive a reboot."""
_KNOWN_KEYS = {
    "Match": ".*",
    "Link": "MTUBytes|Unmanaged|ActivationPolicy|Required.*",
    "Network": "Address|Gateway|DHCP|Bond|Bridge|VLAN|Description|DNS.*|Domains|NTP|LLMNR|MulticastDNS|.*LLDP|LinkLocalAddressing"
    "|IPv6AcceptRA|IPv6PrivacyExtensions|ConfigureWithoutCarrier|IgnoreCarrierLoss|KeepConfiguration|PrimarySlave",
    "Address": "Address|Label|Broadcast",
    "Route": "Destination|Gateway|GatewayOnLink|Table|Metric|PreferredSource|Scope",
    "RoutingPolicyRule": "From|To|Table|Priority",
    "DHCP": ".*",
    "DHCPv4": ".*",
    "NetDev": "Name|Kind|MTUBytes|Description",
    "Bond": "Mode|MIIMonitorSec|UpDelaySec|DownDelaySec|LACPTransmitRate|TransmitHashPolicy|PrimaryReselectPolicy",
    "Bridge": "STP|ForwardDelaySec|VLANFiltering",
    "VLAN": "Id",
}
"""For each section, the keys that are evaluated or cannot keep a link from working."""
_OTHER_MATCHES = re.compile(r"Property|WLANInterfaceType|B?SSID|Host|Virtualization|Kernel\w+|Version|Credential|Architecture|Firmware")


class _Address(msgspec.Struct, rename="pascal"):
    address: list[int]
    prefix_length: int
    config_source: str = ""


class _Status(msgspec.Struct, rename="pascal"):
    name: str
    network_file: str = ""
    addresses: list[_Address] = []


class _File(NamedTuple):
    """A file with its drop-ins."""

    path: Path
    sections: list[tuple[str, Section]]
    is_loaded: bool
    """Whether the file and its drop-ins are older than the running daemon."""


def fill_plan(host: NetworkHost, plan: Plan, generated: Mapping[str, str]) -> None:
    """Add the links of networkd's own files. `generated` has the name of the file that netplan writes for a link."""
    _Networkd(host, plan, generated).fill()


def mtu_bytes(text: str) -> int | None:
    """Return the value of `MTUBytes`, or None if it is invalid."""
    size = number(text.removesuffix("K"))
    return size * 1024 if size and text.endswith("K") else size


class _Networkd:
    def __init__(self, host: NetworkHost, plan: Plan, generated: Mapping[str, str]) -> None:
        self._host = host
        self._plan = plan
        self._generated = generated
        self._started = DaemonProcess("systemd-network", host.root).started_at()
        self._statuses: dict[str, _Status | None] = {}

    def fill(self) -> None:
        networks = self._files(".network")
        devices: dict[str, _File] = {}
        for file in self._files(".netdev"):
            devices.setdefault(last(merged(file.sections, "NetDev"), "Name"), file)
        chosen = {name: network for name, link in self._host.links.items() if (network := self._add_link(link, networks))}
        for name, file in devices.items():
            if name in chosen:
                self._describe_device(self._plan.links[name], file)
        for name, file in chosen.items():
            self._add_to_uppers(name, merged(file.sections, "Network"), devices)
        for file in networks:
            if file not in chosen.values():
                _add_routes(self._plan.elsewhere, file)
        # A port names its bond or bridge, so a doubt about its file is also one about them.
        links = self._plan.links
        for name in reversed(chosen):
            of_lowers = (links[lower].may_add for lower in self._host.links[name].lowers if lower in links)
            links[name].may_add = links[name].may_add or next(filter(None, of_lowers), "")

    def _files(self, suffix: str) -> list[_File]:
        """Return the files that the daemon would accept."""
        directories = [self._host.root / directory for directory in DIRECTORIES]
        files = []
        for path in by_precedence(directories, suffix):
            parts = [path, *by_precedence((directory / f"{path.name}.d" for directory in directories), ".conf")]
            if not path.is_file() or not all(map(_is_readable_by_daemon, parts)):
                continue
            try:
                sections = [section for part in parts for section in sections_of(text_of(part))]
            except ValueError:
                continue
            files.append(_File(path, sections, self._started is not None and not self._host.changed_since(parts, self._started)))
        return files

    def _status(self, name: str) -> _Status | None:
        """Return the daemon's view of a link. A daemon that does not run is not asked, because the bus would start it."""
        if name not in self._statuses:
            question = ("networkctl", "--json=short", "status", "--", name)
            output = self._host.ask(*question, state=self._started) if self._started is not None else None
            self._statuses[name] = msgspec.json.decode(output.stdout, type=_Status) if output and not output.status else None
        return self._statuses[name]

    def _is_in_use(self, file: _File, name: str) -> bool:
        status = self._status(name)
        return status is not None and Path(status.network_file).name == file.path.name

    def _add_link(self, running: Link, files: Sequence[_File]) -> _File | None:
        """Add a link as the first matching file describes it, and return that file."""
        for file in files:
            if file.path.name >= self._generated.get(running.name, "\U0010ffff"):
                break
            matches = is_match(merged(file.sections, "Match"), running)
            if matches is None and file.is_loaded and self._status(running.name) is not None:
                matches = self._is_in_use(file, running.name)
            if matches is False:
                continue
            if matches and is_true(last(merged(file.sections, "Link"), "Unmanaged")):
                break
            link = self._plan.links[running.name] = self._link(running.name, file)
            if matches is None:
                link.doubt = link.may_add = f"{self._host.name_of(file.path)} may match {running.name}"
            return file
        return None

    def _link(self, name: str, file: _File) -> PlannedLink:
        settings, network = merged(file.sections, "Link"), merged(file.sections, "Network")
        link = PlannedLink(mtu=mtu_bytes(last(settings, "MTUBytes")))
        status, source = self._status(name), self._host.name_of(file.path)
        is_vouched = file.is_loaded and self._is_in_use(file, name)
        running = {str(ip_address(bytes(entry.address))): entry for entry in status.addresses} if status else {}
        for text in (*network.get("Address", ()), *(last(section, "Address") for title, section in file.sections if title == "Address")):
            # The default prefix depends on the version.
            link.add_address(f"{text}/{running[text].prefix_length}" if is_vouched and text in running else text)
        dhcp = last(network, "DHCP")
        link.leases = {version for version in (4, 6) if is_true(dhcp) or dhcp == f"ipv{version}"}
        link.leases |= {6} if is_true(last(network, "IPv6AcceptRA") or "yes") else set()
        _add_routes(link, file)
        if last(settings, "ActivationPolicy") in ("down", "always-down", "manual"):
            link.obstacle = NotSetUp("kept-down", f"the ActivationPolicy in {source} keeps {name} down", "Remove that line")
        foreign = [address for address, entry in running.items() if entry.config_source == "foreign"]
        if status is None:
            link.doubt = "systemd-networkd does not run, or does not answer"
        elif not status.network_file or any(str(address.ip) in foreign for address in link.addresses):
            link.doubt = f"systemd-networkd has not applied {source}"
        elif not is_vouched:
            link.doubt = self._unknown_setting(file)
        return link

    def _unknown_setting(self, file: _File) -> str:
        for title, section in file.sections:
            if not all(re.fullmatch(_KNOWN_KEYS.get(title, ""), key) for key in section):
                return f"{self._host.name_of(file.path)} is newer than the daemon, and has a setting that the audit does not know"
        return ""

    def _describe_device(self, link: PlannedLink, file: _File) -> None:
        device, bridge = merged(file.sections, "NetDev"), merged(file.sections, "Bridge")
        link.kind = last(device, "Kind") or HARDWARE
        link.mtu = link.mtu or mtu_bytes(last(device, "MTUBytes"))
        link.vlan_id = number(last(merged(file.sections, "VLAN"), "Id")) or 0
        mode = last(merged(file.sections, "Bond"), "Mode")
        link.bond_mode = bond_mode("" if mode.isdecimal() else mode)  # networkd takes only names
        link.has_stp, link.filters_vlans = is_true(last(bridge, "STP")), is_true(last(bridge, "VLANFiltering"))
        if not file.is_loaded:
            has_condition = bool(merged(file.sections, "Match"))
            link.doubt = link.doubt or self._unknown_setting(file) or ("its device has a [Match] section" if has_condition else "")

    def _add_to_uppers(self, name: str, network: Section, devices: Mapping[str, _File]) -> None:
        links = self._plan.links
        for kind, upper in ((BOND, last(network, "Bond")), (BRIDGE, last(network, "Bridge"))):
            if upper in links and links[upper].kind == kind:
                links[upper].lowers.append(name)
            elif upper and upper in devices:
                links[name].doubt = f"{name} would be a port of {upper}"
        for upper in network.get("VLAN", ()):
            if upper in links and links[upper].kind == VLAN:
                links[upper].lowers.append(name)
                # networkd makes room for the MTU with which it creates a VLAN.
                initial = mtu_bytes(last(merged(devices[upper].sections, "NetDev"), "MTUBytes")) or 0
                if links[name].mtu is None and initial > ETHERNET_MTU:
                    links[name].mtu = initial


def _is_readable_by_daemon(file: Path) -> bool:
    """Return whether a file is open to the daemon's own user."""
    if not file.exists():
        return True
    status = file.stat()
    return bool(status.st_mode & 0o004 or (status.st_gid and status.st_mode & 0o040) or status.st_uid)


def is_match(conditions: Section, link: Link, *, original_names: Sequence[str] | None = None) -> bool | None:
    """Return whether a [Match] section selects a link, or None if that is unknown. Without a valid condition, it selects nothing.

    A .link file has `original_names` instead of the current ones. They are empty if the kernel's name is unknown.
    """
    names = {"Name": (link.name, *link.details.other_names)} if original_names is None else {"OriginalName": tuple(original_names)}
    facts = names | {
        "MACAddress": link.details.macs,
        "PermanentMACAddress": link.details.macs[1:],
        "Kind": (link.details.kind,),
        "Type": (link.kind if link.kind in (BOND, BRIDGE, VLAN) else "ether",) if link.details.is_ethernet else (),
        "Driver": (link.driver,) if link.driver else (),
        "Path": (link.udev.properties.get("ID_PATH", ""),),
    }
    results: list[bool | None] = []
    for key, lines in conditions.items():
        patterns = " ".join(lines).split()
        if not patterns or not (key in facts or _OTHER_MATCHES.fullmatch(key)):
            continue
        if not facts.get(key) or any(re.search(r"""[!"']""", pattern) for pattern in patterns):
            results.append(None)
            continue
        if key.endswith("MACAddress"):
            patterns = [pattern.lower().replace("-", ":") for pattern in patterns]
        results.append(any(fnmatchcase(value, pattern) for value in facts[key] for pattern in patterns))
    if not results or False in results:
        return False
    return None if None in results else True


def _add_routes(link: PlannedLink, file: _File) -> None:
    for gateway in merged(file.sections, "Network").get("Gateway", ()):
        link.add_route("", gateway)
    for title, section in file.sections:
        if title == "Route" and (last(section, "Destination") or last(section, "Gateway")):
            is_plain = all(re.fullmatch(_KNOWN_KEYS[title], key) for key in section)
            doubt = link.source_doubt(last(section, "PreferredSource")) if is_plain else "the route has further settings"
            destination, gateway, table, metric = (last(section, key) for key in ("Destination", "Gateway", "Table", "Metric"))
            link.add_route(destination, gateway, table=table, metric=metric, doubt=doubt)
        elif title == "RoutingPolicyRule":
            link.add_rule(last(section, "Table"), last(section, "From"), last(section, "To"))
