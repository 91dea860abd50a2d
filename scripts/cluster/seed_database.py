"""Seeding of a stopped node's database with edits, as if the node had written or received them."""

import contextlib
from collections.abc import AsyncIterator, Mapping

from agent.base.settings.schema import Settings
from agent.base.statedir.node_identity import NodeIdentity, decode_node_identity
from agent.base.statedir.watermark import Watermark, write_watermark
from gossip.wire.ed25519 import verify_signature
from gossip.wire.keys import NodeKeys
from scripts.cluster.ports import free_ports
from store.database.sqlite import Database
from store.document import Options
from store.replica.auth.members import MEMBER_PREFIX, Member, MemberState, Role, member_value
from store.replica.edits import Edit, SignedEdit, decode_edit, encode_body, seal, sorted_changes
from store.replica.replica import Replica


class DatabaseSeeder:
    """A writer of edits for an initialized, stopped node. The edits are signed with real keys, so the node accepts them."""

    def __init__(self, database: Database, birth: NodeIdentity, own: NodeKeys, replica: Replica, wall: float) -> None:
        self.database = database
        self.birth = birth
        self.replica = replica
        self._wall = wall
        self._authors = {birth.name: (birth.actor, own)}
        self.edits: list[SignedEdit] = []

    def actor(self, name: str) -> bytes:
        """Return the actor of the node itself or of a member that was added with `join`."""
        return self._authors[name][0]

    def join(self, name: str, role: Role) -> NodeKeys:
        """Add a member and return its keys."""
        keys, actor = NodeKeys.generate(), name.encode().ljust(16, b".")
        self._authors[name] = (actor, keys)
        endpoint = f"tcp://127.0.0.1:{free_ports(1)[0]}"
        member = Member(name, actor, keys.mesh_public, keys.signing_public, endpoint, role, MemberState.JOINED)
        self.write({self.birth.name: {MEMBER_PREFIX + name: member_value(member)}})
        return keys

    def write(self, edits: Mapping[str, Mapping[str, Options | None]]) -> None:
        """Commit one edit for each named member. The edits are concurrent with each other."""
        clock, lamport = dict(self.replica.registers.clock), self.replica.registers.lamport
        for signed in [self._edit(name, changes, clock, lamport) for name, changes in edits.items()]:
            self.replica.commit(signed)
            self.edits.append(signed)

    def _edit(self, name: str, changes: Mapping[str, Options | None], clock: Mapping[bytes, int], lamport: int) -> SignedEdit:
        actor, keys = self._authors[name]
        edit = Edit(actor, clock.get(actor, 0) + 1, clock, lamport + 1, name, self._wall, sorted_changes(changes), f"by {name}")
        body = encode_body(edit)
        return seal(edit, body, keys.sign(body))


@contextlib.asynccontextmanager
async def seed_database(settings: Settings, wall: float) -> AsyncIterator[DatabaseSeeder]:
    """Open a node's database and yield a seeder whose edits have the timestamp `wall`.

    On exit, the edits are committed to the database and recorded in the watermark file.
    """
    database = await Database.open(settings.node.state_dir)
    try:
        loaded = await database.load()
        birth = decode_node_identity(loaded.meta.get("node"), settings)
        replica = Replica(birth.cluster_id, verify_signature, (decode_edit(raw) for raw in loaded.log))
        seeder = DatabaseSeeder(database, birth, NodeKeys.load(settings.node.keys_dir), replica, wall)
        yield seeder
        await database.commit_edits(seeder.edits)
        counter, epoch = replica.registers.clock[birth.actor], int.from_bytes(loaded.meta.get("epoch", b""), "big")
        write_watermark(settings.node.state_dir, Watermark(birth, epoch, counter, counter, tuple(replica.registry.active)))
    finally:
        await database.close()
