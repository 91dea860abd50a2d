"""The search terms by which the incidents of a controller, a fabric or an array are found after it has been renamed."""

import hashlib

from agent.cluster.san.parts import Part, PartKind
from agent.features.incidents.model import Incident

_RENAMED_KINDS = (PartKind.CONTROLLER, PartKind.FABRIC, PartKind.ARRAY)
"""The kinds whose ID contains their label."""


def lasting_terms(part: Part) -> list[str]:
    """Return the term that identifies such a part by its ports, or nothing for other parts."""
    if part.kind not in _RENAMED_KINDS:
        return []
    ports = set(part.array_ports)
    if part.kind is PartKind.FABRIC:  # two fabrics may reach the same array ports
        ports |= {link.host_port for link in part.links}
    return [f"{part.kind}#{hashlib.sha256(' '.join(sorted(ports)).encode(errors='replace')).hexdigest()[:16]}"]


def term_of_subject(incident: Incident) -> str:
    """Return the lasting term of an incident's subject, or an empty string."""
    for kind in _RENAMED_KINDS:
        if incident.headline.id.startswith((f"{kind}:", f"{kind}@")):
            terms = [term for term in incident.parts if term.startswith(f"{kind}#")]
            return terms[0] if len(terms) == 1 else ""
    return ""


def is_renamed(earlier: Incident, later: Incident) -> bool:
    """Return whether two incidents are about one part that has got another name between them."""
    term = term_of_subject(earlier)
    return bool(term) and term == term_of_subject(later) and earlier.headline.id != later.headline.id
