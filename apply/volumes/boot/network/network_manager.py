"""The plan of NetworkManager.

The daemon does not notice a changed file, so `nmcli --offline` reads each keyfile with the daemon's own library. For other files, and
before version 1.40, the daemon's copy of the profile is used. That copy is evidence only if the file is older than the daemon.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path
from typing import NamedTuple

from apply.host.daemon_process import DaemonProcess
from apply.volumes.boot.network.files import by_precedence, entries_of, first_with, last, mentioning, text_of, with_contents
from apply.volumes.boot.network.plan import NetworkHost, NotSetUp, Plan, PlannedLink, bond_mode, is_true, number
from apply.volumes.boot.network.running import HARDWARE, VLAN, Link
from apply.volumes.boot.systemd_syntax import sections_of
from store.codes.host import PROGRAM_FAILED
from store.errors import UnavailableError
from store.shell import shell_command

UNIT = "NetworkManager.service"
PROFILES = ("etc/NetworkManager/system-connections", "usr/lib/NetworkManager/system-connections")
OLD_PROFILES = "etc/sysconfig/network-scripts"
_DROP_INS = ("etc/NetworkManager/conf.d", "run/NetworkManager/conf.d", "usr/lib/NetworkManager/conf.d")
_MAIN_FILE = "etc/NetworkManager/NetworkManager.conf"
SETTINGS = (_MAIN_FILE, _DROP_INS[0], _DROP_INS[2])
_IGNORED_FILE = re.compile(r"\..*|.*(~|\.pem|\.der|\.nmmeta|\.[A-Za-z0-9]{6})")
_INVALID_LINE = r"^(?![ \t]*(#|\[.+\][ \t]*$|[^=\n]+=|$))"
_KINDS = {"ethernet": HARDWARE, "802-3-ethernet": HARDWARE, "infiniband": HARDWARE}
_ALIASES = {
    "connection.master": "connection.controller",
    "connection.autoconnect-slaves": "connection.autoconnect-ports",
    "infiniband.mtu": "ethernet.mtu",
}
_DOUBTFUL = re.compile(r"(match|802-1x|sriov|tc)\..*|.*\.mac-address-(black|deny)list|connection\.secondaries|bond\.min_links")
_NOT_INSTALLED = 127

Properties = dict[str, str]
"""A profile with the names of a keyfile, such as `ipv4.address1`."""


class _Loaded(NamedTuple):
    """A profile that the daemon has. `device` is empty unless it is active."""

    uuid: str
    device: str
    autoconnect: str
    file: str


@dataclass
class _Profile:
    file: str
    properties: Properties
    device: str = ""
    """The interface on which the daemon has activated it."""
    doubt: str = ""

    def get(self, name: str, default: str = "") -> str:
        return self.properties.get(name) or default

    @property
    def kind(self) -> str:
        return _KINDS.get(self.get("connection.type"), self.get("connection.type"))

    @property
    def autoconnects(self) -> bool:
        return is_true(self.get("connection.autoconnect", "true")) and not self.get("connection.permissions")

    @property
    def priority(self) -> int:
        return int(self.get("connection.autoconnect-priority", "0"))


def fill_plan(host: NetworkHost, plan: Plan) -> None:
    """Add the links of NetworkManager's own profiles. Raises ValueError if an answer is not understood."""
    _NetworkManager(host, plan).fill()
    apply_settings(host, plan)


class _NetworkManager:
    def __init__(self, host: NetworkHost, plan: Plan) -> None:
        self._host = host
        self._plan = plan
        self._started = DaemonProcess("NetworkManager", host.root).started_at()
        self._loaded = self._loaded_profiles() if self._started is not None else []
        self._rejected: dict[Path, NotSetUp] = {}
        self._profiles = list(self._stored_profiles())

    def fill(self) -> None:
        links = self._plan.links
        chosen = {name: profile for name, link in self._host.links.items() if (profile := self._choose(link))}
        for name, profile in chosen.items():
            links[name] = _link(name, profile)
        for name, profile in chosen.items():
            self._connect(name, profile, chosen)
        for name in self._host.links.keys() - links.keys():
            self._add_without_profile(name)
        for profile in self._profiles:
            if profile.autoconnects and profile not in chosen.values():
                self._plan.elsewhere.add_routing_of(_link("", profile))

    def _loaded_profiles(self) -> list[_Loaded]:
        lines = self._ask_daemon("--fields", "UUID,DEVICE,AUTOCONNECT,FILENAME", "connection", "show").splitlines()
        return [_Loaded(*line.split(":", 3)) for line in lines if line.count(":") >= 3]

    def _ask_daemon(self, *arguments: str) -> str:
        """Ask the daemon, which must be running, because the bus would start it."""
        output = self._host.ask("nmcli", "--terse", "--escape", "no", *arguments, state=self._started)
        if output.status:
            raise UnavailableError("the daemon does not answer", code=PROGRAM_FAILED)
        return output.stdout

    def _stored_profiles(self) -> Iterator[_Profile]:
        host, seen = self._host, set[str]()
        own, packaged = (host.root / directory for directory in PROFILES)
        files = [file for file in entries_of(own) if not _IGNORED_FILE.fullmatch(file.name)] + by_precedence([packaged], ".nmconnection")
        unread = {loaded.file for loaded in self._loaded if loaded.file and not loaded.file.startswith(("/run/", "/var/run/"))}
        unread = {file for file in unread if (host.root / file.lstrip("/")).parent not in (own, packaged)}
        for file in filter(Path.is_file, files):
            profile = self._read_keyfile(file)
            if profile is None:
                unread |= set() if file in self._rejected else {host.name_of(file)}
            elif (uuid := profile.get("connection.uuid")) not in seen and not (own / f"{uuid}.nmmeta").is_symlink():
                seen.add(uuid)
                yield profile
        for name in sorted(unread):
            yield from self._daemons_copy(name)

    def _read_keyfile(self, file: Path) -> _Profile | None:
        name, status = self._host.name_of(file), file.stat()
        if status.st_mode & 0o077 or status.st_uid != self._host.root.stat().st_uid:
            cure = f"Run `{shell_command('chown', 'root:', '--', name)}` and `{shell_command('chmod', '600', '--', name)}`"
            self._rejected[file] = NotSetUp("file-not-private", f"NetworkManager ignores {name}, because it is not private to root", cure)
            return None
        output = self._host.ask("nmcli", "--offline", "connection", "modify", stdin=file)
        if output.status not in (0, _NOT_INSTALLED) and "--offline" not in output.stderr:
            if "Error:" not in output.stderr:  # nmcli begins each of its own objections that way
                raise UnavailableError(f"`nmcli --offline` fails with the status {output.status}", code=PROGRAM_FAILED)
            cure = f"Run `nmcli --offline connection modify < {shell_command(name)}`, and correct what it reports"
            self._rejected[file] = NotSetUp("rejected", f"NetworkManager rejects {name}", cure)
        if output.status:
            return None
        properties = {f"{title}.{key}": last(section, key) for title, section in sections_of(output.stdout) for key in section}
        same = [loaded for loaded in self._loaded if loaded.file == name or loaded.uuid == properties.get("connection.uuid")]
        return _Profile(name, _canonical(properties), max((loaded.device for loaded in same), default=""))

    def _daemons_copy(self, name: str) -> Iterator[_Profile]:
        file = self._host.root / name.lstrip("/")
        loaded = next((loaded for loaded in self._loaded if loaded.file == name), None)
        if loaded is None or self._started is None:
            self._plan.may_start = f"NetworkManager has not read {name}"
        elif file.exists():
            shown = self._ask_daemon("connection", "show", "uuid", loaded.uuid)
            # An ifcfg file has its routes and rules in further files.
            changed = self._host.changed_since([file.parent if file.name.startswith("ifcfg-") else file], self._started)
            doubt = f"{changed} has changed since NetworkManager started, and this version cannot be asked about it" if changed else ""
            yield _Profile(name, _canonical(_shown_properties(shown)), loaded.device, doubt)

    def _choose(self, link: Link) -> _Profile | None:
        """Return the profile that would be activated on a link. Among equals, that is the one which was active last."""
        candidates = [profile for profile in self._profiles if _fits(profile, link)]
        return max(candidates, key=lambda profile: (profile.autoconnects, profile.priority, profile.device == link.name), default=None)

    def _connect(self, name: str, profile: _Profile, chosen: Mapping[str, _Profile]) -> None:
        """Record the link below its controller or above its parent."""
        links = self._plan.links
        by_uuid = {other.get("connection.uuid"): interface for interface, other in chosen.items()}
        if profile.kind == VLAN:
            parent = by_uuid.get(profile.get("vlan.parent"), profile.get("vlan.parent"))
            links[name].lowers = [parent]
            if parent in self._host.links and self._host.links[parent].kind == HARDWARE:  # NetworkManager sets it up in any case
                links.setdefault(parent, PlannedLink()).obstacle = None
        if reference := profile.get("connection.controller"):
            controller = by_uuid.get(reference, reference)
            port_type = profile.get("connection.port-type") or profile.get("connection.slave-type")
            if controller not in chosen or chosen[controller].kind != port_type:
                problem = f"{profile.file} makes {name} a port of another interface, or of one that has no valid profile"
                links[name].obstacle = NotSetUp("wrong-controller", problem, "Correct the profiles of both interfaces")
                return
            links[controller].lowers.append(name)
            if profile.autoconnects:
                links[controller].obstacle = None
            elif chosen[controller].autoconnects and chosen[controller].get("connection.autoconnect-ports") == "1":
                links[name].obstacle = None

    def _add_without_profile(self, name: str) -> None:
        active = next((loaded for loaded in self._loaded if loaded.device == name), None)
        file = self._host.root / active.file.lstrip("/") if active else None
        rejected = file if file in self._rejected else mentioning(self._rejected, name)
        if rejected is not None:
            self._plan.links[name] = PlannedLink(obstacle=self._rejected[rejected])
        elif active and file and _is_generated(active) and first_with([file], r"^\[ipv4\]\n(.+\n)*method=auto$"):
            self._plan.links[name] = PlannedLink(leases={4, 6}, doubt=f"the profile of {name} is in /run")


def _is_generated(profile: _Loaded) -> bool:
    """Return whether NetworkManager or its initramfs may generate a profile at each boot. `nmcli` with `save no` makes such ones too."""
    return profile.autoconnect == "yes" and profile.file.startswith("/run/") and "/netplan-" not in profile.file


def _fits(profile: _Profile, link: Link) -> bool:
    name, mac = profile.get("connection.interface-name"), profile.get("ethernet.mac-address").lower()
    if profile.kind == VLAN and not name:
        return link.name in (profile.device, f"{profile.get('vlan.parent')}.{profile.get('vlan.id')}")
    if profile.kind != HARDWARE:
        return name == link.name
    if link.kind != HARDWARE or (mac and mac not in link.details.macs[-1:]):
        return False
    # A profile for any hardware goes to the first free interface, so it is sure only of one that has no other profile.
    return name == link.name if name else bool(mac) or profile.device == link.name


def _link(name: str, profile: _Profile) -> PlannedLink:
    link = PlannedLink(profile.kind, mtu=number(profile.get("ethernet.mtu")), vlan_id=number(profile.get("vlan.id")) or 0)
    link.bond_mode = bond_mode(profile.get("bond.mode"))
    link.has_stp, link.filters_vlans = is_true(profile.get("bridge.stp", "true")), is_true(profile.get("bridge.vlan-filtering"))
    for version in (4, 6):
        _add_ip_settings(link, profile, version)
    if not profile.autoconnects:
        command = shell_command(
            "nmcli", "connection", "modify", profile.get("connection.uuid"), "autoconnect", "yes", "connection.permissions", ""
        )
        link.obstacle = NotSetUp("not-started", f"{profile.file} does not connect {name} automatically", f"Run `{command}`")
    is_unbound = profile.kind == HARDWARE and not profile.get("connection.interface-name") and not profile.get("ethernet.mac-address")
    if profile.doubt:
        link.doubt = link.may_add = profile.doubt
    elif profile.device != name:
        link.doubt = f"NetworkManager has not activated {profile.file} on {name}"
    elif is_unbound:
        link.doubt = f"{profile.file} names no interface"
    elif any(map(_DOUBTFUL.fullmatch, profile.properties)):
        link.doubt = f"{profile.file} has a setting that the audit does not know"
    return link


def _add_ip_settings(link: PlannedLink, profile: _Profile, version: int) -> None:
    prefix = f"ipv{version}."
    settings = {name.removeprefix(prefix): value for name, value in profile.properties.items() if name.startswith(prefix)}
    method, table = settings.get("method", ""), settings.get("route-table", "")
    if method not in ("manual", "auto", "dhcp"):
        return
    addresses = [value.split(",") for value in _numbered(settings, "address").values()]
    for address, *_ in addresses:
        link.add_address(address)
    if method != "manual":
        link.leases.add(version)
        if addresses or not is_true(settings.get("may-fail", "true")):
            link.doubt = f"{profile.file} works only if DHCP or a router answers"
    gateway = settings.get("gateway") or next((fields[1] for fields in addresses if len(fields) > 1), "")
    if gateway and not is_true(settings.get("never-default", "")):
        link.add_route("", gateway, table=table)
    for key, value in _numbered(settings, "route").items():
        destination, via, metric, *_ = [*value.split(","), "", ""]
        options = dict(option.partition("=")[::2] for option in settings.get(f"{key}_options", "").split(",") if option)
        doubt = (
            link.source_doubt(options.get("src", "")) if options.keys() <= {"table", "src", "onlink"} else "the route has further settings"
        )
        link.add_route(destination, via, table=options.get("table", table), metric=metric, doubt=doubt)
    for value in _numbered(settings, "routing-rule").values():
        if rule := re.fullmatch(r"priority \d+(?: from (\S+))?(?: to (\S+))? table (\d+)", value):
            link.add_rule(rule[3], rule[1] or "", rule[2] or "")
        else:
            link.may_add = "a routing rule has further settings"


def _numbered(settings: Properties, name: str) -> Properties:
    return {key: value for key, value in settings.items() if re.fullmatch(rf"{name}\d+", key)}


def _canonical(properties: Properties) -> Properties:
    renamed = {name.replace("802-3-ethernet.", "ethernet."): value for name, value in properties.items() if value}
    return {_ALIASES.get(name, name): value for name, value in renamed.items()}


def _shown_properties(text: str) -> Properties:
    """Return the output of `nmcli connection show` with the names and the notation of a keyfile."""
    properties = dict(line.partition(":")[::2] for line in text.splitlines())
    for option in properties.pop("bond.options", "").split(","):
        properties[f"bond.{option.partition('=')[0]}"] = option.partition("=")[2]
    for family in ("ipv4", "ipv6"):
        for plural, singular in (("addresses", "address"), ("routing-rules", "routing-rule"), ("routes", "route")):
            for position, value in enumerate(filter(None, properties.pop(f"{family}.{plural}", "").split(", ")), start=1):
                properties[f"{family}.{singular}{position}"] = value
                if singular == "route":
                    properties.update(_shown_route(f"{family}.route{position}", value.split()))
    return properties


def _shown_route(name: str, words: Sequence[str]) -> Properties:
    gateway = next((word for word in words[1:] if "=" not in word and not word.isdecimal()), "")
    metric = next((word for word in words[1:] if word.isdecimal()), "")
    return {name: f"{words[0]},{gateway},{metric}", f"{name}_options": ",".join(word for word in words if "=" in word)}


def apply_settings(host: NetworkHost, plan: Plan) -> None:
    """Add the effect of NetworkManager.conf. `NetworkManager --print-config` is not asked, because it writes below /var/lib."""
    root = host.root
    files = [root / _MAIN_FILE, *by_precedence((root / directory for directory in _DROP_INS), ".conf")]
    if invalid := first_with(files, _INVALID_LINE):
        plan.rejection = NotSetUp(
            "invalid-settings", f"NetworkManager does not start with the invalid line in {host.name_of(invalid)}", "Correct that file"
        )
        plan.links.clear()
        return
    started = DaemonProcess("NetworkManager", root).started_at() or 0
    is_loaded = not host.changed_since(with_contents(root, *SETTINGS), started)
    interfaces = with_contents(root, "etc/network/interfaces", "etc/network/interfaces.d")
    for name in plan.links.keys() & host.links.keys():
        link = plan.links[name]
        for file, devices in _unmanaged_devices(files):
            is_selected = _selects(devices, host.links[name])
            if is_selected and not is_loaded:
                link.obstacle = NotSetUp(
                    "unmanaged", f"{host.name_of(file)} keeps NetworkManager from managing {name}", "Correct that file"
                )
            elif is_selected or (is_selected is None and not is_loaded):
                link.doubt = f"{host.name_of(file)} may keep NetworkManager from managing {name}"
        if is_true(host.links[name].udev.properties.get("NM_UNMANAGED", "")):
            link.doubt = f"a rule of udev may keep NetworkManager from managing {name}"
        stanza = first_with(interfaces, rf"^\s*iface\s+{re.escape(name)}\s")
        if stanza is not None and host.changed_since([stanza], started):
            link.doubt = f"{host.name_of(stanza)} may keep NetworkManager from managing {name}"


def _unmanaged_devices(files: Sequence[Path]) -> Iterator[tuple[Path, str]]:
    for file in files:
        for title, section in sections_of(text_of(file)):
            if title == "keyfile":
                yield from ((file, last(section, key)) for key in section if key.startswith("unmanaged-devices"))
            elif title.startswith("device") and "managed" in section and not is_true(last(section, "managed")):
                yield file, last(section, "match-device") or "*"


def _selects(devices: str, link: Link) -> bool | None:
    """Return whether a list of devices includes a link, or None if that is unknown."""
    results: set[bool | None] = set()
    for device in filter(None, map(str.strip, re.split(r"[,;]", devices))):
        kind, _, value = device.partition(":") if ":" in device else ("interface-name", "", device)
        if kind == "interface-name":
            results.add(fnmatchcase(link.name, value.lstrip("=~")))
        else:
            results.add(value.lower() in link.details.macs if kind == "mac" else None)
    return None if None in results else True in results
