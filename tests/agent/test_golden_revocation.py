"""Compatibility with the key rotation, eviction and expiry data that feature level 3 has stored."""

from pathlib import Path

import msgspec
import pytest

from agent.base.statedir.key_change import read_key_change
from agent.cluster.view.config_view import ConfigView
from agent.cluster.view.expiry.maintenance import MAINTENANCE_PREFIX, maintenance_value
from agent.cluster.view.expiry.timers import ClockReading, ExpiryTimers
from agent.host.last_applied import LastAppliedSections
from gossip.wire.ed25519 import verify_signature
from scripts.memory_records import MemoryRecords
from store.replica.edits import decode_edit
from store.replica.replica import Replica
from store.replica.snapshot import read_snapshot

pytestmark = pytest.mark.anyio
DIRECTORY = Path(__file__).parents[1] / "data" / "golden" / "trust-1"
LUN = "wwid/3600a"


async def records(kind):
    found = MemoryRecords()
    await found.change(kind, msgspec.msgpack.decode((DIRECTORY / f"{kind}.records").read_bytes()))
    return found


async def test_a_stored_key_rotation_eviction_and_last_applied_sections_are_read():
    snapshot = read_snapshot((DIRECTORY / "before.snapshot").read_bytes(), "golden", verify_signature, {})
    replica = Replica("golden", verify_signature, snapshot.log, snapshot.checkpoint)
    assert replica.registry.by_name["n2"].actor == read_key_change(DIRECTORY).actor
    applied = ConfigView(replica.registers, (), {}).apply_digest
    replica.commit(decode_edit((DIRECTORY / "eviction.edit").read_bytes()))
    config, sections = ConfigView(replica.registers, (), {}), LastAppliedSections(await records("in-effect"))
    assert config.document == {LUN: {"alias": "honest"}} and config.apply_digest != applied
    restored = await sections.restore_sections(config, [LUN], applied)
    assert restored.document == {LUN: {"alias": "forged"}} and restored.apply_digest == applied
    assert await sections.restore_sections(config, [LUN], "another") is None


async def test_a_stored_expiry_timer_continues(memory_cluster):
    node, value = memory_cluster("n1")["n1"], maintenance_value("", 1000, 1100)
    await node.writer.record({MAINTENANCE_PREFIX + "n1": value})
    timers = ExpiryTimers(node.engine, lambda: ClockReading("boot", 100.0, 5000.0))
    async with timers.persisted(await records("terms")):
        assert timers.local_period(MAINTENANCE_PREFIX + "n1", value).expires == 5070
