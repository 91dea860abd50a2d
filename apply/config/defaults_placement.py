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
from apply.options.multipath import Precedence, precedence_of
from apply.syntax.keywords import SYNONYMS
from apply.syntax.reader import Statement, read_conf
from store.replica.feature_level import DEFAULTS_PER_LUN_LEVEL


@dataclass(frozen=True)
class PlacedDefaults:
    """Values by keyword, grouped by destination section. `luns` goes into each LUN's section, where its own values take precedence."""

    defaults: Mapping[str, str] = field(default_factory=dict)
    luns: Mapping[str, str] = field(default_factory=dict)
    overrides: Mapping[str, str] = field(default_factory=dict)


def place_defaults(model: Model, options: Mapping[str, str]) -> PlacedDefaults:
    """Distribute these options of the model's `defaults` over the sections of multipath.conf."""
    if model.level < DEFAULTS_PER_LUN_LEVEL:
        return PlacedDefaults(options)
    root = read_conf(model.overrides)
    overridden, replacements = overridden_keywords(root), root.merged("defaults")
    precedences = {keyword: Precedence.ALL if keyword in overridden else precedence_of(keyword) for keyword in options}

    def options_with(precedence: Precedence) -> dict[str, str]:
        return {keyword: replacements.get(keyword, value) for keyword, value in options.items() if precedences[keyword] is precedence}

    luns, ports = options_with(Precedence.LUNS), options_with(Precedence.PORTS)
    return PlacedDefaults(
        {keyword: value for keyword, value in options.items() if keyword not in luns and keyword not in ports}, luns, ports
    )


def overridden_keywords(root: Statement) -> frozenset[str]:
    """Return the keywords that the free-form overrides set for all maps or for a kind of device."""
    sections = [*root.sections("overrides"), *root.devices()]
    return frozenset(SYNONYMS.get(keyword, keyword) for section in sections for keyword in section.values())
