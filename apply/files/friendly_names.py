"""The drop-in that preserves the names that multipathd generated (`mpatha`) for maps that are not configured.

Pathmesh pins `user_friendly_names no`, because such names are specific to one host. That would rename the maps although fstab or a
virtual machine may still use them. A host therefore keeps each existing name as an alias, with no other settings. This drop-in is
read before all others, so any other alias for the map takes precedence.
"""

import re
from collections.abc import Mapping

from apply.files.header import with_header
from apply.files.render import NAMES_DROP_IN, RenderedFile, rendered_text
from apply.options.wwid import ALIAS_PATTERN
from apply.syntax.lexer import quote
from apply.syntax.reader import read_conf

_WWID = re.compile(r"[^\s/\"#][^/\"\n]{0,126}")
_ON = ("yes", "1", "on")


def friendly_names_file(names: Mapping[str, str]) -> RenderedFile:
    """Render the drop-in for these names, given by WWID."""
    about = "# Names of maps that are not configured here. A name that any other file gives goes before.\n"
    blocks = "".join(f"\tmultipath {{\n\t\twwid {quote(wwid)}\n\t\talias {quote(name)}\n\t}}\n" for wwid, name in sorted(names.items()))
    return RenderedFile(with_header(f"{about}multipaths {{\n{blocks}}}\n"), 0o644)


def aliases_in(*texts: str) -> dict[str, str]:
    """Return the aliases that these configuration texts set, by WWID. Later texts take precedence."""
    return {wwid: values["alias"] for text in texts for wwid, values in read_conf(text).luns().items() if "alias" in values}


def names_in_drop_in(files: Mapping[str, RenderedFile]) -> dict[str, str]:
    """Return the names, by WWID, in the friendly-names drop-in among `files`. The result is empty if there is no such file."""
    return aliases_in(rendered_text(files.get(NAMES_DROP_IN)))


def can_preserve_name(wwid: str, name: str) -> bool:
    """Return whether the name can be written as an alias. device-mapper mangles other names, and other WWIDs cannot be allow-listed."""
    return ALIAS_PATTERN.fullmatch(name) is not None and name != "control" and _WWID.fullmatch(wwid) is not None


def uses_friendly_names(options: Mapping[str, str]) -> bool:
    """Return whether these settings make multipathd generate friendly names."""
    return options.get("user_friendly_names") in _ON


def parse_bindings(bindings: str) -> dict[str, str]:
    """Return the names in a `bindings` file by WWID. A line is `NAME WWID`, and the first use of each wins (libmultipath/alias.c)."""
    names: dict[str, str] = {}
    used_names = set()
    for line in bindings.splitlines():
        words = line.partition("#")[0].split()
        if len(words) >= 2 and words[0] not in used_names:
            used_names.add(words[0])
            names.setdefault(words[1], words[0])
    return names
