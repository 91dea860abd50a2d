"""The desired state of this host, and its differences from the current files and the ownership records.

Two rules take precedence over all others. First, nothing that Pathmesh did not write is modified. Second, while this node's
knowledge may be incomplete (`may_remove` is False), nothing that works is removed: no line, no file, and no LUN block or alias
inside a file.
"""

import enum
import math
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace

import msgspec

from apply.config.model import Lun
from apply.files.allow_list import AllowList
from apply.files.find_multipaths import FindMultipaths
from apply.files.friendly_names import aliases_in, names_in_drop_in
from apply.files.header import has_marker, is_intact, strip_header
from apply.files.main_file import MainFile, read_main_file
from apply.files.render import (
    DROP_IN_NAMES,
    MAIN_DROP_IN,
    NAMES_DROP_IN,
    PROTECTING_DROP_INS,
    Rendered,
    RenderedFile,
    hashes_of,
    is_managed,
    rendered_text,
    sha256,
)
from apply.reconcile.journal import JournalState
from apply.syntax.queueing import RETRIES, retry_count
from store.codes.finding import Finding
from store.document import changed_keys, keys_not_in
from store.errors import PathmeshError, abbreviate_list


@dataclass(frozen=True)
class Choices:
    """Which values an admin has chosen. The rendered files do not show that, because a LUN's section also has the defaults.

    `contested_luns` are the LUNs whose own sections are in conflict. `is_shared_contested` means that the defaults or the overrides are,
    and `is_interval_contested` that their versions differ in the polling interval.
    """

    luns: Mapping[str, Lun] = field(default_factory=dict)
    contested_luns: frozenset[str] = frozenset()
    is_shared_contested: bool = False
    is_interval_contested: bool = False

    def own_options(self, wwid: str) -> Mapping[str, str]:
        """Return the options that an admin has set for this LUN alone, by keyword."""
        lun = self.luns.get(wwid)
        return lun.options if lun is not None and lun.enabled else {}

    def is_contested(self, wwid: str) -> bool:
        """Return whether an open conflict may decide the queueing of a map, whether or not its LUN is configured."""
        if wwid in self.contested_luns:
            return True
        own = self.own_options(wwid).get(RETRIES)
        if own is None:
            return self.is_shared_contested
        return self.is_interval_contested and retry_count(own) not in (0, math.inf)


@dataclass(frozen=True)
class DesiredState:
    """The configuration that this host should have.

    - `digest`: identifies the configuration.
    - `may_remove`: this node has every edit that its last successful apply had, and no join or resync is in progress.
    - `retained`: the WWIDs whose lines must stay although they are no longer allow-listed, each with the reason.
    - `empty`: nothing is configured, so everything that Pathmesh manages is removed.
    - `needed`: something is expected on this node. Otherwise a missing package is not an error.
    - `error`: why the multipath-tools version could not be determined. Nothing is written if it is set.
    - `rendering`: renders the configuration again with the map names (by WWID) that must stay. Without it, no name stays.
    - `may_harm`: set by `apply --now --force`. The apply then does not wait for maps that it would damage.
    - `allows_removals`: set by `apply --now --allow-removals` (see `apply.reconcile.harms.waits`).
    - `find_multipaths`: the choice with which the files were rendered.
    - `retiring`: the LUNs that a task is removing from this host. Their lines and sections stay, and no error reports that.
    - `dead`: the retiring LUNs whose queueing must stay off once it is off.
    - `retired`: the LUNs that a task has removed from this host. They are meant to have no map, even if their paths are back.
    - `deferred_maps`: the configured LUNs that must not enter the allow-list yet, each with the error that says why.
    - `waits`: the configuration may lack what the host has, even after the node has caught up. Renames and shorter queueing then
      need an admin's consent too (`apply.reconcile.waiting`). `may_remove` is False.
    """

    digest: str
    rendered: Rendered
    allow_list: frozenset[str]
    may_remove: bool = False
    retained: Mapping[str, str] = field(default_factory=dict)
    empty: bool = False
    needed: bool = True
    error: PathmeshError | None = None
    rendering: Callable[[Mapping[str, str]], Rendered] | None = None
    may_harm: bool = False
    allows_removals: bool = False
    find_multipaths: FindMultipaths = field(default_factory=FindMultipaths)
    retiring: frozenset[str] = frozenset()
    dead: frozenset[str] = frozenset()
    retired: frozenset[str] = frozenset()
    choices: Choices = field(default_factory=Choices)
    deferred_maps: Mapping[str, Finding] = field(default_factory=dict)
    waits: bool = False

    @property
    def allowed_now(self) -> frozenset[str]:
        """The LUNs that must have a line in the allow-list after this apply."""
        return self.allow_list.difference(self.deferred_maps) if self.deferred_maps else self.allow_list


class PlanHold(enum.StrEnum):
    """The reason why a plan must not run."""

    NOTHING = ""
    FOREIGN = "foreign"  # a file with a managed name was written or modified outside Pathmesh
    IGNORANT = "ignorant"  # the plan would remove something while this node's knowledge may be incomplete


@dataclass(frozen=True)
class Changes:
    """The changes to files and allow-list lines. `install` and `remove` are in execution order.

    `prune` are the managed lines that are no longer wanted, before any check for use. `retained` are those that must stay, each
    with the reason.
    """

    install: Mapping[str, RenderedFile]
    remove: tuple[str, ...]
    append: tuple[str, ...]
    prune: tuple[str, ...]
    retained: Mapping[str, str]
    foreign: tuple[str, ...]
    hold: PlanHold

    @property
    def has_changes(self) -> bool:
        """Whether the plan changes any file or line, apart from pruning. multipathd must then reread its files."""
        return bool(self.install or self.remove or self.append)


def with_files(desired: DesiredState, files: Mapping[str, RenderedFile]) -> DesiredState:
    """Return the desired state with these files, which have the same main file and overrides."""
    return replace(desired, rendered=replace(desired.rendered, files=files))


def ignore_header_changes(desired: DesiredState, files: Mapping[str, bytes], records: JournalState) -> DesiredState:
    """Return the desired state, but keep the current content of managed files in which only the header would change.

    An edit that does not affect multipathd then writes nothing, and a file's modification time shows when its content changed.
    """
    wanted = {
        name: replace(file, content=files[name])
        if name in files and is_managed(files[name], records.known_hashes(name)) and strip_header(files[name]) == strip_header(file.content)
        else file
        for name, file in desired.rendered.files.items()
    }
    return with_files(desired, wanted)


def find_changes(desired: DesiredState, files: Mapping[str, bytes], allowed: AllowList, records: JournalState) -> Changes:
    """Compare the desired state (see `ignore_header_changes`) with the host, and return the changes to make."""
    wanted = desired.rendered.files
    install = {name: wanted[name] for name in _install_order(wanted, files) if files.get(name) != wanted[name].content}
    remove = tuple(name for name in reversed(DROP_IN_NAMES) if name in files and name not in wanted)
    unwanted = keys_not_in(records.owned, desired.allow_list) - desired.retiring
    foreign = tuple(name for name in (*install, *remove) if name in files and not is_managed(files[name], records.known_hashes(name)))
    newer = any(strip_header(files[name]) != strip_header(install[name].content) for name in records.newer & install.keys())
    loses = _removes_settings(
        read_main_file(files.get(MAIN_DROP_IN, b"").decode("utf-8", "replace")), desired.rendered.main, desired.allow_list
    )
    removes = bool({*remove} - {*PROTECTING_DROP_INS}) or newer or loses or bool(desired.empty and (remove or unwanted))
    removal_hold = PlanHold.IGNORANT if removes and not desired.may_remove else PlanHold.NOTHING
    return Changes(
        install,
        remove,
        tuple(sorted(desired.allowed_now - allowed.active)),
        tuple(sorted(unwanted - desired.retained.keys())) if desired.may_remove else (),
        {wwid: desired.retained[wwid] for wwid in sorted(unwanted & desired.retained.keys())} if desired.may_remove else {},
        foreign,
        PlanHold.FOREIGN if foreign else removal_hold,
    )


def _install_order(wanted: Mapping[str, RenderedFile], files: Mapping[str, bytes]) -> list[str]:
    """Return the install order.

    The friendly-names file comes first if it gains names, because the other files take those names away. It comes last if it loses
    names, because the other files assign the new ones. The kept queueing precedes the files that would shorten it.
    """
    gains = names_in_drop_in(wanted).keys() - aliases_in(files.get(NAMES_DROP_IN, b"").decode("utf-8", "replace")).keys()
    return sorted(wanted, key=lambda name: (name == NAMES_DROP_IN and not gains, name not in PROTECTING_DROP_INS, name))


def with_unrecorded_files(records: JournalState, backups: Mapping[str, RenderedFile], present: Mapping[str, RenderedFile]) -> JournalState:
    """Return the records, extended by the managed files on the host that they do not know.

    Such a file is recognized by its own checksum, by the ownership file, or by a backup copy. A node that joined again has no
    record of it, and a restored database has an older state than the host. The file is therefore not overwritten until this node
    has caught up with its peers.
    """
    recorded = {name for name in present if is_managed(present[name].content, records.known_hashes(name))}
    unrecorded = {
        name: file
        for name, file in present.items()
        if name not in recorded and has_marker(file.content) and _was_written(name, file.content, backups, records)
    }
    if not unrecorded:
        return records
    hashes, journal = hashes_of(unrecorded), records.journal
    committed = msgspec.structs.replace(records.committed, hashes={**records.committed.hashes, **hashes})
    if journal is not None:  # otherwise a rollback would discard files verified since the journal was opened
        journal = msgspec.structs.replace(journal, saved={**journal.saved, **hashes})
    return replace(records, committed=committed, journal=journal, newer=frozenset(hashes))


def _was_written(name: str, content: bytes, backups: Mapping[str, RenderedFile], records: JournalState) -> bool:
    copied = name in backups and backups[name].content == content
    return copied or is_intact(content) or records.written.get(name) == sha256(content)


def rollback_files(
    records: JournalState, backups: Mapping[str, RenderedFile], present: Mapping[str, RenderedFile]
) -> dict[str, RenderedFile]:
    """Return the files that a rollback restores, by name. A file that is not listed did not exist before.

    These are the last verified files, taken from the backup copies or from the host. If neither has the verified version, the
    current file stays.
    """
    journal = records.journal
    hashes = records.committed.hashes if journal is None else journal.saved
    result = {}
    for name in DROP_IN_NAMES:
        copies = [files[name] for files in (backups, present) if name in files and sha256(files[name].content) == hashes.get(name)]
        if copies:
            result[name] = copies[0]
        elif name in present and (journal is None or name in hashes):
            result[name] = present[name]
    return result


def _removes_settings(present: MainFile, wanted: MainFile, configured: Collection[str]) -> bool:
    """Return whether the new main file drops a LUN, an alias or a default. A changed value is not a removal.

    For a LUN that is no longer `configured` but retains its name, every dropped option counts.
    """
    changed = {*filter(present.luns.__contains__, changed_keys(present.luns, wanted.luns))}
    if present.defaults.keys() - wanted.defaults.keys() or changed.difference(wanted.luns):
        return True
    lost = ((wwid, present.luns[wwid].keys() - wanted.luns[wwid].keys()) for wwid in changed)
    return any("alias" in options or (options and wwid not in configured) for wwid, options in lost)


def leaving_names(desired: DesiredState, verified: Mapping[str, RenderedFile], owned: Collection[str]) -> dict[str, str]:
    """Return the names that the `verified` main file gives to LUNs that are no longer configured, by WWID.

    These names may be in use. A LUN without an alias is included only if it has options or its allow-list line is managed. Both
    stay while the map is in use. A name that another LUN is to get is excluded.
    """
    luns = read_main_file(rendered_text(verified.get(MAIN_DROP_IN))).luns
    leaving = {wwid: luns[wwid].get("alias", wwid) for wwid in keys_not_in(luns, desired.allow_list) - desired.retiring}
    taken = set(wanted_names(desired).values()) if leaving else ()
    return {wwid: name for wwid, name in sorted(leaving.items()) if name not in taken and (len(luns[wwid]) > 1 or wwid in owned)}


def reassigned_names(desired: DesiredState, verified: MainFile) -> dict[str, str]:
    """Return the aliases of LUNs that are no longer configured and whose alias another LUN is to get, by the former LUN's WWID."""
    aliases = {wwid: verified.luns[wwid].get("alias") for wwid in keys_not_in(verified.luns, desired.allow_list)}
    taken = set(wanted_names(desired).values()) if aliases else ()
    return {wwid: alias for wwid, alias in aliases.items() if alias is not None and alias in taken}


def wanted_names(desired: DesiredState) -> Mapping[str, str]:
    """Return the wanted map name for each WWID: its alias, or else the WWID itself."""
    luns = desired.rendered.main.luns
    return {wwid: luns.get(wwid, {}).get("alias") or wwid for wwid in desired.allow_list}


def names_to_free(
    names: Mapping[str, str], live: Mapping[str, str], arriving: Collection[str] = (), leaving: Collection[str] = ()
) -> frozenset[str]:
    """Return the managed LUNs whose name another LUN is to take. multipathd refuses a name in use, so they first get a neutral one.

    `names` are the wanted and `live` the present ones, both by WWID. `arriving` are LUNs that may get a map in this apply, and `leaving`
    are LUNs that are no longer configured and may lose their names.
    """
    if names.items() <= live.items() and len({*live.values()}) == len(live):
        return frozenset()
    holder = {name: wwid for wwid, name in live.items()}
    takers = ((wwid, holder[name]) for wwid, name in names.items() if name in holder and (wwid in live or wwid in arriving))
    return frozenset(other for wwid, other in takers if other != wwid and (other in names or other in leaving) and live[other] != other)


def abbreviate_names(names: Iterable[str]) -> str:
    """Format the first few names for a message, followed by the number of remaining ones."""
    return abbreviate_list(sorted(names), 5)
