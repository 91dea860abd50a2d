"""The division of a configuration into the part that takes nothing from the host, and the changes that need consent.

A change is withheld if it removes a LUN or an option, or renames a map. Shorter queueing needs no rule here, because a map in use keeps
its time on such a node (`apply.reconcile.harms.comparison`).
"""

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace

from apply.files.header import strip_header
from apply.files.main_file import MainFile, read_main_file
from apply.files.render import MAIN_DROP_IN, OVERRIDES_DROP_IN, Rendered, RenderedFile, rendered_text
from apply.reconcile.desired import DesiredState
from apply.syntax.reader import read_conf
from store.codes.finding import Finding, finding
from store.codes.host import PRUNE_DEFERRED
from store.errors import abbreviate_list

_MAX_LISTED = 5
_RISKY_IN_OVERRIDES = frozenset({"blacklist", "alias", "alias_prefix", "user_friendly_names"})


@dataclass(frozen=True)
class PresentState:
    """What the host has: the verified `files`, and the WWIDs of the `owned` allow-list lines.

    `renamed` are the LUNs that the files lack, and whose map would get another name.
    """

    files: Mapping[str, RenderedFile]
    owned: Collection[str] = ()
    renamed: Collection[str] = ()


def without_removals(desired: DesiredState, present: PresentState) -> tuple[DesiredState, tuple[str, ...]]:
    """Return the state that applies all but the withheld changes, and a description of each of those."""
    withheld: list[str] = []
    saved = read_main_file(rendered_text(present.files.get(MAIN_DROP_IN)))
    leaving = {*saved.luns, *present.owned} - desired.allow_list - desired.retiring - desired.retired
    withheld += [f"remove {_name(wwid, saved)}" for wwid in sorted(leaving)]
    rendered = desired.rendered
    allow_list = desired.allow_list
    if MAIN_DROP_IN in present.files:
        kept = {wwid: saved.luns[wwid] for wwid in leaving if wwid in saved.luns}
        main = MainFile(
            _merged("the defaults", saved.defaults, rendered.main.defaults, withheld),
            _merged_luns(saved, rendered.main, kept, present, withheld),
            _merged("the defaults", saved.overrides, rendered.main.overrides, withheld),
        )
        rendered = _with_files(rendered, main, present.files, withheld)
        allow_list = frozenset(main.luns)
    if not withheld:
        return desired, ()
    return replace(desired, rendered=rendered, allow_list=allow_list, empty=False, rendering=None), tuple(withheld)


def waiting_note(withheld: Sequence[str], *, needs_consent: bool) -> Finding:
    """Return the note of an apply that waits. Unless it `needs_consent`, the node only has to catch up with the others."""
    changes = abbreviate_list(withheld, _MAX_LISTED) or "change files that this node's database does not know"
    message = "the apply is waiting, because this node's configuration may be incomplete, and it would {changes}"
    steps = ["Run `pathmesh apply --now` <place:on that node>, which applies everything that removes, renames and shortens nothing"]
    if needs_consent and withheld:
        steps.append(
            "Check `pathmesh render --diff` <place:there>, and add what you want to keep to the configuration. "
            "To accept the remaining changes, run `pathmesh apply --now --allow-removals` <place:there> while the other nodes are reachable"
        )
    elif not needs_consent:
        steps.insert(0, "The apply continues automatically when the other nodes are reachable")
    return finding(PRUNE_DEFERRED, message, ". ".join(steps), changes=changes)


def _merged_luns(
    saved: MainFile, wanted: MainFile, kept: Mapping[str, Mapping[str, str]], present: PresentState, withheld: list[str]
) -> dict[str, Mapping[str, str]]:
    luns = dict(kept)
    for wwid in sorted(wanted.luns.keys() & saved.luns.keys()):
        luns[wwid] = _merged(_name(wwid, saved), saved.luns[wwid], wanted.luns[wwid], withheld)
    taken = {section.get("alias", wwid) for wwid, section in luns.items()}
    for wwid in sorted(wanted.luns.keys() - saved.luns.keys()):
        name = _name(wwid, wanted)
        if name in taken:
            withheld.append(f"give the name {name} to {wwid}")
        elif wwid in present.renamed:
            withheld.append(f"change the name of the existing map of {name}")
        else:
            luns[wwid] = wanted.luns[wwid]
    return luns


def _merged(subject: str, saved: Mapping[str, str], wanted: Mapping[str, str], withheld: list[str]) -> dict[str, str]:
    """Return the `wanted` section, with the `saved` value of each keyword whose change is withheld."""
    section = {}
    for keyword in sorted(saved.keys() | wanted.keys()):
        old = saved.get(keyword)
        new = wanted.get(keyword)
        change = _withheld_change(subject, keyword, old, new)
        if change:
            withheld.append(change)
        if (value := old if change else new) is not None:
            section[keyword] = value
    return section


def _withheld_change(subject: str, keyword: str, old: str | None, new: str | None) -> str:
    if old == new:
        return ""
    if keyword == "alias":
        return f"rename {subject} to {new or 'its WWID'}"
    return f"remove {keyword} {old} from {subject}" if new is None else ""


def _with_files(rendered: Rendered, main: MainFile, saved: Mapping[str, RenderedFile], withheld: list[str]) -> Rendered:
    """Return the files with this main file, and with the saved overrides unless the new ones only append harmless text."""
    saved_main = saved[MAIN_DROP_IN]
    main_file = rendered.files.get(MAIN_DROP_IN, saved_main)
    files = {MAIN_DROP_IN: replace(main_file, mode=main_file.mode & saved_main.mode)}  # either may contain a reservation key
    overrides = rendered.files.get(OVERRIDES_DROP_IN)
    old = _body(saved.get(OVERRIDES_DROP_IN))
    new = _body(overrides)
    if not new.startswith(old) or not _RISKY_IN_OVERRIDES.isdisjoint(re.findall(r"\w+", new.removeprefix(old))):
        withheld.append("change the overrides" if new else "remove the overrides")
        overrides = saved.get(OVERRIDES_DROP_IN)
    if overrides is not None:
        files[OVERRIDES_DROP_IN] = overrides
    return Rendered(files, rendered.skipped, overrides=read_conf(_body(overrides))).with_main(main)


def _body(file: RenderedFile | None) -> str:
    return strip_header(file.content).decode("utf-8", "replace") if file else ""


def _name(wwid: str, main: MainFile) -> str:
    return main.luns.get(wwid, {}).get("alias", wwid)
