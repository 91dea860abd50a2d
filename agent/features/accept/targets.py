"""The resolution of IDs to the things that an acceptance must cover, and the refusal of problems that cannot be intended.

| the ID names | it is accepted as |
|--|--|
| lost paths, a number of paths, or the lack of optimized paths | the current paths of each LUN on each node |
| lost paths of an NVMe namespace | these paths |
| a single point of failure, a single failure domain, or the direct use of a path | the weakness of the SAN |
| another warning of the audit, or the problem that repeats it | that warning |

The audit's `host-problem` repeats the status. If it is about paths, the problem itself is accepted or refused.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from agent.cluster.diagnosis.cluster import Evidence
from agent.cluster.diagnosis.grouped.listing import problem_list
from agent.cluster.diagnosis.grouped.problem import Problem
from agent.cluster.diagnosis.outages import Link
from agent.cluster.view.cluster_view import ClusterView
from agent.features.audit.report.cluster import ClusterAudit, run_audit
from agent.features.audit.results import FoldedWarning
from agent.features.audit.san.setups import PATH_COUNT_CODES
from agent.features.audit.san.weaknesses import Weakness
from agent.features.audit.san_report import all_weaknesses
from agent.features.audit.table import CHECKS
from store.codes.audit.files import HOST_PROBLEM
from store.codes.audit.mounts import LUN_MISSING_AFTER_BOOT, MOUNT_MISSING_AFTER_BOOT, RUNNING_ON_COPY
from store.codes.entry import Code, Severity
from store.codes.finding import Finding, Subject, finding
from store.codes.maps import (
    ANA_INACCESSIBLE,
    CONTROLLER_LOST,
    NO_OPTIMIZED,
    PATH_FAILED,
    PATH_LOST,
    PATH_SUSPECT,
    PRODUCT_DIFFERS,
    SINGLE_POINT_OF_FAILURE,
)
from store.codes.table import FOLLOWS_PATH_LOSS, NAMES_PATH_FAULT, OVERRULES_PATHS, RISKS_DATA
from store.errors import UsageError, quote_for_message
from store.shell import shell_command

LOSS_CODES = frozenset({PATH_LOST, CONTROLLER_LOST})
PATH_CODES = LOSS_CODES | PATH_COUNT_CODES | {NO_OPTIMIZED}
"""The warnings that end when the current paths are accepted."""
_FAILURE_CODES = frozenset({PATH_FAILED, PATH_SUSPECT})
_ABOUT_PATHS = PATH_CODES | FOLLOWS_PATH_LOSS | NAMES_PATH_FAULT | OVERRULES_PATHS
_CHECK_CODES = frozenset(check.code for check in CHECKS) - {SINGLE_POINT_OF_FAILURE}
_IN_STATUS = frozenset(check.code for check in CHECKS if check.in_status)
"""The checks whose warnings the status repeats word for word."""
_MAY_BE_INTENDED = frozenset({LUN_MISSING_AFTER_BOOT, MOUNT_MISSING_AFTER_BOOT, RUNNING_ON_COPY})
"""The errors that only an admin can tell from a planned change."""


class PathTarget(NamedTuple):
    """Findings about the paths of LUNs. With `links`, only the paths over these links are meant."""

    findings: Sequence[Finding]
    links: Collection[Link] | None = None


@dataclass
class Targets:
    """Everything that some IDs stand for. `problems` are those of the status among them."""

    paths: list[PathTarget] = field(default_factory=list)
    namespaces: list[Finding] = field(default_factory=list)
    weaknesses: dict[str, Weakness] = field(default_factory=dict)
    warnings: dict[str, tuple[Code, FoldedWarning]] = field(default_factory=dict)
    problems: list[Problem] = field(default_factory=list)


def refusal(message: str, hint: str) -> UsageError:
    """Return the error for something that `pathmesh accept` must not silence."""
    return UsageError(message, code="cannot-accept", hint=hint)


async def find_targets(view: ClusterView, evidence: Evidence, ids: Iterable[str]) -> Targets:
    """Resolve the IDs of problems and of the audit's warnings. Raises UsageError `not-found` or `cannot-accept`."""
    resolver = _Resolver(view, evidence, await all_weaknesses(view))
    for name in ids:
        await resolver.add(name)
    return resolver.targets


class _Resolver:
    def __init__(self, view: ClusterView, evidence: Evidence, weaknesses: Iterable[Weakness]) -> None:
        self.targets = Targets()
        self._view = view
        self._evidence = evidence
        self._problems = problem_list(evidence)
        self._weaknesses = {weakness.id: weakness for weakness in weaknesses}
        self._audit: ClusterAudit | None = None

    async def add(self, name: str) -> None:
        if (problem := self._problems.find(name)) is not None:
            await self._add_problem(problem)
            return
        if name in self._weaknesses:
            self._add_weakness(self._weaknesses[name])
            return
        warnings = [(code, item) for code, item in await self._audit_warnings() if item.id == name]
        if not warnings:
            hint = "It may have ended or changed. Run `pathmesh status` or `pathmesh audit` to list the current IDs"
            raise UsageError(f"no problem or warning has the ID {quote_for_message(name)}", code="not-found", hint=hint)
        for code, item in warnings:
            await self._add_warning(code, item)

    async def _audit_warnings(self) -> list[tuple[Code, FoldedWarning]]:
        """Return the warnings of all checks. They run only for an ID that needs them, because that can take seconds."""
        self._audit = self._audit or await run_audit(self._view, self._evidence)
        return [(outcome.check.code, item) for outcome in self._audit.outcomes for item in outcome.warnings]

    async def _add_problem(self, problem: Problem) -> None:
        if problem.code in _CHECK_CODES and await self._add_repeated_warnings(problem):
            return
        is_dangerous = not (RISKS_DATA | OVERRULES_PATHS).isdisjoint(problem.codes)
        is_unstable = problem.outage is not None and (problem.outage.sick or problem.outage.flapping)
        if problem.severity is not Severity.WARNING or is_dangerous or is_unstable:
            raise _cannot_be_intended(problem)
        about_paths = [item for item in problem.findings if item.code in PATH_CODES | _FAILURE_CODES]
        of_namespaces = [item for item in problem.findings if item.code == ANA_INACCESSIBLE]
        names_other_fault = problem.code in NAMES_PATH_FAULT - _FAILURE_CODES and LOSS_CODES.isdisjoint(problem.codes)
        if about_paths and not names_other_fault:
            self.targets.paths.append(PathTarget(about_paths, problem.outage.links if problem.outage else None))
        elif weaknesses := self._weaknesses_of(problem.group.leads):
            self.targets.weaknesses |= {weakness.id: weakness for weakness in weaknesses}
        elif not of_namespaces:
            raise _cannot_be_intended(problem)
        self.targets.namespaces += of_namespaces
        self.targets.problems.append(problem)

    def _weaknesses_of(self, findings: Iterable[Finding]) -> list[Weakness]:
        """Return the weaknesses that the findings report. A finding that follows from a fault has none."""
        found = []
        for item in findings:
            if item.code == SINGLE_POINT_OF_FAILURE:
                found += [weakness for weakness in self._weaknesses.values() if weakness.message == item.message]
            names = (self._evidence.setups.ids.get((item.code, node, item.wwid), "") for node in item.nodes)
            found += [self._weaknesses[name] for name in names if name in self._weaknesses]
        return found

    async def _add_repeated_warnings(self, problem: Problem) -> bool:
        """Add the audit's warnings that a problem repeats, and return whether there are any."""
        places = {(node, name) for item in problem.group.leads for node in item.nodes for name in item.ids or [""]}
        messages = [item.ungrouped_message or item.message for item in problem.group.leads]
        repeated = []
        for code, item in await self._audit_warnings():
            own = {(node, name) for place in item.places for node in place.nodes for name in (*place.luns, "")}
            has_text = code not in _IN_STATUS or any(message.endswith(item.warning.evidence) for message in messages)
            if code == problem.code and item.acceptance is None and has_text and not own.isdisjoint(places):
                repeated.append(item)
        if repeated and problem.severity is Severity.ERROR and problem.code not in _MAY_BE_INTENDED:
            command = shell_command("pathmesh", "audit", "accept", *(item.id for item in repeated), "--reason", "TEXT")
            raise _cannot_be_intended(problem, f"To silence the error although it may be true, run `{command}`")
        if repeated:
            self.targets.warnings |= {item.id: (problem.code, item) for item in repeated}
            self.targets.problems.append(problem)
        return bool(repeated)

    def _add_weakness(self, weakness: Weakness) -> None:
        if weakness.remedy:
            raise refusal(f"cannot accept {weakness.id}, because `san ok-to-stop` depends on it: {weakness.message}", weakness.remedy)
        if weakness.code and weakness.code in PATH_COUNT_CODES:
            findings = [finding(weakness.code, about=Subject.LUN, ids=[name], nodes=weakness.nodes) for name in sorted(weakness.luns)]
            self.targets.paths.append(PathTarget(findings))
        else:
            self.targets.weaknesses[weakness.id] = weakness

    async def _add_warning(self, code: Code, item: FoldedWarning) -> None:
        if item.acceptance is not None:
            return
        repeated = self._problems_behind(item) if code == HOST_PROBLEM else []
        if not any(map(_needs_own_acceptance, repeated)):
            self.targets.warnings[item.id] = (code, item)
            return
        for problem in repeated:
            await self._add_problem(problem)

    def _problems_behind(self, item: FoldedWarning) -> list[Problem]:
        """Return the problems that a warning of `host-problem` repeats. Its key is their code, followed by the names of storages."""
        code, *storages = item.warning.key.split(" ")
        places = {(node, name) for place in item.places for node in place.nodes for name in place.luns or storages or [""]}

        def is_repeated(found: Finding) -> bool:
            return found.code == code and any((node, name) in places for node in found.nodes for name in found.ids or [""])

        def has_finding(problem: Problem) -> bool:
            return any(map(is_repeated, [*problem.findings, *([problem.outage.finding()] if problem.outage else [])]))

        return list(filter(has_finding, self._problems.problems))


def _needs_own_acceptance(problem: Problem) -> bool:
    """Return whether it would be wrong to hide a problem from the audit alone."""
    is_about_paths = any(item.code in _ABOUT_PATHS and item.about is not Subject.STORAGE for item in problem.findings)
    is_about_disk = PRODUCT_DIFFERS in problem.codes
    return problem.severity is Severity.ERROR or problem.outage is not None or is_about_paths or is_about_disk


def _cannot_be_intended(problem: Problem, alternative: str = "") -> UsageError:
    """Return the refusal of a problem. Its own hints name the commands that apply, such as `lun confirm-disk`."""
    kind = {Severity.ERROR: "is an error", Severity.INFO: "is not a warning"}.get(problem.severity, "needs a repair or another command")
    details = f"Run `{shell_command('pathmesh', 'status', problem.id)}` for the details"
    message = f"cannot accept problem {problem.id}, because it {kind}: {problem.message.removesuffix('.')}"
    return refusal(message, ". ".join(text.removesuffix(".") for text in (problem.next_step, alternative or details) if text))
