"""The state against which a host is verified after an apply."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from pathlib import PurePath

from apply.files.main_file import MainFile
from apply.reconcile.journal import CheckerTrial
from apply.syntax.reader import EMPTY_CONF, Statement, read_conf

DEFAULT_ALLOW_LIST = "/etc/multipath/wwids"
"""multipathd's default location of the allow-list."""


@dataclass(frozen=True)
class WantedState:
    """The state that must be in effect.

    - `main`: the settings of the managed main file.
    - `names`: the wanted map names of all allow-listed LUNs, by WWID.
    - `overrides`: the free-form overrides, which take precedence over `main`.
    - `working`: the maps (WWID to name) that worked before the change and must still work.
    - `attached`: the WWIDs that the kernel has, whether or not multipathd sees them.
    - `arriving`: those whose devices multipathd may not have been given yet.
    - `allow_list`: the path of the allow-list that Pathmesh writes.
    - `local_files`: the texts of the host's own files, by path and in reading order.
    - `others`: the unconfigured maps and their previous names.
    - `checkers`: the maps whose path checker may have changed, by WWID.
    """

    main: MainFile
    names: Mapping[str, str]
    overrides: Statement = EMPTY_CONF
    working: Mapping[str, str] = field(default_factory=dict)
    attached: Collection[str] = ()
    arriving: Collection[str] = ()
    allow_list: str = DEFAULT_ALLOW_LIST
    local_files: Mapping[str, str] = field(default_factory=dict)
    others: Mapping[str, str] = field(default_factory=dict)
    checkers: Mapping[str, CheckerTrial] = field(default_factory=dict)

    def files_after(self, drop_in: str) -> dict[str, Statement]:
        """Return the host's own drop-ins that multipathd reads after a managed one, by path."""
        drop_ins = (path for path in self.local_files if PurePath(path).parent.name == "conf.d")
        return {path: read_conf(self.local_files[path]) for path in drop_ins if PurePath(path).name > drop_in}
