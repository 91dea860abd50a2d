"""LUNs that no node sees: prepared for later, or written with a slip of the finger."""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from apply.config.host_facts import Hosts
from apply.config.lun_names import nearest
from apply.config.model import Model
from apply.config.wwid_digits import WwidDigits
from apply.memo import once_for_the_same
from apply.options.problems import Problem
from apply.options.values import split_list
from apply.options.wwid_notations import meaning, odd_length
from store.codes.entry import Severity
from store.codes.settings import LUN_NOT_SEEN, NO_WWID
from store.codes.table import advice
from store.document import STORAGE_PREFIX, WWID_PREFIX, Document
from store.errors import listed

_TOLD = 4
"""So many are told each by itself."""


def nobody_sees(before: Document, after: Document, hosts: Hosts) -> Iterator[Problem]:
    """Warnings of them, with the nearest LUN that is seen and not listed; nothing while no node tells what it sees."""
    new = [key.removeprefix(WWID_PREFIX) for key in sorted(after.keys() - before.keys()) if key.startswith(WWID_PREFIX)]
    seen = hosts.seen() if new else None
    if seen is None:
        return
    unseen = [wwid for wwid in new if wwid not in seen]
    free = [wwid for wwid in seen if WWID_PREFIX + wwid not in after]
    aliases = {options["alias"]: key for key, options in before.items() if key.startswith(WWID_PREFIX) and "alias" in options}
    digits = WwidDigits(seen if unseen else ())
    for wwid in unseen[:_TOLD]:
        near, fault = nearest(wwid, free), meaning(wwid).fault or odd_length(wwid)
        hint = f"did you mean {near}, which is seen and not allow-listed?" if near else advice(LUN_NOT_SEEN)
        if near is None and (alias := nearest(wwid, aliases)) is not None:
            hint = f"did you mean the LUN {alias} ({aliases[alias].removeprefix(WWID_PREFIX)}), which is allow-listed already?"
        if (meant := digits.contained_in(wwid)) is not None:
            state = "allow-listed already" if WWID_PREFIX + meant in after else "seen and not allow-listed"
            hint = f"did you mean {meant}, which is {state}?"
        why = f"; {fault}" if fault else ""
        yield Problem(LUN_NOT_SEEN, WWID_PREFIX + wwid, f"LUN {wwid}: no node sees it{why}", hint=hint, severity=Severity.WARNING)
    if len(unseen) > _TOLD:
        message = f"no node sees {len(unseen) - _TOLD} more of the new LUNs: {listed(unseen[_TOLD:], _TOLD)}"
        yield Problem(LUN_NOT_SEEN, WWID_PREFIX.rstrip("/"), message, severity=Severity.WARNING)


def with_suggestions(problems: Iterable[Problem], after: Document, hosts: Hosts) -> Iterator[Problem]:
    """Add "did you mean" to the problems of storages whose `wwids` or `base` contain a visible LUN's digits in another notation."""
    digits: WwidDigits | None = None
    for problem in problems:
        meant = None
        if problem.key.startswith(STORAGE_PREFIX) and problem.code in ("unknown-wwid", "broken-base") and not problem.hint:
            digits = digits or WwidDigits(hosts.seen() or ())
            value, words = after.get(problem.key, {}).get(problem.option, ""), problem.message.split()
            names = [value.partition(":")[2]] if problem.option == "base" else split_list(value)
            meant = next((digits.contained_in(name) for name in names if name in words), None)
        yield replace(problem, hint=f"did you mean {meant}?") if meant else problem


def mistyped(model: Model, hosts: Hosts) -> Iterator[Problem]:
    """Warnings of stored LUNs under another notation of a WWID, or under a part of one, which no node sees for that reason."""
    found = {wwid: meaning(wwid) for wwid in _odd(model.enabled)}
    seen = hosts.seen() if found else None
    if seen is None:
        return
    for wwid, told in found.items():
        if wwid in seen:
            continue
        meant = told.instead or told.wwids
        message = f"LUN {wwid}: no disk has this as its WWID{f': {told.fault}' if told.fault else ''}"
        add = f"it means {' or '.join(meant)}: add it under that, and" if meant else "add the LUN that is meant, and"
        yield Problem(NO_WWID, WWID_PREFIX + wwid, message, hint=f"{add} `pathmesh lun rm {wwid}`", severity=Severity.WARNING)


@once_for_the_same
def _odd(wwids: frozenset[str]) -> list[str]:
    return sorted(wwid for wwid in wwids if (told := meaning(wwid)).fault or wwid not in told.wwids)
