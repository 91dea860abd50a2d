"""The facts that show which acceptances have ended with a repair."""

from apply.cells.audit.facts import Facts
from store.health.detail import Detail


class Repair(Detail, frozen=True, order=True):
    """The end of an acceptance on one node."""

    acceptance: str = ""
    edit: str = ""
    """The edit that wrote the acceptance. A later acceptance of the same warning has the same ID, but another edit."""
    node: str = ""
    luns: tuple[str, ...] = ()
    """The digests of the repaired LUNs, or none if the acceptance has ended on the whole node."""


class RepairFacts(Facts, frozen=True):
    """The repairs that a node has seen, and its copies of those of a few peers. They are listed while their acceptance is stored."""

    SUBJECT = "repairs"

    repairs: tuple[Repair, ...] = ()
