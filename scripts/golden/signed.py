"""Golden files for signed data (edits and health stream heads) and for snapshots, each with its content as JSON."""

from collections.abc import Iterator, Mapping

import msgspec

from scripts.golden.sample_members import CLUSTER, SampleWriter, json_file, sample_actor, sample_key, sample_member
from store.health.cells import MULTIPATH_MAP, Cell
from store.health.streams import CellEntry, OwnStream, head_body
from store.replica.auth.authorization import CLUSTER_KEY
from store.replica.auth.members import MEMBER_PREFIX, MemberState, Role, member_value
from store.replica.clocks import Dot
from store.replica.edits import LATE, RESOLVE, SignedEdit
from store.replica.replica import Replica
from store.replica.snapshot import make_snapshot

# -- edits ------------------------------------------------------------------------------------------------------------------


def sample_edits() -> dict[str, SignedEdit]:
    """Return edits of every kind in causal order, keyed by the case that each illustrates."""
    writer = SampleWriter()
    by_name: dict[str, SignedEdit] = {}

    def write(name: str, author: str, changes: Mapping[str, Mapping[str, str] | None], **how: object) -> Dot:
        dot = writer.write(author, changes, **how)  # type: ignore[arg-type]
        by_name[name] = writer.edits[-1]
        return dot

    write(
        "founding",
        "n1",
        {CLUSTER_KEY: {"id": CLUSTER, "name": "golden"}, MEMBER_PREFIX + "n1": member_value(sample_member("n1", Role.ADMIN))},
    )
    write("admission", "n1", {MEMBER_PREFIX + "n2": member_value(sample_member("n2", Role.EDITOR))}, reason="joined: n2")
    write("change", "n2", {"wwid/3600a": {"alias": "alpha"}, "wwid/3600b": {"alias": "bêta"}}, reason="two at once")
    write("deletion", "n2", {"wwid/3600b": None}, reason="not used any more")
    before = dict(writer.replica.registers.clock)
    first = write("concurrent-1", "n1", {"defaults": {"path-grouping-policy": "multibus"}}, after=before)
    second = write("concurrent-2", "n2", {"defaults": {"path-grouping-policy": "failover"}}, after=before)
    write("resolve", "n1", {"defaults": {"path-grouping-policy": "failover"}}, kind=RESOLVE, covers={"defaults": [first, second]})
    write("session", "n2", {"wwid/3600c": {"alias": "gamma"}}, incarnation="one", reason="as the actor of one life")
    write("late", "n2", {"wwid/3600a": {"alias": "late"}}, kind=LATE, covers={"wwid/3600a": []}, incarnation="two", reason="late: n2")
    write("leaving", "n2", {MEMBER_PREFIX + "n2": member_value(sample_member("n2", Role.EDITOR, MemberState.LEFT))}, reason="leave")
    write("unknown-fields", "n1", {"storage/san": {"type": "lvm"}}, extra_fields={"colour": {"of": ["a", "later", "version"]}, "weight": 2})
    write("unknown-kind", "n1", {"storage/san": {"type": "zfs"}}, kind="merge-9", extra_fields={"merges": 9}, reason="of a later version")
    return by_name


def edit_files() -> Iterator[tuple[str, bytes]]:
    """Yield each edit as it is stored and sent, and its content as JSON."""
    for name, signed in sample_edits().items():
        fields = msgspec.msgpack.decode(signed.body)
        unknown = {field: fields[field] for field in fields if field not in signed.edit.__struct_fields__}
        public = sample_key(signed.edit.author).public_key().public_bytes_raw()
        content = {"signed_by": public, "signature": signed.signature, "edit": signed.edit, "unknown": unknown}
        yield f"{name}.edit", signed.raw
        yield f"{name}.json", json_file(content)


# -- health -----------------------------------------------------------------------------------------------------------------


def sample_streams() -> dict[str, OwnStream]:
    """Return variants of n2's stream: empty, with cells, after a removed cell and a heartbeat, and without a clock tag."""
    cells = (
        Cell(MULTIPATH_MAP, "3600a", "degraded", ("path-lost",), {"paths": 2, "deep": [{"é": None}, True, 2.5]}, {"latency": 1.5}, 5.0),
        Cell(MULTIPATH_MAP, "3600b", "healthy"),
    )
    empty, untagged, whole, gone = (_stream() for _ in range(4))
    untagged.report(cells, 0)
    for stream in (whole, gone):
        stream.clock_tag = b"golden!!"
        stream.report(cells, 0)
    gone.report(cells[:1], 0)
    gone.heartbeat(0)
    return {"empty": empty, "no-clock-tag": untagged, "whole": whole, "one-is-gone": gone}


def _stream() -> OwnStream:
    return OwnStream("n2", sample_actor("n2"), 3, sample_key("n2").sign, 0)


def head_files() -> Iterator[tuple[str, bytes]]:
    """Yield the signed bytes of each head, and its content as JSON."""
    for name, own in sample_streams().items():
        stream = own.stream
        yield f"{name}.head", head_body(stream.node, stream.head, stream.map_hash, stream.size)
        content = {
            "signed_by": sample_key("n2").public_key().public_bytes_raw(),
            "signature": stream.signature,
            "node": stream.node,
            "head": stream.head,
            "map_hash": stream.map_hash,
            "size": stream.size,
            "entries": tuple(CellEntry(stored.seq, stored.cell.decoded()) for stored in stream.entries.values()),
        }
        yield f"{name}.json", json_file(content)


# -- snapshots --------------------------------------------------------------------------------------------------------------


def snapshot_files() -> Iterator[tuple[str, bytes]]:
    """Yield a compacted snapshot and a full-log snapshot with an edit of an unknown kind, each with its resulting state."""
    for name in ("collected", "unknown-kind"):
        replica = SampleWriter().replica
        for signed in sample_edits().values():
            if name == "unknown-kind" or signed.edit.kind != "merge-9":
                replica.commit(signed)
        if name == "collected":
            collection = replica.plan_compaction(replica.registers.clock)
            assert collection is not None
            replica.apply_compaction(collection)
            yield f"{name}.snapshot", make_snapshot(replica)
        else:
            yield f"{name}.snapshot", snapshot_without_checkpoint(replica)
        fold = replica.registers
        values = {name_of_key: [sibling.value for sibling in fold.siblings(name_of_key)] for name_of_key in sorted(fold)}
        founder = sample_key("n1").public_key().public_bytes_raw()
        content = {
            "trusted": {sample_actor("n1"): founder},
            "state_hash": fold.state_hash,
            "clock": fold.clock,
            "floor": replica.stable_clock,
            "kept": len(replica),
            "values": values,
        }
        yield f"{name}.json", json_file(content)


def snapshot_without_checkpoint(replica: Replica) -> bytes:
    """Return a snapshot that has no checkpoint and contains the replica's whole log."""
    envelope: dict[str, object] = msgspec.msgpack.decode(make_snapshot(Replica(replica.cluster_id, replica.verify)))
    return msgspec.msgpack.encode(envelope | {"log": list(replica.raw_edits())})
