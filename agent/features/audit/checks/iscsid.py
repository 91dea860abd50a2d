"""The check that iSCSI sessions return after an interruption. The kernel detects a lost connection, but only iscsid logs in again."""

from collections.abc import Iterator

from agent.features.audit.checks.core.objects import SESSIONS
from agent.features.audit.model import steps
from agent.features.audit.model.check import Check, Examined, NotChecked, Result, Warn
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.iscsid import IscsidFacts
from store.codes.audit.boot import SESSIONS_WITHOUT_ISCSID
from store.codes.entry import Effect


def _iscsid(evidence: AuditEvidence) -> Iterator[Result]:
    for node, facts in evidence.facts(IscsidFacts).items():
        if facts.unknown:
            yield NotChecked(node, facts.unknown, settle=steps.AS_ROOT)
        elif facts.sessions:
            yield Examined(node, facts.sessions)
        if facts.stopped:
            yield Warn(node, "iscsid is not running, so no iSCSI session returns after an interruption", broken=True)


CHECKS = (
    Check(
        SESSIONS_WITHOUT_ISCSID,
        "iscsid is running on every host with iSCSI sessions",
        "A path that fails stays down, even after its portal has returned",
        _iscsid,
        objects=SESSIONS,
        failover=Effect.NEEDED,
        reboot=Effect.NONE,
        needs=(IscsidFacts,),
        in_status=True,
    ),
)
