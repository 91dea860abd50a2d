"""The `ProblemSource` for kept names. Such a name is only information, until something on its node needs the new one."""

from agent.cluster.problems.sources import Contribution, Scope
from agent.cluster.view.queries.unapplied import kept_names
from apply.cells.audit.facts import read_facts
from apply.cells.audit.names import NameFacts
from store.codes.finding import Subject, finding
from store.codes.host import NAME_NEEDED
from store.errors import abbreviate_list
from store.health.cells import AUDIT_FACTS


def needed_names(scope: Scope) -> Contribution:
    """Return a warning for each kept name whose successor a guest, an entry or a unit already uses."""
    findings = []
    for node in scope.nodes:
        kept = kept_names(scope.view, node)
        if not kept:
            continue
        facts = read_facts(scope.view.cell(node, AUDIT_FACTS, NameFacts.SUBJECT), NameFacts).facts or NameFacts()
        for wwid, item in kept.items():
            users = [user for used in facts.names if not used.map and item.wanted in used.map_names for user in used.users]
            if item.needed_by or users:
                need = item.needed_by or f"{abbreviate_list(users, 3)} needs the name {item.wanted!r}"
                message = "{need}, but the map still has the name {name!r}"
                findings.append(
                    finding(
                        NAME_NEEDED, message, about=Subject.LUN, ids=[wwid], nodes=[node], need=need, name=item.name, wanted=item.wanted
                    )
                )
    return Contribution(findings)
