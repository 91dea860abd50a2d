"""Fake members that exist only in a node's database, with their last reported health, as after a restart of that node."""

import asyncio
import time
from concurrent.futures import ThreadPoolExecutor

from agent.base.settings.file import load_settings
from apply.cells.multipath_map import ListedPath, MapDetail, PathCounts
from apply.host.identity.path_identity import PathIdentity, PathKind
from gossip.runner import boottime_ms
from scripts.cluster.nodes import Node
from scripts.cluster.seed_database import seed_database
from store.health.cells import MULTIPATH_MAP, Cell
from store.health.storage_format import encode_stream
from store.health.streams import OwnStream
from store.replica.auth.members import Role


def add_fake_members(node: Node, count: int, wwids: list[str]) -> None:
    """Register `count` members on a node that was initialized but never started. Each has a healthy two-path map per WWID."""
    with ThreadPoolExecutor(1) as thread:  # The caller's thread may already run an event loop.
        thread.submit(lambda: asyncio.run(_add_fake_members(node, count, wwids))).result()


async def _add_fake_members(node: Node, count: int, wwids: list[str]) -> None:
    async with seed_database(load_settings(node.directory / "pathmesh.toml"), time.time()) as seeder:
        streams: dict[str, bytes] = {}
        for number in range(1, count + 1):
            name = f"m{number}"
            keys = seeder.join(name, Role.OBSERVER)
            stream = OwnStream(name, seeder.actor(name), 1, keys.sign, boottime_ms())
            stream.report([_cell(number, wwid) for wwid in wwids], boottime_ms())
            streams[name] = encode_stream(stream.stream)
        await seeder.database.save_streams(streams, (), time.time())


def _cell(member: int, wwid: str) -> Cell:
    """Return the cell of a healthy map with two paths."""
    ports = ((f"0x2100000e1e00{member:02x}{fabric:02x}", f"0x50014380242b{fabric:02x}01") for fabric in (1, 2))
    paths = [PathIdentity(PathKind.FC, *ends).text() for ends in ports]
    detail = MapDetail(
        vendor="PURE",
        product="FlashArray",
        size_bytes=2**36,
        allowed=True,
        redundancy="full",
        paths=PathCounts(usable=2, active=2, standby=0, marginal=0, failed=0, visible=2, expected=2, expected_source="learned"),
        queueing="off",
        path_list=[ListedPath(path, "active", 1, "ready", "active", "running") for path in paths],
        baseline=paths,
    )
    return Cell(MULTIPATH_MAP, wwid, "healthy", (), detail.to_plain(), {}, time.time())
