"""The names and settings that multipathd gives to its maps when it next reads its files (`select_alias` in libmultipath/propsel.c)."""

from collections.abc import Mapping
from dataclasses import replace

from apply.files.friendly_names import uses_friendly_names
from apply.multipathd.topology import DaemonSnapshot
from apply.reconcile.setting_origins import Place, SettingOrigins
from apply.syntax.effective_value import next_array_settings
from apply.syntax.incremental_reader import read_incrementally
from apply.syntax.reader import Statement, read_confs


def generated_names(live: DaemonSnapshot, texts: Mapping[str, str]) -> dict[str, Place | None]:
    """Return the host's LUNs whose names multipathd would generate with these files, each with the line that causes it."""
    maps = NextMaps(live, texts)
    wwids = sorted(filter(maps.has_generated_name, {*live.maps, *live.lun_paths}))
    if not wwids:
        return {}
    origins = SettingOrigins(replace(live, config=read_confs(texts.values())), texts, complete=True)
    return {wwid: origins.place_of(wwid, live.array_of(wwid), "user_friendly_names") for wwid in wwids}


class NextMaps:
    """The effect of a set of files on the maps of a snapshot. `texts` has the files by path, in reading order."""

    def __init__(self, live: DaemonSnapshot, texts: Mapping[str, str]) -> None:
        self._live = live
        roots = [read_incrementally(text) for text in texts.values()]
        self.files = Statement("", None, children=[section for root in roots for section in root.children])
        """The sections of all files."""
        self._luns_by_file = [root.luns() for root in roots]
        self._by_model: dict[tuple[str, str, str], Mapping[str, str]] = {}

    def settings(self, wwid: str) -> dict[str, str]:
        """Return the settings of a LUN. Those of its array are left out if the host does not see it."""
        model = self._live.array_of(wwid)
        if model not in self._by_model:
            self._by_model[model] = next_array_settings(self._live.config, self.files, *model)
        return {**self._by_model[model], **self.own_settings(wwid)}

    def own_settings(self, wwid: str) -> dict[str, str]:
        """Return the settings of a LUN's own sections."""
        settings: dict[str, str] = {}
        for luns in self._luns_by_file:
            settings.update(luns.get(wwid, {}))
        return settings

    def has_generated_name(self, wwid: str) -> bool:
        """Return whether multipathd would give a LUN's map a name such as `mpatha`."""
        settings = self.settings(wwid)
        return not settings.get("alias") and uses_friendly_names(settings)

    def name(self, wwid: str) -> str:
        """Return the name of a LUN's map, or an empty string if multipathd generates it (see `HostPaths.bound_names`)."""
        for luns in reversed(self._luns_by_file):
            if alias := luns.get(wwid, {}).get("alias"):
                return alias
        if uses_friendly_names(self.settings(wwid)):
            return ""
        present = self._live.names.get(wwid, "")
        return present if "\\x" in present else wwid  # device-mapper escapes the unusual characters of a WWID
