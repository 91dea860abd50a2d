"""The LUN file: a TOML description of the LUNs and paths that the simulated host sees, validated field by field."""

import difflib
import re
import time
import tomllib
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from enum import Enum
from pathlib import Path
from typing import Any

from apply.simulated.releases import ReleaseQuirks
from apply.simulated.users import DISK_TYPES, GUEST_TYPES, GuestSpec, Users
from store.errors import UsageError
from store.limits import limit
from store.text_bounds import check_length, check_toml_nesting
from store.text_decoding import InvalidText, read_text

UNDEFINED = "[undef]"
SECTOR_BYTES = 512
_RACY_NS = 100_000_000
"""A file younger than this many nanoseconds (several timer ticks) could be written again without a change of its mtime."""

_SD_MAJORS = (8, 65, 66, 67, 68, 69, 70, 71, 128, 129, 130, 131, 132, 133, 134, 135)  # Linux: 16 disks each, then high minors


def if_defined(name: str) -> str | None:
    """Return a name of a path's ends, or None if the file has left it out."""
    return None if name == UNDEFINED else name


class PathCondition(Enum):
    """A path condition, as the checker, sysfs and the kernel report it.

    `checker` and `device` appear in the listings, and `status` appears in `show status`. A `usable` path counts in a map's `paths`.
    An `alive` path is not failed in the kernel's table.
    """

    READY = ("ready", "running", "up", True, True)
    GHOST = ("ghost", "running", "ghost", True, True)
    FAULTY = ("faulty", "running", "down", False, False)
    OFFLINE = ("faulty", "offline", "down", False, False)
    SHAKY = ("shaky", "running", "shaky", False, False)
    PENDING = ("i/o pending", "running", "pending", False, True)
    TIMEOUT = ("i/o timeout", "running", "timeout", False, False)
    DELAYED = ("delayed", "running", "delayed", False, False)

    def __init__(self, checker: str, device: str, status: str, usable: bool, alive: bool) -> None:
        self.checker = checker
        self.device = device
        self.status = status
        self.usable = usable
        self.alive = alive


_FAULTY_WORDS = ("failed", "disconnected")
"""Other words for `faulty`. multipathd converts the checker's result `disconnected` to that state before it stores it."""
STATE_WORDS: Mapping[str, PathCondition] = {s.name.lower(): s for s in PathCondition} | dict.fromkeys(_FAULTY_WORDS, PathCondition.FAULTY)
TRANSPORT_FAULTS = ("unreachable", "no-route", "dropped", "login-refused", "no-iscsid")
FAULTS = (*TRANSPORT_FAULTS, "unavailable", "lun-refused", "small-requests")


class Phase(Enum):
    """The steps of a path whose remote port or session leaves and returns, in their order."""

    BLOCKED = "blocked"
    """The kernel holds back the I/O. multipathd keeps the path's last state."""
    FAILED = "failed"
    """`fast_io_fail_tmo` or `recovery_tmo` has expired."""
    REMOVED = "removed"
    """`dev_loss_tmo` has expired or the session has ended, and the device is gone."""
    SCANNED = "scanned"
    """The kernel has created a new device."""
    HANDLED = "handled"
    """udev has recorded the device, but multipathd does not know it yet."""
    MAPPED = "mapped"

    def __init__(self, word: str) -> None:
        self.is_down = word in ("blocked", "failed", "removed")
        self.is_arriving = word in ("scanned", "handled")
        self.device_state = {"blocked": "blocked", "failed": "transport-offline"}.get(word, "")


_PHASES = {phase.value: phase for phase in Phase}
_PHASE_WORDS = f"one of {', '.join(_PHASES)}"


@dataclass(frozen=True, slots=True)
class ArrayState:
    """The state of one LUN on the array, where it differs from the state that the host discovered."""

    size_bytes: int | None = None
    """The size to which the array has resized the LUN."""
    needs_scan: bool = False
    """Whether the array exported the LUN after the host's last scan."""
    unmapped: bool = False
    reused_by: str = ""
    """The WWID of the disk that has the LUN's number now."""
    rescanned: bool = False
    """Whether a program scans the LUN's target right after each deletion of a device."""


UNCHANGED = ArrayState()


@dataclass(frozen=True, slots=True)
class IoSpec:
    """The reads that a path carries while it is ready, and its errors."""

    iops: int = 0
    latency_ms: int = 1
    errors_per_minute: int = 0
    timeouts_per_minute: int = 0


_IDLE = IoSpec()
_IO_FIELDS = ("iops", "latency_ms", "errors_per_minute", "timeouts_per_minute")


@dataclass(frozen=True, slots=True)
class PathSpec:
    """One path as the file describes it. Port names have the form that the listings print."""

    dev: str
    dev_t: str
    hcil: tuple[int, int, int, int]
    host_wwnn: str
    host_wwpn: str
    target_wwnn: str
    target_wwpn: str
    host_adapter: str
    lun_hex: str
    protocol: str
    state: PathCondition
    prio: int
    marginal: bool
    size_bytes: int | None = None
    """The size that this path reports, if it is not the LUN's: the path was not rescanned yet, or the LUN is unmapped (0)."""
    port_group: int | None = None
    io: IoSpec = _IDLE
    portal: str = ""
    fault: str = ""
    """One of `FAULTS`: what the kernel shows about the cause while the path is down."""
    phase: Phase = Phase.MAPPED

    @property
    def device_state(self) -> str:
        """The kernel's word for the state of the device. multipathd lists only `running` or `offline`."""
        return self.phase.device_state or self.state.device


@dataclass(frozen=True, slots=True)
class HostPortSpec:
    """A port of the host. It has either a `wwpn`, or an IP `address` on an `interface`."""

    wwpn: str
    address: str
    interface: str
    pci: str
    link: str
    fabric_name: str
    physical: str = ""
    """For a virtual port, the WWPN or the interface of its physical port."""


@dataclass(frozen=True, slots=True)
class LunSpec:
    """One LUN and its paths. `open` means that its map is in use. `removed` means that the map was removed outside the daemon."""

    wwid: str
    vendor: str
    product: str
    rev: str
    serial: str
    size_bytes: int
    hwhandler: str
    open: bool
    paths: tuple[PathSpec, ...]
    removed: bool = False
    users: Users | None = None
    """None if the file does not mention any user of this LUN."""
    array: ArrayState = UNCHANGED
    rejected_checkers: tuple[str, ...] = ()


class LunFile:
    """The LUN file and its last valid content.

    An mtime is only as precise as a timer tick, so a file that was written just before it was read is read again next time.
    """

    def __init__(self, file: Path) -> None:
        self._file = file
        self._content: bytes | None = None
        self._signature: tuple[int, int, int] | None = None
        self.luns: tuple[LunSpec, ...] = ()
        self.host_ports: tuple[HostPortSpec, ...] = ()
        self.release = ReleaseQuirks()
        self.reread()

    def reread(self) -> bool:
        """Reload the file and return whether it changed. Invalid content raises `UsageError` once and leaves `luns` unchanged."""
        try:
            status = self._file.stat()
            signature = (status.st_mtime_ns, status.st_size, status.st_ino)
            if signature == self._signature:
                return False
            with self._file.open("rb") as stream:
                content = stream.read(limit("simulated_lun_file_bytes") + 1)
            self._signature = signature if abs(time.time_ns() - status.st_mtime_ns) > _RACY_NS else None
        except OSError as error:
            previous, self._content = self._content, b""
            if previous == b"":
                return False
            raise UsageError(
                f"{self._file}: {error.strerror}", code="luns-unreadable", hint="Specify a readable TOML file that describes the LUNs"
            ) from None
        if content == self._content:
            return False
        self._content = content
        self.luns, self.release, self.host_ports = parse_host(content, self._file)
        return True


def parse_host(content: bytes, file: Path) -> tuple[tuple[LunSpec, ...], ReleaseQuirks, tuple[HostPortSpec, ...]]:
    """Parse and validate the file. A `UsageError` names the file and the field, such as `lun[0].path[1].state`."""
    try:
        check_length(content, limit("simulated_lun_file_bytes"))
        text = read_text(content)
        check_toml_nesting(text)
        document = tomllib.loads(text)
    except InvalidText as error:
        raise UsageError(f"{file}: {error.message}", code="luns-invalid", hint=error.hint) from None
    except ValueError as error:
        raise UsageError(f"{file}: invalid TOML: {error}", code="luns-invalid") from None
    top = _Table(file, "", document, ("lun", "release", "backports", "host_port"))
    number = top.text("release", "", _matches(r"(\d{1,4}\.\d{1,4}\.\d{1,4})?"), "a release such as 0.11.1")
    backports = top.text("backports", "", _matches(r"[a-z_ ]*"), "keywords that are separated by spaces")
    luns = tuple(_parse_lun(top.table("lun", n, raw), n) for n, raw in enumerate(top.tables("lun")))
    device_fields: dict[str, str] = {}
    for n, lun in enumerate(luns):
        for m, path in enumerate(lun.paths):
            where = f"lun[{n}].path[{m}].dev"
            if path.dev in device_fields:
                raise UsageError(f"{file}: {where}: {path.dev} is already used by {device_fields[path.dev]}", code="luns-invalid")
            device_fields[path.dev] = where
    major, minor, patch = map(int, number.split(".")) if number else (0, 0, 0)
    ports = tuple(_parse_host_port(top.table("host_port", n, raw), n) for n, raw in enumerate(top.tables("host_port")))
    return luns, ReleaseQuirks((major, minor, patch) if number else None, tuple(backports.split())), ports


_USER_FIELDS = ("open", "mount", "volume_group", "guest", "direct")
_ARRAY_FIELDS = ("array_size_bytes", "needs_scan", "unmapped", "reused_by", "rescanned")
_LUN_FIELDS = (
    "wwid", "vendor", "product", "rev", "serial", "size_bytes", "hwhandler", "rejected_checkers", "removed", "path", *_USER_FIELDS,
    *_ARRAY_FIELDS,
)  # fmt: skip
_WWID_FORM = "1 to 127 bytes without a slash"
_GUEST_FIELDS = ("type", "id", "name", "disk", "running")
_PORT_FIELDS = ("wwpn", "address", "interface", "pci", "link", "fabric_name", "physical")
_PATH_FIELDS = (
    "dev", "dev_t", "hcil", "host_wwnn", "host_wwpn", "target_wwnn", "target_wwpn", "host_adapter", "lun_hex", "protocol", "state",
    "prio", "marginal", "size_bytes", "port_group", "portal", "fault", "phase", *_IO_FIELDS,
)  # fmt: skip


class _Table:
    """A TOML table with its location in the file. Its getters reject invalid values and report that location."""

    def __init__(self, file: Path, location: str, raw: Mapping[str, Any], fields: Collection[str]) -> None:
        self._file = file
        self._location = location
        self._raw = raw
        for name in raw:
            if name not in fields:
                suggestions = difflib.get_close_matches(name, fields, 1)
                raise self.error(
                    name,
                    "unknown field",
                    hint=f"Did you mean `{suggestions[0]}`?" if suggestions else f"Use one of these fields: {', '.join(fields)}",
                )

    def error(self, name: str, problem: str, hint: str = "") -> UsageError:
        location = f"{self._location}.{name}" if self._location else name
        return UsageError(f"{self._file}: {location}: {problem}", code="luns-invalid", hint=hint)

    def has(self, name: str) -> bool:
        return name in self._raw

    def tables(self, name: str) -> list[Any]:
        raw = self._raw.get(name, [])
        if not isinstance(raw, list):
            raise self.error(name, f"must be an array of tables, as in [[{name}]]")
        return raw

    def table(self, name: str, index: int, raw: Any) -> "_Table":
        location = f"{self._location}.{name}[{index}]" if self._location else f"{name}[{index}]"
        if not isinstance(raw, dict):
            raise self.error(name, f"must be an array of tables, as in [[{location.split('[')[0]}]]")
        return _Table(
            self._file, location, raw, {"lun": _LUN_FIELDS, "path": _PATH_FIELDS, "guest": _GUEST_FIELDS, "host_port": _PORT_FIELDS}[name]
        )

    def text(self, name: str, default: str | None = None, check: Callable[[str], bool] | None = None, expected: str = "text") -> str:
        value = self._raw.get(name, default)
        if value is None:
            raise self.error(name, "is missing")
        if not isinstance(value, str) or any(c < " " for c in value) or (name in self._raw and check and not check(value)):
            raise self.error(name, f"must be {expected}, not {value!r}")
        return value

    def integer(self, name: str, default: int | None, low: int, high: int, step: int = 1) -> int:
        value = self._raw.get(name, default)
        if value is None:
            raise self.error(name, "is missing")
        if not isinstance(value, int) or isinstance(value, bool) or not low <= value <= high or value % step:
            raise self.error(name, f"must be an integer {low}..{high}{f', a multiple of {step}' if step > 1 else ''}, not {value!r}")
        return value

    def boolean(self, name: str, default: bool = False) -> bool:
        value = self._raw.get(name, default)
        if not isinstance(value, bool):
            raise self.error(name, f"must be true or false, not {value!r}")
        return value


def _parse_lun(table: _Table, index: int) -> LunSpec:
    wwid = table.text("wwid", None, _is_wwid, _WWID_FORM)
    hwhandler = table.text("hwhandler", "0")
    rejected_checkers = table.text("rejected_checkers", "", _matches(r"[a-z0-9_ ]*"), "path checkers that are separated by spaces")
    users = _parse_users(table) if any(map(table.has, _USER_FIELDS)) else None
    return LunSpec(
        wwid=wwid,
        vendor=table.text("vendor"),
        product=table.text("product"),
        rev=table.text("rev", default="0001"),
        serial=table.text("serial", ""),
        size_bytes=table.integer("size_bytes", None, SECTOR_BYTES, 2**63 - SECTOR_BYTES, SECTOR_BYTES),
        hwhandler=hwhandler,
        rejected_checkers=tuple(rejected_checkers.split()),
        open=users is not None and users.keep_map_open,
        users=users,
        removed=table.boolean("removed"),
        array=_parse_array(table) if any(map(table.has, _ARRAY_FIELDS)) else UNCHANGED,
        paths=tuple(_parse_path(table.table("path", n, raw), index, n, hwhandler) for n, raw in enumerate(table.tables("path"))),
    )


def _is_wwid(text: str) -> bool:
    return 1 <= len(text.encode()) <= 127 and "/" not in text


def _parse_array(table: _Table) -> ArrayState:
    if table.boolean("unmapped") and table.has("reused_by"):
        raise table.error("reused_by", "cannot be combined with `unmapped`")
    resized = table.has("array_size_bytes")
    size = table.integer("array_size_bytes", None, SECTOR_BYTES, 2**63 - SECTOR_BYTES, SECTOR_BYTES) if resized else None
    reused_by = table.text("reused_by", "", _is_wwid, _WWID_FORM)
    return ArrayState(size, table.boolean("needs_scan"), table.boolean("unmapped"), reused_by, table.boolean("rescanned"))


def _parse_users(table: _Table) -> Users:
    mount = table.text("mount", "", lambda v: v.startswith("/"), "an absolute path")
    group = table.text("volume_group", "", _matches(r"\w[\w+.-]{0,63}"), "the name of a volume group")
    guests = tuple(_parse_guest(table.table("guest", n, raw), group, mount) for n, raw in enumerate(table.tables("guest")))
    direct = table.text("direct", "", _matches(r"sd[a-z]+"), "the device of one of the LUN's paths, such as sda")
    return Users(table.boolean("open"), mount, group, guests, direct)


def _parse_guest(table: _Table, group: str, mount: str) -> GuestSpec:
    kind = table.text("type", "vm", lambda v: v in GUEST_TYPES, f"one of {', '.join(GUEST_TYPES)}")
    disk = table.text("disk", "lv" if group else "raw", lambda v: v in DISK_TYPES, f"one of {', '.join(DISK_TYPES)}")
    if disk == "image" and not mount:
        raise table.error("disk", "needs a file system", hint="Set `mount` in the guest's [[lun]]")
    if disk == "image" and kind == "ct":
        raise table.error("disk", "is not simulated for a container", hint="Use `lv` or `thin`")
    if disk in ("lv", "thin") and not group:
        raise table.error("disk", "needs a volume group", hint="Set `volume_group` in the guest's [[lun]]")
    name = table.text("name", None if kind == "libvirt" else "", _matches(r"[\w.-]{1,64}"), "up to 64 letters, digits, dots and dashes")
    return GuestSpec(kind, table.integer("id", None, 1, 999_999_999), name, disk, table.boolean("running", True))


def _parse_path(table: _Table, lun: int, index: int, hwhandler: str) -> PathSpec:
    dev = table.text("dev", check=_matches(r"[a-z][a-z0-9]*"), expected="a kernel device name such as sda")
    hcil = table.text("hcil", f"{index}:0:0:{lun + 1}", _matches(r"\d{1,9}(:\d{1,9}){3}"), "host:channel:id:lun")
    host, channel, target, number = (int(part) for part in hcil.split(":"))
    dev_t = table.text("dev_t", _device_number(dev), _matches(r"\d+:\d+"), "major:minor")
    lun_hex = table.text("lun_hex", _lun_hex(number), _matches(r"0x[0-9a-f]{1,16}"), "0x and up to 16 hex digits")
    phase = _PHASES[table.text("phase", "mapped", _PHASES.__contains__, _PHASE_WORDS)]
    usual_state = "offline" if phase in (Phase.FAILED, Phase.REMOVED) else "ready"
    word = table.text("state", usual_state, lambda v: v in STATE_WORDS, f"one of {', '.join(STATE_WORDS)}")
    state = STATE_WORDS[word]
    host_wwpn = table.text("host_wwpn", UNDEFINED)
    target_wwnn = table.text("target_wwnn", UNDEFINED)
    usual_prio = (1 if state is PathCondition.GHOST else 50) if "alua" in hwhandler else 1
    return PathSpec(
        dev=dev,
        dev_t=dev_t,
        hcil=(host, channel, target, number),
        host_wwnn=table.text("host_wwnn", UNDEFINED),
        host_wwpn=host_wwpn,
        target_wwnn=target_wwnn,
        target_wwpn=table.text("target_wwpn", UNDEFINED),
        host_adapter=table.text("host_adapter", UNDEFINED),
        lun_hex=lun_hex,
        protocol=table.text("protocol", _guess_protocol(host_wwpn, target_wwnn)),
        state=state,
        prio=table.integer("prio", usual_prio, -1, 2**31 - 1),
        marginal=table.boolean("marginal"),
        size_bytes=table.integer("size_bytes", None, 0, 2**63 - SECTOR_BYTES, SECTOR_BYTES) if table.has("size_bytes") else None,
        port_group=table.integer("port_group", None, 0, 65535) if table.has("port_group") else None,
        io=IoSpec(**io) if (io := {name: table.integer(name, None, 0, 10**6) for name in _IO_FIELDS if table.has(name)}) else _IDLE,
        portal=table.text("portal", "", _matches(r"[0-9.]{7,15}:\d{1,5}"), "an IPv4 address and a port, such as 10.0.1.200:3260"),
        fault=table.text("fault", "", lambda v: v in FAULTS, f"one of {', '.join(FAULTS)}"),
        phase=phase,
    )


def _parse_host_port(table: _Table, index: int) -> HostPortSpec:
    if table.has("wwpn") == table.has("address"):
        raise table.error("wwpn", "specify either `wwpn` or `address`")
    is_wwn, wwn = _matches(r"0x[0-9a-f]{1,16}"), "0x and up to 16 hex digits"
    is_interface, interface = _matches(r"\w[\w.-]{0,14}"), "the name of a network interface"
    is_port, port = (is_wwn, wwn) if table.has("wwpn") else (is_interface, interface)
    return HostPortSpec(
        wwpn=table.text("wwpn", "", is_wwn, wwn),
        address=table.text("address", "", _matches(r"[0-9a-f.:]{2,45}"), "an IP address"),
        interface=table.text("interface", f"eth{index}", is_interface, interface),
        pci=table.text("pci", "", _matches(r"[0-9a-f]{4}(:[0-9a-f]{2}){2}\.[0-7]"), "a PCI address such as 0000:3b:00.1"),
        link=table.text("link", "up", lambda v: v in ("up", "down"), "up or down"),
        fabric_name=table.text("fabric_name", "0x0", is_wwn, wwn),
        physical=table.text("physical", "", is_port, port),
    )


def _matches(pattern: str) -> Callable[[str], bool]:
    return lambda value: re.fullmatch(pattern, value, re.ASCII) is not None


def _device_number(dev: str) -> str | None:
    """Return the `major:minor` of an sd device (Linux Documentation/admin-guide/devices.txt), or None for other drivers."""
    match = re.fullmatch(r"sd([a-z]{1,5})", dev)
    if match is None:
        return None
    index = 0
    for letter in match[1]:
        index = index * 26 + ord(letter) - ord("a") + 1
    index -= 1
    return f"{_SD_MAJORS[index >> 4 & 15]}:{(index & 15) << 4 | index & 0xFFF00}"


def _lun_hex(number: int) -> str:
    """Return the SAM LUN field, with peripheral addressing below 256 and flat addressing above."""
    return f"0x{(number if number < 256 else 0x4000 | number & 0x3FFF) << 48:016x}"


def _guess_protocol(host_wwpn: str, target_wwnn: str) -> str:
    if host_wwpn != UNDEFINED:
        return "scsi:fcp"
    return "scsi:iscsi" if target_wwnn.startswith(("iqn.", "eui.", "naa.")) else "scsi:unspec"
