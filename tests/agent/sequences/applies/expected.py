"""The settings that a configuration and a host's own files give a map, if no guard intervenes.

This module places the options as the manual describes it, and the simulator merges the files. It uses no code of the apply.
"""

import itertools
import math
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import lru_cache

from apply.simulated.conf.model import SimulatedConfig, merge_config_files
from apply.simulated.conf.parser import parse_conf_file
from apply.simulated.lun_file import LunSpec
from apply.simulated.releases import ReleaseQuirks
from tests.agent.sequences.applies.hosts import conf_text

MAIN_FILE = "etc/conf.d/90-pathmesh.conf"
OVERRIDES_FILE = "etc/conf.d/95-pathmesh-overrides.conf"
QUEUEING_OPTIONS = ("no-path-retry", "features")
_RENDERED_OPTIONS = (*QUEUEING_OPTIONS, "polling-interval", "max-polling-interval", "path-checker", "path-selector")

Options = Mapping[str, str]
Files = Mapping[str, str]
"""Texts by their path in the node's directory. The order of these paths is multipathd's reading order."""


@dataclass(frozen=True)
class Configuration:
    """The sections that a node is to apply, and all versions of those that are in conflict. None is a removal."""

    level: int = 1
    sections: Mapping[str, Options] = field(default_factory=dict)
    conflicts: Mapping[str, tuple[Options | None, ...]] = field(default_factory=dict)

    @property
    def luns(self) -> dict[str, Options]:
        """The options of the enabled LUNs, by WWID."""
        luns = {key.removeprefix("wwid/"): options for key, options in self.sections.items() if key.startswith("wwid/")}
        return {wwid: options for wwid, options in luns.items() if options.get("disable") != "1"}

    @property
    def overrides(self) -> str:
        return self.sections.get("overrides", {}).get("text", "")

    def resolutions(self, wwid: str) -> Iterator["Configuration"]:
        """Yield the result of each way to resolve the conflicts that concern a LUN."""
        keys = [key for key in ("defaults", "overrides", f"wwid/{wwid}") if key in self.conflicts]
        for versions in itertools.product(*(self.conflicts[key] for key in keys)):
            sections = {**self.sections, **dict(zip(keys, versions, strict=True))}
            yield replace(self, sections={key: options for key, options in sections.items() if options is not None}, conflicts={})


def merged(files: Files, release: ReleaseQuirks) -> SimulatedConfig:
    """Return what multipathd would load from these files."""
    return _merged(tuple(sorted(files.items())), release)


@lru_cache(maxsize=64)
def _merged(files: tuple[tuple[str, str], ...], release: ReleaseQuirks) -> SimulatedConfig:
    return merge_config_files([parse_conf_file(text.encode(), name, release) for name, text in files], release)


def rendered(configuration: Configuration, release: ReleaseQuirks, leaving: Mapping[str, Options]) -> Files:
    """Return the files of a configuration. `leaving` has the sections that removed LUNs keep while their maps are in use."""
    defaults = dict(configuration.sections.get("defaults", {}))
    common = _take_defaults_of_luns(defaults, configuration.overrides, release) if configuration.level > 1 else {}
    lines = _lines("defaults", defaults)
    luns = {wwid: {**common, **options} for wwid, options in configuration.luns.items()}
    for wwid, options in {**leaving, **luns}.items():
        lines += [f"blacklist_exceptions: wwid {wwid}", *_lines(wwid, options)]
    return {MAIN_FILE: conf_text(lines), OVERRIDES_FILE: configuration.overrides}


def _take_defaults_of_luns(defaults: dict[str, str], overrides: str, release: ReleaseQuirks) -> Options:
    """Remove and return the defaults that apply only to the configured LUNs."""
    loaded = merged({OVERRIDES_FILE: overrides}, release)
    taken = {}
    for option in defaults.keys() & {"no-path-retry", "path-selector"}:
        keyword = option.replace("-", "_")
        if keyword in loaded.overrides or keyword in _section_text(overrides, "devices"):
            continue
        taken[option] = defaults.pop(option)
        if keyword in _section_text(overrides, "defaults"):
            taken[option] = loaded.defaults[keyword].text.removesuffix(" 0")
    return taken


def _section_text(text: str, name: str) -> str:
    """Return the lines of all top-level sections with this name."""
    lines, depth, is_inside = [], 0, False
    for line in text.splitlines():
        if depth == 0:
            is_inside = line.split()[:1] == [name]
        depth += line.count("{") - line.count("}")
        if is_inside:
            lines.append(line)
    return "\n".join(lines)


def masks_built_in_values(configuration: Configuration) -> bool:
    """Return whether a device section of the overrides may hide from Pathmesh how long an array queues by itself."""
    devices = _section_text(configuration.overrides, "devices")
    return "no_path_retry" in devices or "features" in devices


def _lines(place: str, options: Options) -> list[str]:
    lines = []
    for option in _RENDERED_OPTIONS:
        if option in options:
            value = f"{options[option]} 0" if option == "path-selector" else options[option]
            lines.append(f'{place}: {option.replace("-", "_")} "{value}"')
    return lines


def seconds_of(retry: str, interval: int) -> float:
    """Return the queueing time of a value of `no_path_retry`."""
    if retry == "queue":
        return math.inf
    return int(retry) * interval if retry.isdigit() else 0


def configured_seconds(config: SimulatedConfig, lun: LunSpec) -> float:
    """Return how long a new map of the LUN would queue."""
    return seconds_of(config.for_map(lun).no_path_retry, config.polling_interval)
