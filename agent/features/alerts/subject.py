"""The layout of an alert's subject: short enough for a mail list or a pager, cut only between words, and unlike the last one."""

import hashlib
import re
from typing import NamedTuple

from agent.features.alerts.delivery_state import SubjectMark
from store.errors import amount
from store.text_decoding import blank_unprintable

MAX_SUBJECT_CHARS = 100
_MAX_CLUSTER_CHARS = 24
"""A longer cluster name is shortened, so that it leaves room for the problem. Mail filters depend on the result."""
_USUAL_FAULT_CHARS = 28
"""The room for the fault that a list of names must leave."""
_MIN_FAULT_CHARS = 13
"""The room for the fault that even the first name must leave."""
_ELLIPSIS = "..."
_FIGURES = re.compile(r" \(\d[^()]*\)$")
"""The counts with which the sentence of a cause ends."""
_EXPLANATION = re.compile(r", (?:so|because) .*")
_DOWN_PATHS = re.compile(r"^All (\d+ paths) (?:to|through) (.+) are down$")
_UPDATE = re.compile(r" \(update ([0-9]{1,6})\)$")


class Headline(NamedTuple):
    """The parts of a subject such as `WARNING: One path left. New: vm-01 on n3: a path has failed (and 2 more problems)`.

    The `lead` is all that precedes the `sentence`. `more` is the number of other problems. `luns` names the LUNs of a sentence
    that only counts them.
    """

    lead: str
    sentence: str = ""
    more: int = 0
    luns: str = ""


def subject_line(cluster: str, headline: Headline, last: SubjectMark | None = None) -> str:
    """Return the subject. If it would repeat the `last` one, it ends with a number, as in `(update 2)`."""
    subject = _fit(cluster, headline, 0)
    if last is not None and last in (subject_mark(subject), subject_mark(_fit(cluster, headline, last.update))):
        return _fit(cluster, headline, last.update + 1)
    return subject


def subject_mark(subject: str) -> SubjectMark:
    """Return the record from which any node can tell whether the next subject repeats this one."""
    update = _UPDATE.search(subject)
    return SubjectMark(hashlib.sha256(subject.encode()).hexdigest()[:12], int(update[1]) if update else 0)


def _fit(cluster: str, headline: Headline, update: int) -> str:
    if len(cluster) > _MAX_CLUSTER_CHARS:
        cluster = cluster[: _MAX_CLUSTER_CHARS - len(_ELLIPSIS)] + _ELLIPSIS
    prefix = f"[pathmesh {cluster}] "
    suffix = f" (update {update})" if update else ""
    return blank_unprintable(prefix + _text(headline, MAX_SUBJECT_CHARS - len(prefix + suffix)) + suffix)


def _text(headline: Headline, room: int) -> str:
    """Return the longest form that fits. The number of other problems is abbreviated first, and the sentence is cut last."""
    lead, sentence, more, luns = headline
    sentence = blank_unprintable(sentence)
    tails = [f" (and {amount(more, 'more problem')})", f" (+{more})"] if more else [""]
    without_figures = _FIGURES.sub("", sentence)
    shortest = _DOWN_PATHS.sub(r"\2: \1 down", _EXPLANATION.sub("", without_figures))
    with_luns = [f"{without_figures} ({luns})", f"{shortest} ({luns})"] if luns else []
    for text in (*with_luns, sentence, without_figures, shortest):
        for tail in tails:
            if len(lead + text + tail) <= room:
                return lead + text + tail
    return _shorten(lead + _cut(shortest, room - len(lead + tails[-1])) + tails[-1], room)


def _cut(sentence: str, room: int) -> str:
    """Shorten a sentence. In `LUNS on NODES: FAULT`, long names must not displace the fault."""
    place, separator, fault = sentence.partition(": ")
    if not separator:
        return _shorten(sentence, room)
    names, on, nodes = place.partition(" on ")
    first_name, comma, _ = names.partition(", ")
    if comma:
        first_name += " etc."
    choices = (
        (place, _USUAL_FAULT_CHARS),
        (first_name + on + nodes, _USUAL_FAULT_CHARS),
        (first_name, _MIN_FAULT_CHARS),
        (_shorten(names, room - len(on + nodes + separator + fault)) + on + nodes, _MIN_FAULT_CHARS),
    )
    for short_place, fault_chars in choices:
        fault_room = room - len(short_place + separator)
        if fault_room >= min(len(fault), fault_chars):
            return short_place + separator + _shorten(fault, fault_room)
    return _shorten(fault, room)


def _shorten(text: str, room: int) -> str:
    """Omit whole words from the end. A part of a name could be mistaken for another name."""
    if len(text) <= room:
        return text
    words = text[: max(room - len(_ELLIPSIS) + 1, 0)].rpartition(" ")[0]
    return words.rstrip(" ,;:.") + _ELLIPSIS
