"""The subject line of an alert: the harm and the first sentence of the worst problem, short enough for a mail list or a pager."""

import re

from store.errors import amount

MAX_SUBJECT_CHARS = 100
_MAX_CLUSTER_CHARS = 24
"""A longer cluster name is shortened, so that it leaves room for the problem."""
_ELLIPSIS = "..."
_FIGURES = re.compile(r" \(\d[^()]*\)$")
"""The counts with which the sentence of a cause ends."""


def plain_subject(cluster: str, text: str) -> str:
    """Return the subject of an alert that reports no problem."""
    return _shorten(f"[pathmesh {_shorten(cluster, _MAX_CLUSTER_CHARS)}] {text}", MAX_SUBJECT_CHARS)


def problem_subject(cluster: str, status: str, sentence: str, harm: str, more: int) -> str:
    """Return a subject such as `[pathmesh demo] WARNING: One path left. vm-01 on n3: a path has failed (and 2 more problems)`.

    The `harm` comes first, because a mail list or a pager may show only the beginning. `more` is the number of other problems. If the
    subject is too long, that number is abbreviated first. Then the counts at the end of the sentence are omitted, and then it is cut.
    """
    head = plain_subject(cluster, f"{status}: {harm}. " if harm else f"{status}: ")
    tails = [f" (and {amount(more, 'more problem')})", f" (+{more})"] if more else [""]
    without_figures = _FIGURES.sub("", sentence)
    for text in (sentence, without_figures):
        for tail in tails:
            if len(head + text + tail) <= MAX_SUBJECT_CHARS:
                return head + text + tail
    return _shorten(head + _cut(without_figures, MAX_SUBJECT_CHARS - len(head + tails[-1])) + tails[-1], MAX_SUBJECT_CHARS)


def _cut(sentence: str, room: int) -> str:
    """Shorten a sentence. In `LUNS on NODES: FAULT`, long names must displace neither the nodes nor the fault."""
    place, separator, fault = sentence.partition(": ")
    if not separator:
        return _shorten(sentence, room)
    room -= len(separator)
    place_room = max(room - len(fault), room // 2)
    if len(place) > place_room:
        end = place[len(place) - place_room // 3 :]
        place = _shorten(place, place_room - len(end)) + end
    return place + separator + _shorten(fault, room - len(place))


def _shorten(text: str, room: int) -> str:
    if len(text) <= room:
        return text
    return text[: room - len(_ELLIPSIS)].rstrip() + _ELLIPSIS if room > len(_ELLIPSIS) else text[: max(room, 0)]
