"""The engine's inputs (events) and outputs (effects), as plain data.

The runner performs effects and reports their results as events. For example, a `Commit` effect completes with a `Committed` event.
Until then, its edits are not advertised, acknowledged or recorded as seen.

Recordings store the class and field names of events, so those names must not change.
"""

from collections.abc import Mapping, MutableSequence, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol, TypeVar

import msgspec

from gossip.wire.messages import WireMessage
from gossip.wire.transport import Knocked, MessageReceived, PeerDown, PeerUp
from store.codes.finding import Finding
from store.document import Options
from store.health.cells import Cell
from store.replica.clocks import Dot
from store.replica.edits import CHANGE, SignedEdit

_Item = TypeVar("_Item")


class RandomSource(Protocol):
    """The part of `random.Random` that the engine uses. The caller supplies it, so that a run can be replayed."""

    def choice(self, seq: Sequence[_Item], /) -> _Item: ...
    def sample(self, population: Sequence[_Item], k: int, /) -> list[_Item]: ...
    def shuffle(self, items: MutableSequence[Any], /) -> None: ...
    def randrange(self, stop: int, /) -> int: ...
    def uniform(self, low: float, high: float, /) -> float: ...
    def randbytes(self, count: int, /) -> bytes: ...
    def getstate(self) -> tuple[Any, ...]: ...
    def setstate(self, state: tuple[Any, ...], /) -> None: ...


@dataclass(frozen=True, slots=True)
class Tick:
    """A timer event, expected after the engine's `tick_ms` have elapsed."""


@dataclass(frozen=True, slots=True)
class LocalEdit:
    """A local write, already validated against the current state. Answered by `Accepted` or `Rejected` with the same `request`."""

    request: int
    changes: Mapping[str, Options | None]
    wall: float
    reason: str = ""
    kind: str = CHANGE
    covers: Mapping[str, tuple[Dot, ...]] = field(default_factory=dict)
    more: bool = False
    """Whether another edit follows immediately and must be committed in the same transaction."""
    person: str = ""
    """The user who requested the edit. Empty for the agent's own writes."""
    reserved: bool = False
    """Whether the watermark file already covers the edit's counter, so that it may be sent before its commit."""


@dataclass(frozen=True, slots=True)
class LocalSnapshot:
    """A new observation of this node's complete health."""

    cells: tuple[Cell, ...]


@dataclass(frozen=True, slots=True)
class Committed:
    """The batch of a `Commit` is durable."""

    batch: tuple[SignedEdit, ...]


@dataclass(frozen=True, slots=True)
class CommitFailed:
    """A `Commit` failed, and none of its batch is durable."""

    batch: tuple[SignedEdit, ...]
    why: str


@dataclass(frozen=True, slots=True)
class SendRefused:
    """The transport could not accept a message for this peer."""

    key: str
    message: WireMessage


@dataclass(frozen=True, slots=True)
class Rebased:
    """The checkpoint of a `InstallCheckpoint` is durable."""


@dataclass(frozen=True, slots=True)
class RebaseFailed:
    """A `InstallCheckpoint` failed and changed nothing on disk."""

    why: str


@dataclass(frozen=True, slots=True)
class EpochSet:
    """The epoch of a `SetEpoch` is durable."""

    epoch: int


@dataclass(frozen=True, slots=True)
class Located:
    """An address that overrides a member's registered one. It comes from the settings for this node, and from an admin for others."""

    name: str
    endpoint: str


EngineEvent = (
    Tick
    | Located
    | LocalEdit
    | LocalSnapshot
    | Committed
    | CommitFailed
    | Rebased
    | RebaseFailed
    | EpochSet
    | SendRefused
    | MessageReceived
    | PeerUp
    | PeerDown
    | Knocked
)


class Send(msgspec.Struct, frozen=True):
    """Send the message to each of these peers, and report `SendRefused` for each send that fails."""

    keys: tuple[str, ...]
    message: WireMessage


@dataclass(frozen=True, slots=True)
class Commit:
    """Make the batch and its effect on the register map durable, in order and in one transaction."""

    batch: tuple[SignedEdit, ...]


@dataclass(frozen=True, slots=True)
class InstallCheckpoint:
    """Install a checkpoint and remove edits from the log, in one transaction.

    If `log` is given, it replaces the whole log. Otherwise the edits in `gone` are removed.
    """

    base: bytes
    gone: tuple[Dot, ...] = ()
    log: tuple[bytes, ...] | None = None


@dataclass(frozen=True, slots=True)
class SetEpoch:
    """Store a new boot epoch durably. The engine sends nothing in that epoch before `EpochSet`."""

    epoch: int


class Publish(msgspec.Struct, frozen=True):
    """Notify readers of a change.

    `keys` lists changed configuration keys, `health` the nodes whose health content changed, and `freshness` the nodes whose
    freshness changed. `settled` is set when this node has just caught up with its peers.
    """

    keys: frozenset[str] = frozenset()
    health: frozenset[str] = frozenset()
    freshness: frozenset[str] = frozenset()
    settled: bool = False


@dataclass(frozen=True, slots=True)
class Connect:
    """Maintain a connection to this peer."""

    key: str
    endpoint: str


@dataclass(frozen=True, slots=True)
class Disconnect:
    """Close the connection to this peer."""

    key: str


@dataclass(frozen=True, slots=True)
class Reconnect:
    """Close and reopen the connection to this peer, which is established but unresponsive."""

    key: str


@dataclass(frozen=True, slots=True)
class Accepted:
    """The local edit is durable and applied."""

    request: int
    dot: Dot


@dataclass(frozen=True, slots=True)
class Rejected:
    """The local edit was not committed here, nor on any other node unless the stable `code` is `outcome-unknown`."""

    request: int
    code: str
    message: str


EngineEffect = Send | Commit | InstallCheckpoint | SetEpoch | Publish | Connect | Disconnect | Reconnect | Accepted | Rejected | Finding
"""A `Finding` is an alarm for the operator. If its `hint` is empty, the hint from the code table applies."""
