"""The resolution of IDs to the things that an acceptance must cover, and the refusal of problems that cannot be intended.

| the ID names | it is accepted as |
|--|--|
| lost paths, a number of paths, or the lack of optimized paths | the current paths of each LUN on each node |
| lost paths of an NVMe namespace | these paths |
| inaccessible paths of NVMe namespaces, and no other fault | the standby paths of the whole subsystem |
| a single point of failure, a single failure domain, or the direct use of a path | the weakness of the SAN |
| the remainder of a double mount | that one mount |
| another warning of the audit, or the problem that repeats it | that warning |
| any other problem that the audit has as `host-problem` | that warning, which silences only the audit |

A warning that repeats a problem is refused whenever that problem is.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from agent.cluster.diagnosis.cluster import Evidence
from agent.cluster.diagnosis.grouped.listing import problem_list
from agent.cluster.diagnosis.grouped.problem import Problem
from agent.cluster.diagnosis.outages import Link
from agent.cluster.diagnosis.removed_paths import LOSS_CODES
from agent.cluster.view.cluster_view import ClusterView
from agent.features.accept.status_ids import open_weaknesses, weaknesses_by_problem
from agent.features.audit.checks.core.results import FoldedWarning
from agent.features.audit.checks.diagnosed import DOCTOR_CHECK
from agent.features.audit.checks.san_report import all_weaknesses
from agent.features.audit.checks.table import CHECKS
from agent.features.audit.model.check import Check
from agent.features.audit.model.mount_remainders import Remainder
from agent.features.audit.report.cluster import run_audit
from agent.features.audit.report.double_mounts import remainders_of
from agent.features.audit.report.linked_problems import SETUP_CODES, ProblemLinks, is_unintended_error, needs_own_acceptance
from agent.features.audit.san.setups import PATH_COUNT_CODES
from agent.features.audit.san.weaknesses import Weakness
from store.codes.entry import Code, Severity
from store.codes.finding import Finding, Subject, finding
from store.codes.maps import (
    ANA_INACCESSIBLE,
    NO_OPTIMIZED,
    PATH_FAILED,
    PATH_SUSPECT,
    SINGLE_POINT_OF_FAILURE,
)
from store.codes.mounts import MOUNT_OUTDATED
from store.codes.table import NAMES_PATH_FAULT, OVERRULES_PATHS, RISKS_DATA
from store.errors import UsageError, quote_for_message
from store.shell import shell_command
from store.wording import without_full_stop

PATH_CODES = LOSS_CODES | PATH_COUNT_CODES | {NO_OPTIMIZED}
"""The warnings that end when the current paths are accepted."""
_FAILURE_CODES = frozenset({PATH_FAILED, PATH_SUSPECT})
_CHECK_CODES = frozenset(check.code for check in CHECKS) - {SINGLE_POINT_OF_FAILURE}


class PathTarget(NamedTuple):
    """Findings about the paths of LUNs. With `links`, only the paths over these links are meant."""

    findings: Sequence[Finding]
    links: Collection[Link] | None = None


@dataclass
class Targets:
    """Everything that some IDs stand for. `problems` are those of the status among them."""

    paths: list[PathTarget] = field(default_factory=list)
    namespaces: list[Finding] = field(default_factory=list)
    standby: set[str] = field(default_factory=set)
    """The subsystems whose inaccessible paths become standby paths."""
    weaknesses: dict[str, Weakness] = field(default_factory=dict)
    warnings: dict[tuple[str, str | None], tuple[Code, FoldedWarning]] = field(default_factory=dict)
    """By their ID and their kinds of fault."""
    remainders: dict[str, Remainder] = field(default_factory=dict)
    """By the key of their acceptance."""
    problems: list[Problem] = field(default_factory=list)
    open_weaknesses: list[Weakness] = field(default_factory=list)
    """All weaknesses that are not accepted yet, whether or not the IDs name them."""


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
        self.targets.open_weaknesses = open_weaknesses(view, self._weaknesses.values())
        self._links: ProblemLinks | None = None

    async def add(self, name: str) -> None:
        if (problem := self._problems.find(name)) is not None:
            await self._add_problem(problem)
            return
        if name in self._weaknesses:
            self._add_weakness(self._weaknesses[name])
            return
        if announced := weaknesses_by_problem(self.targets.open_weaknesses).get(name):
            for weakness in announced:
                self._add_weakness(weakness)
            return
        links = await self._audit_links()
        warnings = [(outcome.check, item) for outcome in links.outcomes for item in outcome.acceptable if item.id == name]
        if not warnings:
            hint = f"Run `{shell_command('pathmesh', 'status', name[:80])}` to see what became of it. Nodes in maintenance are left out"
            raise UsageError(f"no problem or warning has the ID {quote_for_message(name)}", code="not-found", hint=hint)
        for check, item in warnings:
            await self._add_warning(check, item)

    async def _audit_links(self) -> ProblemLinks:
        """Return the warnings of all checks with their problems. They run only for an ID that needs them, because that can take seconds."""
        self._links = self._links or (await run_audit(self._view, self._evidence)).links
        return self._links

    async def _add_problem(self, problem: Problem) -> None:
        if problem.code == MOUNT_OUTDATED and (remainders := remainders_of(self._view, problem.findings)):
            self.targets.remainders |= remainders
            return
        if await self._add_repeating_warnings(problem):
            return
        is_dangerous = not (RISKS_DATA | OVERRULES_PATHS).isdisjoint(problem.codes)
        is_unstable = problem.outage is not None and (problem.outage.sick or problem.outage.flapping)
        if problem.severity is not Severity.WARNING or is_dangerous or is_unstable:
            raise _cannot_be_intended(problem)
        if problem.standby_candidates:
            self.targets.standby.update(problem.standby_candidates)
            self.targets.problems.append(problem)
            return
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
            names = [self._evidence.setups.ids.get((item.code, node, item.wwid), "") for node in item.nodes]
            names += [source.key for source in item.sources if item.code == SINGLE_POINT_OF_FAILURE]
            found += [self._weaknesses[name] for name in names if name in self._weaknesses]
        return found

    async def _add_repeating_warnings(self, problem: Problem) -> bool:
        """Add the audit's warnings under which a problem is accepted, and return whether there are any."""
        is_of_check = problem.code in _CHECK_CODES
        if not is_of_check and (needs_own_acceptance(problem) or problem.code in SETUP_CODES | {SINGLE_POINT_OF_FAILURE}):
            return False
        links = await self._audit_links()
        warnings = links.warnings_of(problem.id)
        if is_of_check and warnings and is_unintended_error(problem):
            command = shell_command("pathmesh", "audit", "accept", *(item.id for _, item in warnings), "--reason", "TEXT")
            raise _cannot_be_intended(problem, f"To silence the error although it may be true, run `{command}`")
        for check, item in warnings:
            # The acceptance would also hide the warning's other problems.
            if check is DOCTOR_CHECK and any(map(needs_own_acceptance, links.problems_of(check, item))):
                return False
        self.targets.warnings |= {(item.id, item.warning.faults): (check.code, item) for check, item in warnings if item.acceptance is None}
        if is_of_check and warnings:
            self.targets.problems.append(problem)
        return bool(warnings)

    def _add_weakness(self, weakness: Weakness) -> None:
        if weakness.remedy:
            raise refusal(f"cannot accept {weakness.id}, because `san ok-to-stop` depends on it: {weakness.message}", weakness.remedy)
        if weakness.code and weakness.code in PATH_COUNT_CODES:
            findings = [finding(weakness.code, about=Subject.LUN, ids=[name], nodes=weakness.nodes) for name in sorted(weakness.luns)]
            self.targets.paths.append(PathTarget(findings))
        else:
            self.targets.weaknesses[weakness.id] = weakness

    async def _add_warning(self, check: Check, item: FoldedWarning) -> None:
        if item.acceptance is not None:
            return
        problems = (await self._audit_links()).problems_of(check, item)
        needs_judgement = needs_own_acceptance if check is DOCTOR_CHECK else is_unintended_error
        if not any(map(needs_judgement, problems)):
            self.targets.warnings[item.id, item.warning.faults] = (check.code, item)
            return
        for problem in problems:
            await self._add_problem(problem)


def _cannot_be_intended(problem: Problem, alternative: str = "") -> UsageError:
    """Return the refusal of a problem. Its own hints name the commands that apply, such as `lun confirm-disk`."""
    kind = {Severity.ERROR: "is an error", Severity.INFO: "is not a warning"}.get(problem.severity, "needs a repair or another command")
    details = f"Run `{shell_command('pathmesh', 'status', problem.id)}` for the details"
    message = f"cannot accept problem {problem.id}, because it {kind}: {without_full_stop(problem.message)}"
    return refusal(message, ". ".join(without_full_stop(text) for text in (problem.next_step, alternative or details) if text))
