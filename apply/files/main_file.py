"""What our main file sets: worked out from a model when it is rendered, read only where one is found on the disk."""

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from functools import lru_cache

from apply.memo import ByKey, once_for_the_same
from apply.syntax.incremental_reader import read_blocks
from apply.syntax.lexer import quote

_SPECIAL_IN_ERE = re.compile(r"[.\[\](){}\\*+?^$|]")
_HEADER = re.compile(r"(?:#[ -~]{0,200}\n)+\n")


@dataclass(frozen=True)
class MainFile:
    """Keyword to value as multipath.conf takes them: of `defaults`, of each LUN's own section by WWID, `wwid` and `alias` included, and of
    `overrides`.
    """

    defaults: Mapping[str, str] = field(default_factory=dict)
    luns: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    overrides: Mapping[str, str] = field(default_factory=dict)

    @property
    def listens_to_fabric(self) -> bool:
        """Whether multipathd is to listen to notifications of the fabric: decided at its start only."""
        return self.defaults.get("marginal_pathgroups") == "fpin"

    def options_of(self, wwid: str) -> dict[str, str]:
        """What holds for one map as far as this file says: a LUN's own section goes before `overrides`, and that before `defaults`."""
        return {**self.defaults, **self.overrides, **self.luns.get(wwid, {})}

    def without_aliases(self, wwids: Collection[str]) -> "MainFile":
        """The same, but these LUNs are named by their WWIDs."""
        named = self.luns.keys() & wwids
        bare = {wwid: {keyword: value for keyword, value in self.luns[wwid].items() if keyword != "alias"} for wwid in named}
        return replace(self, luns={**self.luns, **bare}) if bare else self

    def text(self) -> str:
        """The file's text behind the header."""
        lines = _section("defaults", self.defaults, "") if self.defaults else []
        lines += _section("overrides", self.overrides, "") if self.overrides else []
        if self.luns:
            wwids = sorted(self.luns)
            lines += ["blacklist_exceptions {", _exceptions(wwids), "}", "multipaths {", *map(_sections(self.luns).__getitem__, wwids), "}"]
        return "\n".join(lines) + "\n"


@lru_cache(maxsize=2)
def read_main_file(text: str) -> MainFile:
    """What the text of a main file on the disk sets, whichever version wrote it."""
    root = read_blocks(text.partition("\n\n")[2] if _HEADER.match(text) else text)  # the header is another one after each edit
    return MainFile(root.merged("defaults"), root.luns(), root.merged("overrides"))


_sections: ByKey[Mapping[str, str], str] = ByKey(lambda options: "\n".join(_section("multipath", options, "\t")))


@once_for_the_same
def _exceptions(wwids: list[str]) -> str:
    """The lines that except these LUNs from blacklists."""
    return "\n".join(f"\twwid {quote(_exactly(wwid))}" for wwid in wwids)


def _section(name: str, options: Mapping[str, str], indent: str) -> list[str]:
    lines = [f"{indent}\t{keyword} {quote(value)}" for keyword, value in sorted(options.items())]
    return [f"{indent}{name} {{", *lines, f"{indent}}}"]


def _exactly(wwid: str) -> str:
    """An extended regular expression for this WWID alone: multipathd searches for it anywhere in the string."""
    return "^" + _SPECIAL_IN_ERE.sub(lambda match: "\\" + match[0], wwid) + "$"
