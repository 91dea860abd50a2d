"""The words of an alert's subject. This module does no I/O.

The harm comes first, because a mail list or a pager may show only the beginning. A first alert and a reminder continue with the worst
problem. A follow-up continues with the first kind of change that applies: worse, transient, or better.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from agent.cluster.diagnosis.grouped.message import first_sentence_of, is_named_by_cause
from agent.cluster.diagnosis.grouped.problem import Problem
from agent.cluster.diagnosis.grouped.text import describe_lost_disks
from agent.cluster.diagnosis.impact.collect import has_guests
from agent.cluster.diagnosis.impact.interrupted_io import combined_guests
from agent.cluster.diagnosis.impact.text import describe_guests
from agent.cluster.diagnosis.rank import LAST_PATH_LABEL, is_last_path
from agent.features.alerts.follow_up import interrupted_luns
from agent.features.alerts.origin import Origin, alert_urgency
from agent.features.alerts.problem_tracker import AlertFinding
from agent.features.alerts.schedule import AlertKind, DueAlert
from agent.features.alerts.subject import Headline, summary_of
from store.codes.entry import Severity
from store.codes.finding import Finding, finding
from store.codes.maps import REPORTER_OFFLINE, REPORTER_UNHEARD, SINGLE_PATH
from store.codes.mounts import MOUNTED_BESIDE_WRITER, MOUNTED_TWICE
from store.codes.sentence import Sentence, Summary
from store.codes.table import HANGS_IO, RISKS_DATA
from store.errors import abbreviate_list

_BRIEF_FAULTS = {MOUNTED_TWICE: "data at risk: mounted twice", MOUNTED_BESIDE_WRITER: "mounted beside a writer"}
"""The full messages list each mount, so a subject would end before the second one."""
_MAX_NAMES = 3


class _News(NamedTuple):
    """A change. `problem` is the ID of its problem, if that still exists. `luns` is as in `Headline`."""

    label: str
    summary: Summary
    problem: str = ""
    luns: str = ""
    is_minor: bool = False
    """Whether the sentence is that of a symptom, which does not show the harm of its problem."""


def headline(
    message: Mapping[str, Any], due: DueAlert, problems: Sequence[Problem], origin: Origin, steps: Mapping[str, Sequence[str]]
) -> Headline:
    """Return the words for a message with these problems, the worst first. `steps` is the result of `follow_ups`."""
    if due.kind is AlertKind.TEST:
        return Headline(f"test from {origin.node}")
    if not problems and message["follow_up"]:
        return _with_follow_up(due, origin, steps)
    if not problems:
        lead = "no problems outside maintenance" if origin.maintenance or origin.outages.maintenance else "all problems resolved"
        news = _recovery(due, origin) or _transient(due, origin)
        return Headline(f"{lead}. {news.label}: ", news.summary) if news else Headline(lead)
    return _with_problems(message, due, problems, origin)


def _with_follow_up(due: DueAlert, origin: Origin, steps: Mapping[str, Sequence[str]]) -> Headline:
    lead = "problems have ended, but check"
    guests = combined_guests(interruption.guests for interruption in due.interruptions)
    if has_guests(guests) and not steps:
        return Headline(f"{lead} ", summary_of(Sentence(describe_guests(guests, 2))))
    lun_lists = list(steps.values())
    if due.interruptions:
        lun_lists.append(interrupted_luns(due.interruptions, origin.short_name_of))
    luns = sorted({name for names in lun_lists for name in names})
    is_subsystem = any(name.startswith("nqn.") for name in luns)  # its name does not fit into a subject
    if not all(lun_lists) or is_subsystem:
        return Headline(f"{lead} the data")
    return Headline(f"{lead} the data on ", summary_of(Sentence(abbreviate_list(luns, _MAX_NAMES))))


def _with_problems(message: Mapping[str, Any], due: DueAlert, problems: Sequence[Problem], origin: Origin) -> Headline:
    worst = problems[0]
    harm, says_io_fails = _harm(worst, due.problems)
    if message["problems"][0].get("guests_without_disk"):  # otherwise the sentence would be blamed for the harm of another problem
        harm, says_io_fails = describe_lost_disks(message["problems"]), False
    news = None
    if due.kind is AlertKind.CHANGE:
        news = _worsening(due, origin, worst, says_io_fails) or _transient(due, origin) or _recovery(due, origin)
    if news is None:
        if harm and (suspects := _suspects(worst)):
            return Headline(_lead(message, due, ""), summary_of(Sentence(suspects, harm.lower())), len(problems) - 1)
        return Headline(_lead(message, due, harm), _sentence(worst, origin), len(problems) - 1)
    if news.problem != worst.id or news.is_minor:
        harm = describe_lost_disks(message["problems"]) or _unnamed_harm(worst, harm)
    more = len(problems) - 1 if news.problem else 0  # after a problem that has ended, a count would read as further ended ones
    return Headline(f"{_lead(message, due, harm)}{news.label}: ", news.summary, more, news.luns)


def _lead(message: Mapping[str, Any], due: DueAlert, harm: str) -> str:
    status = message["severity"].upper()
    if due.improved:
        status = f"improved, but still {status}"
    elif due.kind is AlertKind.REMINDER:
        status = f"still {status}"
    return f"{status}: {harm}. " if harm else f"{status}: "


def _worsening(due: DueAlert, origin: Origin, worst: Problem, says_io_fails: bool) -> _News | None:
    changes = due.changes
    problem = _worst_part(changes.worse, origin)
    if problem is None:
        return None
    own = _belonging_to(problem, changes.worse)
    if failing := changes.began_to_fail(own):
        label = "No longer queued" if says_io_fails else "I/O now fails"
        return _current_news(label, _worst_part(failing, origin) or problem, failing, origin)
    if problem.severity is Severity.WARNING and worst.severity is Severity.ERROR:
        label = "New warning" if changes.are_new(own) else "Warning"
    else:
        label = "New" if changes.are_new(own) else "Now"
    return _current_news(label, problem, own, origin)


def _transient(due: DueAlert, origin: Origin) -> _News | None:
    # A problem that the maintenance of a part silences has not ended.
    if not due.transient or origin.outages.planned_locations():
        return None
    return _News("Briefly", _finding_sentence(due.transient, origin))


def _recovery(due: DueAlert, origin: Origin) -> _News | None:
    changes = due.changes
    if not changes.better or origin.outages.planned_locations():
        return None
    before = min(changes.better, key=alert_urgency)
    if before in changes.ended:
        return _News("Ended", _finding_sentence([_as_ended(item) for item in changes.ended], origin))
    locations = {item.location for item in changes.better if item.finding.code == before.finding.code}
    remaining = [item for item in due.problems if item.location in locations]
    problem = _worst_part(remaining, origin)
    if problem is None:
        return None
    return _current_news("Now", problem, _belonging_to(problem, remaining), origin)


def _as_ended(problem: AlertFinding) -> AlertFinding:
    """Return an unheard node as offline. After a restart, the agent only knows that a node which was alerted as offline is unheard."""
    if problem.finding.code != REPORTER_UNHEARD:
        return problem
    return problem._replace(finding=finding(REPORTER_OFFLINE, about=problem.finding.about, nodes=problem.finding.nodes))


def _worst_part(changed: Sequence[AlertFinding], origin: Origin) -> Problem | None:
    """Return the worst problem of the status, reduced to the changed findings."""
    parts = origin.problem_list().select(item.finding for item in changed)
    return min(parts, key=_is_aftermath, default=None)


def _is_aftermath(part: Problem) -> bool:
    """Return whether only warnings have changed on a LUN that already had no path, as when the kernel removes its failed paths."""
    return part.outage is not None and not part.outage.parts and part.severity is not Severity.ERROR


def _belonging_to(problem: Problem, alerted: Iterable[AlertFinding]) -> list[AlertFinding]:
    ids = set(problem.ids)
    nodes = set(problem.nodes)
    with_code = (item for item in alerted if item.finding.code in problem.codes)
    return [item for item in with_code if ids.issuperset(item.finding.ids) and nodes.issuperset(item.finding.nodes)]


def _current_news(label: str, problem: Problem, changed: Sequence[AlertFinding], origin: Origin) -> _News:
    is_about_guests = bool(changed) and all(item.finding.guests for item in changed)
    if problem.outage is not None and is_about_guests:  # a guest has paused during an outage that was already reported
        return _News(label, _finding_sentence(changed, origin), problem.id, is_minor=True)
    if problem.outage is not None and problem.outage.parts:
        wwids = dict.fromkeys(item.finding.ids[0] for item in sorted(changed, key=alert_urgency) if item.paths is not None)
        if wwids:  # the sentence counts the paths of the unchanged LUNs too
            for harmed in problem.outage.harmed.values():
                wwids.update(dict.fromkeys(harmed))
        luns = abbreviate_list([origin.short_name_of(wwid) for wwid in wwids], 1)
        return _News(label, _sentence(problem, origin), problem.id, luns)
    has_lead_changed = problem.outage is not None or any(item.finding.code == problem.code for item in changed)
    if not changed or (has_lead_changed and not _is_aftermath(problem)):
        return _News(label, _sentence(problem, origin), problem.id)
    return _News(label, _finding_sentence(changed, origin), problem.id, is_minor=True)


def _finding_sentence(problems: Sequence[AlertFinding], origin: Origin) -> Summary:
    """Return the sentence of the worst finding. The fault that leaves a single path says more than that consequence."""
    faults = [item for item in problems if item.finding.code != SINGLE_PATH]
    worst = origin.grouped(faults or problems)[0]
    return summary_of(_brief_sentence(worst, origin) or worst.sentence or Sentence())


def _sentence(problem: Problem, origin: Origin) -> Summary:
    if suspects := _suspects(problem):
        return summary_of(Sentence(suspects, "paths are down"))
    outage = problem.worded_outage
    if outage is not None and is_named_by_cause(problem, outage):
        return outage.summary if outage.summary.text else summary_of(Sentence(outage.message))
    return summary_of(_brief_sentence(problem, origin) or first_sentence_of(problem))


def _brief_sentence(about: Problem | Finding, origin: Origin) -> Sentence | None:
    if about.code not in _BRIEF_FAULTS:
        return None
    luns = [origin.short_name_of(wwid) for wwid in about.ids]
    nodes = abbreviate_list(about.nodes, _MAX_NAMES)
    return Sentence(_BRIEF_FAULTS[about.code], abbreviate_list(luns, _MAX_NAMES), nodes, luns[0] if len(luns) > 1 else "")


def _suspects(problem: Problem) -> str:
    """Return both parts that may be the cause of a warning, if there are two. The first sentence alone would blame one of them."""
    outage = problem.worded_outage
    if outage is None or not outage.unconfirmed or problem.severity is Severity.ERROR:
        return ""
    return f"{outage.unconfirmed} or {outage.name}"


def _unnamed_harm(worst: Problem, harm: str) -> str:
    """Return the harm of the worst problem for a subject that lacks its sentence."""
    if worst.severity is not Severity.ERROR:
        return harm
    if not RISKS_DATA.isdisjoint(worst.codes):
        return "Data at risk"
    return harm or ("" if HANGS_IO.isdisjoint(worst.codes) else "I/O hangs")


def _harm(problem: Problem, alerted: Iterable[AlertFinding]) -> tuple[str, bool]:
    """Return the few words that say whether a problem makes I/O fail or leaves a LUN with one path, and whether I/O fails."""
    places = {node: set(names) for node, names in problem.places.items()}
    own = [item for item in alerted if item.finding.code in problem.codes and item.finding.wwid in places.get(item.node, ())]
    failing = {(item.node, item.finding.wwid) for item in own if item.io_fails}
    if failing:
        return "I/O fails" if len(failing) == sum(map(len, places.values())) else "Some I/O fails", True
    has_last_path = any(item.paths is not None and is_last_path(item.paths.state, item.paths.usable) for item in own)
    return LAST_PATH_LABEL.capitalize() if has_last_path and problem.severity is not Severity.ERROR else "", False
