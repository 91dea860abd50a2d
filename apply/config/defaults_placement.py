"""Where the options of `defaults` are written, so that they are in effect on the LUNs of the configuration and on no other map.

multipathd looks for an option in a LUN's own section, then in `overrides`, in `devices`, in its built-in table of arrays, and last in
`defaults`. What the free-form overrides set themselves stays theirs: such an option is written as a default, before which they go. That
holds for all LUNs also if they set it for one kind of device, for nodes do not know alike which LUN is of which kind. What they set in
their own `defaults` takes the place of the configuration's value.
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
    """Keyword to value, by the section that it goes into; `luns` into that of each LUN, where its own values go before."""

    defaults: Mapping[str, str] = field(default_factory=dict)
    luns: Mapping[str, str] = field(default_factory=dict)
    overrides: Mapping[str, str] = field(default_factory=dict)


def place(model: Model, options: Mapping[str, str]) -> Placed:
    """Where these options of the model's `defaults` go."""
    if model.level < SETTINGS_REACH_LUNS:
        return Placed(options)
    text = read(model.overrides)
    taken, instead = set_by(text), text.merged("defaults")
    reaches = {keyword: Reach.ALL if keyword in taken else reach_of(keyword) for keyword in options}

    def going(reach: Reach) -> dict[str, str]:
        return {keyword: instead.get(keyword, value) for keyword, value in options.items() if reaches[keyword] is reach}

    luns, ports = going(Reach.LUNS), going(Reach.PORTS)
    return Placed({keyword: value for keyword, value in options.items() if keyword not in luns and keyword not in ports}, luns, ports)


def set_by(text: Statement) -> frozenset[str]:
    """The keywords that free-form overrides set for all maps, or for a kind of device."""
    sections = [*text.sections("overrides"), *(device for each in text.sections("devices") for device in each.sections("device"))]
    return frozenset(SYNONYMS.get(keyword, keyword) for section in sections for keyword in section.values())
