"""The checks that the host's own files work."""

from collections.abc import Callable, Iterator, Sequence
from functools import partial

from agent.features.audit.checks.core.objects import HOSTS, MAPS
from agent.features.audit.checks.examined import examined_maps
from agent.features.audit.model.check import Check, Examined, NotChecked, Objects, Result, Warn, about, extended
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.facts import reported_cure
from apply.cells.audit.files import FileFacts, FileFault
from apply.cells.audit.names import NameFacts
from store.codes.audit.files import FOREIGN_DISK_CLAIMED, NAME_WITHOUT_MAP, SETTING_MISSES_LUN
from store.codes.entry import Effect
from store.codes.host import LOCAL_FILE_BROKEN


def _results(
    faults_of: Callable[[FileFacts], Sequence[FileFault]], evidence: AuditEvidence, *, reads_files: bool = True
) -> Iterator[Result]:
    for node, facts in evidence.facts(FileFacts).items():
        for fault in faults_of(facts):
            yield Warn(node, fault.evidence, reported_cure(fault.cure, fault.role), key=fault.key)
        if reads_files:
            yield from (NotChecked(node, reason) for reason in facts.unread)
        if facts.daemon_error:
            yield NotChecked(node, facts.daemon_error)
        elif not reads_files:
            yield from examined_maps(evidence, node)
        elif not facts.unread:
            yield Examined(node, 1)


def _names_without_map(evidence: AuditEvidence) -> Iterator[Result]:
    for node, facts in evidence.facts(NameFacts).items():
        yield Examined(node, sum(bool(used.map) or not used.doubt for used in facts.names))
        for used in facts.names:
            if used.map:
                continue
            text = about("no map has the name {name}, which is used by {users}", name=used.name, users=", ".join(used.users))
            if used.doubt:
                yield NotChecked(node, extended(text, "; {reason}", reason=used.doubt)._replace(subject=""))
            else:
                yield Warn(node, text, key=used.name)
        if facts.unknown:
            yield NotChecked(node, facts.unknown)


CHECKS: tuple[Check, ...] = (
    Check(
        LOCAL_FILE_BROKEN,
        "multipathd understands every line of the host's own files",
        "multipathd uses other settings than the file intends, and reports that only in its log",
        partial(_results, lambda facts: facts.errors),
        objects=HOSTS,
        failover=Effect.DOUBTS,
        reboot=Effect.DOUBTS,
        needs=(FileFacts,),
        fault="a multipath configuration file has errors",
    ),
    Check(
        SETTING_MISSES_LUN,
        "Settings reach the LUNs that they were meant for",
        "The LUN may fail over or queue differently than you expect",
        partial(_results, lambda facts: facts.missed_settings),
        objects=HOSTS,
        failover=Effect.DOUBTS,
        reboot=Effect.NONE,
        needs=(FileFacts,),
    ),
    Check(
        FOREIGN_DISK_CLAIMED,
        "multipathd claims no disk of other storage software",
        "The other software cannot mount or detach its disk, because the disk is busy",
        partial(_results, lambda facts: facts.claimed_disks, reads_files=False),
        objects=MAPS,
        failover=Effect.NONE,
        reboot=Effect.DOUBTS,
        needs=(FileFacts,),
    ),
    Check(
        NAME_WITHOUT_MAP,
        "The map names that guests and boot files use exist",
        "The guest does not start or the file system is not mounted. If another LUN gets the name, they use the wrong disk",
        _names_without_map,
        objects=Objects("name"),
        failover=Effect.NONE,
        reboot=Effect.REFUTES,
        needs=(NameFacts,),
    ),
)
