"""The paths that maps lose, and the LUNs that get a map, when multipathd next reads its files.

A path is lost to a blacklist rule that is new or has lost its exception, and to another source of its WWID. Only the rules in the files
count, because multipathd does not show which of its loaded rules are built in.
"""

from collections.abc import Collection, Iterator, Mapping
from functools import cached_property
from typing import NamedTuple

from apply.config.checks.blacklist import PathFilter
from apply.config.host_facts import ReportedLun
from apply.files.find_multipaths import needs_allow_list, value_of
from apply.health.identify_paths import scsi_protocols
from apply.multipathd.topology import DaemonSnapshot, Map
from apply.reconcile.names.prediction import NextMaps
from apply.syntax.effective_value import array_settings, effective_lun_settings, next_array_settings
from apply.syntax.reader import Statement, read_conf

Properties = Mapping[str, Mapping[str, str]]
"""The udev properties of path devices, by device name."""
BLACKLIST_RULE = "a blacklist rule"
_EXCEPTIONS = "blacklist_exceptions"
_BUILT_IN_PROPERTIES = "(SCSI_IDENT_|ID_WWN)"
_WWID_KEYWORDS = ("uid_attribute", "uid_attrs")


class PathLoss(NamedTuple):
    """What takes a path from its map, as a noun phrase, and its place. `file` is empty if a line was removed."""

    cause: str
    file: str = ""
    line: int = 0


class NextPaths:
    """The effect of a set of files on the paths of a snapshot. `texts` has the files by path, in reading order."""

    def __init__(self, live: DaemonSnapshot, texts: Mapping[str, str]) -> None:
        self._live = live
        self._texts = texts
        self._files = NextMaps(live, texts).files
        self._loaded = PathFilter(live.config.children)

    def devices_to_ask(self) -> set[str]:
        """Return the devices whose fate depends on their udev properties. Usually there is none."""
        has_property_rule = any(key[0] == "property" for path_filter in self._filters.values() for key in path_filter.rule_keys)
        is_asked = self._changed_sources or (has_property_rule and (self._has_new_rule or not self._lost_exceptions.empty))
        return self._live.devices_in_maps if is_asked else set()

    def losses(self, properties: Properties) -> dict[str, dict[str, PathLoss]]:
        """Return the lost paths by WWID and device. `properties` are those of `devices_to_ask`."""
        may_hide = bool(self._filters) and (self._has_new_rule or not self._lost_exceptions.empty)
        losses: dict[str, dict[str, PathLoss]] = {}
        for wwid, mpath in self._live.maps.items() if may_hide or self._changed_sources else ():
            for _, path in mpath.paths():
                known = properties.get(path.dev, {})
                report = ReportedLun("", *mpath.device, (path.dev,), scsi_protocols([path]))
                if loss := self._new_match(report, wwid, known) or self._other_wwid(mpath, path.dev, known):
                    losses.setdefault(wwid, {})[path.dev] = loss
        return losses

    def new_maps(self, allowed: Collection[str]) -> dict[str, Collection[str]]:
        """Return the LUNs that get a map with this allow-list, each with its path devices as far as multipathd lists them."""
        live = self._live
        mode = value_of(self._files) or live.config.merged("defaults").get("find_multipaths", "strict")
        luns: dict[str, Collection[str]] = {}
        for wwid in live.lun_paths.keys() - live.maps.keys():
            lun = live.lun_paths[wwid]
            reports = (ReportedLun("", lun.vendor, lun.product, (dev,)) for dev in lun.hcil)
            is_wanted = wwid in allowed or not needs_allow_list(mode, len(lun.hcil))
            if is_wanted and not all(any(self._matches(report, wwid, ())) for report in reports):
                luns[wwid] = lun.hcil
        # multipathd does not list the paths of a blacklisted LUN, which a new exception for its WWID admits.
        for wwid in allowed if any(key[0] == "wwid" for key in self._loaded.rule_keys) else ():
            is_unlisted = wwid not in live.lun_paths and wwid not in live.maps
            if (
                is_unlisted
                and any(self._loaded.all_matches(ReportedLun(""), wwid, ()))
                and not any(self._matches(ReportedLun(""), wwid, ()))
            ):
                luns[wwid] = ()
        return luns

    @cached_property
    def _filters(self) -> dict[str, PathFilter]:
        """The rules of each file that has some, with the exceptions of all files."""
        built_in = [rule.statement for rule in self._loaded.excepted_properties if rule.key[1] == _BUILT_IN_PROPERTIES]
        exceptions = [*self._files.children, Statement(_EXCEPTIONS, None, children=built_in)]
        # This spares parsing the large main file with its line numbers. It has only exceptions.
        texts = {path: text for path, text in self._texts.items() if text.count("blacklist") > text.count(_EXCEPTIONS)}
        filters = {path: PathFilter(read_conf(text).children, exceptions) for path, text in texts.items()}
        return {path: path_filter for path, path_filter in filters.items() if not path_filter.empty}

    @cached_property
    def _has_new_rule(self) -> bool:
        return any(not path_filter.rule_keys <= self._loaded.rule_keys for path_filter in self._filters.values())

    @cached_property
    def _lost_exceptions(self) -> PathFilter:
        """A filter that matches the paths of the exceptions that have left the files."""
        staying = set(map(_identity, _exceptions(self._files)))
        lost = [rule for rule in _exceptions(self._live.config) if _identity(rule) not in staying and rule.value != _BUILT_IN_PROPERTIES]
        return PathFilter([Statement("blacklist", None, children=lost)])

    def _new_match(self, report: ReportedLun, wwid: str, properties: Collection[str]) -> PathLoss | None:
        if not self._has_new_rule and not any(self._lost_exceptions.all_matches(report, wwid, properties)):
            return None
        loss = next(self._matches(report, wwid, properties), None)
        # If the loaded rules match too, the daemon reads them differently, because it has the path. A guess must not block an apply.
        return None if loss is None or any(self._loaded.all_matches(report, wwid, properties)) else loss

    def _matches(self, report: ReportedLun, wwid: str, properties: Collection[str]) -> Iterator[PathLoss]:
        for path, path_filter in self._filters.items():
            for rule, _ in path_filter.all_matches(report, wwid, properties):
                if properties or rule.criterion != "property":
                    yield PathLoss(BLACKLIST_RULE, path, rule.statement.line)

    @cached_property
    def _changed_sources(self) -> Mapping[tuple[str, str], tuple[Mapping[str, str], Mapping[str, str]]]:
        """The present and the next settings of each array whose keywords for the WWID change."""
        config = self._live.config
        changed = {}
        for model in {model[:2] for model in self._live.arrays} if config.children else ():
            now = effective_lun_settings(config, array_settings(config, *model), {})
            later = next_array_settings(config, self._files, *model)
            if any(_wwid_property(now, device) != _wwid_property(later, device) for device in ("sda", "nvme0n1", "dasda")):
                changed[model] = (now, later)
        return changed

    def _other_wwid(self, mpath: Map, device: str, properties: Mapping[str, str]) -> PathLoss | None:
        if mpath.device not in self._changed_sources:
            return None
        now, later = (_wwid_property(settings, device) for settings in self._changed_sources[mpath.device])
        if now == later or properties.get(later) == mpath.uuid:
            return None
        cause = f"another source of its WWID ({later} instead of {now})"
        for path, text in reversed([*self._texts.items()]):
            for number, line in enumerate(text.split("\n"), start=1):
                if line.lstrip().startswith(_WWID_KEYWORDS) and later in line:
                    return PathLoss(cause, path, number)
        return PathLoss(cause)


def _wwid_property(settings: Mapping[str, str], device: str) -> str:
    """Return the udev property from which multipathd takes a device's WWID."""
    for entry in settings.get("uid_attrs", "").split():
        prefix, _, name = entry.partition(":")
        if name and device.startswith(prefix):
            return name
    return settings.get("uid_attribute", "ID_SERIAL")


def _exceptions(root: Statement) -> Iterator[Statement]:
    return (rule for section in root.sections(_EXCEPTIONS) for rule in section.children)


def _identity(rule: Statement) -> object:
    return (rule.keyword, rule.value) if rule.value is not None else frozenset(rule.values().items())
