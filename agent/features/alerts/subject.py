"""The layout of an alert's subject: short enough for a mail list or a pager, cut only between words, and unlike the last one."""

import hashlib
import re
from typing import NamedTuple

from agent.features.alerts.delivery_state import SubjectMark
from store.codes.sentence import Sentence, Summary
from store.errors import amount
from store.text_decoding import blank_unprintable
from store.wording import first_sentence, main_clause, without_figures

MAX_SUBJECT_CHARS = 100
_MAX_CLUSTER_CHARS = 24
"""A longer cluster name is shortened, so that it leaves room for the problem. Mail filters depend on the result."""
_USUAL_FAULT_CHARS = 28
"""The room for the fault that a list of names must leave."""
_MIN_FAULT_CHARS = 13
"""The room for the fault that even the first name must leave."""
_ELLIPSIS = "..."
_UPDATE = re.compile(r" \(update ([0-9]{1,6})\)$")


class Headline(NamedTuple):
    """The parts of a subject such as `WARNING: One path left. New: vm-01 on n3: a path has failed (and 2 more problems)`.

    The `lead` is all that precedes the `summary`. `more` is the number of other problems. `luns` names the LUNs of a sentence
    that only counts them.
    """

    lead: str
    summary: Summary = Summary()
    more: int = 0
    luns: str = ""


def summary_of(sentence: Sentence) -> Summary:
    """Return the forms of a message that has no shorter wording of its own, by truncating its fault."""
    whole = sentence._replace(fault=blank_unprintable(first_sentence(sentence.fault)))
    shorter = whole._replace(fault=without_figures(whole.fault))
    return Summary(whole.text, shorter.text, shorter._replace(fault=main_clause(shorter.fault)))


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
    lead, summary, more, luns = headline
    tails = [f" (and {amount(more, 'more problem')})", f" (+{more})"] if more else [""]
    shorter = [summary.without_figures, summary.brief.text]
    with_luns = [f"{text} ({luns})" for text in shorter] if luns else []
    for text in (*with_luns, summary.text, *shorter):
        for tail in tails:
            if len(lead + text + tail) <= room:
                return lead + text + tail
    return _shorten(lead + _cut(summary.brief, room - len(lead + tails[-1])) + tails[-1], room)


def _cut(sentence: Sentence, room: int) -> str:
    """Shorten a sentence. Long names must not displace the fault."""
    first_name = f"{sentence.first_name} etc." if sentence.first_name else sentence.names
    cut_names = _shorten(sentence.names, room - len(sentence.text) + len(sentence.names))
    choices = (
        (sentence, _USUAL_FAULT_CHARS),
        (sentence._replace(names=first_name), _USUAL_FAULT_CHARS),
        (sentence._replace(names=first_name, nodes=""), _MIN_FAULT_CHARS),
        (sentence._replace(names=cut_names), _MIN_FAULT_CHARS),
    )
    for choice, fault_chars in choices:
        fault_room = room - len(choice.text) + len(choice.fault)
        if fault_room >= min(len(choice.fault), fault_chars):
            return choice._replace(fault=_shorten(choice.fault, fault_room)).text
    return _shorten(sentence.fault, room)


def _shorten(text: str, room: int) -> str:
    """Omit whole words from the end. A part of a name could be mistaken for another name."""
    if len(text) <= room:
        return text
    words = blank_unprintable(text)[: max(room - len(_ELLIPSIS) + 1, 0)].rpartition(" ")[0]
    return words.rstrip(" ,;:.") + _ELLIPSIS
