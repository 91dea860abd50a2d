"""One problem as every interface shows it: its severity, its next step and its JSON form. This module does no I/O."""

from functools import cached_property

from agent.cluster.diagnosis.cause_hints import ARRIVING_HINT, CONNECTIONS_WORK, OTHER_LUNS_WORK, PLANNED_HINT, STANDBY_BY_DESIGN
from agent.cluster.diagnosis.connections import connection_advice
from agent.cluster.diagnosis.file_owners import owner_warning
from agent.cluster.diagnosis.grouped.affected import lost_disks, problem_impact
from agent.cluster.diagnosis.grouped.extent import ProblemExtent
from agent.cluster.diagnosis.grouped.group import NO_ACCESS, lead_order
from agent.cluster.diagnosis.grouped.message import problem_message
from agent.cluster.diagnosis.grouped.reason_choice import choose_step, planned_step, without_guesses
from agent.cluster.diagnosis.nvme_standby import standby_candidates
from agent.cluster.diagnosis.outages import Outage, bring_back, cause_severity
from agent.cluster.diagnosis.rank import RANK_OK
from agent.cluster.diagnosis.reached_luns import without_removal
from agent.cluster.diagnosis.reasons.steps import ReasonStep
from agent.cluster.diagnosis.redundancy import path_counts
from agent.cluster.diagnosis.removed_paths import LOSS_CODES, removal_hint
from agent.responses.cells import SinceJson
from agent.responses.problems import ClusterProblemJson, ProblemImpactJson
from apply.cells.situations import split_cell
from store.codes.advice import NO_ADVICE, Advice, Hint, as_advice, steps_json
from store.codes.entry import SEVERITY_RANK, Code, Severity
from store.codes.finding import Finding
from store.codes.maps import ANA_INACCESSIBLE, PATH_LOST, RECOVERING
from store.codes.table import FOLLOWS_PATH_LOSS, OVERRULES_PATHS, RISKS_DATA, worst_first
from store.health.cells import MULTIPATH_MAP


class Problem(ProblemExtent):
    """A problem as a person counts it: one cause with its symptoms, or a finding that no cause explains."""

    whole: "Problem | None" = None
    """The problem of the whole cluster, if this one has been reduced to some nodes or LUNs."""

    @property
    def notable_codes(self) -> list[Code]:
        """The codes of the findings, without the warnings that a failed part explains."""
        is_explained = self.outage is not None and bool(self.outage.parts)
        return list(dict.fromkeys(item.code for item in self.findings if not is_explained or item.severity is Severity.ERROR))

    @cached_property
    def severity(self) -> Severity:
        """The worst severity of the findings. Only a maintenance, which never explains an error, makes a warning informational."""
        severities = {item.severity for item in self.findings}
        if self.outage is not None:
            severities.add(cause_severity(self.outage, self.findings))
        worst = min(severities, key=SEVERITY_RANK.__getitem__)
        return Severity.INFO if self.group.planned and worst is Severity.WARNING else worst

    @cached_property
    def urgency(self) -> tuple[object, ...]:
        """A sort key that puts the worst problem first."""
        fewest = min((path_counts(cell)["usable"] for cell in self.cells(self.about_paths)), default=RANK_OK)
        if self.outage is not None:
            fewest = min(fewest, self.outage.own_paths_left)
        if self.last_errors:
            fewest = 0
        risks_data = not RISKS_DATA.isdisjoint(self.codes)
        is_failed_part = self.outage is not None and not self.outage.sick
        paths = self.outage.paths if self.outage is not None else 0
        return SEVERITY_RANK[self.severity], not risks_data, fewest, not is_failed_part, worst_first(self.code), -paths, self.id

    @cached_property
    def symptoms(self) -> list[Finding]:
        """All findings, grouped for display, the worst first."""
        findings = sorted(self.findings, key=lead_order)
        if self.reason_step is not None:
            findings = [without_guesses(item, [self.reason_step]) for item in findings]
        return [without_removal(self._with_id(item), self.evidence.rows[MULTIPATH_MAP]) for item in self.grouped(findings)]

    @cached_property
    def message(self) -> str:
        """The sentences that describe the fault and its harm."""
        return problem_message(self, self.worded_outage)

    @property
    def worded_outage(self) -> Outage | None:
        """The cause in words that agree with the next step. The reason of the down paths can change the part that they name."""
        return self.outage and self.outage.for_reason(self.reason_step.reason if self.reason_step else "")

    @cached_property
    def reason_step(self) -> ReasonStep | None:
        """The step that follows from the reasons of the down paths, if they are known and it replaces the usual one."""
        evidence = self.evidence
        if not evidence.reasons:
            return None
        if self.severity is Severity.INFO and self.group.planned:
            return planned_step(self.group, self.places_of_paths, evidence.reasons)
        own = choose_step(self.group, self.places_of_paths, evidence.reasons, evidence.outages, evidence.rows[MULTIPATH_MAP])
        if self.whole is None or self.outage is None or not self.outage.parts:
            return own
        # A selection of the paths would point to another part: on one node, a failed fabric looks like a loose cable.
        shared = self.whole.reason_step
        return own if any(step is not None and step.is_done_on_host for step in (own, shared)) else shared

    @property
    def next_step(self) -> str:
        """The text of `advice`."""
        return self.advice.text

    @cached_property
    def advice(self) -> Advice:
        """The one thing to do. `symptoms` have the further steps and the dangerous ones."""
        return self._advice(self.reason_step.text if self.reason_step else "")

    @property
    def advice_in_details(self) -> Advice:
        """The `advice` for `pathmesh status ID`, which must not advise running that command."""
        return self._advice(self.reason_step.text_in_details if self.reason_step else "")

    def _advice(self, of_reason: str) -> Advice:
        advice = self._advice_for_any_host(of_reason)
        if not self.evidence.file_owners:  # this saves building the message
            return advice
        warning = owner_warning(advice.text, self.message, self.nodes, self.evidence.file_owners)
        return Advice.of(warning, advice) if warning else advice

    def _advice_for_any_host(self, of_reason: str) -> Advice:
        if self.standby_candidates:
            return Advice.of(self._repair(of_reason), STANDBY_BY_DESIGN.with_problem_ids([self.id]))
        if not self._quickest_repair:
            return self._repair(of_reason)
        if self.severity is Severity.INFO and self.reason_step is None:  # the usual step says that no action is required
            return Advice.of(self._quickest_repair)
        return Advice.of(self._repair(of_reason), self._quickest_repair)

    @cached_property
    def _quickest_repair(self) -> str:
        """The step for a guest's lost disk, and for the part in maintenance whose return would give it a path. It is usually empty."""
        if self.outage is not None and self.outage.needed_parts:
            return bring_back(self.outage.needed_parts)
        needed = self.evidence.outages.needed_parts
        if not needed or not self.codes.isdisjoint(RISKS_DATA | OVERRULES_PATHS):
            return ""
        lost = {(node, wwid) for node in self.places_without_disk for wwid in lost_disks(self, node)}
        return bring_back(part for part in needed if not lost.isdisjoint(part.disks))

    @cached_property
    def standby_candidates(self) -> list[str]:
        """The subsystems whose inaccessible paths `pathmesh accept` would turn into standby paths."""
        if self.severity is not Severity.WARNING or ANA_INACCESSIBLE not in self.codes or self.is_passing:
            return []
        return standby_candidates(self.findings, self.evidence.rows)

    def _repair(self, of_reason: str) -> Advice:
        if self.severity is Severity.INFO and self.group.planned:
            return Advice.of(of_reason) if self.reason_step else PLANNED_HINT
        if self._is_arriving:
            return ARRIVING_HINT
        if self.reason_step is not None:
            return self._with_removal(of_reason)
        if not self.evidence.connection_failures.keys().isdisjoint(self.silent_nodes):
            return connection_advice(self.lead, self.silent_nodes, self.evidence.connection_failures)
        if self.outage is None:
            steps = Advice.of(self._with_id(self.lead).first_steps())  # without a key: the page translates only the steps of causes
            return self._with_removal(steps) if self.code in LOSS_CODES and not self._removal.offers_acceptance else steps
        if not self.outage.parts and self.without_access:  # the LUN's own hint may warn against the usual steps
            steps = self._with_id(self.grouped(self.without_access)[0]).first_steps()
            return Advice.of(OTHER_LUNS_WORK if self.outage.others_work else CONNECTIONS_WORK, steps, key=steps.key)
        return self._with_removal(self.outage._replace(planned=False).finding().advice)

    @property
    def is_advised_by_reason_alone(self) -> bool:
        """Whether `reason_step` is the whole next step."""
        if self.reason_step is None or self.standby_candidates or self._quickest_repair:
            return False
        is_planned = self.severity is Severity.INFO and self.group.planned
        return is_planned or not (self._is_arriving or self._removal)

    @property
    def offers_acceptance(self) -> bool:
        """Whether the next step offers `pathmesh accept`."""
        if self.standby_candidates:
            return True
        if self.outage is None and self.reason_step is None:
            return self.group.leads[0].offers_acceptance and self.may_accept(self.code)
        return self._removal.offers_acceptance

    def may_accept(self, code: Code) -> bool:
        """Return whether the hint of a finding with this code may offer `pathmesh accept`, which would otherwise refuse."""
        return self._removal.offers_acceptance if code in LOSS_CODES else not self.is_passing

    def _with_removal(self, step: Hint) -> Advice:
        return Advice.of(step, self._removal.with_problem_ids([self.id])) if self._removal else as_advice(step)

    @cached_property
    def _removal(self) -> Advice:
        """What to run if the lost paths were removed on purpose. It is empty if no command applies."""
        if self.is_passing or self.severity is not Severity.WARNING or LOSS_CODES.isdisjoint(self.codes):
            return NO_ADVICE
        if self.outage is not None and (self.outage.sick or self.outage.flapping):
            return NO_ADVICE
        return removal_hint(self.outage, self.places, self.evidence.rows)

    @cached_property
    def is_passing(self) -> bool:
        """Whether the lost paths have just returned, or may return after a maintenance. No hint then offers to give them up."""
        if self.group.planned or self._is_arriving or (self.outage is not None and self.outage.touches_maintenance):
            return True
        losses = (item for item in self.findings if item.code in FOLLOWS_PATH_LOSS and item.offers_acceptance)
        return any(RECOVERING in cell.reasons for cell in self.cells(losses))

    @cached_property
    def _is_arriving(self) -> bool:
        """Whether the problem is only about lost paths whose devices have all returned."""
        if PATH_LOST not in self.codes or not self.codes.isdisjoint(RISKS_DATA | OVERRULES_PATHS):
            return False
        cells = self.cells(item for item in self.findings if item.code in FOLLOWS_PATH_LOSS or item.code in NO_ACCESS)
        waiting = [cell.cell for cell in cells if RECOVERING not in cell.reasons]
        return bool(waiting) and all(cell is not None and split_cell(cell).situation.detail.paths_arriving for cell in waiting)

    def json(self, since: SinceJson) -> ClusterProblemJson:
        """Return the form that the status, alerts and the web page share."""
        return {
            "id": self.id,
            "severity": self.severity.value,
            "code": self.code,
            "message": self.message,
            "parameters": {} if self.outage else dict(self.lead.parameters),
            "hint": self.next_step,
            "steps": steps_json(self.advice),
            "acceptable": self.offers_acceptance,
            **since,
            "cause": self.outage.id if self.outage else None,
            "reason": (self.reason_step.reason or None) if self.reason_step else None,
            "ids": self.ids,
            "nodes": self.nodes,
            "last_reported": [item._replace(advice="").json() for item in self.grouped(self.last_errors)],
            **self.impact(),
        }

    def impact(self) -> ProblemImpactJson:
        """Return the guests and the storages on the problem's LUNs."""
        return problem_impact(self)

    def _with_id(self, item: Finding) -> Finding:
        if not item.offers_acceptance:
            return item
        return item.with_problem_ids([self.id] if self.may_accept(item.code) else [])
