"""What the parts of the engine share: who this node is, what it holds, and the effects that it asks for."""

import itertools
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from gossip.causal_stability import Clocks
from gossip.events import Alarm, Effect, Publish, Send
from gossip.health_streams import Exchange
from gossip.wire.messages import SESSION_BYTES, Message
from store.codes.entry import Code
from store.replica.auth.members import Member
from store.replica.clocks import Dot
from store.replica.edits import Verify
from store.replica.replica import Replica

if TYPE_CHECKING:
    from random import Random


@dataclass(frozen=True, slots=True)
class Identity:
    """Who this node is. `bootstrap` are the members that a join named, trusted until the registry is here.

    `epoch` counts the starts of this node; `boot_nonce` (16 bytes) names this process's life. `restored`: something on this host knows
    that the database is older than what the node once was.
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
        """What names this process's life in every message."""
        return self.boot_nonce[:SESSION_BYTES]


@dataclass(slots=True)
class State:
    """Shared by reference: a part never keeps the replica for itself, because it may be replaced as a whole."""

    identity: Identity
    replica: Replica
    clocks: Clocks
    exchange: Exchange
    counters: Counter[str]
    random: "Random"
    effects: list[Effect] = field(default_factory=list)
    nonces: Iterator[int] = field(default_factory=lambda: itertools.count(1))
    """For pings."""
    damaged: frozenset[Dot] = frozenset()
    """Kept edits that do not fit their signatures. While there are any, nothing is written, applied or passed on."""
    twinned: bool = False
    """Another process has signed an edit with this node's key, under a number that this one has used."""

    @property
    def member(self) -> Member | None:
        """This node's own registration; None while it is still joining."""
        found = self.replica.registry.by_name.get(self.identity.name)
        return found if found is not None and found.actor == self.identity.actor else None

    def send(self, keys: Iterable[str], message: Message) -> None:
        """Ask for a message to each of these peers."""
        targets = tuple(keys)
        if targets:
            self.effects.append(Send(targets, message))

    def alarm(self, code: Code, message: str, hint: str = "") -> None:
        """Ask for an operator's attention."""
        self.effects.append(Alarm(code, message, hint))

    def publish(self, *, keys: Iterable[str] = (), health: Iterable[str] = (), standing: Iterable[str] = ()) -> None:
        """Tell readers what moved."""
        self.effects.append(Publish(frozenset(keys), frozenset(health), frozenset(standing)))

    def publish_settled(self) -> None:
        """Tell readers that nothing lacks any more; with the news of the edit that lacked, if that was the last thing."""
        last = self.effects[-1] if self.effects else None
        if isinstance(last, Publish):
            self.effects[-1] = Publish(last.keys, last.health, last.standing, settled=True)
        else:
            self.effects.append(Publish(settled=True))
