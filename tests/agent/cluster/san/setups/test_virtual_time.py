"""The event loop in virtual time."""

import asyncio
import math

from sqlalchemy import text

from gossip.wire.ed25519 import Signer, verify_signature
from store.database.reader import DatabaseReader
from tests.agent.cluster.san.setups.nodes import virtual_nodes
from tests.agent.cluster.san.setups.virtual_time import virtual_loop


def test_a_sleep_for_a_rounding_error_reaches_its_deadline_while_the_loop_is_busy():
    async def keep_busy():
        for _ in range(10):
            await asyncio.sleep(0)

    async def time_left(clock):
        busy = asyncio.create_task(keep_busy())
        deadline = math.nextafter(clock(), math.inf)
        await asyncio.sleep(deadline - clock())
        left = deadline - clock()
        await busy
        return left

    with virtual_loop() as loop:
        assert loop.run_until_complete(time_left(loop.time)) <= 0


def test_a_query_takes_no_time(tmp_path):
    long_query = text("WITH numbers(n) AS (VALUES (1) UNION ALL SELECT n + 1 FROM numbers WHERE n < 100000) SELECT max(n) FROM numbers")
    (tmp_path / "database").touch()
    reader = DatabaseReader(tmp_path / "database", 100)
    with virtual_loop() as loop:
        assert loop.run_until_complete(asyncio.wait_for(reader.rows(long_query), 30)) == [(100_000,)]


def test_each_virtual_cluster_has_the_same_identities_and_the_same_random_choices():
    def drawn_values():
        with virtual_nodes(2) as cluster:
            for node in cluster.nodes:
                node.luns.touch()
            with cluster.running():
                nonces = [node.runner.engine.identity.boot_nonce for node in cluster._nodes.values()]
                return [*nonces, *cluster._mesh_keys.values(), cluster._nodes["n1"].identity.actor]

    first = drawn_values()
    assert drawn_values() == first and len(set(first)) == 5


def test_a_signature_is_valid_only_for_its_key_and_its_data():
    signer, other = Signer(bytes(32)), Signer(b"\1" * 32)
    earlier = signer.sign(b"earlier")
    with virtual_loop():
        signature = signer.sign(b"data")
        assert verify_signature(signer.public, b"data", signature) and verify_signature(signer.public, b"earlier", earlier)
        assert not verify_signature(other.public, b"data", signature)
        assert not verify_signature(signer.public, b"date", signature)
        assert not verify_signature(signer.public, b"data", earlier)
