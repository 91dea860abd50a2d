"""The audit's warnings about path groups, for the verdict on a trial."""

from collections.abc import Iterator

from agent.cluster.view.cluster_view import ClusterView
from agent.features.audit.checks.core.results import own_results
from agent.features.audit.checks.table import CHECKS
from agent.features.audit.model.check import Warn
from agent.features.audit.model.evidence import AuditEvidence
from store.codes.audit.peers import ALUA_IGNORED, MIXED_PATH_GROUP
from store.codes.finding import Finding, Subject, finding


def path_group_findings(view: ClusterView, nodes: list[str]) -> Iterator[Finding]:
    """Yield a finding for each LUN on each of these nodes, whether or not an admin has accepted it."""
    evidence = AuditEvidence(view, nodes, config=view.config)
    for check in CHECKS:
        if check.code not in (ALUA_IGNORED, MIXED_PATH_GROUP):
            continue
        for result in own_results(check, evidence):
            if isinstance(result, Warn):
                yield from (finding(check.code, result.evidence, about=Subject.LUN, ids=[lun], nodes=[result.node]) for lun in result.luns)
