"""The settings that keep multipathd from creating a map, and the narrowest exceptions to them. This module does no I/O.

`apply.reconcile.maps.persistence` asks the same of the maps that exist. The rules follow libmultipath's blacklist.c and wwids.c.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

from apply.cells.unmapped import Cause, Obstacle
from apply.config.checks.blacklist import FilterRule, PathFilter
from apply.config.host_facts import ReportedLun
from apply.files.find_multipaths import needs_allow_list
from apply.multipathd.topology import DaemonSnapshot, sanitize
from apply.options.posix_regex import exact_pattern
from apply.reconcile.maps.disabled_queueing import array_setting
from apply.reconcile.maps.persistence import next_find_multipaths
from apply.syntax.reader import Statement, read_conf

MAX_ADMITTED = 8
_IDENTIFYING_PROPERTIES = ("ID_SCSI_SERIAL", "ID_SERIAL_SHORT")
"""The candidates for an exception besides the property with the WWID. Many local disks lack them."""


class PathDevice(NamedTuple):
    """One disk of the host. `properties` are the names in udev's record, and are empty if udev has none."""

    dev: str
    wwid: str = ""
    vendor: str = ""
    product: str = ""
    protocol: str = ""
    size_bytes: int = 0
    properties: frozenset[str] = frozenset()


class MapRules:
    """The rules of one host. `files` has the texts of multipathd's files, and `disks` all disks that are in no map."""

    def __init__(self, daemon: DaemonSnapshot, files: Mapping[str, str], allowed: Collection[str], disks: Sequence[PathDevice]) -> None:
        self._daemon = daemon
        self._allowed = allowed
        self._disks = disks
        self._modes = (daemon.config.merged("defaults").get("find_multipaths", "strict"), next_find_multipaths(daemon, files))
        self._statements = {file: list(read_conf(text).children) for file, text in files.items()}
        self._listed = {dev for lun in daemon.lun_paths.values() for dev in lun.hcil}
        self._filters: dict[str, tuple[dict[str, PathFilter], PathFilter]] = {}
        self._admitted: dict[str, list[tuple[str, str]]] = {}
        self._wwid_properties: dict[tuple[str, str], str] = {}

    def obstacles(self, paths: Sequence[PathDevice]) -> Iterator[Obstacle]:
        """Yield all obstacles of the LUN with these paths."""
        yield from self._blacklist(paths)
        yield from self._missing_property(paths)
        if paths[0].wwid not in self._allowed:
            modes = [mode for mode in self._modes if needs_allow_list(mode, len(paths))]
            yield from (Obstacle(Cause.ALLOW_LIST.value, sanitize(mode)) for mode in modes[:1])
        sizes = {path.size_bytes: path.dev for path in reversed(paths) if path.size_bytes}
        if len(sizes) > 1:
            yield Obstacle(Cause.SIZES_DIFFER.value, ", ".join(f"{sizes[size]} has {size:,} bytes" for size in sorted(sizes)[:2]))

    def _blacklist(self, paths: Sequence[PathDevice]) -> Iterator[Obstacle]:
        """Yield one rule for each criterion, because an exception lifts all rules of its own criterion and no other."""
        first: dict[str, tuple[str, FilterRule, str, PathDevice]] = {}
        for path in paths:
            for file, rule, matched in self._matches(path):
                first.setdefault(rule.criterion, (file, rule, matched, path))
        for file, rule, matched, path in first.values():
            obstacle = Obstacle(
                Cause.BLACKLIST.value, sanitize(_rule_text(rule)), sanitize(f"{file}:{rule.statement.line}") if file else ""
            )
            # Where no property is required yet, the first exception for one would exclude all disks that lack it.
            is_first_property = rule.criterion == "property" and not self._filters_with("")[1].excepted_properties
            if rule.criterion == "wwid" or is_first_property:
                yield obstacle
            else:
                yield self._with_exception(obstacle, _exception(rule, matched, path), path.wwid)

    def _missing_property(self, paths: Sequence[PathDevice]) -> Iterator[Obstacle]:
        for path in paths:
            attribute = self._wwid_property(path)
            if path.dev not in self._listed and path.properties and attribute and attribute not in path.properties:
                yield Obstacle(Cause.MISSING_PROPERTY.value, sanitize(attribute))
                return
            if required := self._required_properties(path):
                obstacle = Obstacle(Cause.MISSING_PROPERTY.value, sanitize(required))
                names = [name for name in _IDENTIFYING_PROPERTIES if all(name in other.properties for other in paths)]
                choices = [self._with_exception(obstacle, f"property {exact_pattern(name)}", path.wwid) for name in (attribute, *names)]
                yield min(choices, key=lambda choice: len(choice.admits) + choice.more_admitted)
                return

    def _with_exception(self, obstacle: Obstacle, exception: str, wwid: str) -> Obstacle:
        if exception not in self._admitted:
            self._admitted[exception] = self._admitted_by(exception)
        names = [name for name, other in self._admitted[exception] if other != wwid]
        admits = tuple(names[:MAX_ADMITTED])
        return Obstacle(obstacle.cause, obstacle.value, obstacle.place, sanitize(exception), admits, len(names) - len(admits))

    def _admitted_by(self, exception: str) -> list[tuple[str, str]]:
        """Return the description and the WWID of each LUN or local disk that an exception admits, sorted."""
        excluded = (disk for disk in reversed(self._disks) if self._is_excluded(disk, ""))
        first = {disk.wwid or disk.dev: disk for disk in excluded if not self._is_excluded(disk, exception)}
        return sorted((sanitize(f"{disk.dev} ({disk.wwid})" if disk.wwid else disk.dev), disk.wwid) for disk in first.values())

    def _is_excluded(self, path: PathDevice, exception: str) -> bool:
        return any(self._matches(path, exception)) or bool(self._required_properties(path, exception))

    def _matches(self, path: PathDevice, exception: str = "") -> Iterator[tuple[str, FilterRule, str]]:
        """Yield the file, the rule and the matched text of all that excludes a path. The daemon's own rules come last, without a file."""
        of_files, of_daemon = self._filters_with(exception)
        report = ReportedLun("", path.vendor, path.product, (path.dev,), (path.protocol,) if path.protocol else ())
        for file, path_filter in (*of_files.items(), *([] if path.dev in self._listed else [("", of_daemon)])):
            yield from ((file, rule, matched) for rule, matched in path_filter.all_matches(report, path.wwid, path.properties))

    def _required_properties(self, path: PathDevice, exception: str = "") -> str:
        """Return the patterns of the properties of which a path must have one, if it has none. Some distributions require none."""
        if path.dev in self._listed or self._wwid_property(path) not in path.properties:
            return ""
        required = self._filters_with("")[1].excepted_properties
        has_one = any(rule.matches(name, "") for rule in self._filters_with(exception)[1].excepted_properties for name in path.properties)
        return "" if has_one else " or ".join(rule.key[1] for rule in required)

    def _wwid_property(self, path: PathDevice) -> str:
        array = path.vendor, path.product
        if array not in self._wwid_properties:  # the search visits every statement of the configuration
            self._wwid_properties[array] = array_setting(self._daemon.config, array, "uid_attribute") or "ID_SERIAL"
        return self._wwid_properties[array]

    def _filters_with(self, exception: str) -> tuple[dict[str, PathFilter], PathFilter]:
        """Return the filters of each file and of the running daemon, as they would be with one more exception."""
        if exception not in self._filters:
            lines = exception.replace("{ ", "{\n").replace('" product', '"\nproduct').replace('" }', '"\n}')
            added: list[Statement] = list(read_conf(f"blacklist_exceptions {{\n{lines}\n}}\n").children)
            running = list(self._daemon.config.children)
            everything = [*added, *running, *(statement for of_file in self._statements.values() for statement in of_file)]
            of_files = {file: PathFilter(statements, everything) for file, statements in self._statements.items()}
            self._filters[exception] = of_files, PathFilter(running, added)
        return self._filters[exception]


def _rule_text(rule: FilterRule) -> str:
    if rule.criterion != "device":
        return f'{rule.criterion} "{rule.key[1]}"'
    patterns = (f'{name} "{pattern}"' for name, pattern in zip(("vendor", "product"), rule.key[1:], strict=True) if pattern)
    return f"device {{ {' '.join(patterns)} }}"


def _exception(rule: FilterRule, matched: str, path: PathDevice) -> str:
    if rule.criterion == "device":
        return f"device {{ vendor {exact_pattern(path.vendor)} product {exact_pattern(path.product)} }}"
    if rule.criterion == "devnode":  # the names of the paths change at a reboot, and could then admit any disk
        return 'devnode "^nvme[0-9]"' if path.dev.startswith("nvme") else 'devnode "^sd[a-z]"'
    return f"{rule.criterion} {exact_pattern(matched)}"
