"""The invariants of the sequence test. Each failure names the invariant that it breaks."""

import re
from collections.abc import Mapping, Sequence

from agent.features.alerts.message import AlertMessage
from tests.agent.sequences.interfaces import STOPPED_PATH, UNKNOWN, Answers, Entry, cell_level, entries, worst
from tests.agent.sequences.truth import (
    AUDIT_FAULTS,
    GUEST_FAULTS,
    GUEST_PAUSED,
    GUESTS,
    LUNS,
    NEVER_HIDDEN,
    PAUSING_NODE,
    RISKS_DATA,
    WAITING_RETIREMENT,
    Level,
    PathState,
    Truth,
    place_of,
)

_OUTAGE = frozenset({"all-paths-failed", "no-paths", "io-hangs", "not-visible"})
_RESTORES_PATHS = re.compile("rescan|add path|is online|mapped|Restore")


def _no_better(interface: str, shown: int, least: Level, about: object) -> None:
    """An unknown state is an honest answer to a warning, but it must not hide an error."""
    level = Level.WARNING if shown == UNKNOWN else shown
    assert level >= least, f"better than the truth: {interface} shows {shown!r} for {about}, which is {least.name}"


def _same(subject: object, **answers: object) -> None:
    first, *rest = answers.values()
    assert all(each == first for each in rest), f"interfaces disagree about {subject}: {answers}"


def no_interface_is_better_than_the_truth(truth: Truth, now: float, name: str, answers: Answers) -> None:
    """Check the answers of the agent `name`."""
    least = truth.cluster_at_least(now)
    _no_better("check", answers.check, least, "the cluster")
    _no_better("metrics", answers.cluster_metric, least, "the cluster")
    _no_better("status", worst(answers.status), least, "the cluster")
    for place in truth.counted():
        least = truth.at_least(*place, now)
        _no_better("status", worst(answers.status, *place), least, place)
        _no_better("matrix", cell_level(answers.matrix_cells[place]), truth.map_at_least(*place, now), place)
        lun, shown = truth.luns[place], answers.matrix_cells[place]["paths"]["usable"]
        assert lun.usable <= shown <= len(lun.counting(now)), f"wrong number of paths for {place}"
    for wwid in set(LUNS) - truth.retiring:
        least = truth.at_least(name, wwid, now)
        _no_better("doctor", worst(answers.doctor, name, wwid), least, (name, wwid))
        if name not in truth.maintenance:
            _no_better("check --node", answers.own_checks[wwid], least, (name, wwid))
            _no_better("metrics", answers.own_status_metrics[wwid], least, (name, wwid))


def every_yes_relies_on_working_paths(truth: Truth, answers: Answers) -> None:
    """A path that is blocked or arriving counts neither for `ok-to-stop` nor for the target of a migration, not even for a second."""
    for place in truth.counted() if answers.ok_to_stop == "yes" else ():
        lun = truth.luns[place]
        if STOPPED_PATH in lun.having(PathState.UP):
            assert lun.working - {STOPPED_PATH}, f"wrong yes: ok-to-stop, but {place} has no other working path"
    for guest in answers.guests:
        for target in guest["targets"]:
            wwid = place_of(guest)[1]
            lun = truth.luns[target["node"], wwid]
            assert target["answer"] != "yes" or wwid not in truth.mounted_twice, "wrong yes: a migration during a double mount"
            assert target["answer"] != "yes" or wwid not in truth.running_twice, "wrong yes: a migration while a guest runs twice"
            assert target["answer"] != "yes" or lun.expected <= lun.working, f"wrong yes: a migration to {target['node']}, which has {lun}"


def tasks_and_facts_are_listed(truth: Truth, answers: Answers) -> None:
    """While a dead LUN is being retired, no hint may bring its paths back."""
    shown = {each[:3] for each in answers.status if each.code in (*AUDIT_FAULTS, WAITING_RETIREMENT)}
    assert shown == truth.must_list(), f"the list differs from the truth: it has {shown}, not {truth.must_list()}"
    for problem in answers.problems:
        for item in (problem, *problem["symptoms"]):
            if item["ids"] and truth.retiring.issuperset(item["ids"]):
                assert not _RESTORES_PATHS.search(item["hint"]), f"a hint contradicts the retirement: {item}"


def guests_are_listed_and_no_copy_is_to_be_resumed(truth: Truth, answers: Answers) -> None:
    """A paused guest is a problem of its own only while its LUN has a path."""
    shown = {each[:3] for each in answers.status if each.code in GUEST_FAULTS and each.node not in truth.stopped}
    expected = {(*place, truth.guest_fault(*place)) for place in truth.harmed_domains()}
    assert shown == expected, f"the list differs from the truth: it has {shown}, not {expected}"
    for problem in answers.problems:
        if problem["code"] == GUEST_PAUSED:
            outages = {
                each for each in answers.status if each.code in _OUTAGE and each.node == PAUSING_NODE and each.wwid in problem["ids"]
            }
            assert not outages, f"a paused guest is apart from its outage: {problem}"
        for item in (problem, *problem["symptoms"]):
            is_about_copies = item["ids"] and truth.running_twice.issuperset(item["ids"])
            assert not is_about_copies or "resum" not in item["hint"].lower(), f"a step resumes a copy: {item}"


def there_is_no_false_alarm(truth: Truth, now: float, answers: Answers) -> None:
    for place in truth.counted():
        shown = worst(answers.status, *place)
        assert shown <= truth.at_most(*place, now), f"false alarm: {place} has {answers.status}"
    harmed = {GUESTS[guest] for guest in truth.harmed_guests(now)}.union(truth.harmed_domains())
    harmed = harmed.union(*(truth.last_harmed[node] for node in truth.stopped))
    for entry in (entry for entry in answers.status if entry.node in truth.maintenance):
        is_harm = entry[:2] in harmed or entry.wwid in truth.retiring | truth.mounted_twice | truth.running_twice
        assert is_harm and entry.code in NEVER_HIDDEN, f"false alarm in maintenance: {entry}"


def all_interfaces_agree(truth: Truth, answers_by_node: Mapping[str, Answers]) -> None:
    _same("the problems", **{name: answers.status for name, answers in answers_by_node.items()})
    for name, answers in answers_by_node.items():
        _same("the cluster", check=answers.check, metrics=answers.cluster_metric)
        if answers.check != UNKNOWN:
            _same("the cluster", check=answers.check, status=worst(answers.status))
        for place, cell in answers.matrix_cells.items():
            _same(place, matrix=cell, status={key: value for key, value in answers.status_cells[place].items() if key != "age_seconds"})
        if name not in truth.maintenance:
            _agree_about_own_luns(name, answers, set(LUNS) - truth.retiring)


def _agree_about_own_luns(name: str, answers: Answers, luns: set[str]) -> None:
    for wwid in luns:
        place = (name, wwid)
        _same(place, status=_of(answers.status, place), doctor=_of(answers.doctor, place))
        _same(place, check=answers.own_checks[wwid], metrics=answers.own_status_metrics[wwid])
        _same(place, matrix=answers.matrix_cells[place]["paths"]["usable"], metrics=answers.own_usable_metrics[wwid])
        # Data at risk on another node concerns every node that has the LUN.
        at_risk = {each for each in answers.status if each.wwid == wwid and each.code in RISKS_DATA}
        _same(place, check=answers.own_checks[wwid], status=worst(_of(answers.status, place) | at_risk))


def _of(found: set[Entry], place: tuple[str, str]) -> set[Entry]:
    return {each for each in found if (each.node, each.wwid) == place}


# -- alerts -----------------------------------------------------------------------------------------------------------


def _last(inbox: Sequence[AlertMessage]) -> tuple[set[Entry], dict[tuple[str, str], int]]:
    """Return the problems and the numbers of usable paths in the last alert."""
    last = inbox[-1] if inbox else {"findings": [], "luns": []}
    return entries(last["findings"]), {(lun["node"], lun["wwid"]): lun["usable"] for lun in last["luns"]}


def every_error_is_alerted(truth: Truth, now: float, inbox: Sequence[AlertMessage]) -> None:
    """This holds within seconds, regardless of the gathering time.

    Only a missing map and the audit's facts may wait, for 30 s after their agent has started.
    """
    alerted, _ = _last(inbox)
    for place in truth.counted():
        if truth.map_at_least(*place, now) is Level.CRITICAL and truth.luns[place].map_size:
            _no_better("the last alert", worst(alerted, *place), Level.CRITICAL, place)


def every_worsening_is_alerted(truth: Truth, now: float, inbox: Sequence[AlertMessage]) -> None:
    """This holds after the grace time and the gathering time, also for a flapping LUN."""
    alerted, usable = _last(inbox)
    _no_better("the last alert", worst(alerted), truth.cluster_at_least(now), "the cluster")
    for place in truth.counted():
        least, paths = truth.at_least(*place, now), truth.luns[place].usable
        _no_better("the last alert", worst(alerted, *place), least, place)
        assert least is Level.OK or usable[place] <= paths, f"better than the truth: the last alert has {usable}, {place} has {paths}"


def the_last_alert_describes_the_present(truth: Truth, inbox: Sequence[AlertMessage], answers: Answers, *, exactly: bool) -> None:
    """The alert may be worse than the present for a node in maintenance, and unless `exactly` for a flapping LUN."""
    alerted, usable = _last(inbox)
    for place in truth.counted():
        paths, current = truth.luns[place].usable, _of(answers.status, place)
        if exactly or not any(each.code == "flapping" for each in current):
            assert _of(alerted, place) == current, f"outdated alert: {_of(alerted, place)} for {current}"
            assert not current or usable[place] == paths, f"outdated alert: {usable}, {place} has {paths}"
    silent = {each.node for each in alerted if each.code.startswith("reporter-")} - truth.maintenance
    assert silent == truth.stopped - truth.maintenance, f"outdated alert: it reports {silent} as unreachable"


def a_new_alert_is_true(truth: Truth, now: float, alert: AlertMessage, before: Sequence[AlertMessage], *, only_recovery: bool) -> None:
    """Check an alert as it is sent. `only_recovery` means that nothing has got worse since the alert before it."""
    assert not before or alert["subject"] != before[-1]["subject"], f"the subject repeats: {alert['subject']}"
    if alert["kind"] == "resolved":
        _no_better("a resolved alert", Level.OK, truth.cluster_at_least(now), "the cluster")
        hidden = {each.node for each in _last(before)[0] if each.code not in NEVER_HIDDEN} & truth.maintenance
        assert not hidden, f"maintenance of {hidden} was reported as resolved"
    if only_recovery:
        over = [each for each in entries(alert["findings"]) if each.code in _OUTAGE and truth.luns[each.node, each.wwid].usable]
        assert not over, f"a recovery sent an outage: {over}"
