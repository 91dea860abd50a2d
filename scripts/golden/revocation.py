"""Golden files for the data that feature level 3 stores.

They contain a snapshot with rotated keys and a restorable value, the eviction that restores that value, a key change, and a node's
records of its applied sections and expiry timers. The keys are generated for these files and protect nothing.
"""

import asyncio
import tempfile
from collections.abc import Iterator, Mapping
from pathlib import Path

import msgspec

from agent.base.statedir.key_change import KEY_CHANGE_FILE, prepare_key_change, write_key_change
from agent.base.statedir.node_identity import NodeIdentity
from agent.cluster.view.config_view import ConfigView
from agent.cluster.view.expiry.maintenance import MAINTENANCE_PREFIX
from agent.cluster.view.expiry.timers import ClockReading, PersistentTime, ValidityPeriod
from agent.host.last_applied import LastAppliedSections
from gossip.wire.ed25519 import verify_signature
from gossip.wire.keys import NodeKeys
from scripts.memory_records import MemoryRecords
from store.document import Options
from store.replica.auth.authorization import CLUSTER_KEY
from store.replica.auth.key_rotation import rotation_value
from store.replica.auth.members import Member, MemberState, Role, member_value, retirement_value
from store.replica.edits import Edit, SignedEdit, encode_body, seal, sorted_changes
from store.replica.feature_level import LEVEL_KEY, TRUST_LEVEL, level_value
from store.replica.replica import Replica
from store.replica.snapshot import make_snapshot


def revocation_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and content of each file."""
    replica, keys = Replica("golden", verify_signature), {name: NodeKeys.generate() for name in ("n1", "n2", "n3")}
    n1, n2, n3 = (
        Member(name, name.encode() * 8, own.mesh_public, own.signing_public, f"tcp://{name}:7946", Role.ADMIN, MemberState.JOINED)
        for name, own in keys.items()
    )

    def edit(author: Member, changes: Mapping[str, Options]) -> SignedEdit:
        clock = dict(replica.registers.clock)
        unsigned = Edit(
            author.actor, clock.get(author.actor, 0) + 1, clock, replica.registers.lamport + 1, author.name, 1.0, sorted_changes(changes)
        )
        return seal(unsigned, encode_body(unsigned), keys[author.name].sign(encode_body(unsigned)))

    replica.commit(edit(n1, {CLUSTER_KEY: {"id": "golden"}, LEVEL_KEY: level_value(TRUST_LEVEL), "member/n1": member_value(n1)}))
    replica.commit(edit(n1, {"member/n2": member_value(n2), "member/n3": member_value(n3)}))
    for alias in ("first", "honest"):
        replica.commit(edit(n1, {"wwid/3600a": {"alias": alias}}))
    change = prepare_key_change(NodeIdentity("n2", n2.actor, "golden", "golden"), keys["n2"], leaked=False)
    new = msgspec.structs.replace(n2, actor=change.actor, curve_key=change.curve_key, signing_key=change.signing_key)
    replica.commit(edit(n2, {"member/n2": rotation_value(new, n2.actor, change.proof)}))
    eviction = edit(n1, {"member/n3": retirement_value(n3, evicted=True)})
    replica.commit(edit(n3, {"wwid/3600a": {"alias": "forged"}}))
    collection = replica.plan_compaction(eviction.edit.context)
    assert collection is not None
    replica.apply_compaction(collection)
    yield "before.snapshot", make_snapshot(replica)
    yield "eviction.edit", eviction.raw
    with tempfile.TemporaryDirectory() as directory:
        write_key_change(Path(directory), change)
        yield KEY_CHANGE_FILE, (Path(directory) / KEY_CHANGE_FILE).read_bytes()
    records, packed = MemoryRecords(), msgspec.msgpack.encode
    asyncio.run(LastAppliedSections(records).record(ConfigView(replica.registers, keys, {})))
    yield "in-effect.records", packed(asyncio.run(records.load("in-effect")))
    terms = {
        "time": packed(PersistentTime(40.0, ClockReading("boot", 100.0, 5000.0))),
        MAINTENANCE_PREFIX + "n1": packed([(ValidityPeriod(1000.0, 1100.0), 10.0)]),
    }
    yield "terms.records", packed(terms)
