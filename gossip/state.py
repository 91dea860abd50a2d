"""The state that the engine's components share: this node's identity, the replicated data, and the I/O requested but not yet done."""

import itertools
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field

from gossip.causal_stability import MemberClocks
from gossip.events import EngineEffect, Publish, RandomSource, Send
from gossip.health_streams import HealthStreams
from gossip.wire.messages import SESSION_BYTES, WireMessage
from store.codes.advice import Hint
from store.codes.entry import Code
from store.codes.finding import Finding
from store.replica.auth.members import Member
from store.replica.clocks import Dot
from store.replica.edits import Verify
from store.replica.replica import Replica


@dataclass(frozen=True, slots=True)
class EngineIdentity:
    """The identity that an engine runs under.

    `epoch` counts this node's starts, and `boot_nonce` (16 bytes) identifies this incarnation. `bootstrap` lists the members from
    the join reply, which are trusted until the registry has arrived. `restored` is set if there is local evidence that the database
    was rolled back.
    """

    name: str
    actor: bytes
    epoch: int
    boot_nonce: bytes
    sign: Callable[[bytes], bytes]
    verify: Verify
    bootstrap: tuple[Member, ...] = ()
    restored: bool = False

    @property
    def session(self) -> bytes:
        """The session ID, which identifies this incarnation in every message."""
        return self.boot_nonce[:SESSION_BYTES]


@dataclass(slots=True)
class EngineState:
    """Mutable state shared by reference. Components must not retain `replica`, because it can be replaced as a whole."""

    identity: EngineIdentity
    replica: Replica
    clocks: MemberClocks
    health: HealthStreams
    counters: Counter[str]
    random: RandomSource
    effects: list[EngineEffect] = field(default_factory=list)
    nonces: Iterator[int] = field(default_factory=lambda: itertools.count(1))
    """The source of ping nonces."""
    damaged: frozenset[Dot] = frozenset()
    """Stored edits that do not match their signatures. While there are any, nothing is written, applied or forwarded."""
    is_replacing_log: bool = False
    """Whether another log is being written. A local edit would depend on the old log, but be committed to the new one."""
    clone_seen_ms: int = -(10**9)
    """When this node last had evidence that two processes run with a peer's identity."""
    has_duplicate_dot: bool = False
    """Whether another process has signed an edit with this node's key, using a dot that this process has also used."""

    @property
    def member(self) -> Member | None:
        """This node's own registration; None while it is still joining."""
        member = self.replica.registry.by_name.get(self.identity.name)
        return member if member is not None and member.actor == self.identity.actor else None

    def send(self, keys: Iterable[str], message: WireMessage) -> None:
        """Queue a `Send` effect for these peers."""
        targets = tuple(keys)
        if targets:
            self.effects.append(Send(targets, message))

    def alarm(self, code: Code, message: str, hint: Hint = "") -> None:
        """Queue an alarm for the operator."""
        self.effects.append(Finding(code, message, hint))

    def publish(self, *, keys: Iterable[str] = (), health: Iterable[str] = (), freshness: Iterable[str] = ()) -> None:
        """Queue a `Publish` effect."""
        self.effects.append(Publish(frozenset(keys), frozenset(health), frozenset(freshness)))

    def publish_caught_up(self) -> None:
        """Notify readers that this node has caught up. If the last effect is a `Publish`, the flag is added to it."""
        last = self.effects[-1] if self.effects else None
        if isinstance(last, Publish):
            self.effects[-1] = Publish(last.keys, last.health, last.freshness, settled=True)
        else:
            self.effects.append(Publish(settled=True))
