"""Golden databases: every later version must read the files that released versions wrote, with the same result.

`python -m scripts.golden` created the files in tests/data/golden. They are never regenerated.
"""

import dataclasses
import shutil
import sqlite3
from pathlib import Path

import msgspec
import pytest

from agent.base.settings.schema import Settings
from agent.base.statedir.node_identity import NodeIdentity, decode_node_identity
from gossip.wire.ed25519 import verify_signature
from scripts.golden import databases, sample_members
from scripts.golden.__main__ import main
from store.database.schema import REVISION
from store.database.sqlite import DATABASE_FILE_NAME, Database, DatabaseRecords, StoredState
from store.health.storage_format import decode_stream
from store.replica.auth.members import MemberState, Role
from store.replica.checkpoint import Checkpoint, decode_checkpoint, encode_checkpoint
from store.replica.clocks import Dot
from store.replica.edits import decode_edit
from store.replica.feature_level import KindSupport
from store.replica.replica import Admission, Replica
from store.replica.snapshot import make_snapshot, read_snapshot

pytestmark = pytest.mark.anyio
DIRECTORY = Path(__file__).parents[1] / "data" / "golden"

STATE_HASH = "9ba5219c645209e46769e017cf77fe60535e7a75b235e0eabefc541f8aacee7a"


@pytest.fixture
def state(tmp_path: Path) -> Path:
    """A copy of the golden directory."""
    return shutil.copytree(DIRECTORY / "database-0002", tmp_path / "database-0002")


def replica_of(loaded: StoredState) -> Replica:
    checkpoint = decode_checkpoint(loaded.checkpoint) if loaded.checkpoint is not None else None
    return Replica("golden", verify_signature, map(decode_edit, loaded.log), checkpoint)


def dot(name: str, counter: int) -> Dot:
    return Dot(sample_members.sample_actor(name), counter)


def check_common(replica: Replica, loaded: StoredState) -> None:
    """Check the state that does not depend on compaction."""
    registers = replica.registers
    assert registers.value("cluster/identity") == {"id": "golden", "name": "golden"}
    assert registers.value("defaults") == {"path_grouping_policy": "group_by_prio", "polling_interval": "5"}
    assert registers.value("overrides") == {"text": "devices {\n}\n"}
    assert registers.value("wwid/3600c") is None
    assert registers.value("storage/san") == {"type": "lvm"}
    assert {s.value["alias"]: s.dot for s in registers.siblings("wwid/3600a") if s.value} == {
        "vmpool": dot("n1", 9),
        "backup": dot("n2", 4),
    }
    winner = max((dot("n1", 9), "vmpool"), (dot("n2", 4), "backup"))[1]
    assert registers.value("wwid/3600a") == {"alias": winner}
    assert "wwid/3600a" in registers.conflicts
    assert {name: m.role for name, m in replica.registry.by_name.items()} == {
        "n1": Role.ADMIN, "n2": Role.EDITOR, "n3": Role.OBSERVER, "n4": Role.ADMIN,
    }  # fmt: skip
    assert all(member == sample_members.sample_member(name, member.role, member.state) for name, member in replica.registry.by_name.items())
    assert all(replica.authors[sample_members.sample_actor(name)][0].name == name for name in ("n1", "n2", "n3", "n4"))
    *_, coloured, unknown = replica.edits()
    assert b"colour" in coloured.raw and unknown.edit.kind == "merge-9"
    assert replica.kind_support(unknown) is KindSupport.IMPOSSIBLE, "the level was never raised"
    assert replica.unknown_kinds == 0
    assert replica.plan_compaction(registers.clock) is not None
    assert replica._authors.unauthorized == {sample_members.sample_actor("n2"): (dot("n2", 5),)}
    assert all(replica.signer(signed) for signed in replica.edits())
    assert loaded.meta["epoch"] == (7).to_bytes(8, "big")
    identity = decode_node_identity(loaded.meta["node"], Settings())
    assert identity == NodeIdentity("n1", sample_members.sample_actor("n1"), "golden", "golden")
    stream = decode_stream(loaded.streams["n2"], 0)
    [entry] = stream.entries.values()
    assert (entry.cell.state, entry.cell.reasons, entry.cell.detail) == ("degraded", ("path-lost",), {"paths": 2})
    assert stream.head.content == (3, 1)
    snapshot = read_snapshot(
        make_snapshot(replica),
        "golden",
        verify_signature,
        {sample_members.sample_actor("n1"): sample_members.sample_member("n1", Role.ADMIN).signing_key},
    )
    assert Replica("golden", verify_signature, snapshot.log, snapshot.checkpoint).registers.state_hash == registers.state_hash


async def test_the_database_of_the_first_release_loads_unchanged(state: Path) -> None:
    database = await Database.open(state)
    loaded = await database.load()
    past = [decode_edit(raw) for _, raw in await database.history(None, 100)]
    assert await DatabaseRecords(database).load("journal") == {"intent": b"\x00kept"}
    assert await database.load_events(1, 10) == [(n, 1_700_000_000.0 + n, b'{"event": %d}' % n) for n in (2, 3)]
    assert await database.newest_events(2) == await database.load_events(1, 10)
    replica = replica_of(loaded)
    check_common(replica, loaded)
    registers, checkpoint = replica.registers, replica.checkpoint
    assert registers.state_hash.hex() == STATE_HASH
    assert isinstance(checkpoint, Checkpoint)
    assert checkpoint.floor == {
        sample_members.sample_actor("n1"): 9,
        sample_members.sample_actor("n2"): 5,
        sample_members.sample_actor("n4"): 1,
    }
    assert [signed.dot for signed in past] == [dot("n2", 5), dot("n2", 3), dot("n1", 8), dot("n2", 2), dot("n1", 6), dot("n1", 5)]
    assert not any(replica.raw(signed.dot) for signed in past)
    assert all(replica.admit(signed) is Admission.DUPLICATE for signed in past)
    assert "wwid/3600c" not in registers, "its deletion was collected"
    assert registers.siblings("wwid/3600d")[0].value is None, "this deletion was not"
    assert registers.conflicts == ["wwid/3600a", "wwid/3600b"]
    session = registers.siblings("wwid/3600d")[0].dot
    assert session.counter == 3 and session.actor != sample_members.sample_actor("n2")
    late = replica.signed(Dot(session.actor, 1))
    assert late is not None
    assert (late.edit.kind, late.edit.owner, late.edit.reason) == ("late", sample_members.sample_actor("n2"), "late: n2")
    assert {name: m.state for name, m in replica.registry.by_name.items() if not m.active} == {
        "n3": MemberState.LEFT, "n4": MemberState.RETIRED,
    }  # fmt: skip
    assert decode_stream(loaded.streams["n2"], 0).head.clock_tag == b"golden!!"
    assert replica.needs_snapshot({}) and not replica.needs_snapshot(checkpoint.floor)
    raws, more = replica.edits_since(checkpoint.floor, 10**9)
    assert not more and len(raws) == 7
    await database.close()
    assert not list(state.glob("*.before-*")), "nothing was upgraded"


async def test_a_new_database_has_exactly_the_schema_of_the_golden_one(state: Path, tmp_path: Path) -> None:
    """Compares each statement. A new migration comes with its own golden file, and this one must then be upgraded first."""
    await (await Database.open(tmp_path / "new")).close()
    schemas = []
    for directory in (state, tmp_path / "new"):
        with sqlite3.connect(directory / DATABASE_FILE_NAME) as connection:
            statements = connection.execute("SELECT type, name, tbl_name, sql FROM sqlite_master ORDER BY name").fetchall()
            schemas.append((statements, connection.execute("SELECT version_num FROM alembic_version").fetchall()))
        connection.close()
    assert schemas[0] == schemas[1]
    assert schemas[1][1] == [(REVISION,)]


async def test_the_script_reproduces_the_golden_database(state: Path, tmp_path: Path) -> None:
    """Fails when the format changes, in which case a new golden file is needed."""
    await databases.make_database(tmp_path / "made")
    contents = []
    for directory in (tmp_path / "made", state):
        database = await Database.open(directory)
        loaded = await database.load()
        checkpoint = encode_checkpoint(
            msgspec.structs.replace(decode_checkpoint(loaded.checkpoint), displaced=msgspec.UNSET)
        )  # that field is in `trust-1`
        contents.append(
            (dataclasses.replace(loaded, checkpoint=checkpoint), await database.history(None, 100), await database.load_events(0, 100))
        )
        await database.close()
    assert contents[0] == contents[1]


def test_a_golden_file_is_never_overwritten(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / f"database-{REVISION}").mkdir()
    main(["database", str(tmp_path)])
    assert not list(tmp_path.glob("*/*"))
    assert capsys.readouterr().out.count("left as it is") == 1


def test_a_health_stream_is_stored_in_two_rows() -> None:
    whole, since = ((DIRECTORY / "health-1" / name).read_bytes() for name in ("whole.row", "since.row"))
    assert [cell.state for cell in decode_stream(whole, 0).cells()] == ["healthy", "healthy"]
    assert [(cell.state, cell.detail) for cell in decode_stream(whole, 0, since).cells()] == [("healthy", {}), ("failed", {"alias": "b"})]
