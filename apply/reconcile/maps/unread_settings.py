"""The settings on disk that decide whether a LUN gets its map, and that the running multipathd has not read.

A setting that it has read is proven by the maps that exist.
"""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from apply.files.host_paths import HostPaths
from apply.multipathd.topology import DaemonSnapshot, sanitize
from apply.reconcile.maps.persistence import read_files
from apply.syntax.effective_value import unread_keywords
from apply.syntax.reader import Statement, read_conf, read_confs

_SOURCE_OF_WWID = {"uid_attribute": "ID_SERIAL", "uid_attrs": ""}
"""The keywords that select the property of udev that is the WWID, with their defaults."""
_UNEVALUATED_RULES = {"blacklist": ("property", "protocol"), "blacklist_exceptions": ("property",)}
"""The rules that can exclude a path, and that `map_obstacles` cannot match against it."""


class UnreadSettings(NamedTuple):
    """The keyword that gives each LUN another WWID at the next start, and the place of a rule that may blacklist any path."""

    other_wwids: Mapping[str, str] = {}
    rule: str = ""


def unread_settings(snapshot: DaemonSnapshot, paths: HostPaths) -> UnreadSettings:
    """Compare the files with the running daemon. Raises OSError. This call blocks."""
    texts = read_files(paths)
    stored = read_confs(texts.values())
    models = {mpath.device for mpath in snapshot.maps.values()}
    keywords = {model: unread_keywords(snapshot.config, stored, model, _SOURCE_OF_WWID) for model in models}
    other_wwids = {wwid: keywords[mpath.device][0] for wwid, mpath in snapshot.maps.items() if keywords[mpath.device]}
    known = {(section, rule.keyword, rule.value) for section, rule in _rules(snapshot.config)}
    for name, text in texts.items():
        for section, rule in _rules(read_conf(text)):
            if (section, rule.keyword, rule.value) not in known:
                return UnreadSettings(other_wwids, sanitize(f"{name}:{rule.line}"))
    return UnreadSettings(other_wwids)


def _rules(config: Statement) -> Iterator[tuple[str, Statement]]:
    for section in config.sections(*_UNEVALUATED_RULES):
        yield from ((section.keyword, rule) for rule in section.children if rule.keyword in _UNEVALUATED_RULES[section.keyword])
