"""Golden database in the current schema, containing every kind of data that a node stores."""

from pathlib import Path

from agent.base.statedir.node_identity import NodeIdentity, encode_node_identity
from scripts.golden.sample_members import CLUSTER, SampleWriter, sample_actor, sample_key, sample_member
from store.database.sqlite import Database, DatabaseRecords
from store.health.cells import MULTIPATH_MAP, Cell
from store.health.storage_format import encode_stream
from store.health.streams import OwnStream
from store.replica.auth.authorization import CLUSTER_KEY
from store.replica.auth.members import MEMBER_PREFIX, MemberState, Role, member_value
from store.replica.checkpoint import encode_checkpoint
from store.replica.edits import LATE, RESOLVE

EPOCH = (7).to_bytes(8, "big")


def write_stable_edits(writer: SampleWriter) -> None:
    """Write members, configuration, an open conflict, a resolved conflict, a deletion and an unauthorized edit."""
    founding = {CLUSTER_KEY: {"id": CLUSTER, "name": "golden"}, MEMBER_PREFIX + "n1": member_value(sample_member("n1", Role.ADMIN))}
    writer.write("n1", founding, reason="init")
    for name, role in (("n2", Role.EDITOR), ("n3", Role.OBSERVER), ("n4", Role.ADMIN)):
        writer.write("n1", {MEMBER_PREFIX + name: member_value(sample_member(name, role))}, reason=f"joined: {name}")
    for policy in ("failover", "multibus", "group_by_prio"):
        writer.write("n1", {"defaults": {"path_grouping_policy": policy, "polling_interval": "5"}}, reason=f"use {policy}")
    writer.write("n2", {"wwid/3600a": {"alias": "alpha"}, "wwid/3600b": {"alias": "beta"}, "wwid/3600c": {"alias": "gamma"}})
    writer.write("n2", {"wwid/3600c": None}, reason="not used any more")
    before = dict(writer.replica.registers.clock)
    first = writer.write("n1", {"overrides": {"text": "devices {\n}\n"}}, after=before)
    second = writer.write("n2", {"overrides": {"text": "blacklist {\n}\n"}}, after=before)
    writer.write(
        "n4", {"overrides": {"text": "devices {\n}\n"}}, kind=RESOLVE, covers={"overrides": [first, second]}, reason="the right one"
    )
    before = dict(writer.replica.registers.clock)
    writer.write("n1", {"wwid/3600a": {"alias": "vmpool"}}, after=before)
    writer.write("n2", {"wwid/3600a": {"alias": "backup"}}, after=before)
    writer.write("n2", {CLUSTER_KEY: {"id": "mine"}}, reason="beyond its rights")


def write_unstable_edits(writer: SampleWriter) -> None:
    """Write the edits above the stable clock: those of a process whose history is unverified, and member removals."""
    writer.write("n2", {"wwid/3600b": {"alias": "late"}}, kind=LATE, covers={"wwid/3600b": []}, reason="late: n2", incarnation="one")
    writer.write("n3", {MEMBER_PREFIX + "n3": member_value(sample_member("n3", Role.OBSERVER, MemberState.LEFT))}, reason="leave")
    writer.write("n1", {MEMBER_PREFIX + "n4": member_value(sample_member("n4", Role.ADMIN, MemberState.RETIRED))}, reason="retired n4")
    writer.write("n2", {"wwid/3600d": {"alias": "delta"}}, incarnation="one")
    writer.write("n2", {"wwid/3600d": None}, incarnation="one", reason="deleted, not yet stable")


def write_future_edits(writer: SampleWriter) -> None:
    """Write edits that only a later version understands."""
    writer.write("n1", {"storage/san": {"type": "lvm"}}, extra_fields={"colour": {"of": ["a", "later", "version"]}})
    writer.write("n1", {"storage/san": {"type": "zfs"}}, kind="merge-9", reason="of a later version")


def encoded_health() -> bytes:
    """Return the encoded health stream of n2."""
    own = OwnStream("n2", sample_actor("n2"), 3, sample_key("n2").sign, 0)
    own.clock_tag = b"golden!!"
    own.report([Cell(MULTIPATH_MAP, "3600a", "degraded", ("path-lost",), {"paths": 2}, {"latency": 1.5}, 5.0)], 0)
    return encode_stream(own.stream)


def encoded_identity() -> bytes:
    """Return the encoded node identity of n1."""
    return encode_node_identity(NodeIdentity("n1", sample_actor("n1"), CLUSTER, "golden"))


async def make_database(directory: Path) -> None:
    """Create the golden database in `directory`."""
    writer = SampleWriter()
    write_stable_edits(writer)
    database = await Database.open(directory)
    try:
        await database.put_meta({"node": encoded_identity(), "epoch": EPOCH})
        stable = dict(writer.replica.registers.clock)
        write_unstable_edits(writer)
        await database.commit_edits(writer.edits)
        collection = writer.replica.plan_compaction(stable)
        assert collection is not None
        await database.install_checkpoint(encode_checkpoint(collection.checkpoint), collection.removed)
        writer.replica.apply_compaction(collection)
        before = len(writer.edits)
        write_future_edits(writer)
        await database.commit_edits(writer.edits[before:])
        await database.save_streams({"n2": encoded_health()}, (), 5.0)
        await DatabaseRecords(database).change("journal", {"intent": b"\x00kept"})
        await database.append_events([(n, 1_700_000_000.0 + n, b'{"event": %d}' % n) for n in range(1, 4)])
    finally:
        await database.close()
    (directory / "lock").unlink()
