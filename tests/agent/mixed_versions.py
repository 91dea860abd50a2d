"""A peer of another version, and the setting of multipathd that depends on the peers' versions."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from gossip.wire.codec import encode_message
from gossip.wire.keys import NodeKeys
from gossip.wire.messages import Delta, Hello, WireMessage
from gossip.wire.transport import MessageReceived
from scripts.cluster.nodes import wait_for
from store.document import Options
from store.health.streams import OwnStream
from store.replica.auth.members import MEMBER_PREFIX, Member, MemberState, Role, member_value
from store.replica.edits import CHANGE, Edit, encode_body, seal, sorted_changes
from tests.support.node_facts import node_facts_cell

A = "360014050000000100004000800000000"


@dataclass
class Peer:
    """The member n2, driven by the test. It has real keys, and its frames are injected as if by the node's transport."""

    node: Any
    name: str = "n2"
    keys: NodeKeys = field(default_factory=NodeKeys.generate)
    actor: bytes = b"n2".ljust(16, b".")

    @property
    def engine(self) -> Any:
        return self.node.node.runner.engine

    def join(self) -> None:
        member = Member(
            self.name, self.actor, self.keys.mesh_public, self.keys.signing_public, "tcp://127.0.0.1:9", Role.ADMIN, MemberState.JOINED
        )
        self.node.run(self.node.node.writer.record({MEMBER_PREFIX + self.name: member_value(member)}))

    def greet(self) -> None:
        self.send(Hello(self.engine.replica.cluster_id, self.name, self.actor, 1, 1, self.actor))

    def send(self, message: WireMessage) -> None:
        frames = encode_message(message, self.actor[:8])
        self.node.call(lambda: self.node.node.runner.dispatch(MessageReceived(self.keys.mesh_public, *frames)))

    def write(self, changes: Mapping[str, Options | None], kind: str = CHANGE) -> None:
        """Send an edit that follows all edits of the node, and wait until the node has it."""
        registers = self.engine.replica.registers
        context = dict(registers.clock)
        number = context.get(self.actor, 0) + 1
        edit = Edit(self.actor, number, context, registers.lamport + 1, self.name, 1.0, sorted_changes(changes), "by a later version", kind)
        body = encode_body(edit)
        signed = seal(edit, body, self.keys.sign(body))
        self.send(Delta(edits=(signed.raw,)))
        wait_for("the edit is there", lambda: self.engine.replica.has(signed.dot))

    def report(self, highest: int, epoch: int) -> None:
        """Report the highest feature level that this peer supports."""
        own = OwnStream(self.name, self.actor, epoch, self.keys.sign, 0)
        own.report([node_facts_cell(level=highest)], 0)
        self.send(Delta(health=(own.stream.delta(None, 0),)))


def in_effect(node: Any) -> str:
    live = node.node.view.multipathd
    return "" if live is None else str(live.config.merged("defaults").get("recheck_wwid"))
