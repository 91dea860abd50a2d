"""What has to be done on this host, decided from what is wanted, what is there, and what is known to be ours.

Pure. Two rules stand above the rest: what we did not write is not touched, and as long as this node may be ignorant of something
(`may_remove` is False) nothing that works is taken away: no line, no file, no LUN's block or name inside a file.
"""

import enum
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace

import msgspec

from apply.files.allow_list import AllowList
from apply.files.friendly_names import names_in, names_kept
from apply.files.header import body, is_intact, is_ours
from apply.files.main_file import MainFile, read_main_file
from apply.files.render import FRIENDLY, MAIN, NAMES, Rendered, RenderedFile, hashes_of, is_managed, sha256, text_of
from apply.memo import ByKey, once_for_the_same
from apply.reconcile.journal import Remembered
from store.document import beyond, differing
from store.errors import PathmeshError, listed


@dataclass(frozen=True)
class Desired:
    """The configuration that this host should have.

    `digest` names it. `may_remove`: this node knows all that its last successful apply knew, and nothing is being joined or resynced.
    `kept` are WWIDs whose lines must stay although they are not allow-listed any more, and why. `empty`: nothing is configured at all, so
    everything of ours goes. `needed`: something is expected on this node; if not, an absent package is no fault. `fault` says why it could
    not be found out which tools to render for: then nothing is written. `rendering` renders the same anew with the names of maps (by WWID)
    that have to stay on this host; without it none does. `may_harm` is set by `apply --now --force`: the apply does not wait for maps
    that it would damage.
    """

    digest: str
    rendered: Rendered
    allow_list: frozenset[str]
    may_remove: bool = False
    kept: Mapping[str, str] = field(default_factory=dict)
    empty: bool = False
    needed: bool = True
    fault: PathmeshError | None = None
    rendering: Callable[[Mapping[str, str]], Rendered] | None = None
    may_harm: bool = False


class Hold(enum.StrEnum):
    """Why a plan may not run."""

    NOTHING = ""
    FOREIGN = "foreign"  # a file of our name is not what we wrote
    IGNORANT = "ignorant"  # it would take something away while this node may lack knowledge


@dataclass(frozen=True)
class Plan:
    """The steps, by what they touch; `install` and `remove` in the order in which it is to be done.

    `prune` are lines of ours that are no longer wanted, before the guards; `kept` those that must stay, and why.
    """

    install: Mapping[str, RenderedFile]
    remove: tuple[str, ...]
    append: tuple[str, ...]
    prune: tuple[str, ...]
    kept: Mapping[str, str]
    foreign: tuple[str, ...]
    hold: Hold

    @property
    def touches(self) -> bool:
        """Whether any file or line is to be written, pruning aside: then multipathd has to read its files again."""
        return bool(self.install or self.remove or self.append)


def standing(desired: Desired, files: Mapping[str, bytes], remembered: Remembered) -> Desired:
    """The same, but a file of ours that would change in its header alone is wanted as it is.

    So an edit that means nothing to multipathd writes nothing, and the time of a file tells when its content changed.
    """
    wanted = {
        name: replace(file, content=files[name])
        if name in files and is_managed(files[name], remembered.known_hashes(name)) and body(files[name]) == body(file.content)
        else file
        for name, file in desired.rendered.files.items()
    }
    return replace(desired, rendered=replace(desired.rendered, files=wanted))


def make_plan(desired: Desired, files: Mapping[str, bytes], allowed: AllowList, remembered: Remembered) -> Plan:
    """Compare what is wanted (see `standing`) with what is there."""
    wanted = desired.rendered.files
    install = {name: wanted[name] for name in _in_order(wanted, files) if files.get(name) != wanted[name].content}
    remove = tuple(name for name in reversed(NAMES) if name in files and name not in wanted)
    unwanted = beyond(remembered.owned, desired.allow_list)
    foreign = tuple(name for name in (*install, *remove) if name in files and not is_managed(files[name], remembered.known_hashes(name)))
    newer = any(body(files[name]) != body(install[name].content) for name in remembered.newer & install.keys())
    loses = _takes_away(read_main_file(files.get(MAIN, b"").decode("utf-8", "replace")), desired.rendered.main, desired.allow_list)
    takes_away = bool({*remove} - {FRIENDLY}) or newer or loses or bool(desired.empty and (remove or unwanted))
    ignorant = Hold.IGNORANT if takes_away and not desired.may_remove else Hold.NOTHING
    return Plan(
        install,
        remove,
        tuple(sorted(desired.allow_list - allowed.active)),
        tuple(sorted(unwanted - desired.kept.keys())) if desired.may_remove else (),
        {wwid: desired.kept[wwid] for wwid in sorted(unwanted & desired.kept.keys())} if desired.may_remove else {},
        foreign,
        Hold.FOREIGN if foreign else ignorant,
    )


def _in_order(wanted: Mapping[str, RenderedFile], files: Mapping[str, bytes]) -> list[str]:
    """The file of friendly names first if it gains some, for the others take them away; last if it loses some, for those give new ones."""
    gains = names_kept(wanted).keys() - names_in(files.get(FRIENDLY, b"").decode("utf-8", "replace")).keys()
    return sorted(wanted, key=lambda name: (name == FRIENDLY and not gains, name))


def recognised(remembered: Remembered, kept: Mapping[str, RenderedFile], present: Mapping[str, RenderedFile]) -> Remembered:
    """The records, with the files that they do not know and that are ours all the same.

    Their own checksum says so, the note on this host, or a copy that was kept. They were written here, whatever the records say: a node
    that joined again knows nothing of them, and a database that was put back knows an older state than its host has. So they are not
    written over before this node knows all that others know.
    """
    known = {name for name in present if is_managed(present[name].content, remembered.known_hashes(name))}
    ours = {
        name: file
        for name, file in present.items()
        if name not in known and is_ours(file.content) and _was_written(name, file.content, kept, remembered)
    }
    if not ours:
        return remembered
    found, journal = hashes_of(ours), remembered.journal
    committed = msgspec.structs.replace(remembered.committed, hashes={**remembered.committed.hashes, **found})
    if journal is not None:  # else going back would take away what was verified since the journal was opened
        journal = msgspec.structs.replace(journal, saved={**journal.saved, **found})
    return replace(remembered, committed=committed, journal=journal, newer=frozenset(found))


def _was_written(name: str, content: bytes, kept: Mapping[str, RenderedFile], remembered: Remembered) -> bool:
    copied = name in kept and kept[name].content == content
    return copied or is_intact(content) or remembered.written.get(name) == sha256(content)


def going_back(remembered: Remembered, kept: Mapping[str, RenderedFile], present: Mapping[str, RenderedFile]) -> dict[str, RenderedFile]:
    """The files that a roll-back puts back, by name; one that is not among them was not there before.

    They are the last verified ones, from the kept copies or from what is there; where neither has them, what is there stays.
    """
    journal = remembered.journal
    hashes = remembered.committed.hashes if journal is None else journal.saved
    result = {}
    for name in NAMES:
        copies = [files[name] for files in (kept, present) if name in files and sha256(files[name].content) == hashes.get(name)]
        if copies:
            result[name] = copies[0]
        elif name in present and (journal is None or name in hashes):
            result[name] = present[name]
    return result


def _takes_away(present: MainFile, wanted: MainFile, configured: Collection[str]) -> bool:
    """Whether the new main file lacks a LUN, the name of a LUN, or a setting that the present one has; another value is no loss.

    Of a LUN that is not `configured` any more, and of which the name stays, each option is one.
    """
    changed = {*filter(present.luns.__contains__, differing(present.luns, wanted.luns))}
    if present.defaults.keys() - wanted.defaults.keys() or changed.difference(wanted.luns):
        return True
    lost = ((wwid, present.luns[wwid].keys() - wanted.luns[wwid].keys()) for wwid in changed)
    return any("alias" in options or (options and wwid not in configured) for wwid, options in lost)


def leaving_names(desired: Desired, verified: Mapping[str, RenderedFile], owned: Collection[str]) -> dict[str, str]:
    """The names that the `verified` main file gives to LUNs which are configured no more, by WWID.

    They may be in use. A LUN without an alias is among them only if its line in the allow-list is ours, which stays as long: then the rest
    of what makes its map has to stay too. A name that another LUN is to have is not among them.
    """
    luns = read_main_file(text_of(verified.get(MAIN))).luns
    leaving = {wwid: luns[wwid].get("alias", wwid) for wwid in beyond(luns, desired.allow_list)}
    taken = set(wanted_names(desired).values()) if leaving else ()
    return {wwid: name for wwid, name in sorted(leaving.items()) if name not in taken and (name != wwid or wwid in owned)}


def reassigned_names(desired: Desired, verified: MainFile) -> dict[str, str]:
    """Return the aliases of LUNs that are no longer configured and whose alias another LUN is to get, by the former LUN's WWID."""
    aliases = {wwid: verified.luns[wwid].get("alias") for wwid in beyond(verified.luns, desired.allow_list)}
    taken = set(wanted_names(desired).values()) if aliases else ()
    return {wwid: alias for wwid, alias in aliases.items() if alias is not None and alias in taken}


def wanted_names(desired: Desired) -> Mapping[str, str]:
    """WWID to the name that its map should have: its alias, or else the WWID itself."""
    return _names(desired.allow_list, _aliases(desired.rendered.main.luns))


_aliases: ByKey[Mapping[str, str], str | None] = ByKey(lambda options: options.get("alias"))


@once_for_the_same
def _names(wwids: frozenset[str], aliases: Mapping[str, str | None]) -> Mapping[str, str]:
    return {wwid: aliases.get(wwid) or wwid for wwid in wwids}


@once_for_the_same
def names_to_free(
    names: Mapping[str, str], live: Mapping[str, str], arriving: Collection[str] = (), leaving: Collection[str] = ()
) -> frozenset[str]:
    """The managed LUNs whose present name another LUN is to take: multipathd refuses a name in use, so they get a neutral one first.

    `names` are the wanted and `live` the present ones, both by WWID. `arriving` are LUNs that may get a map in this apply, and `leaving`
    are LUNs that are no longer configured and may lose their names.
    """
    if names.items() <= live.items() and len({*live.values()}) == len(live):
        return frozenset()
    holder = {name: wwid for wwid, name in live.items()}
    takers = ((wwid, holder[name]) for wwid, name in names.items() if name in holder and (wwid in live or wwid in arriving))
    return frozenset(other for wwid, other in takers if other != wwid and (other in names or other in leaving) and live[other] != other)


def sorted_names(names: Iterable[str], limit: int = 5) -> str:
    """A few of the names for a message, and how many more there are."""
    return listed(sorted(names), limit)
