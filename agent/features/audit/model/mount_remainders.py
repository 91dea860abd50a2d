"""The mounts that remain of a double mount. Their caches no longer match the volume, so they still damage it. This module does no I/O.

    state of a mount    event                                                     next state
    sound               it and a proven rival are both writable                   overwritten
    overwritten         the rival ends, a remount, or a restart of the agent      overwritten
    overwritten         the kernel releases the file system, or the host boots    (none)

Either node's proof is enough. The node that unmounts first keeps its proof in `ended`, because the other may not have seen it yet.
A node copies each proof to its mount's `co_writers`, which outlast the tokens.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from agent.features.audit.model.rival_mounts import DoubleMount, MountReport
from apply.cells.audit.current_mounts import CurrentMount, RivalMount

CoWriters = Mapping[str, Mapping[str, str]]
"""The proven `co_writers` of mounts, by token."""


class Remainder(NamedTuple):
    """An overwritten mount that is now the only writer, or read-only."""

    node: str
    mount: CurrentMount

    @property
    def lun(self) -> str:
        """The first of the file system's LUNs."""
        return min(self.mount.volumes)[0]


def _writing_rivals(mount: CurrentMount) -> list[RivalMount]:
    return [] if mount.read_only else [rival for rival in mount.rivals if rival.has_confirmed and not rival.read_only]


def proven_co_writers(reports: Mapping[str, MountReport]) -> CoWriters:
    """Return the proofs in the reports. A proof is about the past, so the report of an offline node counts too."""
    proven: dict[str, dict[str, str]] = defaultdict(dict)
    for node, report in reports.items():
        for mount in (*report.ended, *report.with_rivals):
            for rival in _writing_rivals(mount):
                proven[rival.token][node] = mount.token
                proven[mount.token].setdefault(rival.node, rival.token)
    return proven


def co_writers_of(mount: CurrentMount, proven: CoWriters) -> dict[str, str]:
    """Return a mount's `co_writers`, with those that it has not copied yet."""
    return {**mount.co_writers, **proven.get(mount.token, {})}


def with_co_writers(before: Iterable[CurrentMount], mounts: Iterable[CurrentMount], proven: CoWriters) -> list[CurrentMount]:
    """Return the mounts of a reading with their `co_writers`. `before` are those of the previous reading."""
    earlier = {mount.instance: mount for mount in before}
    marked = []
    for mount in mounts:
        co_writers = co_writers_of(earlier.get(mount.instance, mount), proven)
        co_writers.update((rival.node, rival.token) for rival in _writing_rivals(mount))
        marked.append(replace(mount, co_writers=co_writers))
    return marked


def ended_writers(before: Iterable[CurrentMount], mounts: Sequence[CurrentMount], reports: Mapping[str, MountReport]) -> list[CurrentMount]:
    """Return the ended mounts that have the newest proof about a rival that still exists. `before` has the newest mounts first."""
    covered = {rival.token for mount in mounts for rival in _writing_rivals(mount)}
    ended = []
    for mount in before:
        rivals = []
        for rival in _writing_rivals(mount):
            still_exists = rival.node in reports and not reports[rival.node].lacks(rival.token)
            if still_exists and rival.token not in covered:
                covered.add(rival.token)
                rivals.append(rival)
        if rivals:
            ended.append(CurrentMount(token=mount.token, rivals=tuple(rivals)))
    return ended


def remainders(reports: Mapping[str, MountReport], doubles: Collection[DoubleMount]) -> Iterator[Remainder]:
    """Yield the overwritten mounts, apart from those that are still one of several writers."""
    proven = proven_co_writers(reports)
    still_double = {side.token for double in doubles if len(double.writers) > 1 for side in double.writers}
    for node, report in reports.items():
        for token in sorted(report.overwritten.union(proven) - still_double):
            mount = report.by_token.get(token)
            if mount is not None and mount.volumes:
                yield Remainder(node, replace(mount, co_writers=co_writers_of(mount, proven)))
