"""The choice between pinning `find_multipaths strict` and leaving the keyword to the host's own files.

Many storage plugins and CSI drivers attach a volume and wait for multipathd to create its map. They require `no` or `greedy`, and
get no map under `strict`. The choice is made per host, by the first rule that applies:

1. The setting `multipath.find_multipaths`.
2. The main drop-in that Pathmesh wrote earlier, or its rollback copy. The choice therefore needs no database record, and neither an
   upgrade nor a restore changes it. It also stays while a driver's file is briefly absent.
3. The host's own files: `no` and `greedy` are left alone, and any other value is replaced by `strict`.

An empty configuration removes the pinned defaults. The host's own value is then in effect, and the next write chooses again.

The drop-in of rule 2 is `90-pathmesh.conf`, so the choice also survives a new join. The note `find-multipaths-pinned` can appear if
`strict` replaces `no`, `greedy`, `yes` or `smart` (`apply.reconcile.maps.unlisted_luns`).

Where the host's value applies:

- The allow-list line of a removed LUN is removed once. If multipathd adds the line again, the line belongs to the host.
- Lines that multipathd adds for other volumes do not cause `initramfs-stale`, unless the drop-in has changed too.
- `pathmesh render --node` and the preview of a change leave the keyword out for that node.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from apply.files.header import MARKER
from apply.files.host_paths import HostPaths, read_or_empty
from apply.files.main_file import read_main_file
from apply.files.render import FIND_MULTIPATHS, MAIN_DROP_IN
from apply.syntax.reader import Statement, read_conf

_CANONICAL = {
    **dict.fromkeys(("no", "off", "0"), "no"),
    **dict.fromkeys(("yes", "on", "1"), "yes"),
    **{word: word for word in ("strict", "greedy", "smart")},
}
"""The canonical spelling of each value that multipathd accepts. It ignores a line with any other value."""
_EVERY_LUN = ("no", "greedy")


@dataclass(frozen=True)
class FindMultipaths:
    """The choice on one host.

    - `pinned`: the main drop-in sets `strict`.
    - `explicit`: the node's setting made the choice.
    - `host_value`, `source`: the canonical value of the host's own files, and the file that sets it. Both are empty if none does.
    - `in_overrides`: the cluster's overrides set `strict`, which takes effect even if the main drop-in does not.
    """

    pinned: bool = True
    explicit: bool = False
    host_value: str = ""
    source: str = ""
    in_overrides: bool = False

    @property
    def host_decides(self) -> bool:
        """Whether no managed file sets the keyword."""
        return not self.pinned and not self.in_overrides

    @property
    def maps_every_lun(self) -> bool:
        """Whether multipathd creates a map for every LUN that is not blacklisted, regardless of the allow-list."""
        return self.host_decides and self.host_value in _EVERY_LUN


def choose_find_multipaths(paths: HostPaths, setting: str | None, overrides: str = "") -> FindMultipaths:
    """Return the choice for this host. `setting` is "strict", "host" or None, and `overrides` the cluster's text. This call blocks."""
    value, source = host_value(paths.foreign_files())
    pinned = written_choice(paths) if setting is None else setting == "strict"
    if pinned is None:
        pinned = value not in _EVERY_LUN
    return FindMultipaths(pinned, setting is not None, value, source, in_overrides=bool(_value_in(overrides)))


def written_choice(paths: HostPaths) -> bool | None:
    """Return whether Pathmesh pinned `strict` when it last wrote its defaults on this host, or None if it has no defaults here."""
    for directory in (paths.conf_dir, paths.backup_dir):
        text = read_or_empty(directory / MAIN_DROP_IN, "replace")
        if text.startswith(MARKER):
            defaults = read_main_file(text).defaults
            # The file of an emptied configuration pins nothing, but can keep `recheck_wwid` for the maps that are still in use.
            return FIND_MULTIPATHS in defaults if "user_friendly_names" in defaults else None
    return None


def host_value(files: Mapping[str, str]) -> tuple[str, str]:
    """Return the canonical value that these files (path to text, in reading order) set, and the path of the file that sets it."""
    for path, text in reversed([*files.items()]):
        if value := _value_in(text):
            return value, path
    return "", ""


def needs_allow_list(mode: str, paths: int) -> bool:
    """Return whether a LUN with this many paths gets a map only if it is in the allow-list, given the value of `find_multipaths`."""
    return mode == "strict" or (mode not in ("no", "off", "greedy") and paths == 1)


def _value_in(text: str) -> str:
    return value_of(read_conf(text)) if FIND_MULTIPATHS in text else ""


def value_of(root: Statement) -> str:
    """Return the canonical value that these sections set, or an empty string."""
    statements = (child for section in root.sections("defaults") for child in section.children)
    values = [_CANONICAL[child.value] for child in statements if child.keyword == FIND_MULTIPATHS and child.value in _CANONICAL]
    return values[-1] if values else ""
