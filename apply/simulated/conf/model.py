"""The simulated daemon's effective configuration: all files merged, and the resulting options for a map or path."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import NamedTuple

from apply.options.posix_regex import Regex, try_compile_regex
from apply.simulated.conf.devices import QUEUE_IF_NO_PATH, RETAIN_HANDLER, Device, device_key, matching_devices, merge_devices
from apply.simulated.conf.dialect import Dialect, dialect_of
from apply.simulated.conf.keywords import (
    C_UINT_MAX,
    FILTER_DEVICE_KEYWORDS,
    FILTER_KEYWORDS,
    INVALID_POLLING_INTERVAL,
    ConfValue,
    ValueParser,
    ValueResult,
)
from apply.simulated.conf.parser import Block, ConfSetting, ConfWarning, ParsedFile
from apply.simulated.lun_file import LunSpec, PathSpec
from apply.simulated.releases import USUAL_RELEASE, ReleaseQuirks

ConfOptions = Mapping[str, ConfValue]

DEFAULT_INTERVAL = 5  # seconds between path checks; max_polling_interval defaults to four times this

_BUILT_IN_DEVNODE = "!^(sd[a-z]|dasd[a-z]|nvme[0-9])"
_BUILT_IN_PROPERTY = "(SCSI_IDENT_|ID_WWN)"
_BUILT_IN_DEVICES = tuple(
    tuple(entry.split(":"))
    for entry in (
        "SGI:Universal Xport", "^DGC:LUNZ", "EMC:LUNZ", "DELL:Universal Xport", "FUJITSU:Universal Xport", "IBM:Universal Xport",
        "IBM:S/390", "LENOVO:Universal Xport", "(NETAPP|LSI|ENGENIO):Universal Xport", "STK:Universal Xport", "SUN:Universal Xport",
        "(Intel|INTEL):VTrak V-LUN", "Promise:VTrak V-LUN", "Promise:Vess V-LUN",
    )
)  # fmt: skip
_ACCESS_KEYWORDS = frozenset({"mode", "uid", "gid"})
FILTER_ATTRIBUTES = ("devnode", "wwid", "property", "protocol")
DeviceRule = tuple[str | None, str | None]


class Filter(NamedTuple):
    """A blacklist or its exceptions: rules by attribute, and (vendor, product) pairs in which one element may be missing."""

    rules: Mapping[str, tuple[str, ...]]
    devices: tuple[DeviceRule, ...]

    def matches(self, attribute: str, subject: str) -> bool:
        return any(_rule(r).matches(subject) for r in self.rules[attribute])

    def matches_device(self, vendor: str, product: str) -> bool:
        return any(_rule(v or ".*").matches(vendor) and _rule(p or ".*").matches(product) for v, p in self.devices)


@dataclass(frozen=True, slots=True)
class MapOptions:
    """The effective options of one map. `no_path_retry` is undef, fail, queue or a number of checks."""

    alias: str | None
    friendly_prefix: str | None
    selector: str
    policy: str
    features: tuple[str, ...]
    no_path_retry: str
    failback: str
    flushes: bool
    """Whether `flush_on_last_del` ends the queueing when the last path device is deleted, even if the map is in use."""


@dataclass(frozen=True, slots=True)
class PathOptions:
    """The effective options of one path."""

    checker: str
    prio: str


@dataclass(frozen=True)
class SimulatedConfig:
    """The merged configuration files. `multipaths` is keyed by WWID."""

    defaults: ConfOptions
    blacklist: Filter
    exceptions: Filter
    devices: tuple[ConfOptions, ...]
    overrides: ConfOptions
    protocols: tuple[ConfOptions, ...]
    multipaths: Mapping[str, ConfOptions]
    warnings: tuple[str, ...]

    @property
    def polling_interval(self) -> int:
        return int(self.defaults["polling_interval"].text)

    @property
    def max_polling_interval(self) -> int:
        return int(self.defaults["max_polling_interval"].text)

    @property
    def checks_paths(self) -> bool:
        """Whether the path checker runs. It never runs after an invalid polling interval."""
        return self.polling_interval < INVALID_POLLING_INTERVAL

    @property
    def find_multipaths(self) -> str:
        return self.defaults["find_multipaths"].text

    def for_map(self, lun: LunSpec) -> MapOptions:
        """Return the options for a LUN's map. The order of precedence is multipaths, overrides, devices, defaults."""
        own = self.multipaths.get(lun.wwid, {})
        layers = (own, self.overrides, *self._devices(lun), self.defaults)

        def pick(keyword: str, default: str = "") -> str:
            return next((layer[keyword].text for layer in layers if keyword in layer), default)

        features = tuple(pick("features").split()[1:])
        retry = pick("no_path_retry", "queue" if QUEUE_IF_NO_PATH in features else "undef")
        policy = pick("path_grouping_policy")
        has_alua_priorities = self.for_path(lun).prio in ("alua", "sysfs")
        if has_alua_priorities and pick("detect_pgpolicy") == "yes":
            policy = "group_by_tpg" if pick("detect_pgpolicy_use_tpg") == "yes" else "group_by_prio"
        elif policy == "group_by_tpg" and not has_alua_priorities:
            policy = "failover"
        alias = own.get("alias")
        return MapOptions(
            alias=alias.text if alias else None,
            friendly_prefix=pick("alias_prefix") if pick("user_friendly_names") == "yes" else None,
            selector=pick("path_selector"),
            policy=policy,
            features=tuple(w for w in features if w not in (QUEUE_IF_NO_PATH, RETAIN_HANDLER)),
            no_path_retry=retry,
            failback=pick("failback"),
            flushes=pick("flush_on_last_del") in ("yes", "always"),
        )

    def for_path(self, lun: LunSpec) -> PathOptions:
        layers = (self.overrides, *self._devices(lun), self.defaults)

        def pick(keyword: str) -> str:
            return next(layer[keyword].text for layer in layers if keyword in layer)

        has_alua = "alua" in lun.hwhandler
        checker = "tur" if has_alua and pick("detect_checker") == "yes" else pick("path_checker")
        prio = "alua" if has_alua and pick("detect_prio") == "yes" else pick("prio")
        return PathOptions(checker, prio)

    def is_blacklisted(self, lun: LunSpec, path: PathSpec) -> bool:
        """Return whether the daemon ignores the path. An exception overrides only blacklist rules on the same attribute."""
        subjects = {"devnode": path.dev, "wwid": lun.wwid, "protocol": path.protocol}
        if any(self.blacklist.matches(w, s) and not self.exceptions.matches(w, s) for w, s in subjects.items()):
            return True
        return self.blacklist.matches_device(lun.vendor, lun.product) and not self.exceptions.matches_device(lun.vendor, lun.product)

    def _devices(self, lun: LunSpec) -> list[ConfOptions]:
        return matching_devices(self.devices, lun)[::-1]


@lru_cache(maxsize=4096)
def _rule(text: str) -> Regex:
    rule = try_compile_regex(text)
    if rule is None:
        raise ValueError(text)  # the value parsers accept only expressions that compile
    return rule


def merge_config_files(files: Iterable[ParsedFile], release: ReleaseQuirks = USUAL_RELEASE) -> SimulatedConfig:
    """Merge the files in the daemon's reading order. Later settings take precedence, and filter rules accumulate."""
    builder = _ConfigBuilder(dialect_of(release))
    for parsed in files:
        builder.add(parsed)
    return builder.config()


class _ConfigBuilder:
    """Accumulates the settings and warnings of the configuration files, one file at a time."""

    def __init__(self, dialect: Dialect) -> None:
        self._dialect = dialect
        self.warnings: list[str] = []
        self._defaults: dict[str, ConfValue] = {}
        self._filters: dict[str, tuple[dict[str, list[str]], list[DeviceRule]]] = {
            name: ({w: [] for w in FILTER_ATTRIBUTES}, []) for name in ("blacklist", "blacklist_exceptions")
        }
        self._devices: dict[tuple[str | None, ...], Device] = {device_key(device): device for device in dialect.devices}
        self._overrides: dict[str, ConfValue] = {}
        self._protocols: dict[str, dict[str, ConfValue]] = {}
        self._multipaths: list[dict[str, ConfValue]] = []

    def add(self, parsed: ParsedFile) -> None:
        self._file = parsed.file
        self._file_warnings = list(parsed.warnings)
        self._end = parsed.lines + 1
        for block in parsed.blocks:
            grammar = self._dialect.grammar.sections[block.name]
            if block.name == "defaults":
                self._read(block, grammar.keywords, self._defaults)
            elif block.name == "overrides":
                self._read(block, grammar.keywords, self._overrides)
                for inner in _blocks(block):
                    self._add_protocol(self._read(inner, grammar.sections["protocol"].keywords, {}))
            elif block.name == "devices":
                for inner in _blocks(block):
                    self._add_device(self._read(inner, grammar.sections["device"].keywords, {}))
            elif block.name == "multipaths":
                for inner in _blocks(block):
                    self._multipaths.append(self._read(inner, grammar.sections["multipath"].keywords, {}))
            else:
                self._add_filter(block)
        # The real daemon reads a file in one pass, so its syntax and value warnings are interleaved in line order.
        self.warnings += [c.text for c in sorted(self._file_warnings, key=lambda c: c.line)]

    def _warn(self, line: int, text: str) -> None:
        self._file_warnings.append(ConfWarning(line, text))

    def config(self) -> SimulatedConfig:
        return SimulatedConfig(
            defaults=self._final_defaults(),
            blacklist=self._final_filter("blacklist", _BUILT_IN_DEVNODE, "", [*_BUILT_IN_DEVICES, *self._rules_of_devices()]),
            exceptions=self._final_filter("blacklist_exceptions", "", _BUILT_IN_PROPERTY, ()),
            devices=tuple(self._devices.values()),
            overrides=self._overrides,
            protocols=tuple(self._protocols.values()),
            multipaths=self._final_multipaths(),
            warnings=tuple(self.warnings),
        )

    def _read(self, block: Block, parsers: Mapping[str, ValueParser], into: dict[str, ConfValue]) -> dict[str, ConfValue]:
        for item in block.items:
            if isinstance(item, ConfSetting):
                result = self._parse(item, parsers[item.keyword])
                keyword = "path_checker" if item.keyword == "checker" else item.keyword
                if result.value is not None:
                    into[keyword] = result.value
                elif result.unsets:
                    into.pop(keyword, None)
                elif keyword == "polling_interval":
                    into.setdefault(keyword, ConfValue(str(INVALID_POLLING_INTERVAL), quoted=False))
        return into

    def _parse(self, setting: ConfSetting, parser: ValueParser) -> ValueResult:
        result = parser(setting.keyword, setting.value)
        if result.warning == "parsing failed":
            self._warn(setting.line, f"{self._file} line {setting.line}, parsing failed: {setting.source}")
        elif result.warning.startswith("ignoring deprecated"):
            self._warn(setting.line, f"{self._file} line {setting.line}: {result.warning}")
        elif result.warning:
            self._warn(setting.line, f"{self._file} line {setting.line}, {result.warning}")
        return result

    def _add_protocol(self, options: ConfOptions) -> None:
        if "type" not in options:
            self._warn(self._end, "protocol section in overrides missing type")
            return
        protocol = options["type"].text
        self._protocols[protocol] = {**self._protocols.pop(protocol, {}), **options}

    def _add_device(self, options: ConfOptions) -> None:
        if "vendor" not in options or "product" not in options:
            self._warn(self._end, f"device config in {self._file.rpartition('/')[2]} missing vendor or product parameter")
            return
        key = device_key(options)
        earlier = self._devices.pop(key, None)
        self._devices[key] = options if earlier is None else merge_devices(earlier, options)

    def _add_filter(self, block: Block) -> None:
        rules, devices = self._filters[block.name]
        for item in block.items:
            if isinstance(item, ConfSetting):
                value = self._parse(item, FILTER_KEYWORDS[item.keyword]).value
                if value is not None:
                    rules[item.keyword].append(value.text)
            else:
                pair = self._read(item, FILTER_DEVICE_KEYWORDS, {})
                if pair:
                    devices.append((pair["vendor"].text if "vendor" in pair else None, pair["product"].text if "product" in pair else None))

    def _final_defaults(self) -> ConfOptions:
        given = self._defaults
        interval = int(given["polling_interval"].text) if "polling_interval" in given else None
        longest = int(given["max_polling_interval"].text) if "max_polling_interval" in given else None
        if longest is None:
            interval = DEFAULT_INTERVAL if interval is None else interval
            longest = min(4 * interval, C_UINT_MAX)
        elif interval is None:
            interval = longest // 4 if longest >= 4 else 1
        else:
            interval = min(interval, longest)
        intervals = {
            "polling_interval": ConfValue(str(interval), quoted=False),
            "max_polling_interval": ConfValue(str(longest), quoted=False),
        }
        defaults = {**self._dialect.defaults, **given, **intervals}
        if defaults["max_fds"].text == "0":
            del defaults["max_fds"]
        return defaults

    def _rules_of_devices(self) -> list[DeviceRule]:
        """Return the blacklist rules that `product_blacklist` makes."""
        devices = [device for device in self._devices.values() if "product_blacklist" in device]
        return [(device["vendor"].text, device["product_blacklist"].text) for device in devices if try_compile_regex(device["vendor"].text)]

    def _final_filter(self, name: str, devnode: str, prop: str, devices: Sequence[tuple[str | None, ...]]) -> Filter:
        rules, pairs = self._filters[name]
        built_in = {"devnode": devnode, "property": prop}
        merged = {w: tuple(dict.fromkeys([*rules[w], *filter(None, [built_in.get(w)])])) for w in FILTER_ATTRIBUTES}
        merged["protocol"] = tuple(rules["protocol"])  # The daemon keeps duplicates only of this kind.
        return Filter(merged, tuple(dict.fromkeys([*pairs, *((v, p) for v, p in devices)])))

    def _final_multipaths(self) -> dict[str, ConfOptions]:
        merged: dict[str, dict[str, ConfValue]] = {}
        for entry in self._multipaths:
            if "wwid" not in entry:
                self.warnings.append("multipaths config section missing wwid")
                continue
            wwid = entry["wwid"].text
            if wwid in merged:
                self.warnings.append(f"merge_mptable: duplicate multipath config section for {wwid}")
            merged[wwid] = _merge_multipaths(merged.get(wwid, {}), entry)
        return {wwid: merged[wwid] for wwid in sorted(merged)}


def _merge_multipaths(earlier: ConfOptions, later: ConfOptions) -> dict[str, ConfValue]:
    """Merge two sections for one WWID. If the later one has `mode`, `uid` or `gid`, it decides which of the three are set."""
    merged = {**earlier, **later}
    if later.keys().isdisjoint(_ACCESS_KEYWORDS):
        return merged
    for keyword in _ACCESS_KEYWORDS & earlier.keys():
        if keyword not in later:
            del merged[keyword]
        elif int(later[keyword].text, 8) == 0:
            merged[keyword] = earlier[keyword]
    return merged


def without_duplicate_aliases(config: SimulatedConfig) -> tuple[SimulatedConfig, tuple[str, ...]]:
    """Remove duplicate aliases, keeping each for its first WWID as the daemon does. Also return the messages that it logs."""
    owners: dict[str, str] = {}
    multipaths: dict[str, ConfOptions] = {}
    messages = []
    for wwid, options in config.multipaths.items():
        alias = options["alias"].text if "alias" in options else None
        if alias is not None and owners.setdefault(alias, wwid) != wwid:
            messages.append(f'ERROR: alias "{alias}" bound to multiple wwids in multipath.conf, discarding binding to {wwid}')
            options = {k: v for k, v in options.items() if k != "alias"}
        multipaths[wwid] = options
    return replace(config, multipaths=multipaths), tuple(messages)


def _blocks(block: Block) -> list[Block]:
    return [item for item in block.items if isinstance(item, Block)]
