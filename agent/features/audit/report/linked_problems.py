"""The links between the audit's warnings and the problems of the status that they repeat.

| a warning of | repeats the problems that have |
|--|--|
| a check that is `in_status`, or a single point of failure | a finding whose `sources` name the warning |
| `host-problem` | a finding with the warning's code at one of its places |
| the number of paths, a failure domain or a direct use | the same, unless a fault names the problem |
| any other check | a leading finding with the check's code at one of its places |

The report and `pathmesh accept` use the same links, so a problem is described and judged alike under either ID.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from agent.cluster.diagnosis.grouped.problem import Problem
from agent.cluster.diagnosis.grouped.text import impact_lines
from agent.features.audit.checks.core.results import FoldedWarning, Outcome
from agent.features.audit.checks.diagnosed import DOCTOR_CHECK, SAN_CHECK
from agent.features.audit.model.check import Check
from agent.features.audit.san.setups import PATH_COUNT_CODES
from agent.responses.audit import AuditCureJson
from agent.responses.problems import ListedProblemJson
from apply.cells.audit.layers import Kind
from store.codes.advice import Step
from store.codes.audit.boot import LAYER_NOT_PERSISTENT
from store.codes.audit.mounts import LUN_MISSING_AFTER_BOOT, MOUNT_MISSING_AFTER_BOOT, RUNNING_ON_COPY
from store.codes.entry import Severity
from store.codes.finding import Finding, Source, Subject
from store.codes.maps import ANA_INACCESSIBLE, NO_OPTIMIZED, PATH_USED_DIRECTLY, PRODUCT_DIFFERS, SINGLE_FAILURE_DOMAIN
from store.codes.mounts import MOUNT_CODES, POOL_CODES
from store.codes.table import FOLLOWS_PATH_LOSS, NAMES_PATH_FAULT, OVERRULES_PATHS, RISKS_DATA
from store.wording import without_full_stop

SETUP_CODES = frozenset({SINGLE_FAILURE_DOMAIN, PATH_USED_DIRECTLY, *PATH_COUNT_CODES})
"""The warnings of LUNs that the audit reports as weaknesses of the SAN."""
_MAY_BE_INTENDED = frozenset({LUN_MISSING_AFTER_BOOT, MOUNT_MISSING_AFTER_BOOT, RUNNING_ON_COPY})
"""The errors that only an admin can tell from a planned change."""
_ABOUT_PATHS = PATH_COUNT_CODES | FOLLOWS_PATH_LOSS | NAMES_PATH_FAULT | OVERRULES_PATHS | {NO_OPTIMIZED, ANA_INACCESSIBLE}
_MAX_LISTED_GUESTS = 8

_Extent = Mapping[tuple[str, ...], set[str]]
"""The resources by the nodes on which they are affected."""


class ProblemLinks:
    """The open warnings of an audit, each with the `problems` that it repeats."""

    def __init__(self, problems: Sequence[Problem], outcomes: Sequence[Outcome]) -> None:
        self.problems = problems
        self.outcomes = outcomes
        self._by_code: dict[str, list[tuple[Problem, _Extent]]] = defaultdict(list)
        self._sources: dict[Problem, set[Source]] = {}
        for problem in (problem for problem in problems if problem.severity is not Severity.INFO):
            self._sources[problem] = {source for lead in problem.group.leads for source in lead.sources}
            for code, extent in _extents(problem.findings).items():
                self._by_code[code].append((problem, extent))

    def problems_of(self, check: Check, item: FoldedWarning) -> list[Problem]:
        """Return the problems that a warning repeats, the worst first."""
        cause = item.warning.cause
        if check is DOCTOR_CHECK:
            return self._with_finding(cause, item, storages=item.warning.key.split(" ")[1:])
        if item.acceptance is not None:  # the acceptance has removed its findings from the status
            return []
        if check is SAN_CHECK and cause:
            return [problem for problem in self._with_finding(cause, item) if problem.code in SETUP_CODES]
        if check is SAN_CHECK:
            return self._with_source(check, {Source(node, item.id) for place in item.places for node in place.nodes})
        if check.in_status:
            return self._with_source(check, set(_sources(item))) if item.warning.broken else []
        return [problem for problem in self._with_finding(check.code, item) if problem.code == check.code]

    def double_mounts_of(self, check: Check, item: FoldedWarning) -> list[Problem]:
        """Return the problems that overrule a warning about a mount's entry. Adding the entry or accepting its lack would both be wrong."""
        if check.code != LAYER_NOT_PERSISTENT or item.warning.key.partition(" ")[0] != Kind.MOUNT:
            return []
        return [problem for code in MOUNT_CODES.entries for problem in self._with_finding(code, item)]

    def warnings_of(self, problem_id: str) -> list[tuple[Check, FoldedWarning]]:
        """Return the warnings that repeat a problem."""
        warnings = ((outcome.check, item) for outcome in self.outcomes for item in outcome.warnings)
        return [warning for warning in warnings if any(problem.id == problem_id for problem in self.problems_of(*warning))]

    def _with_source(self, check: Check, sources: set[Source]) -> list[Problem]:
        candidates = (problem for problem, _ in self._by_code.get(check.code, ()) if problem.code == check.code)
        return [problem for problem in candidates if not sources.isdisjoint(self._sources[problem])]

    def _with_finding(self, code: str, item: FoldedWarning, storages: Sequence[str] = ()) -> list[Problem]:
        def overlaps(extent: _Extent) -> bool:
            for place in item.places:
                own_nodes, resources = set(place.nodes), place.luns or storages
                for nodes, ids in extent.items():
                    is_same_resource = not (ids and resources) or not ids.isdisjoint(resources)
                    if is_same_resource and not own_nodes.isdisjoint(nodes):
                        return True
            return False

        return [problem for problem, extent in self._by_code.get(code, ()) if overlaps(extent)]


def _extents(findings: Iterable[Finding]) -> Mapping[str, _Extent]:
    extents: dict[str, dict[tuple[str, ...], set[str]]] = defaultdict(lambda: defaultdict(set))
    for item in findings:
        extents[item.code][item.nodes].update(item.ids)
    return extents


def _sources(item: FoldedWarning) -> Iterator[Source]:
    for place in item.places:
        yield from (Source(node, item.warning.key, lun) for node in place.nodes for lun in place.luns or [""])


def is_unintended_error(problem: Problem) -> bool:
    """Return whether a problem is an error that `pathmesh accept` refuses."""
    return problem.severity is Severity.ERROR and problem.code not in _MAY_BE_INTENDED


def needs_own_acceptance(problem: Problem) -> bool:
    """Return whether it would be wrong to hide a problem from the audit alone."""
    is_about_paths = any(item.code in _ABOUT_PATHS and item.about is not Subject.STORAGE for item in problem.findings)
    is_about_disk = not problem.codes.isdisjoint({PRODUCT_DIFFERS, *RISKS_DATA, *MOUNT_CODES.entries, *POOL_CODES.entries})
    return problem.severity is Severity.ERROR or problem.outage is not None or is_about_paths or is_about_disk


class ShownProblems(NamedTuple):
    """The problems that a report lists: their links, and their JSON by ID."""

    links: ProblemLinks
    documents: Mapping[str, ListedProblemJson]

    def repeated_by(self, check: Check, item: FoldedWarning) -> list[ListedProblemJson]:
        """Return the problems as which a warning is shown. Any other check has its own evidence and cure, which the problem lacks."""
        is_repeat = check.in_status or check in (DOCTOR_CHECK, SAN_CHECK)
        return [self.documents[problem.id] for problem in self.links.problems_of(check, item)] if is_repeat else []

    def can_accept(self, check: Check, item: FoldedWarning) -> bool:
        """Return whether `pathmesh accept` would accept a warning, in view of its problems."""
        problems = self.links.problems_of(check, item)
        if not problems:
            return not self.links.double_mounts_of(check, item)
        if check is DOCTOR_CHECK:
            return not any(needs_own_acceptance(problem) and not problem.offers_acceptance for problem in problems)
        return not any(map(is_unintended_error, problems))

    def cure(self, check: Check, item: FoldedWarning) -> AuditCureJson | None:
        """Return the cure that takes precedence over that of a warning, if any."""
        if overruling := self.links.double_mounts_of(check, item):
            step = Step(f"First end the double mount of problem {overruling[0].id}")
            return {"cure": step.text, "steps": [step.json()]}
        problems = self.repeated_by(check, item) if check is DOCTOR_CHECK else []
        hints = {problem["hint"]: problem["steps"] for problem in problems if problem["hint"]}
        return {"cure": ". ".join(hints), "steps": [step for steps in hints.values() for step in steps]} if hints else None

    def consequence(self, check: Check, item: FoldedWarning) -> str:
        """Return the harm of a warning. That of a diagnosed problem of LUNs is in the problem's own words."""
        problems = self.repeated_by(check, item) if check is DOCTOR_CHECK else []
        if problems and (any(place.luns for place in item.places) or any(problem["ids"] for problem in problems)):
            sentences = (text for problem in problems for text in (problem["message"], *impact_lines(problem, _MAX_LISTED_GUESTS)))
            return ". ".join(map(without_full_stop, sentences))
        return item.warning.consequence or check.consequence
