"""The verdict on one seed: each write is refused for a true reason, fails with its true cause, or is applied in full."""

from typing import NamedTuple

from tests.host.configurations.audit import check_audit
from tests.host.configurations.bench import APPLIED, REFUSED, after_write, nothing_stored
from tests.host.configurations.case import Case, Mistake
from tests.host.configurations.causes import is_true
from tests.host.configurations.evidence import DryRun, Host, daemon_queueing, kernel_maps
from tests.host.configurations.maps import check_maps


class Verdict(NamedTuple):
    outcome: str
    """The state of the last accepted write, or `REFUSED` if that was applied and another write was refused."""
    mistakes: list[Mistake]


def judge(configuration, record):
    """Return the verdict on the record of a configuration."""
    mistakes = []
    queueing = []
    stored = nothing_stored(configuration)
    for write in record.writes:
        wanted = after_write(stored, write.name, configuration)
        if write.state != REFUSED:
            stored = wanted
        queueing.append(daemon_queueing(write.before))
        if write.host is None:
            continue
        host = Host(write.host)
        dry_run = DryRun(write.dry_run, record.devices)
        case = Case(wanted, write, record.devices, kernel_maps(write.before), host, dry_run, [*queueing, host.queueing])
        if write.state == APPLIED:
            mistakes += check_maps(case, record.problems)
        else:
            mistakes += _check_refusal(case) if write.state == REFUSED else _check_failure(case)
        if write is record.last_accepted:
            mistakes += _false_findings("problem", case, record.problems)
            mistakes += _unreported_outages(case, record.problems)
            mistakes += check_audit(case, record.audit) if write.state == APPLIED else []
    states = [write.state for write in record.writes]
    outcome = REFUSED if REFUSED in states and record.last_accepted.state == APPLIED else record.last_accepted.state
    return Verdict(outcome, list(dict.fromkeys(mistakes)))


def _false_findings(noun, case, findings):
    return [Mistake(f"false {noun} {finding['code']}", finding["message"]) for finding in findings if not is_true(case, finding)]


def _unreported_outages(case, problems):
    errors = " ".join(f"{problem['message']} {problem['ids']}" for problem in problems if problem["severity"] == "error")
    for wwid, kernel in case.host.maps.items():
        if wwid in case.configuration.luns and not kernel.works and wwid not in errors and kernel.name not in errors:
            yield Mistake("the status hides a map without a working path", wwid)


def _check_refusal(case):
    answer = case.write.answer
    reasons = [problem for problem in answer.get("problems", []) if problem["severity"] == "error"]
    return _false_findings("refusal", case, reasons) if reasons else [Mistake("refused without a reason", str(answer))]


def _check_failure(case):
    errors = case.write.apply["errors"]
    yield from _false_findings("error", case, errors)
    if not errors:
        yield Mistake("failed without a cause", str(case.write.apply))
    for wwid in case.lost_maps():
        yield Mistake("failed, and a working map is lost", wwid)
