"""A cache of the grouped lists of problems, so that a question about one LUN need not group the findings of all LUNs again."""

from dataclasses import replace

from agent.cluster.diagnosis.cluster import Evidence
from agent.cluster.diagnosis.grouped.listing import with_problem_list

_MAX_LISTS = 3
"""The evidence of the resources, the whole evidence, and a variant of that, for example with a node in maintenance."""


class ProblemListCache:
    """The lists of the current rows. The key is the whole `Evidence`, from which a list follows. Use it only on the event loop.

    The evidence must not change in place, except for the mappings of its rows, which are copied.
    """

    def __init__(self) -> None:
        self._entries: list[tuple[Evidence, Evidence]] = []
        """The evidence without and with its list, the most recently built first."""

    def with_list(self, evidence: Evidence) -> Evidence:
        """Return equal evidence with its own list in `grouped`. All callers share the result, also those in worker threads."""
        self._entries = [entry for entry in self._entries if not _is_outdated(entry[0], evidence)]
        for known, listed in self._entries:
            if known == evidence:
                return listed
        copy = replace(evidence, rows={kind: dict(by_id) for kind, by_id in evidence.rows.items()})
        listed = with_problem_list(copy)
        self._entries = [(copy, listed), *self._entries][:_MAX_LISTS]
        return listed


def _is_outdated(known: Evidence, current: Evidence) -> bool:
    """Return whether `known` would keep earlier rows in memory, or the earlier configuration that its lookup of storages reads."""
    return known.storages_on is not current.storages_on or known.rows != current.rows
