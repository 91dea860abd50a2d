"""The grouped list of problems, and the parts of it that concern some findings. This module does no I/O."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence, Set
from dataclasses import replace
from functools import cached_property
from operator import attrgetter
from typing import Any, NamedTuple, TypeVar

from agent.cluster.diagnosis.cluster import RESOURCE_KINDS, Evidence, general_findings, host_findings
from agent.cluster.diagnosis.grouped.attribution import attribute
from agent.cluster.diagnosis.grouped.group import Group, on_nodes, restricted_to
from agent.cluster.diagnosis.grouped.last_report import NOT_REPORTING
from agent.cluster.diagnosis.grouped.problem import Problem
from agent.cluster.diagnosis.grouped.reason_choice import DOWN_PATHS, without_guesses
from agent.cluster.diagnosis.grouped.unknown import unknown_reasons
from agent.cluster.diagnosis.outages import Outage, Rows
from agent.cluster.diagnosis.reached_luns import without_removal
from store.codes.advice import Advice
from store.codes.finding import Finding
from store.codes.maps import COMMON_CAUSE
from store.codes.storages import LVM_BLOCKED
from store.health.cells import MULTIPATH_MAP

_Answer = TypeVar("_Answer")


class _Member(NamedTuple):
    finding: Finding
    group: Group
    is_lead: bool


class ProblemList:
    """The problems of the whole evidence. Nothing is computed before it is needed. Several threads may read it.

    An interface that shows a part of the cluster selects from this list, because grouping the part would give other IDs.
    """

    def __init__(self, evidence: Evidence) -> None:
        self._evidence = evidence
        self._last_answer: tuple[object, Any] | None = None

    def cached_answer(self, part: Evidence, arguments: object, compute: Callable[[], _Answer]) -> _Answer:
        """Return `compute()`, which may read only this part of the evidence and these arguments. The last result is reused.

        It is dropped with the list. Never modify it.
        """
        key = (replace(part, grouped=None), arguments)  # a reference to the list would keep it until a full garbage collection
        last = self._last_answer
        answer: _Answer = last[1] if last is not None and last[0] == key else compute()
        self._last_answer = (key, answer)
        return answer

    @cached_property
    def problems(self) -> list[Problem]:
        """All problems, the worst first."""
        return self._described(self._groups)

    @property
    def resources(self) -> list[Finding]:
        """The result of `resource_findings`. In a large outage, computing it twice would add a quarter to the cost of the status."""
        return self._evidence.resources

    def find(self, problem_id: str) -> Problem | None:
        """Return the problem with this ID."""
        return next((problem for problem in self._problem_of.values() if problem.id == problem_id), None)

    def select(self, findings: Iterable[Finding], causes: Iterable[Outage] = ()) -> list[Problem]:
        """Return the problems reduced to these findings, and to these causes, which need not have any of the findings.

        Findings that the list lacks, such as the last known ones of an unreachable node, become further problems.
        """
        return self._described(self._reduced(findings, causes))

    def of_part(self, part: Evidence) -> list[Problem]:
        """Return the problems of narrowed evidence. Their words, harm and severity are those within that part."""
        findings = [*part.own, *general_findings(part), *host_findings(part), *part.resources]
        findings += list(unknown_reasons(part.rows, part.reporters, findings))
        ids = {name for kind in RESOURCE_KINDS for name in part.rows[kind]}.union(*(error.ids for error in part.san_errors))
        nodes = part.reporters.keys()
        groups = self._reduced(findings, part.outages.affecting(ids, nodes))
        return self._with_wholes(self._described((_with_cause_within(group, nodes, ids) for group in groups), part.rows))

    def on_node(self, node: str) -> list[Problem]:
        """Return the problems of one node with the harm that they do there, and those that concern no particular node."""
        groups = []
        for group, problem in self._problem_of.items():
            if not problem.nodes or (group.general and node in problem.nodes):
                groups.append(group)
            elif node in problem.nodes:
                leads, symptoms = (list(restricted_to({node}, findings)) for findings in (group.leads, group.symptoms))
                groups.append(_with_cause_within(replace(group, leads=leads or group.leads, symptoms=symptoms), {node}))
        return self._with_wholes(self._described(groups))

    def _with_wholes(self, parts: list[Problem]) -> list[Problem]:
        """Link each reduced problem to the one of the whole cluster."""
        for part in parts:
            part.whole = self._problem_by_id.get(part.id)
        return parts

    def _reduced(self, findings: Iterable[Finding], causes: Iterable[Outage]) -> list[Group]:
        wanted, parts = {cause.id: cause for cause in causes}, {}
        for group in self._groups if wanted else ():
            if group.outage is not None and group.outage.id in wanted:
                parts[group] = replace(group, outage=wanted[group.outage.id], symptoms=[])
        unlisted = []
        for item in findings:
            members, missing = self._members(item)
            for member in members:
                if member.group not in parts:
                    parts[member.group] = replace(member.group, leads=[], symptoms=[])
                listed = member.finding
                if item.code in NOT_REPORTING and item.severity is not listed.severity:  # the last outage was on other LUNs
                    listed = listed._replace(severity=item.severity, advice=item.advice)
                (parts[member.group].leads if member.is_lead else parts[member.group].symptoms).append(listed)
            unlisted += missing
        groups = [_with_leads(part, whole) for whole, part in parts.items()]
        if not unlisted:
            return groups
        further = attribute([item._replace(cause="") for item in unlisted if item.nodes], [item for item in unlisted if not item.nodes])
        return [*groups, *further]

    def with_ids(self, item: Finding) -> Finding:
        """Return a finding, grouped or not, with the IDs of those of its problems that can be accepted in its hint.

        The hint also loses its offer to retire a LUN that another node reaches, which a part of the evidence may not show.
        """
        item = without_removal(item, self._evidence.rows[MULTIPATH_MAP])
        if not item.offers_acceptance:
            return item
        groups = dict.fromkeys(member.group for member in self._members(item)[0])
        ids = [group.id for group in groups if self._problem_of[group].may_accept(item.code)]
        return item.with_problem_ids(ids)

    def with_reasons(self, findings: Sequence[Finding]) -> list[Finding]:
        """Return the findings for display. One about down paths gets the next steps of its problems, if reasons have chosen them."""
        if not self._evidence.reasons:
            return list(findings)
        listed_causes = {item.cause for item in findings if item.code == COMMON_CAUSE}
        return [self._with_reason(item, listed_causes) for item in findings]

    def _with_reason(self, item: Finding, listed_causes: Set[str]) -> Finding:
        if item.code == COMMON_CAUSE:
            groups = [group for group in self._groups if group.outage is not None and group.outage.id == item.cause]
        else:
            groups = [member.group for member in self._members(item)[0]] if item.code in DOWN_PATHS else []
        problems = [self._problem_of[group] for group in dict.fromkeys(groups)]
        if not problems or any(problem.reason_step is None for problem in problems):
            return item
        if item.code != COMMON_CAUSE and item.cause in listed_causes:  # the cause has the step
            return without_guesses(item, filter(None, (problem.reason_step for problem in problems)))
        return item._replace(advice=Advice.of(*dict.fromkeys(problem.advice for problem in problems)))

    @cached_property
    def _problem_of(self) -> dict[Group, Problem]:
        return {group: Problem(group, self._evidence) for group in self._groups}

    @cached_property
    def _problem_by_id(self) -> dict[str, Problem]:
        return {problem.id: problem for problem in self._problem_of.values()}

    @cached_property
    def _groups(self) -> list[Group]:
        evidence = self._evidence
        general = [*evidence.own, *general_findings(evidence)]
        of_agent = {(item.code, node) for item in evidence.own for node in item.nodes}
        located = [item for item in host_findings(evidence) if any((item.code, node) not in of_agent for node in item.nodes or [""])]
        located += self.resources
        active_codes = {item.code for item in (*general, *located)}
        general += [item for item in evidence.recent if item.code not in active_codes]
        located += list(unknown_reasons(evidence.rows, evidence.reporters, [*general, *located]))
        groups = attribute(located, general, evidence.outages, evidence.storages_on, self._findings_of, evidence.last_leads, evidence.rows)
        # Groups are compared by identity. If two threads have built them, both must continue with the same ones.
        first: list[Group] = vars(self).setdefault("_groups", groups)
        return first

    def _findings_of(self, wwid: str) -> Sequence[Finding]:
        row = self._evidence.luns.by_wwid.get(wwid)
        return row.findings if row is not None else ()

    @cached_property
    def _index(self) -> dict[tuple[str, str], list[_Member]]:
        """The findings of all groups, by code and resource."""
        index: dict[tuple[str, str], list[_Member]] = defaultdict(list)
        for group in self._groups:
            for findings, is_lead in ((group.leads, True), (group.symptoms, False)):
                for item in findings:
                    for name in item.ids or ("",):
                        index[item.code, name].append(_Member(item, group, is_lead))
        return index

    def _members(self, item: Finding) -> tuple[list[_Member], list[Finding]]:
        """Return the listed findings that `item` stands for, reduced to its resources and nodes, and its parts that are not listed."""
        members, missing = [], []
        for name in item.ids or ("",):
            ids, found = (name,) if name else (), set()
            for member in self._candidates(item, name):
                nodes = [node for node in item.nodes if node in member.finding.nodes]
                if nodes or not (item.nodes or member.finding.nodes):
                    members.append(member._replace(finding=on_nodes(member.finding, nodes)._replace(ids=ids)))
                    found.update(nodes or [""])
            if not found.issuperset(item.nodes or [""]):
                missing.append(item._replace(ids=ids, nodes=tuple(node for node in item.nodes if node not in found)))
        return members, missing

    def _candidates(self, item: Finding, name: str) -> list[_Member]:
        """Return the members with the finding's code and resource. If several differ only in their message, the message decides."""
        members = self._index.get((item.code, name), [])
        if len(members) < 2:
            return members
        return [member for member in members if self._facts(member.finding) == self._facts(item)] or members

    def _facts(self, item: Finding) -> str:
        """Return the labels of a finding's paths, because an alert joins the paths that have the same ones, or else its whole message."""
        paths = item.parameter("paths")
        return self._evidence.label_paths(str(paths)) if paths else item.ungrouped_message or item.message

    def _described(self, groups: Iterable[Group], selected: Rows | None = None) -> list[Problem]:
        problems = [Problem(group, self._evidence, selected) for group in groups]
        return sorted(problems, key=attrgetter("urgency")) if len(problems) > 1 else problems


def _with_leads(part: Group, whole: Group) -> Group:
    """Return a part of a group with findings that name it. A storage that is only unknown does not get the harm of another LUN."""
    if part.leads or not whole.leads:
        return part
    if all(item.code == LVM_BLOCKED for item in part.symptoms):
        return replace(part, leads=part.symptoms, symptoms=[])
    return replace(part, leads=whole.leads)


def _with_cause_within(group: Group, nodes: Set[str], ids: Set[str] | None = None) -> Group:
    if group.outage is None:
        return group
    outage = group.outage.within(nodes, ids)
    return replace(group, outage=outage, planned=outage.planned)


def with_problem_list(evidence: Evidence) -> Evidence:
    """Return the evidence with its own list in `grouped`."""
    return replace(evidence, grouped=ProblemList(evidence))


def problem_list(evidence: Evidence) -> ProblemList:
    """Return the list of which the evidence is a part."""
    return evidence.grouped if isinstance(evidence.grouped, ProblemList) else ProblemList(evidence)


def problems_in(part: Evidence) -> list[Problem]:
    """Return the problems of evidence that may have been narrowed. A cause has only the harm within that part."""
    return problem_list(part).of_part(part)
