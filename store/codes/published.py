"""The roles of a hint that arrives as text: from a node's cell, a stored record or an exception.

The markers below are part of the wire format. Released agents search a published hint for the same ones, so never change or remove one.
A published step that loses data or offers an acceptance must be one sentence, which contains the command.
"""

import re
from collections.abc import Iterator
from functools import lru_cache

from store.codes.advice import BY_HAND_MARKER, NO_ADVICE, Advice, Role, Step
from store.codes.table import lookup_condition

LOSES_DATA = re.compile(
    r"`(?:pathmesh (?:lun retire [^`]*--(?:dead|with-volumes)|apply [^`]*--force)|multipathd disablequeueing |dmsetup message"
    r"|fuser --kill |virsh (?:--connect \S+ )?(?:destroy|detach-disk) )"
)
"""The commands that discard data or writes. `tests/store/codes/test_hint_programs.py` lists all other commands as harmless."""
_OFFERS_RETIREMENT = re.compile(r"If [^`]*`pathmesh lun retire ([^ `]+) --dead`")
_ACCEPT = "`pathmesh accept ID "
_DETAILS = "`pathmesh node maps NODE` shows"
_COMMAND_OR_FULL_STOP = re.compile(r"`[^`]*`|(\. )(?=[A-Z`])")


def advice_from_text(code: str, text: str) -> Advice:
    """Return the advice for a hint that was reported with this code. An empty hint stands for the one in the table."""
    entry = lookup_condition(code)
    default = entry.advice if entry is not None else NO_ADVICE
    return default if text in ("", default.text) else _parse(text)


def step_with_commands(template: str) -> Step:
    """Return a step that quotes commands which a node has reported. Those commands decide whether it loses data."""
    return Step(template, Role.LOSES_DATA if LOSES_DATA.search(template) else Role.FIRST)


@lru_cache(maxsize=256)
def _parse(text: str) -> Advice:
    return Advice.of(*map(_step, _sentences(text)))


def _sentences(text: str) -> Iterator[str]:
    start = 0
    for match in _COMMAND_OR_FULL_STOP.finditer(text):
        if match[1]:
            yield text[start : match.start()]
            start = match.end()
    yield text[start:]


def _step(sentence: str) -> Step:
    if sentence.startswith(BY_HAND_MARKER):
        return Step(sentence.removeprefix(BY_HAND_MARKER), Role.BY_HAND)
    if offer := _OFFERS_RETIREMENT.match(sentence):
        return Step(sentence, Role.LOSES_DATA, retires=offer[1])
    if LOSES_DATA.search(sentence):
        return Step(sentence, Role.LOSES_DATA)
    if _ACCEPT in sentence:
        return Step(sentence, Role.ACCEPT)
    return Step(sentence, Role.DETAILS if _DETAILS in sentence else Role.FIRST)
