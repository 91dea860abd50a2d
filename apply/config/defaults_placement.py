"""Placement of the options of `defaults` in multipath.conf, so that they apply to the configured LUNs and to no other map.

multipathd looks up an option in the LUN's own section, then in `overrides`, in `devices`, in its built-in hardware table, and last
in `defaults`.

An option that the free-form overrides also set is written as a plain default, so that the overrides take precedence. This applies
to all LUNs even if the overrides set the option for one kind of device, because nodes do not all know which LUN is of which kind. A
value in the overrides' own `defaults` section replaces the configured value.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from apply.config.model import Model
from apply.options.precedence import Reach, reach_of
from apply.syntax.keywords import SYNONYMS
from apply.syntax.reader import Statement, read
from store.replica.feature_level import SETTINGS_REACH_LUNS


@dataclass(frozen=True)
class Placed:
    """Values by keyword, grouped by destination section. `luns` goes into each LUN's section, where its own values take precedence."""

    defaults: Mapping[str, str] = field(default_factory=dict)
    luns: Mapping[str, str] = field(default_factory=dict)
    overrides: Mapping[str, str] = field(default_factory=dict)


def place(model: Model, options: Mapping[str, str]) -> Placed:
    """Distribute these options of the model's `defaults` over the sections of multipath.conf."""
    if model.level < SETTINGS_REACH_LUNS:
        return Placed(options)
    root = read(model.overrides)
    overridden, replacements = set_by(root), root.merged("defaults")
    precedences = {keyword: Reach.ALL if keyword in overridden else reach_of(keyword) for keyword in options}

    def options_with(precedence: Reach) -> dict[str, str]:
        return {keyword: replacements.get(keyword, value) for keyword, value in options.items() if precedences[keyword] is precedence}

    luns, ports = options_with(Reach.LUNS), options_with(Reach.PORTS)
    return Placed({keyword: value for keyword, value in options.items() if keyword not in luns and keyword not in ports}, luns, ports)


def set_by(text: Statement) -> frozenset[str]:
    """Return the keywords that the free-form overrides set for all maps or for a kind of device."""
    sections = [*text.sections("overrides"), *(device for devices in text.sections("devices") for device in devices.sections("device"))]
    return frozenset(SYNONYMS.get(keyword, keyword) for section in sections for keyword in section.values())
