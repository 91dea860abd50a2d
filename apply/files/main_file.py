"""The contents of the managed main drop-in, computed from a model for rendering or parsed from an existing file."""

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from functools import lru_cache

from apply.memo import PerKeyCache
from apply.syntax.incremental_reader import read_incrementally
from apply.syntax.lexer import quote

_SPECIAL_IN_ERE = re.compile(r"[.\[\](){}\\*+?^$|]")
_HEADER = re.compile(r"(?:#[ -~]{0,200}\n)+\n")


@dataclass(frozen=True)
class MainFile:
    """The multipath.conf values, by keyword, of `defaults`, of each LUN's section, and of `overrides`.

    `luns` is keyed by WWID, and its sections include `wwid` and `alias`.
    """

    defaults: Mapping[str, str] = field(default_factory=dict)
    luns: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    overrides: Mapping[str, str] = field(default_factory=dict)

    @property
    def listens_to_fabric(self) -> bool:
        """Whether multipathd must listen for fabric notifications (FPIN). The daemon decides this only at startup."""
        return self.defaults.get("marginal_pathgroups") == "fpin"

    def options_of(self, wwid: str) -> dict[str, str]:
        """Return this file's settings for one map. The order of precedence is the LUN's section, `overrides`, `defaults`."""
        return {**self.defaults, **self.overrides, **self.luns.get(wwid, {})}

    def without_aliases(self, wwids: Collection[str]) -> "MainFile":
        """Return a copy in which these LUNs have no alias and so are named by their WWIDs."""
        affected = self.luns.keys() & wwids
        bare = {wwid: {keyword: value for keyword, value in self.luns[wwid].items() if keyword != "alias"} for wwid in affected}
        return replace(self, luns={**self.luns, **bare}) if bare else self

    def with_names(self, names: Mapping[str, str]) -> "MainFile":
        """Return a copy in which these LUNs have these names, by WWID."""
        named = {wwid: {**self.luns[wwid], "alias": name} for wwid, name in names.items() if name != wwid}
        return replace(self, luns={**self.without_aliases(names).luns, **named})

    def with_values(self, values: Mapping[str, Mapping[str, str]]) -> "MainFile":
        """Return a copy in which the LUNs' sections have these values, by WWID and keyword. A LUN without a section does not get one."""
        changed = {wwid: {**self.luns[wwid], **section} for wwid, section in values.items() if wwid in self.luns}
        return replace(self, luns={**self.luns, **changed}) if changed else self

    def text(self, cache: PerKeyCache[Mapping[str, str], str] | None = None) -> str:
        """Return the text of the file, without the header. `cache` is a cache of `lun_section_text`."""
        lines = _section("defaults", self.defaults, "") if self.defaults else []
        lines += _section("overrides", self.overrides, "") if self.overrides else []
        if self.luns:
            wwids, sections = tuple(sorted(self.luns)), (cache or PerKeyCache(lun_section_text))(self.luns)
            lines += ["blacklist_exceptions {", _exceptions(wwids), "}"]
            lines += ["multipaths {", *(sections[wwid] for wwid in wwids), "}"]
        return "\n".join(lines) + "\n"


@lru_cache(maxsize=2)
def read_main_file(text: str) -> MainFile:
    """Parse a main file that any version of Pathmesh wrote."""
    root = read_incrementally(text.partition("\n\n")[2] if _HEADER.match(text) else text)  # the header changes with every edit
    return MainFile(root.merged("defaults"), root.luns(), root.merged("overrides"))


def lun_section_text(options: Mapping[str, str]) -> str:
    """Return the text of one LUN's section."""
    return "\n".join(_section("multipath", options, "\t"))


@lru_cache(maxsize=1)
def _exceptions(wwids: tuple[str, ...]) -> str:
    """Return the blacklist exception lines for these LUNs."""
    return "\n".join(f"\twwid {quote(_exact_pattern(wwid))}" for wwid in wwids)


def _section(name: str, options: Mapping[str, str], indent: str) -> list[str]:
    lines = [f"{indent}\t{keyword} {quote(value)}" for keyword, value in sorted(options.items())]
    return [f"{indent}{name} {{", *lines, f"{indent}}}"]


def _exact_pattern(wwid: str) -> str:
    """Return an anchored regular expression for exactly this WWID, because multipathd matches anywhere in the string."""
    return "^" + _SPECIAL_IN_ERE.sub(lambda match: "\\" + match[0], wwid) + "$"
