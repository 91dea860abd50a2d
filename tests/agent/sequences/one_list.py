"""The comparison of each interface with the list of findings. An interface may filter and group the list, and do nothing else.

The sets of codes are written out here, so that a changed trait shows as a disagreement.
"""

import re
from collections.abc import Iterable

from store.codes.advice import as_advice
from store.codes.finding import Finding
from tests.agent.sequences import same_problems
from tests.agent.sequences.interfaces import SEVERITIES, STATUSES, UNKNOWN, Answers, Entry, Json, TheList, entries, worst
from tests.agent.sequences.truth import (
    AUDIT_FAULTS,
    GUEST_FAULTS,
    GUEST_PAUSED,
    LUNS,
    NEVER_HIDDEN,
    RISKS_DATA,
    WAITING_RETIREMENT,
    Level,
    Truth,
)

_ACCEPTED_IDS = re.compile(r"(?<=`pathmesh accept )(?:[0-9a-f]{8} )+")
_HARMLESS_IN_TRIALS = {WAITING_RETIREMENT, "alert-failed", "map-at-risk", "more-than-peers", "single-point-of-failure", "sizes-differ"}
_HARMLESS_IN_TRIALS |= {"unlike-peer", "waiting-io"}
_PATH_COUNTS = {"single-path", "below-min-paths", "fewer-than-peers", "more-than-peers", "unlike-peer"}
_OWN_AUDIT_CHECKS = {*AUDIT_FAULTS, *_PATH_COUNTS, "single-failure-domain", "single-point-of-failure"}
"""The codes that another check of the audit can report instead of `host-problem`."""


def every_interface_shows_the_list(truth: Truth, answers: Answers) -> None:
    for compare in (_status, _luns, _guests, _doctor, _check, _metrics, _headlines, _alerts, _incidents, _trials, _audit, _problems):
        compare(truth, answers)


def _same(interface: str, shown: object, listed: object) -> None:
    assert shown == listed, f"{interface} disagrees with the list: it has {shown}, the list has {listed}"


def _holds(interface: str, condition: object, about: object) -> None:
    assert condition, f"{interface} disagrees with the list about {about}"


def _hints(listed: TheList, shown: Json, *, offers: bool = True) -> set[str]:
    """Return the hints that the list has for all LUNs and nodes of a grouped finding, completed with their names."""
    ids, nodes = tuple(shown["ids"]), tuple(shown["nodes"])
    by_entry = {entry: listed.findings.get(entry, []) for entry in entries([shown])}
    templates = set.intersection(*({item.hint for item in found} for found in by_entry.values()))
    first = [item for entry, found in sorted(by_entry.items()) if entry.wwid in (*ids[:1], "") for item in found]
    arguments = tuple(argument for item in first for argument in item.arguments)
    names = {"ids": ids, "nodes": nodes, "arguments": arguments, "alias": listed.aliases.get(ids[0], "") if ids else ""}
    advised = [_as_shown(item._replace(**names), listed).all_steps() for item in first if item.hint in templates]
    return {(advice if offers else advice.with_problem_ids(())).text for advice in advised}


def _as_shown(item: Finding, listed: TheList) -> Finding:
    """Return the finding without its offer to retire a LUN that another node reaches."""
    advice = as_advice(item.advice)
    named = [step.retires for step in advice.steps if step.retires]
    if named and listed.others_reach(item.ids or named, item.nodes):
        return item._replace(advice=advice.only(lambda step: not step.retires))
    return item


def same_hints(interface: str, findings: Iterable[Json], listed: TheList) -> None:
    """Compare the hints of grouped findings with the list. The IDs of problems have their own rules."""
    for shown in findings:
        if entries([shown]):
            hint, expected = _ACCEPTED_IDS.sub("ID ", shown["hint"]), _hints(listed, shown)
            # Nothing can be accepted in maintenance, nor in a problem in which the paths of any LUN have just returned.
            is_passing = listed.has_returned_paths or listed.in_maintenance.intersection(shown["nodes"])
            if is_passing or (shown["code"] == "path-lost" and not listed.can_accept_losses(shown["nodes"])):
                expected |= _hints(listed, shown, offers=False)
            assert hint in expected, f"{interface} disagrees with the list about the hint of {shown['code']}: {hint!r}, not {expected}"


def _same_findings(interface: str, findings: list[Json], listed: TheList, expected: set[Entry]) -> None:
    _same(interface, entries(findings), expected)
    same_hints(interface, findings, listed)


def _same_ungrouped(interface: str, findings: Iterable[Finding], listed: TheList, expected: set[Entry]) -> None:
    shown = {(entry, _ACCEPTED_IDS.sub("ID ", item.hint)) for item in findings for entry in entries([item._asdict()])}
    _same(interface, shown, {(entry, item.hint) for entry in expected for item in listed.findings[entry]})


def _seen_from(node: str, listed: TheList, luns: Iterable[str]) -> set[Entry]:
    """Return the entries of a node. Data at risk on another node concerns every node that has the LUN."""
    return listed.on(node) | {entry for entry in listed.entries if entry.code in RISKS_DATA and entry.wwid in luns}


def _own_luns(answers: Answers) -> list[str]:
    return [wwid for node, wwid in answers.matrix_cells if node == answers.name]


def _status(truth: Truth, answers: Answers) -> None:
    _same_findings("status", answers.status_json["findings"], answers.listed, answers.listed.entries)
    _same("status", {entry.node for entry in answers.status if entry.code not in NEVER_HIDDEN} & truth.maintenance, set())
    for problem, details in zip(answers.status_json["problems"], answers.problems, strict=True):
        _same("status ID", {key: details[key] for key in problem}, problem)
        same_hints("status ID", details["symptoms"], answers.listed)


def _luns(_: Truth, answers: Answers) -> None:
    for wwid in LUNS:
        expected = {entry for entry in answers.listed.entries if entry.wwid == wwid}
        if wwid not in answers.lun_show:
            _same("lun show", set(), expected)
            continue
        _same_findings("lun show", answers.lun_show[wwid]["findings"], answers.listed, expected)
        state = answers.lun_ls[wwid]
        codes = {entry.code for entry in expected if entry.level is worst(expected)}
        are_paths_up = {cell["state"] for cell in answers.lun_show[wwid]["nodes"].values()} == {"healthy"}
        hides_problem = (
            (are_paths_up and state == "degraded") or state == "healthy" or (state == "unused" and worst(expected) is Level.CRITICAL)
        )
        named = state.partition("paths up, but ")[2]
        _holds("lun ls", named in codes if named else not (codes and hides_problem), (state, expected))


def _guests(truth: Truth, answers: Answers) -> None:
    listed = answers.listed_with_own
    _holds("guest ls", len(answers.guests) >= sum(truth.luns[answers.name, wwid].usable > 0 for wwid in LUNS), answers.guests)
    for guest in answers.guests:
        expected = {entry for entry in _seen_from(answers.name, listed, guest["luns"]) if entry.wwid in guest["luns"]}
        if guest["id"] is not None:  # the libvirt guest's problems do not concern its neighbour
            expected = {entry for entry in expected if entry.code not in GUEST_FAULTS}
        shown = entries(guest["findings"])
        # A risk that this node has too is shown only for this node.
        _same("guest show", {each for each in shown if each.node == answers.name}, {each for each in expected if each.node == answers.name})
        _same("guest show", {each[1:] for each in shown}, {each[1:] for each in expected})
        same_hints("guest show", guest["findings"], listed)
        _holds("guest show", guest["state"] != "healthy" or worst(expected) < Level.CRITICAL, (guest["state"], expected))


def _doctor(_: Truth, answers: Answers) -> None:
    listed = answers.listed_with_own
    of_list = [finding for finding in answers.doctor_json if finding["code"] not in ("not-connected", "reach", "disk-low")]
    shown = entries(of_list)
    _holds("doctor", _seen_from(answers.name, listed, _own_luns(answers)) <= shown <= listed.entries, (shown, listed.entries))
    same_hints("doctor", of_list, listed)


def _check_level(interface: str, result: Json, expected: set[Entry]) -> None:
    """An unknown state can take the place of anything but an error."""
    status, level = STATUSES[result["status"]], worst(expected)
    _holds(interface, status == level or (status == UNKNOWN and level < Level.CRITICAL), (result, expected))


def _silence_for(lun: dict, silence: Entry, answers: Answers) -> Entry:
    """A node's silence can be an error only for the LUNs that had an error in its last report."""
    last_errors = [error for problem in answers.status_json["problems"] for error in problem["last_reported"]]
    had_error = any(lun["id"] in error["ids"] and silence.node in error["nodes"] for error in last_errors)
    return silence if had_error and lun["status"] == "CRITICAL" else silence._replace(level=Level.WARNING)


def _check(truth: Truth, answers: Answers) -> None:
    listed, name = answers.listed, answers.name
    _check_level("check", answers.check_json, listed.entries)
    _same("the verdict of the status", answers.status_json["verdict"], answers.check_json["status"])
    for lun in answers.check_json["luns"]:
        unreachable = {_silence_for(lun, entry, answers) for entry in listed.entries if entry.code.startswith("reporter-")}
        expected = {entry for entry in listed.entries if entry.wwid == lun["id"]}
        _check_level("check --lun", lun, expected | {entry for entry in unreachable if (entry.node, lun["id"]) in answers.matrix_cells})
    own = listed.on(name) if name in truth.maintenance else _seen_from(name, listed, _own_luns(answers))
    _check_level("check --node", answers.own_check_json, own)
    for lun in answers.own_check_json["luns"]:
        _check_level("check --node --lun", lun, {entry for entry in own if entry.wwid == lun["id"]})


def _metrics(truth: Truth, answers: Answers) -> None:
    own = (
        answers.listed.on(answers.name)
        if answers.name in truth.maintenance
        else _seen_from(answers.name, answers.listed, _own_luns(answers))
    )
    _same("metrics", {each for each in answers.finding_metrics if each[1]}, {(entry.code, entry.level) for entry in own})
    _same("metrics", answers.cluster_metric, answers.check)
    if answers.name not in truth.maintenance:
        _same("metrics", answers.own_status_metrics, answers.own_checks)


def _headlines(_: Truth, answers: Answers) -> None:
    errors = [finding for finding in answers.status_json["findings"] if SEVERITIES[finding["severity"]] is Level.CRITICAL]
    fields = ("code", "message", "hint", "nodes")
    shown = [(*map(error.get, fields), error["count"]) for error in answers.headlines["errors"]]
    _same("the page", shown, [(*map(error.get, fields), len(error["ids"])) for error in errors])
    _same("the page", answers.headlines["causes"], answers.status_json["causes"])
    _same("the page", len(answers.headlines["problems"]), len(answers.problems))
    for headline, problem in zip(answers.headlines["problems"], answers.status_json["problems"], strict=True):
        _same("the page", {key: headline[key] for key in problem}, problem)
        _same("the page", headline["count"], len(problem["ids"]))


def _alerts(_: Truth, answers: Answers) -> None:
    """Alerts keep the former findings of a LUN while it recovers. A failed delivery triggers no alert."""
    expected = {entry for entry in answers.listed.entries if entry[:2] not in answers.recovering and entry.code != "alert-failed"}
    shown = [item for item in answers.alerts if ("".join(item.nodes), item.wwid) not in answers.recovering]
    _same_ungrouped("the next alert", shown, answers.listed, expected)


def _incidents(truth: Truth, answers: Answers) -> None:
    """An incident has one code for a whole failure, so each entry needs only a fault at its place, and each error an open incident."""
    recorded = {entry for entry in answers.listed.entries if entry.wwid and entry.code not in (WAITING_RETIREMENT, GUEST_PAUSED)}
    # Incidents record what a node reports now. Without down paths, a single failure domain describes the cabling.
    current = {entry for entry in recorded if entry.node in truth.counted_nodes() and entry[:2] not in answers.recovering}
    for entry in (entry for entry in current if entry.code not in ("single-failure-domain", "single-point-of-failure")):
        faults = [fault for fault in answers.faults if entry.wwid in fault.affected.get(entry.node, ())]
        _holds("incidents", faults, entry)
        if entry.level is Level.CRITICAL:
            _holds("incidents", any(fault.is_error for fault in faults), entry)
            _holds("incidents", any(each.is_error and entry.wwid in each.luns for each in answers.incidents), entry)
    for fault in answers.faults:
        for node in fault.affected.keys() - truth.maintenance if fault.headline.kind == "lun" else ():
            listed = {entry.wwid for entry in recorded if (entry.node, entry.code) == (node, fault.headline.code)}
            listed |= {wwid for name, wwid in answers.recovering if name == node}  # the list still has their former codes
            _holds("incidents", fault.affected[node] <= listed, fault)


def _trials(truth: Truth, answers: Answers) -> None:
    counted = truth.counted_nodes()
    expected = {entry for entry in answers.listed.entries if entry.node in counted and entry.code not in _HARMLESS_IN_TRIALS}
    _same_ungrouped("a trial", answers.trial, answers.listed, expected)


def _audit(truth: Truth, answers: Answers) -> None:
    """An accepted `host-problem` stays in the list. A fault that the audit has found itself leaves the list when it is accepted."""
    warnings = {check["code"]: check["warnings"] for check in answers.audit["checks"]}
    counted = truth.counted_nodes()
    current = {entry for entry in answers.listed.entries if entry.node in counted}
    for code in AUDIT_FAULTS:
        unaccepted = [warning for warning in warnings[code] if not warning["accepted"]]
        _same_extent(f"the audit's {code}", unaccepted, {entry for entry in current if entry.code == code})
    by_code: dict[str, list[Json]] = {entry.code: [] for entry in current if entry.code not in _OWN_AUDIT_CHECKS}
    for warning in warnings["host-problem"]:
        by_code.setdefault(warning["evidence"].rpartition("(")[2].removesuffix(")"), []).append(warning)
    for code, shown in by_code.items():
        _same_extent("the audit's host-problem", shown, {entry for entry in current if entry.code == code})


def _problems(truth: Truth, answers: Answers) -> None:
    """The audit, `doctor` and the metrics have the grouped problems too. In maintenance, `doctor` has more than the status."""
    problems = answers.status_json["problems"]
    same_problems.in_audit(problems, answers.audit)
    same_problems.in_metrics(problems, answers.problem_metrics)
    if answers.name not in truth.maintenance:
        same_problems.in_doctor(problems, answers.doctor_report)


def _same_extent(interface: str, warnings: list[Json], expected: set[Entry]) -> None:
    """A warning lists its nodes and its LUNs, but not which LUN is affected on which node."""
    _same(interface, {node for warning in warnings for node in warning["nodes"]}, {entry.node for entry in expected})
    _same(interface, {wwid for warning in warnings for wwid in warning["luns"] or [""]}, {entry.wwid for entry in expected})
