"""The paths that a cause has left, and the sentences about them for the whole cluster or for a selection of nodes and LUNs."""

from collections.abc import Iterator, Mapping, Sequence, Set
from typing import NamedTuple

from store.errors import abbreviate_list, amount

_MAX_NAMED_NODES = 3
_UNKNOWN = "The number of remaining paths is unknown, because a LUN has more paths than its node reports."


class PathsLeft(NamedTuple):
    """The LUNs of one node that have the same number of working paths."""

    node: str
    luns: frozenset[str]
    paths: int
    truncated: bool = False
    """Whether the LUNs have more paths than the node reports."""
    is_direct: bool = False
    """Whether these are disks in use without a map."""
    subsystems: Mapping[str, str] = {}
    """The NVMe subsystem of each namespace of the node."""
    lacks_access: bool = False
    """Whether the ALUA states of the paths that are up allow no I/O."""

    def of_resources(self, ids: Set[str]) -> "PathsLeft":
        """Return the part that concerns these LUNs and subsystems."""
        if not self.subsystems:
            return self._replace(luns=self.luns.intersection(ids))
        return self._replace(luns=frozenset(lun for lun in self.luns if self.subsystems.get(lun, lun) in ids))


class RemainingPaths(NamedTuple):
    """The paths that the LUNs of a cause still have."""

    shares: Sequence[PathsLeft] = ()
    affected_nodes: int = 0
    of_all: bool = False
    """Whether no other LUN of the cluster has fewer paths."""
    others_dead: bool = False
    """Whether `shares` lack affected LUNs that have no path because of another fault."""
    lacks_reports: bool = False
    """Whether the paths of some node are unknown, so that it may have fewer."""
    lacks_nodes: bool = False
    lacks_luns: bool = False
    """Whether a selection has left out other nodes, or other LUNs of its own nodes."""

    @property
    def fewest(self) -> int:
        """The lowest number of paths that a LUN has."""
        return min((share.paths for share in self.shares), default=0)

    @property
    def is_charged_to_others(self) -> bool:
        """Whether all affected LUNs have no path because of another fault."""
        return self.others_dead and not self.shares

    def within(self, nodes: Set[str], ids: Set[str] | None = None) -> "RemainingPaths":
        """Return the remainder of a selection, or this one if it describes the selection as well. Without `ids`, all LUNs are selected."""
        on_nodes = [share for share in self.shares if share.node in nodes]
        shares = on_nodes if ids is None else [share.of_resources(ids) for share in on_nodes]
        lacks_luns = any(len(part.luns) < len(whole.luns) for part, whole in zip(shares, on_nodes, strict=True))
        lacks_nodes = len(on_nodes) < len(self.shares)
        selected = self._replace(shares=[share for share in shares if share.luns], lacks_nodes=lacks_nodes, lacks_luns=lacks_luns)
        has_same_harm = selected.fewest == self.fewest > 0
        return self if has_same_harm or not selected.shares or not (lacks_nodes or lacks_luns) else selected

    def text(self) -> str:
        """Return the sentences."""
        return " ".join(self._sentences())

    def _sentences(self) -> Iterator[str]:
        without_path = [share for share in self.shares if not share.paths and not share.is_direct]
        direct = [share for share in self.shares if share.is_direct]
        if without_path:
            yield self._no_path_sentence(without_path, "LUN")
        if direct:
            yield self._no_path_sentence(direct, "disk", " in use without a map")
        if any(share.truncated for share in self.shares):
            yield _UNKNOWN
        elif any(share.lacks_access for share in self.shares):
            yield "The ALUA state of the remaining paths allows no I/O to some or all of these LUNs."
        elif self.shares and not (without_path or direct):
            yield self._paths_sentence()
        elif self.is_charged_to_others:
            yield "The affected LUNs have no path because of another fault."

    def _no_path_sentence(self, shares: Sequence[PathsLeft], noun: str, detail: str = "") -> str:
        count = len(frozenset().union(*(share.luns for share in shares)))
        nodes = sorted({share.node for share in shares})
        is_everywhere = len(nodes) == self.affected_nodes > 1
        where = "" if is_everywhere else f" on {abbreviate_list(nodes, _MAX_NAMED_NODES)}"
        return f"{amount(count, noun)}{detail} {'has' if count == 1 else 'have'} no path left{where}."

    def _paths_sentence(self) -> str:
        varies = any(share.paths > self.fewest for share in self.shares)
        paths = f"{'at least ' if varies else ''}{amount(self.fewest, 'path')}"
        where = ""
        is_last_path_of_one_node = self.fewest == 1 and self.affected_nodes == 1
        if self.lacks_nodes or is_last_path_of_one_node:
            where = f" on {abbreviate_list(sorted({share.node for share in self.shares}), _MAX_NAMED_NODES)}"
        reporting = " on the nodes that report their paths" if self.lacks_reports and not where else ""
        if self.lacks_luns:
            return f"Every selected LUN still has {paths}{where}{reporting}."
        if self.others_dead:
            return f"The LUNs that have no other fault still have {paths}{where}{reporting}."
        return f"Every {'' if self.of_all and not where else 'affected '}LUN still has {paths}{where}{reporting}."
