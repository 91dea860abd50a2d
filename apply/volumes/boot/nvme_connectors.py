"""The units that connect NVMe controllers at boot, and their entries. The rules are those of nvme-cli 2.13 (fabrics.c).

The entries of nvme-cli 3 are not evaluated, so only a boot shows where they lead.

discovery.conf and the units can contain keys. A result shows only whether there is one. All calls block.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from apply.cells.connections import NVME_CONFIG
from apply.host.kernel.files import read_bytes_or_empty
from apply.host.kernel.nvme_connections import DISCOVERY_NQN
from apply.host.nvme_boot_file import NVME_BOOT_FILE, read_boot_entries
from apply.host.nvme_config import FABRICS_CONF, fabrics_files, stored_controllers
from apply.host.path_facts import NvmeAddress
from apply.options.portals import canonical_portal
from apply.volumes.boot.nvme_options import Syntax, parse_options
from apply.volumes.boot.nvme_unit import NVME_UNIT, runs_own_script
from apply.volumes.boot.tools import host_path
from apply.volumes.boot.units import Units

NVME_DIRECTORY, DISCOVERY_CONF = "/etc/nvme", "/etc/nvme/discovery.conf"
AUTOCONNECT = "nvmf-autoconnect.service"
STAS, DISCOVERD = DAEMONS = ("stacd.service", "nvme-discoverd.service")
"""The services of nvme-stas, which can find its subsystems without an entry, and of nvme-cli 3."""
DISCOVERY_PORT, IO_PORT = "8009", "4420"
_CONTROLLER_LINE = re.compile(rb"^[ \t]*controller[ \t]*=", re.MULTILINE)
_COMMAND = re.compile(r"\bnvme\s+(connect-all|connect)\b")
_PLAIN_COMMAND = re.compile(r"[-@:+!]*(?:\S*/)?nvme\s+connect(?:-all)?(?:\s[^$%;'\"\\]*)?")


class Entry(NamedTuple):
    """An address to which a unit connects. Without `nqn`, it is a discovery controller, and all that this lists is connected.

    An entry without an `address` may lead to any controller, because its options are not known.
    """

    place: str
    """The file or the unit that has the entry."""
    address: NvmeAddress | None = None
    interface: str = ""
    nqn: str = ""
    host_nqn: str = ""
    host_id: str = ""
    """The names, if the entry sets its own."""
    has_key: bool = False
    discovery_nqn: str = ""
    """The NQN under which the entry expects a discovery controller, unless that is the well-known one."""

    def may_lead_to(self, nqn: str, address: NvmeAddress) -> bool:
        """Return whether the entry may result in a controller of this subsystem at this address."""
        if self.address is None:
            return True
        if self.address.transport != address.transport or not self.address.traddr:
            return False
        if not self.nqn:
            return self.discovery_nqn != nqn  # the kernel refuses to use a subsystem for discovery
        portal = canonical_portal(portal_text(self.address.traddr, self.address.trsvcid))  # it is empty for a host name
        return self.nqn == nqn and portal in ("", portal_text(address.traddr, address.trsvcid))


class Connector(NamedTuple):
    """A unit with its entries. Only `NvmeCli.unit` and `NVME_UNIT` are listed even if the boot does not start them."""

    unit: str
    entries: Sequence[Entry]


class NvmeCli(NamedTuple):
    """The installed nvme-cli: its unit that connects at boot, and its file with hosts and keys."""

    unit: str = AUTOCONNECT
    config: str = NVME_CONFIG

    @property
    def is_version_3(self) -> bool:
        """Whether `FABRICS_CONF` has replaced the older files."""
        return self.config == FABRICS_CONF

    @property
    def key_place(self) -> str:
        """Where a host's key belongs, as the rest of a sentence."""
        if self.is_version_3:
            return f"as `kxchap-secret` to the section [Host] of {FABRICS_CONF}"
        return f"as `dhchap_key` to the host's entry in {NVME_CONFIG}"


def installed_nvme_cli(root: Path, units: Units) -> NvmeCli:
    """Return the installed version, which its units and files reveal. Since 3.2, it has only the daemon by default."""
    if units.exists(DISCOVERD):
        return NvmeCli(DISCOVERD if units.starts(DISCOVERD) or not units.exists(AUTOCONNECT) else AUTOCONNECT, FABRICS_CONF)
    has_new_unit = "--owner" in units.value(AUTOCONNECT, "Service.ExecStart")
    has_new_file = fabrics_files(root) or (root / f"{FABRICS_CONF.lstrip('/')}.sample").exists()
    return NvmeCli(AUTOCONNECT, FABRICS_CONF) if has_new_unit or has_new_file else NvmeCli()


def read_connectors(root: Path, units: Units, cli: NvmeCli) -> list[Connector]:
    """Return the connectors that have an entry. Raises OSError if a file is unreadable."""
    of_files = _version_3_entries(root) if cli.is_version_3 else list(_file_entries(root))
    connectors = [Connector(STAS, [Entry(STAS)])] if units.starts(STAS) else []
    if cli.unit == DISCOVERD and of_files:
        connectors.append(Connector(DISCOVERD, of_files))
    for unit in sorted({cli.unit, *(unit for unit in units.started if unit.endswith(".service"))}):
        commands = [command for step in ("Pre", "", "Post") for command in units.values(unit, f"Service.ExecStart{step}")]
        if unit == AUTOCONNECT and not commands:  # it is masked or not installed
            commands = ["nvme connect-all"]
        if entries := [entry for command in commands for entry in _command_entries(unit, command, of_files)]:
            connectors.append(Connector(unit, entries))
    if listed := list(_listed_entries(root, units)):
        connectors.insert(0, Connector(NVME_UNIT, listed))
    return connectors


def portal_text(address: str, port: str) -> str:
    """Return `address:port`, in the canonical form unless the address is a host name."""
    text = f"[{address}]:{port}" if ":" in address else f"{address}:{port}"
    return canonical_portal(text) or text


def _listed_entries(root: Path, units: Units) -> Iterator[Entry]:
    """Yield the entries of Pathmesh's own list. If an admin has changed the unit's command, it is unknown where they lead."""
    is_changed = units.starts(NVME_UNIT) and not runs_own_script(units)
    for entry in read_boot_entries(root):
        address = None if is_changed else NvmeAddress("tcp", entry.address, entry.port, "")
        yield Entry(NVME_BOOT_FILE, address, nqn=entry.nqn)


def _file_entries(root: Path) -> Iterator[Entry]:
    if _has_content(root, NVME_CONFIG):
        for stored in stored_controllers(root):
            if stored.application in ("", "autoconnect"):
                # `connect-all` also takes the entry of an I/O controller for that of a discovery controller.
                yield Entry(NVME_CONFIG, _with_port(stored.address, ""), stored.interface, host_nqn=stored.host_nqn, host_id=stored.host_id)
    if _has_content(root, DISCOVERY_CONF):
        for line in read_bytes_or_empty(root / DISCOVERY_CONF.lstrip("/")).decode(errors="replace").split("\n"):
            if line.strip() and not line.lstrip().startswith("#"):
                # nvme-cli splits at each blank, and ignores the names and the key of a line.
                entry = _entry(DISCOVERY_CONF, parse_options(re.split("[ =]", line), Syntax.LINE), is_direct=False)
                yield entry._replace(host_nqn="", host_id="", has_key=False)


def _version_3_entries(root: Path) -> list[Entry]:
    """Return one entry for each file with a controller.

    The older files count until a command has converted them. The boot cannot do that, because its unit may not write to /etc.
    """
    places = [host_path(root, file) for file in fabrics_files(root) if _CONTROLLER_LINE.search(file.read_bytes())]
    if not (root / FABRICS_CONF.lstrip("/")).exists():
        places += dict.fromkeys(entry.place for entry in _file_entries(root))
    return [Entry(place) for place in places]


def _has_content(root: Path, file: str) -> bool:
    """Return whether a file exists and is not empty. Raises OSError if it is unreadable."""
    try:
        with (root / file.lstrip("/")).open("rb") as stream:
            return bool(stream.read(1))
    except FileNotFoundError:
        return False


def _command_entries(unit: str, command: str, of_files: Sequence[Entry]) -> Sequence[Entry]:
    match = _COMMAND.search(command)
    if match is None or "--nbft" in command:
        return ()
    is_direct = match[1] == "connect"
    options = parse_options(command[match.end() :].split(), Syntax.CONNECT if is_direct else Syntax.CONNECT_ALL)
    if options is None or not _PLAIN_COMMAND.fullmatch(command):
        return [Entry(unit)]
    if is_direct or "transport" in options or "traddr" in options:
        return [_entry(unit, options, is_direct=is_direct)]
    own = _entry(unit, options, is_direct=False)
    return [
        entry._replace(host_nqn=entry.host_nqn or own.host_nqn, host_id=entry.host_id or own.host_id, has_key=own.has_key)
        for entry in of_files
    ]


def _entry(place: str, options: Mapping[str, str] | None, *, is_direct: bool) -> Entry:
    if options is None or (is_direct and "nqn" not in options):
        return Entry(place)
    nqn = options["nqn"] if is_direct else ""
    address = NvmeAddress(*(options.get(name, "") for name in ("transport", "traddr", "trsvcid", "host-traddr")))
    return Entry(
        place,
        _with_port(address, nqn),
        interface=options.get("host-iface", ""),
        nqn=nqn,
        host_nqn=options.get("hostnqn", ""),
        host_id=options.get("hostid", ""),
        has_key="dhchap-secret" in options or "kxchap-secret" in options,
        discovery_nqn="" if is_direct or options.get("nqn") == DISCOVERY_NQN else options.get("nqn", ""),
    )


def _with_port(address: NvmeAddress, nqn: str) -> NvmeAddress:
    default = DISCOVERY_PORT if address.transport == "tcp" and not nqn else IO_PORT
    return NvmeAddress(address.transport, address.traddr, address.trsvcid or default, address.host_traddr)
