"""The output of `show config` and `show config local`, line for line as the real daemon prints it."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from apply.simulated.conf.devices import used_devices
from apply.simulated.conf.keywords import (
    DEFAULTS_KEYWORDS,
    DEVICE_KEYWORDS,
    MULTIPATH_KEYWORDS,
    OVERRIDES_KEYWORDS,
    PROTOCOL_KEYWORDS,
    ConfValue,
)
from apply.simulated.conf.model import FILTER_ATTRIBUTES, ConfOptions, Filter, SimulatedConfig
from apply.simulated.lun_file import LunSpec


@dataclass(frozen=True, slots=True)
class LocalView:
    """The inputs that restrict `show config local`: the maps as (WWID, name) in listing order, and the LUNs in the order of their paths."""

    maps: Sequence[tuple[str, str]]
    luns: Sequence[LunSpec]


def show_config(config: SimulatedConfig, local: LocalView | None = None) -> str:
    """Return the output of `show config`, or of `show config local` if `local` is given."""
    devices = config.devices if local is None else used_devices(config.devices, local.luns)
    lines = ["defaults {", *_options(config.defaults, DEFAULTS_KEYWORDS, 1), "}"]
    lines += _filter_lines("blacklist", config.blacklist) + _filter_lines("blacklist_exceptions", config.exceptions)
    lines += ["devices {"]
    for device in devices:
        lines += ["\tdevice {", *_options(device, DEVICE_KEYWORDS, 2), "\t}"]
    lines += ["}", "overrides {", *_options(config.overrides, OVERRIDES_KEYWORDS, 1)]
    for protocol in config.protocols:
        lines += ["\tprotocol {", *_options(protocol, PROTOCOL_KEYWORDS, 2), "\t}"]
    lines += ["}", *_multipath_lines(config, local)]
    return "\n".join(lines) + "\n"


def _options(options: ConfOptions, order: Iterable[str], depth: int) -> list[str]:
    indent = "\t" * depth
    return [f"{indent}{keyword} {options[keyword]}" for keyword in order if keyword in options]


def _filter_lines(name: str, rules: Filter) -> list[str]:
    lines = [f"{name} {{"]
    for word in FILTER_ATTRIBUTES:
        lines += [f"\t{word} {ConfValue(text)}" for text in rules.rules[word]]
    for vendor, product in rules.devices:
        # The daemon prints the opening line as a part of the vendor, and the closing brace as a part of the product.
        if vendor is not None:
            lines += ["\tdevice {", f"\t\tvendor {ConfValue(vendor)}"]
        if product is not None:
            lines += [f"\t\tproduct {ConfValue(product)}", "\t}"]
    return [*lines, "}"]


def _multipath_lines(config: SimulatedConfig, local: LocalView | None) -> list[str]:
    names = dict(local.maps) if local else {}
    if not config.multipaths and not names:
        return []
    lines = ["multipaths {"]
    for wwid, options in config.multipaths.items():
        if local is None or wwid in names:
            lines += ["\tmultipath {", *_options(options, MULTIPATH_KEYWORDS, 2), *_name_comment(wwid, names), "\t}"]
    for wwid in names:
        if wwid not in config.multipaths:
            lines += ["\tmultipath {", f"\t\twwid {ConfValue(wwid)}", *_name_comment(wwid, names), "\t}"]
    return [*lines, "}"]


def _name_comment(wwid: str, names: Mapping[str, str]) -> list[str]:
    """Return a comment line with the map's name, unless the name is its WWID."""
    return [f'\t\t# alias "{names[wwid]}"'] if names.get(wwid, wwid) != wwid else []
