"""Which findings are worth a message yet, and whose absence says nothing: a restart neither raises an alarm nor ends one. Pure."""

import hashlib
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from agent.alerts.delivery_state import Marks
from store.codes.finding import Finding
from store.codes.host import APPLY_BEHIND, DAEMON, RECONFIGURE_PENDING
from store.codes.maps import FLAPPING, IO_HANGS, MAPS, NOT_REPORTED, UNKNOWN
from store.health.matrix import CellState
from store.limits import limit

_OF_PATHS = frozenset({*MAPS.entries, IO_HANGS})
"""No start of an agent brings these about."""
_PASSING = frozenset({*UNKNOWN.entries, *DAEMON.entries, NOT_REPORTED, APPLY_BEHIND, RECONFIGURE_PENDING})
"""A restart of an agent or of multipathd does."""
SILENT = "silent"
_REST = " more"
_UNLISTED = "unlisted"
"""The mark of a problem that the last alert left out, because its node was unreachable or in maintenance. It matches no hash."""

Place = tuple[str, tuple[str, ...]]
"""A node, and the LUNs or storages that a problem is about."""
TroubleId = tuple[str, tuple[str, ...]]
"""A problem's key, and the LUNs or storages that it is about."""


class Paths(NamedTuple):
    """The paths of one LUN on one node; `gone` are the identities of the failed and the missing ones, `state` is the cell's."""

    usable: int
    expected: int
    gone: tuple[str, ...] = ()
    state: CellState = CellState.DEGRADED


class Trouble(NamedTuple):
    """A finding on one node, or on none. `of_agent`: the agent finds it of itself.

    `recovering` means that the last poll found the LUN better, and the next poll has yet to confirm that.
    `namespaces` are the WWIDs of the affected namespaces, if the finding is about an NVMe subsystem.
    """

    finding: Finding
    paths: Paths | None = None
    of_agent: bool = False
    recovering: bool = False
    namespaces: frozenset[str] = frozenset()

    @property
    def node(self) -> str:
        """Empty for what holds of the whole cluster."""
        return "".join(self.finding.nodes)

    @property
    def key(self) -> str:
        """Its place among the marks. All ways of not being heard are one."""
        code = self.finding.code
        return f"{self.node} {SILENT if code.startswith('reporter-') else code[:40]}"

    @property
    def id(self) -> TroubleId:
        """The identity of the problem, which stays the same while it gets better or worse."""
        return self.key, self.finding.ids

    @property
    def place(self) -> Place:
        """The node and the LUN, which all problems of that LUN on that node share."""
        return self.node, self.finding.ids


@dataclass(frozen=True)
class Situation:
    """What is wrong at one moment, by key.

    `ripe` is what is worth a message, `nearly` what goes with one: the nodes of a partition's other side do not fall silent in the same
    second. Of the `unsure` nodes it is not known that a trouble is over. `well`: nothing is wrong, unknown or pending.
    The problems of the nodes in `maintenance` are not counted, which does not mean that they are over.
    """

    troubles: Mapping[str, Sequence[Trouble]]
    hashes: Marks
    ripe: frozenset[str]
    nearly: frozenset[str]
    unsure: frozenset[str]
    well: bool
    maintenance: frozenset[str] = frozenset()

    @property
    def settling(self) -> bool:
        """Whether a node came or went a moment ago."""
        return "" in self.unsure

    def marks(self, sent: Marks, new: Collection[str]) -> Marks:
        """What stands for somebody who was told `sent`, and is now told the keys in `new` too."""
        found = {key: mark for key, mark in self.hashes.items() if key in new or key in sent}
        return _bounded(found | {key: mark for key, mark in sent.items() if self.is_frozen(key)})

    def marks_after(self, sent: Marks, listed: Collection[str]) -> Marks:
        """Return the marks to record for an alert that lists these keys and follows the alert `sent`."""
        return _bounded({key: _UNLISTED for key in sent if self.is_frozen(key)} | {key: self.hashes[key] for key in listed})

    def is_frozen(self, key: str) -> bool:
        """Return whether a reported problem must be assumed unchanged, because its node's current report cannot tell."""
        node, _, code = key.partition(" ")
        if key not in self.hashes:
            return key != _REST and (node in self.unsure or node in self.maintenance)
        return node in self.unsure and code not in _OF_PATHS

    def in_maintenance(self, key: str) -> bool:
        """Return whether the key belongs to a node in maintenance."""
        return key.partition(" ")[0] in self.maintenance


def _bounded(marks: Marks) -> Marks:
    ordered, most = sorted(marks.items()), limit("alert_marks")
    return dict(ordered[:most]) | ({_REST: _hash(ordered[most:])} if ordered[most:] else {})


class Watch:
    """Remembers since when each trouble stands, and each node is as it is. Times are seconds of a monotonic clock."""

    def __init__(self, grace: float) -> None:
        self._grace = grace
        self._since: dict[str, float] = {}
        self._lives: dict[tuple[str, int | None], float] = {}

    def look(
        self, found: Iterable[Trouble], lives: Mapping[str, int | None], now: float, *, healthy: bool, maintenance: Collection[str] = ()
    ) -> Situation:
        """`lives` has the boot epoch of each node that counts, None while its LUNs are not known; `healthy` is the cluster's state."""
        troubles: dict[str, list[Trouble]] = {}
        for each in found:
            troubles.setdefault(each.key, []).append(each)
        self._since = {key: self._since.get(key, now) for key in troubles}
        self._lives = {life: self._lives.get(life, now) for life in lives.items()}
        settling = {node for (node, _), since in self._lives.items() if now - since < self._grace}
        if settling:
            settling.add("")  # what is said of the configuration goes by what the nodes see

        def lasted(seconds: float) -> frozenset[str]:
            return frozenset(key for key, since in self._since.items() if now - since >= seconds or _is_sure(troubles[key][0], settling))

        hashes = {key: _hash(sorted({_essence(each) for each in alike})) for key, alike in troubles.items()}
        unsure = frozenset(settling).union(node for node, life in lives.items() if life is None)
        return Situation(
            troubles, hashes, lasted(self._grace), lasted(self._grace / 2), unsure, healthy and not troubles, frozenset(maintenance)
        )


def _is_sure(trouble: Trouble, settling: Collection[str]) -> bool:
    code = trouble.finding.code
    return code in _OF_PATHS or not (code in _PASSING or trouble.of_agent or trouble.node in settling)


def _essence(trouble: Trouble) -> tuple[str, ...]:
    """What makes it news if it changes. Not its words: they have times in them, and differ between versions."""
    found, paths = trouble.finding, trouble.paths
    usable = str(paths.usable) if paths is not None and found.code in _OF_PATHS and found.code != FLAPPING else ""
    return (found.severity.value, usable, *found.ids, *sorted(trouble.namespaces))


def _hash(items: Iterable[tuple[str, ...]]) -> str:
    return hashlib.sha256("\n".join(map(" ".join, items)).encode()).hexdigest()[:12]
