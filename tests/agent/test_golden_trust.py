"""What feature level 3 has stored is read by this version."""

from pathlib import Path

import msgspec
import pytest

from agent.loops.last_applied import SectionsInEffect
from agent.statedir.key_change import read_change
from agent.view.config_view import ConfigView
from agent.view.expiry.maintenance import PREFIX, maintenance_value
from agent.view.expiry.persistent_clock import Reading
from agent.view.expiry.timers import Terms
from gossip.wire.keys import verify
from store.kv import MemoryRecords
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


async def test_new_keys_an_eviction_and_what_a_host_keeps():
    snapshot = read_snapshot((DIRECTORY / "before.snapshot").read_bytes(), "golden", verify, {})
    replica = Replica("golden", verify, snapshot.log, snapshot.base)
    assert replica.registry.by_name["n2"].actor == read_change(DIRECTORY).actor
    applied = ConfigView(replica.fold, (), {}).apply_digest
    replica.commit(decode_edit((DIRECTORY / "eviction.edit").read_bytes()))
    config, sections = ConfigView(replica.fold, (), {}), SectionsInEffect(await records("in-effect"))
    assert config.document == {LUN: {"alias": "honest"}} and config.apply_digest != applied
    kept = await sections.kept(config, [LUN], applied)
    assert kept.document == {LUN: {"alias": "forged"}} and kept.apply_digest == applied
    assert await sections.kept(config, [LUN], "another") is None


async def test_a_term_goes_on(memory_cluster):
    node, value = memory_cluster("n1")["n1"], maintenance_value("", 1000, 1100)
    await node.writer.record({PREFIX + "n1": value})
    terms = Terms(node.engine, lambda: Reading("boot", 100.0, 5000.0))
    async with terms.kept(await records("terms")):
        assert terms.here(PREFIX + "n1", value).expires == 5070
