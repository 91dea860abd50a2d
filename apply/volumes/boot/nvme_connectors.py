"""The units that connect NVMe controllers at boot, and their entries. The rules are those of nvme-cli 2.13 (fabrics.c).

discovery.conf and the units can contain keys. A result shows only whether there is one. All calls block.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from apply.cells.connections import NVME_CONFIG
from apply.host.kernel.files import list_names, read_bytes_or_empty
from apply.host.kernel.nvme_connections import DISCOVERY_NQN
from apply.host.nvme_config import stored_controllers
from apply.host.path_facts import NvmeAddress
from apply.volumes.boot.units import Units

NVME_DIRECTORY, DISCOVERY_CONF = "/etc/nvme", "/etc/nvme/discovery.conf"
AUTOCONNECT = "nvmf-autoconnect.service"
DAEMONS = ("stacd.service", "nvme-discoverd.service")
"""The services of nvme-stas and of nvme-cli 3, which can find their subsystems without an entry."""
DISCOVERY_PORT, IO_PORT = "8009", "4420"
_OTHER_FILES = "nvme-fabrics.conf"
"""The beginning of the names of nvme-cli 3's file and of its drop-in directory."""
_COMMAND = re.compile(r"\bnvme\s+(connect-all|connect)\b")
_PLAIN_COMMAND = re.compile(r"[-@:+!]*(?:\S*/)?nvme\s+connect(?:-all)?(?:\s[^$%;'\"\\]*)?")
_SHORT_OPTIONS = {"t": "transport", "a": "traddr", "s": "trsvcid", "n": "nqn", "w": "host-traddr", "f": "host-iface"}
_SHORT_OPTIONS |= {"q": "hostnqn", "I": "hostid", "S": "dhchap-secret", "J": "config"}
_OTHER_TEXTS = ("C", "dhchap-ctrl-secret", "context")
_NUMBERS = re.compile(
    r"[iWPQkclFT]|nr-(?:io|write|poll)-queues|queue-size|keep-alive-tmo|reconnect-delay|ctrl-loss-tmo|fast_io_fail_tmo|tos"
)
_INTEGER = re.compile(r"-?(?:0|[1-9][0-9]{0,8})")
_NOT_FOR_CONNECT = ("p", "persistent", "quiet", "force", "no-nbft")
_NOT_FOR_LINES = ("no-nbft", "context", "config")
"""The options of `nvme connect-all` that `nvme connect` and a line of discovery.conf do not have."""
_FLAGS = re.compile(r"[pgGDv]|persistent|hdr-digest|data-digest|duplicate-connect|disable-sqflow|quiet|verbose|force|no-nbft")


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


class Connector(NamedTuple):
    """A unit with its entries. Only `AUTOCONNECT` is listed even if the boot does not start it."""

    unit: str
    entries: Sequence[Entry]


def read_connectors(root: Path, units: Units) -> list[Connector]:
    """Return the connectors that have an entry. Raises OSError if a file is unreadable."""
    of_files = list(_file_entries(root))
    connectors = [Connector(unit, [Entry(unit)]) for unit in DAEMONS if units.starts(unit)]
    for unit in sorted({AUTOCONNECT, *(unit for unit in units.started if unit.endswith(".service"))}):
        commands = [command for step in ("Pre", "", "Post") for command in units.values(unit, f"Service.ExecStart{step}")]
        if unit == AUTOCONNECT and not commands:  # it is masked or not installed
            commands = ["nvme connect-all"]
        if entries := [entry for command in commands for entry in _command_entries(unit, command, of_files)]:
            connectors.append(Connector(unit, entries))
    return connectors


def _file_entries(root: Path) -> Iterator[Entry]:
    if _has_content(root, NVME_CONFIG):
        for stored in stored_controllers(root):
            if stored.application in ("", "autoconnect"):
                # `connect-all` also takes the entry of an I/O controller for that of a discovery controller.
                yield Entry(NVME_CONFIG, _with_port(stored.address, ""), stored.interface, "", stored.host_nqn, stored.host_id)
    if _has_content(root, DISCOVERY_CONF):
        for line in read_bytes_or_empty(root / DISCOVERY_CONF.lstrip("/")).decode(errors="replace").split("\n"):
            if line.strip() and not line.lstrip().startswith("#"):
                # nvme-cli splits at each blank, and ignores the names and the key of a line.
                entry = _entry(DISCOVERY_CONF, _options(re.split("[ =]", line), _NOT_FOR_LINES), is_direct=False)
                yield entry._replace(host_nqn="", host_id="", has_key=False)
    for name in list_names(root / NVME_DIRECTORY.lstrip("/"), _OTHER_FILES):
        yield Entry(f"{NVME_DIRECTORY}/{name}")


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
    words = re.split(r"\s+|(?<=[a-z])=(?=\S)", command[match.end() :])
    is_direct = match[1] == "connect"
    options = _options(words, _NOT_FOR_CONNECT if is_direct else ()) if _PLAIN_COMMAND.fullmatch(command) else None
    if options is None or "config" in options:
        return [Entry(unit)]
    if is_direct or "transport" in options or "traddr" in options:
        return [_entry(unit, options, is_direct=is_direct)]
    own = _entry(unit, options, is_direct=False)
    return [
        entry._replace(host_nqn=entry.host_nqn or own.host_nqn, host_id=entry.host_id or own.host_id, has_key=own.has_key)
        for entry in of_files
    ]


def _options(words: Sequence[str], refused: Sequence[str]) -> Mapping[str, str] | None:
    """Return the values by their long names, or None if an option or a value may be wrong. nvme-cli refuses such a line."""
    options, pending = {}, iter(words)
    for word in pending:
        if not word.startswith("-"):
            continue
        name = _SHORT_OPTIONS.get(word.lstrip("-"), word.lstrip("-"))
        if name in refused:
            return None
        if _FLAGS.fullmatch(name):
            continue
        options[name] = value = next(pending, "")
        is_text = (name in _SHORT_OPTIONS.values() or name in _OTHER_TEXTS) and bool(value)
        is_number = _NUMBERS.fullmatch(name) and _INTEGER.fullmatch(value)
        if not is_text and not is_number:
            return None
    return options


def _entry(place: str, options: Mapping[str, str] | None, *, is_direct: bool) -> Entry:
    if options is None or (is_direct and "nqn" not in options):
        return Entry(place)
    nqn = options["nqn"] if is_direct else ""
    discovery_nqn = "" if is_direct or options.get("nqn") == DISCOVERY_NQN else options.get("nqn", "")
    address = NvmeAddress(*(options.get(name, "") for name in ("transport", "traddr", "trsvcid", "host-traddr")))
    names = options.get("hostnqn", ""), options.get("hostid", "")
    return Entry(place, _with_port(address, nqn), options.get("host-iface", ""), nqn, *names, "dhchap-secret" in options, discovery_nqn)


def _with_port(address: NvmeAddress, nqn: str) -> NvmeAddress:
    default = DISCOVERY_PORT if address.transport == "tcp" and not nqn else IO_PORT
    return NvmeAddress(address.transport, address.traddr, address.trsvcid or default, address.host_traddr)
