"""The reader of whether the interfaces of this host's iSCSI sessions come up at boot."""

from collections import Counter
from collections.abc import Mapping, Sequence
from functools import cached_property
from ipaddress import ip_address
from pathlib import Path

from msgspec.structs import replace

from agent.features.audit.readers.boot_sessions import sessions_to_restore
from agent.host.hba_ports import port_sysfs
from agent.host.readers.source import AuditHost, Source, root_of
from apply.cells.audit.boot import Start
from apply.cells.audit.boot_network import BootNetworkFacts, SourceAddress
from apply.host.kernel import net, system
from apply.multipathd.topology import sanitize
from apply.volumes.boot.ifupdown import Interfaces, Stanza, read_interfaces
from apply.volumes.boot.iscsi_settings import initramfs_may_log_in, read_kernel_options
from apply.volumes.boot.login_owners import firmware_portals
from apply.volumes.boot.logins import is_from_firmware
from apply.volumes.boot.units import Units
from store.threads import run_in_thread

_OTHER_MANAGERS = ("systemd-networkd.service", "NetworkManager.service")


class BootNetworkReader:
    """The reader of the sessions' addresses and of ifupdown's files."""

    def __init__(self, host: AuditHost) -> None:
        self._root = root_of(host)
        self._is_real = host.access.is_real
        self._programs = host.access.programs.sibling()

    async def read(self, requested: bool) -> BootNetworkFacts:
        """Return the current facts."""
        sessions = await run_in_thread(self._sessions_by_address)
        if not sessions:
            return BootNetworkFacts()
        interfaces = await read_interfaces(self._root, self._programs)
        options = await read_kernel_options(self._root, self._programs)
        return await run_in_thread(self._facts, sessions, interfaces, options)

    def _sessions_by_address(self) -> Counter[str]:
        """Count the sessions that need an interface. Those that are not connected have an empty address."""
        firmware, counts = firmware_portals(self._root), Counter[str]()
        for session in sessions_to_restore(self._root, with_disks=False):
            if not is_from_firmware(session, firmware):
                counts[session.connection.source if session.connection is not None else ""] += 1
        return counts

    def _facts(self, sessions: Counter[str], interfaces: Interfaces, options: list[str]) -> BootNetworkFacts:
        holders = dict(port_sysfs(None if self._is_real else self._root).addresses())
        boot = _NextBoot(self._root, interfaces, holders, has_early_login=initramfs_may_log_in(self._root, options))
        return BootNetworkFacts(
            [replace(boot.examine(address), sessions=count) for address, count in sorted(sessions.items())], boot.service
        )


class _NextBoot:
    """The interfaces that the next boot brings up. `holders` has the current interface of each address. All calls block."""

    def __init__(self, root: Path, interfaces: Interfaces, holders: Mapping[str, str], *, has_early_login: bool) -> None:
        self._root = root
        self._interfaces = interfaces
        self._holders = holders
        self._has_early_login = has_early_login
        self._units = Units(root)
        self.service = self._units.service("networking.service")

    def examine(self, address: str) -> SourceAddress:
        """Return whether the address returns, or why that is unknown."""
        if not address:
            return SourceAddress(unknown="a session is not connected, or does not show its address")
        stanzas, holder = self._interfaces.by_address.get(address, []), self._holders.get(address, "")
        if ip_address(address).is_loopback:
            return SourceAddress(address, interface="lo", starts=True)
        if self.service.start is Start.UNKNOWN:
            return SourceAddress(address, unknown="the host uses neither ifupdown nor ifupdown2")
        if self._interfaces.has_exclusions:
            return SourceAddress(address, unknown="/etc/default/networking excludes interfaces")
        names = [stanza.name for stanza in stanzas] or ([holder] if holder in self._interfaces.dynamic else [])
        started = next((name for name in names if name in self._started), "")
        if started and not self.service.stays_stopped:
            if doubt := self._doubt(address, [stanza for stanza in stanzas if stanza.name in self._started]):
                return SourceAddress(address, unknown=sanitize(doubt))
            return SourceAddress(address, interface=sanitize(started), starts=True)
        if not stanzas:
            return SourceAddress(address, unknown=f"no file of ifupdown defines the address {address}")
        name, file = stanzas[0].name, stanzas[0].file
        unknown = sanitize(self._other_starter(name))
        return SourceAddress(address, interface=sanitize(name), file=sanitize(file), starts=bool(started), unknown=unknown)

    def _doubt(self, address: str, stanzas: Sequence[Stanza]) -> str:
        """Return why the files are not known to work. Only the running configuration shows that an address reaches its portal."""
        holder = self._holders.get(address, "").partition(":")[0]
        if self._interfaces.without_method and not self._has_ifupdown2:
            stanza = self._interfaces.without_method[0]
            return f"the `iface` line at {stanza.file}:{stanza.line} has no known method, so ifupdown may reject all files"
        for stanza in stanzas:
            defines = f"{stanza.file} gives {address} to {stanza.name}"
            if stanza.method != "static" and not self._has_ifupdown2:
                return f"{defines}, but not with the method `static`"
            if holder and stanza.name.partition(":")[0] != holder:
                return f"{defines}, but {holder} has it now"
            lower = self._interfaces.started_by({stanza.name}) - {stanza.name, "none"}
            if absent := sorted(name for name in lower if not net.exists(self._root / "sys", name)):
                return f"{defines}, which needs {absent[0]}, but there is no such interface now"
            network = self._interfaces.network_of(address, stanza)
            current = [subnet for subnet in system.direct_subnets(self._root, holder) if ip_address(address) in subnet]
            if network is not None and current and network not in current:
                return f"{defines} in the subnet {network}, but it is in {current[0]} now"
        return ""

    @cached_property
    def _has_ifupdown2(self) -> bool:
        return (self._root / "usr/share/ifupdown2").exists()

    @cached_property
    def _started(self) -> set[str]:
        classes = self._interfaces.classes
        # udev announces only hardware at boot. Nothing creates a bond or a VLAN of this class.
        hardware = {name for name in classes["hotplug"] if net.has_hardware(self._root / "sys", name)}
        return self._interfaces.started_by(classes["auto"] | hardware)

    def _other_starter(self, name: str) -> str:
        """Return what may bring up the interface although ifupdown's service does not, or an empty string."""
        interfaces = self._interfaces
        if self._has_early_login:
            return f"the initramfs may bring up {name}"
        for unit in _OTHER_MANAGERS:
            if self._units.service(unit).start is Start.ENABLED:
                return f"{unit} may bring up {name}"
        if interfaces.doubt:
            return f"the files of ifupdown contain {interfaces.doubt}, which may bring up {name}"
        of_units = {link.stem.partition("@")[2] for link in self._root.glob("etc/systemd/system/*/ifup@*.service")}
        of_other_classes = {member for group, members in interfaces.classes.items() if group != "auto" for member in members}
        if name in interfaces.started_by(of_units | of_other_classes):
            return f"{name} is not marked `auto`, but another service may bring it up"
        if ":" in name and name.partition(":")[0] in self._started and self._has_ifupdown2:
            return f"ifupdown2 may bring up {name} together with its interface"
        return ""


SOURCES: tuple[Source, ...] = (Source(BootNetworkFacts, BootNetworkReader),)
