"""The search for the values that configured LUNs get from the host's own files.

A take-over leaves multipath.conf in place. When an imported option is unset later, the value in that file applies again.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import PurePath

from apply.cells.local_values import LocalValue
from apply.files.host_paths import HostPaths
from apply.files.render import DROP_IN_NAMES, MAIN_DROP_IN, OVERRIDES_DROP_IN, Rendered, rendered_text
from apply.multipathd.topology import DaemonSnapshot
from apply.options.tables import OPTIONS_BY_KEYWORD
from apply.reconcile.setting_origins import FileValue, SettingOrigins
from store.limits import limit

_KEYWORDS = frozenset({"alias", *OPTIONS_BY_KEYWORD})


def find_local_values(live: DaemonSnapshot, rendered: Rendered, paths: HostPaths) -> tuple[LocalValue, ...]:
    """Return the values that multipathd has loaded and that the `rendered` files leave in effect. This call blocks."""
    # The sections of the LUNs are left out, because parsing thousands of them again would take long.
    managed = {
        MAIN_DROP_IN: replace(rendered.main, luns={}).text(),
        OVERRIDES_DROP_IN: rendered_text(rendered.files.get(OVERRIDES_DROP_IN)),
    }
    origins = SettingOrigins(live, paths.texts_with(managed), complete=True)
    sections = {wwid: section for wwid, section in rendered.main.luns.items() if wwid in live.maps}
    by_model = {model: set(filter(_is_local, origins.from_files(model))) for model in {live.maps[wwid].device for wwid in sections}}
    everywhere = set.intersection(*by_model.values()) if by_model else set()
    wwids: dict[FileValue, list[str]] = {}
    for wwid, section in sorted(sections.items()):
        own = [value for value in origins.from_own_section(wwid) if _is_local(value)]
        shared = [value for value in by_model[live.maps[wwid].device] if value.keyword not in live.luns.get(wwid, {})]
        for value in (*own, *shared):
            if value.keyword not in section:
                wwids.setdefault(value, []).append(wwid)
    return tuple(_bounded({value: [] if value in everywhere else luns for value, luns in wwids.items()}))


def _is_local(value: FileValue) -> bool:
    return value.keyword in _KEYWORDS and PurePath(value.file).name not in DROP_IN_NAMES


def _bounded(wwids: Mapping[FileValue, list[str]]) -> Iterator[LocalValue]:
    """Yield the values that fit into the report. Those of few LUNs come first, because an unset leads to them."""
    room = limit("local_values")
    for value, luns in sorted(wwids.items(), key=lambda item: (len(item[1]), item[0])):
        if room > 0:
            shown = "" if value.keyword == "reservation_key" else value.value
            yield LocalValue(value.file, value.keyword, shown, tuple(luns[:room]))
        room -= len(luns) or 1
