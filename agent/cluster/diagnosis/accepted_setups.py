"""The effect of accepted weaknesses on the warnings of LUNs. This module does no I/O."""

from collections.abc import Iterable, Iterator, Mapping, Set
from typing import NamedTuple

from msgspec.structs import replace

from agent.cluster.diagnosis.rank import RANK_OK
from agent.cluster.diagnosis.redundancy import with_rank
from store.codes.advice import Advice, Role, Step
from store.codes.entry import Code
from store.codes.finding import Finding
from store.health.matrix import Row

_ACCEPT = Step("If this setup is intended, run `pathmesh accept ID --reason TEXT`", Role.ACCEPT)


class Setups(NamedTuple):
    """The audit's ID for each acceptable warning by code, node and LUN, and the IDs that an admin has accepted."""

    ids: Mapping[tuple[Code, str, str], str] = {}
    accepted: Set[str] = frozenset()

    @staticmethod
    def union(parts: Iterable["Setups"]) -> "Setups":
        """Return the warnings and the acceptances of all parts."""
        ids: dict[tuple[Code, str, str], str] = {}
        accepted: set[str] = set()
        for part in parts:
            ids.update(part.ids)
            accepted.update(part.accepted)
        return Setups(ids, accepted)

    def findings(self, findings: Iterable[Finding]) -> Iterator[Finding]:
        """Yield ungrouped findings without the nodes on which they are accepted. Where they can be, the hint says how."""
        for problem in findings:
            ids = {node: self.ids.get((problem.code, node, problem.wwid), "") for node in problem.nodes}
            if not any(ids.values()):
                yield problem
                continue
            if faulty := tuple(node for node in ids if not ids[node]):
                yield problem._replace(nodes=faulty)
            if acceptable := tuple(node for node in ids if ids[node] and ids[node] not in self.accepted):
                yield problem._replace(nodes=acceptable, advice=Advice.of(problem.advice, _ACCEPT))

    def rows(self, rows: Mapping[str, Row]) -> Mapping[str, Row]:
        """Return the rows with `findings` applied. These warnings have no effect on the state of a row."""
        names = rows.keys() & {name for _, _, name in self.ids}
        if not names:
            return rows
        changed = {name: replace(rows[name], findings=tuple(self.findings(rows[name].findings)), rank=RANK_OK) for name in names}
        return {**rows, **{name: with_rank(row) for name, row in changed.items()}}


NO_SETUPS = Setups()
