"""The full description of the maps, path groups and paths that multipathd reports, and lenient parsers for its replies.

Health polls and the verification of an apply use it. `apply.multipathd.map_states` is the compact record for comparing maps before
and after a `reconfigure`.

The output of `show maps json` contains unescaped strings, may follow log lines, may be truncated, and has gained fields over the
years. A well-formed reply takes the fast path, a single typed decode. Any other reply is salvaged map by map. Unreadable maps are
listed, so that callers do not mistake them for missing maps. Field names and values follow libmultipath/print.c, 0.7 to 0.14.
"""

import itertools
import json
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property, lru_cache
from operator import attrgetter
from sys import intern
from typing import Annotated, Any, NamedTuple, TypeVar

import msgspec

from apply.syntax.effective_value import array_settings, effective_lun_settings
from apply.syntax.queueing import QUEUE_FEATURE
from apply.syntax.reader import Statement
from store.text_decoding import replace_unprintable

SIZES_COMMAND = 'show maps raw format "%w|%S"'
"""Lists the WWID and size of each map. The size is rounded for display (`64M`, `1.5T`)."""
PATHS_COMMAND = 'show paths raw format "%w|%i|%d|%S|%m|%z|%s"'
"""Lists WWID, H:C:T:L, device, size, map (`[orphan]` for none), serial and vendor,product[,revision]. The last may contain a `|`."""

Int64 = Annotated[int, msgspec.Meta(ge=-(2**63), le=2**63 - 1)]
"""An integer that fits into a message to other nodes."""


class DaemonPath(msgspec.Struct, frozen=True, gc=False):
    """One path, with the daemon's raw field names and values."""

    dev: str = "-"
    dev_t: str = "#:#"
    dm_st: str = ""
    dev_st: str = ""
    chk_st: str = ""
    checker: str = ""
    pri: Int64 = -1
    host_wwnn: str = "[undef]"
    target_wwnn: str = "[undef]"
    host_wwpn: str = "[undef]"
    target_wwpn: str = "[undef]"
    host_adapter: str = "[undef]"
    lun_hex: str = ""
    marginal_st: str = "normal"


class PathGroup(msgspec.Struct, frozen=True, gc=False):
    """One path group in the daemon's order."""

    selector: str = ""
    pri: Int64 = 0
    dm_st: str = ""
    marginal_st: str = "normal"
    group: Int64 = 0
    paths: tuple[DaemonPath, ...] = ()


class Map(msgspec.Struct, frozen=True, gc=False):
    """One multipath map. `uuid` is the WWID. The daemon's `paths` count is omitted because it includes paths that serve no I/O."""

    uuid: str = ""
    name: str = ""
    sysfs: str = ""
    failback: str = ""
    queueing: str = "-"
    write_prot: str = ""
    dm_st: str = ""
    features: str = ""
    hwhandler: str = ""
    action: str = ""
    vend: str = ""
    prod: str = ""
    rev: str = ""
    path_faults: Int64 = 0
    switch_grp: Int64 = 0
    map_loads: Int64 = 0
    total_q_time: Int64 = 0
    q_timeouts: Int64 = 0
    path_groups: tuple[PathGroup, ...] = ()

    @property
    def device(self) -> tuple[str, str]:
        """The vendor and product. Both are empty while the map has no path that reports them."""
        return _strip_placeholder(self.vend), _strip_placeholder(self.prod)

    @property
    def revision(self) -> str:
        """The array's firmware revision, or an empty string while no path reports it."""
        return _strip_placeholder(self.rev)

    @property
    def checker(self) -> str:
        """The path checker, or an empty string if no path has one."""
        return next((path.checker for _, path in self.paths() if path.checker not in _NO_CHECKER), "")

    @property
    def queues(self) -> bool:
        """Whether the kernel queues I/O when no path is available, regardless of the configuration."""
        return QUEUE_FEATURE in self.features.split()

    def paths(self) -> Iterator[tuple[int, DaemonPath]]:
        """Yield each path once, with its group number. A path that is listed in two groups belongs to the first."""
        devices: set[str] = set()
        for index, group in enumerate(self.path_groups, start=1):
            for path in group.paths:
                if path.dev not in ("-", "") and path.dev in devices:
                    continue
                devices.add(path.dev)
                yield group.group or index, path


class _Document(msgspec.Struct, frozen=True):
    maps: tuple[Map, ...]


class PathDiskInfo(NamedTuple):
    """The disk attributes that one path reports, each empty if unknown. `size` is in the daemon's format, such as `64M`."""

    hcil: str
    size: str
    serial: str
    vendor: str
    product: str


@dataclass(frozen=True)
class LunPaths:
    """The paths that the daemon sees for one WWID.

    `hcil` maps each device to its H:C:T:L, and `paths` to its disk attributes. `assembled` is True if any path is in a map.
    `sizes`, `serials` and `products` collect the non-empty values of all paths. Each should contain a single value.
    """

    wwid: str
    hcil: Mapping[str, str]
    assembled: bool
    vendor: str
    product: str
    size_bytes: int | None
    sizes: frozenset[str] = frozenset()
    serials: frozenset[str] = frozenset()
    products: frozenset[str] = frozenset()
    paths: Mapping[str, PathDiskInfo] = field(default_factory=dict)


@dataclass(frozen=True)
class Topology:
    """The maps of one poll.

    `unreadable` has the WWIDs of maps that could be identified but not parsed. `complete` is False if the list was truncated or a
    map could not be identified. A map that is not listed may then still exist.
    """

    maps: tuple[Map, ...]
    unreadable: frozenset[str] = frozenset()
    complete: bool = True
    issues: tuple[str, ...] = ()
    without_wwid: int = 0
    """The number of maps that the daemon lists without a WWID."""

    @cached_property
    def by_wwid(self) -> dict[str, Map]:
        """The maps by WWID."""
        return dict(zip(map(attrgetter("uuid"), self.maps), self.maps, strict=True))

    @cached_property
    def devices(self) -> dict[str, str]:
        """The `dm-N` device of each map, by WWID."""
        return dict(map(attrgetter("uuid", "sysfs"), self.maps))


_PATH_FIELDS = 7
"""The number of fields in a line of the reply to `PATHS_COMMAND`."""
_NO_CHECKER = frozenset({"", "(null)", "undef", "[undef]"})
NO_VALUE = "##"
"""The placeholder that the daemon prints if a map has no path to take a value from."""
REVISION_LENGTH = 8
"""The maximum length of a disk's revision: 4 characters for SCSI, 8 for NVMe."""
MAX_DAEMON_TEXT = 256
"""The maximum length of a string from the daemon. Real ones have at most 128 characters, and cells are sent to every node."""

Built = TypeVar("Built", bound=msgspec.Struct)
_NESTED: dict[str, type[msgspec.Struct]] = {"path_groups": PathGroup, "paths": DaemonPath}
"""The type of the items of each field that is a list."""

_decoder = msgspec.json.Decoder(_Document)
_lenient_json = json.JSONDecoder(strict=False)
_JSON_START = re.compile(r"^[ \t]*\{", re.MULTILINE)
"""The first `{` that starts a line, after any log lines and prompts."""
_MAP_START = re.compile(r'\{\s*"name"\s*:')
_STRING_LINE = re.compile(r'^([ \t]*"[a-z_0-9]+"\s*:\s*)"(.*)"([ \t\r]*+,?[ \t\r]*+)$', re.MULTILINE)
_SIZE = re.compile(r"([0-9]{1,4}(?:\.[0-9]+)?)([KMGTP])")  # the tools switch to the next unit at 1,024
_UUID = re.compile(r'"uuid"\s*:\s*"([^"\n]*)"')


def namespace_wwid(attribute: str) -> str:
    """Return the WWID under which an NVMe namespace is reported, given its attribute in sysfs."""
    return sanitize(attribute).replace(" ", "_")


def sanitize(text: str) -> str:
    """Make a string from the daemon safe to display and to use as a name: truncated, on one line, without control characters."""
    return replace_unprintable(text[:MAX_DAEMON_TEXT], "\ufffd")


def parse_topology(text: str | bytes) -> Topology:
    """Parse a reply to `show maps json`. Never raises: a reply without JSON yields an empty, incomplete topology."""
    if isinstance(text, bytes):
        text = text.decode("utf-8", "replace")
    match = _JSON_START.search(text)
    if match is None:
        return Topology((), complete=False, issues=("the reply contains no JSON",))
    skipped, body = text[: match.end() - 1], text[match.end() - 1 :]
    issues = (f"{len(skipped.splitlines())} lines before the JSON were skipped",) if skipped.strip() else ()
    try:
        return deduplicate_maps(_decoder.decode(body).maps, issues)
    except (msgspec.MsgspecError, RecursionError):
        return _salvage(body, issues)


def deduplicate_maps(maps: tuple[Map, ...], issues: tuple[str, ...]) -> Topology:
    """Build a topology with one map per WWID.

    multipathd lists a map twice while it has trouble with a mangled name. The entry with more paths is the live one.
    """
    best: dict[str, Map] = {}
    notes = list(issues)
    for mpath in maps:
        if not mpath.uuid:
            notes.append(f"map {mpath.name!r} has no WWID")
            continue
        duplicate = best.get(mpath.uuid)
        if duplicate is not None:
            notes.append(f"{mpath.uuid} is listed twice")
        if duplicate is None or _path_count(mpath) > _path_count(duplicate):
            best[mpath.uuid] = mpath
    return Topology(tuple(best.values()), issues=tuple(notes), without_wwid=sum(not mpath.uuid for mpath in maps))


def _path_count(mpath: Map) -> int:
    return sum(len(group.paths) for group in mpath.path_groups)


def _salvage(body: str, issues: tuple[str, ...]) -> Topology:
    """Parse a reply that the fast path rejected because of wrong types, truncation, unescaped strings or trailing data."""
    notes = list(issues)
    document = _value_at(body)
    if isinstance(document, dict) and isinstance(document.get("maps"), list):
        return _build_topology([(value, "") for value in document["maps"]], notes, complete=True)
    starts = [match.start() for match in _MAP_START.finditer(body)]
    pieces = [body[a:b] for a, b in itertools.pairwise([*starts, len(body)])]
    complete = bool(pieces) and _is_last(pieces[-1])
    notes.append("the JSON is damaged" if complete else "the JSON is truncated or is not a list of maps")
    return _build_topology([(_value_at(piece) or _value_at(_escape_strings(piece)), piece) for piece in pieces], notes, complete=complete)


def _is_last(piece: str) -> bool:
    """Return whether the list ends after this map. If the map cannot be parsed, the list counts as truncated."""
    for text in (piece, _escape_strings(piece)):
        try:
            end = _lenient_json.raw_decode(text)[1]
        except (ValueError, RecursionError):
            continue
        return re.match(r"\s*\]\s*\}", text[end:]) is not None
    return False


def _value_at(text: str) -> Any:
    try:
        return _lenient_json.raw_decode(text)[0]
    except (ValueError, RecursionError):
        return None


def _escape_strings(piece: str) -> str:
    """Escape the string value on each line as JSON requires. The daemon prints one field per line."""
    return _STRING_LINE.sub(lambda m: f"{m[1]}{json.dumps(m[2])}{m[3]}", piece)


def _build_topology(values: list[tuple[Any, str]], notes: list[str], *, complete: bool) -> Topology:
    """Build a topology from decoded values. Each comes with its source text, which is used to identify an unreadable map."""
    maps: list[Map] = []
    unreadable: set[str] = set()
    for value, piece in values:
        if isinstance(value, dict):
            maps.append(_build(Map, value, notes))
            continue
        match = _UUID.search(piece)
        if match is None:
            complete = False
        else:
            unreadable.add(match[1])
        notes.append(f"map {match[1] if match else 'without a readable WWID'} could not be read")
    topology = deduplicate_maps(tuple(maps), tuple(notes))
    return Topology(topology.maps, frozenset(unreadable - topology.by_wwid.keys()), complete, topology.issues, topology.without_wwid)


def _build(kind: type[Built], value: Mapping[str, Any], notes: list[str]) -> Built:
    """Build a struct from `value`. A field of the wrong type keeps its default, and adds a note unless it should be a list."""
    fields: dict[str, object] = {}
    for member in msgspec.structs.fields(kind):
        if member.name not in value:
            continue
        raw = value[member.name]
        if member.name in _NESTED:
            items = raw if isinstance(raw, list) else []
            fields[member.name] = tuple(_build(_NESTED[member.name], item, notes) for item in items if isinstance(item, dict))
        elif member.type is Int64 and type(raw) is int and raw.bit_length() < 64:
            fields[member.name] = raw
        elif member.type is str and isinstance(raw, str | int | float):
            fields[member.name] = str(raw).encode(errors="replace").decode()  # JSON can encode a lone surrogate
        else:
            notes.append(f"field {member.name} has the unexpected type {type(raw).__name__}")
    return kind(**fields)


def parse_sizes(text: str) -> dict[str, int]:
    """Parse the reply to `SIZES_COMMAND` into sizes in bytes by WWID, skipping other lines such as `ok` and log output."""
    sizes: dict[str, int] = {}
    for line in text.splitlines():
        wwid, bar, size = line.rpartition("|")
        in_bytes = parse_size_bytes(size)
        if bar and in_bytes is not None:
            sizes[intern(wwid.strip())] = in_bytes
    return sizes


@lru_cache(maxsize=1024)
def parse_size_bytes(text: str) -> int | None:
    """Convert a rounded size such as `64M` or `1.5T` to bytes. The tools use powers of 1,024, with one decimal below 10."""
    match = _SIZE.fullmatch(text.strip())
    return None if match is None else int(float(match[1]) * 1024 ** (1 + "KMGTP".index(match[2])))


@lru_cache(maxsize=1024)
def size_range(text: str) -> tuple[int, int]:
    """Return the smallest and largest size in bytes that the tools print as `text`. Invalid text yields an unbounded range."""
    match = _SIZE.fullmatch(text.strip())
    if match is None:
        return 0, 2**63
    unit = 1024 ** (1 + "KMGTP".index(match[2]))
    half = 0.0501 if "." in match[1] else 0.501  # the tools calculate in single precision
    return int((float(match[1]) - half) * unit), int((float(match[1]) + half) * unit)


def parse_paths(text: str) -> dict[str, LunPaths]:
    """Parse the reply to `PATHS_COMMAND` and group the paths by WWID. Paths without a WWID are skipped."""
    return {wwid: parse_lun_paths(wwid, lines) for wwid, lines in path_lines_by_wwid(text).items()}


def path_lines_by_wwid(text: str) -> dict[str, list[str]]:
    """Return the lines of a reply to `PATHS_COMMAND` that have a WWID and all other fields."""
    lines: dict[str, list[str]] = {}
    for line in text.splitlines():
        wwid = line.partition("|")[0].strip()
        if wwid and line.count("|") >= _PATH_FIELDS - 1:
            lines.setdefault(intern(wwid), []).append(line)
    return lines


def parse_lun_paths(wwid: str, lines: Iterable[str]) -> LunPaths:
    """Parse the lines that `path_lines_by_wwid` has returned for one LUN."""
    rows = []
    for line in lines:
        _, hcil, dev, size, in_map, serial, device = map(str.strip, line.split("|", _PATH_FIELDS - 1))
        vendor, product = _split_vendor_product(device)
        info = PathDiskInfo(hcil, size if parse_size_bytes(size) else "", "" if serial == "[undef]" else serial, vendor, product)
        rows.append((dev, in_map, info))
    return _build_lun_paths(wwid, rows)


@lru_cache(maxsize=1024)
def _split_vendor_product(text: str) -> tuple[str, str]:
    """Split the text into vendor and product, dropping the revision that follows another comma since 0.9.9."""
    vendor, _, rest = text.partition(",")
    product, comma, revision = rest.rpartition(",")
    return _strip_placeholder(vendor), _strip_placeholder(product if comma and len(revision.strip()) <= REVISION_LENGTH else rest)


def _strip_placeholder(text: str) -> str:
    text = text.strip()
    return "" if text == NO_VALUE else text


def _build_lun_paths(wwid: str, rows: list[tuple[str, str, PathDiskInfo]]) -> LunPaths:
    paths = {dev: info for dev, _, info in rows if dev not in ("", "-")}
    first = rows[0][2]
    return LunPaths(
        wwid,
        {dev: info.hcil for dev, info in paths.items()},
        any(in_map not in ("", "[orphan]") for _, in_map, _ in rows),
        first.vendor,
        first.product,
        parse_size_bytes(first.size),
        frozenset(info.size for _, _, info in rows if info.size),
        frozenset(info.serial for _, _, info in rows if info.serial),
        frozenset(info.product for _, _, info in rows if info.product),
        paths,
    )


@dataclass(frozen=True)
class DaemonSnapshot:
    """One reading of multipathd: its pid, effective configuration, maps and visible paths."""

    pid: int
    config: Statement
    topology: Topology
    lun_paths: Mapping[str, LunPaths]

    @property
    def maps(self) -> dict[str, Map]:
        """The maps by WWID."""
        return self.topology.by_wwid

    @cached_property
    def names(self) -> Mapping[str, str]:
        """The name of each map by WWID."""
        return {wwid: mpath.name for wwid, mpath in self.maps.items()}

    @cached_property
    def luns(self) -> Mapping[str, Mapping[str, str]]:
        """The effective options of each LUN's own section, by WWID."""
        return self.config.luns()

    @property
    def devices_in_maps(self) -> set[str]:
        """The path devices of all maps."""
        return {path.dev for mpath in self.maps.values() for _, path in mpath.paths()}

    def disks_without_map(self, wwids: Iterable[str]) -> dict[str, Mapping[str, str]]:
        """Return the path devices of those of these LUNs that have paths but no map, by WWID."""
        return {wwid: self.lun_paths[wwid].hcil for wwid in sorted(wwids) if wwid in self.lun_paths and wwid not in self.maps}

    def array_of(self, wwid: str) -> tuple[str, str, str]:
        """Return the vendor, product and revision of a LUN, as far as they are known."""
        if mpath := self.maps.get(wwid):
            return (*mpath.device, mpath.revision)
        lun = self.lun_paths.get(wwid)
        return (lun.vendor, lun.product, "") if lun else ("", "", "")

    @cached_property
    def arrays(self) -> Mapping[tuple[str, str, str], str]:
        """The vendor, product and revision of each kind of array that has maps, with the WWID of one of them."""
        samples = {(mpath.vend, mpath.prod, mpath.rev): wwid for wwid, mpath in self.maps.items()}
        return {self.array_of(wwid): wwid for wwid in samples.values()}

    def loaded_settings(self, wwid: str) -> dict[str, str]:
        """Return the settings that the loaded configuration gives a LUN, including those of its array and the defaults."""
        return effective_lun_settings(self.config, array_settings(self.config, *self.array_of(wwid)), self.luns.get(wwid, {}))

    def name_mismatches(self, names: Mapping[str, str]) -> Mapping[str, str]:
        """Return the entries of `names` (by WWID) whose map exists under a different name."""
        return {wwid: name for wwid, name in names.items() if self.names.get(wwid, name) != name}
