"""Listings on multipath-tools 0.8.7, which does not answer a `raw format` listing without rows."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from agent.base.settings.schema import MultipathSettings
from agent.cli.setup.maps import preview_map_changes
from apply.health.daemon_queries import DaemonPoller
from apply.multipathd.client import DaemonTimeout, MultipathdClient
from apply.multipathd.control import DaemonControl, DaemonTiming
from apply.multipathd.facts import read_version
from apply.multipathd.releases import padded_listing, without_header
from apply.multipathd.reply_cache import ReplyCache
from apply.multipathd.topology import PATHS_COMMAND, SIZES_COMMAND
from apply.simulated.server import serve_simulated_host
from scripts.cluster.patience import patient

pytestmark = pytest.mark.anyio

A, B = "35000c500a0b00001", "3600140500000000b0000000000000002"
LUNS = "".join(
    f'[[lun]]\nwwid = "{wwid}"\nvendor = "LAB"\nproduct = "{product}"\nrev = "4.0"\nsize_bytes = 67108864\n[[lun.path]]\ndev = "{dev}"\n'
    for wwid, product, dev in ((A, "SAN", "sda"), (B, "A LONGER NAME", "sdaa"))
)


@asynccontextmanager
async def daemon(base: Path, release: str, luns: str, allowed: tuple[str, ...]) -> AsyncIterator[MultipathdClient]:
    (base / "conf.d").mkdir(parents=True)
    (base / "luns.toml").write_text(f'release = "{release}"\n{luns}')
    (base / "wwids").write_text("".join(f"/{wwid}/\n" for wwid in allowed))
    ready = asyncio.Event()
    server = asyncio.create_task(serve_simulated_host(str(base / "s"), base, base / "luns.toml", None, ready=ready.set))
    try:
        await asyncio.wait_for(ready.wait(), patient(10))
        yield MultipathdClient(str(base / "s"), base)
    finally:
        server.cancel()
        await asyncio.gather(server, return_exceptions=True)


@pytest.mark.parametrize(("luns", "allowed"), [("", ()), (LUNS, ()), (LUNS, (A, B))], ids=["no paths", "no maps", "maps"])
async def test_every_listing_has_the_same_result_as_on_other_releases(tmp_path: Path, luns: str, allowed: tuple[str, ...]) -> None:
    results = []
    for release in ("0.8.7", "0.8.8"):
        async with daemon(tmp_path / release, release, luns, allowed) as client:
            polled = await DaemonPoller(client.conversation, ReplyCache()).poll(0, 0)
            assert (polled.failure, set(polled.sizes), len(polled.lun_paths)) == ("", set(allowed), 2 if luns else 0)
            control = DaemonControl(client, DaemonTiming())
            settings = MultipathSettings(socket=client.socket)
            preview = await asyncio.to_thread(list, preview_map_changes(settings, joined=False))
            results.append((polled.sizes, polled.lun_paths, (await control.read()).lun_paths, await control.read_map_states(), preview))
    assert results[0] == results[1]


async def test_silence_is_a_timeout_and_never_an_empty_list(tmp_path: Path) -> None:
    async with daemon(tmp_path, "0.8.7", LUNS, ()) as client:
        with pytest.raises(DaemonTimeout):
            await MultipathdClient(client.socket, tmp_path, 0.05).ask(SIZES_COMMAND)
        assert await read_version(client) == (0, 8, 7)
        assert await client.ask(SIZES_COMMAND) == ""


def test_other_releases_and_commands_are_sent_unchanged() -> None:
    assert [padded_listing(PATHS_COMMAND, version) for version in (None, (0, 8, 6), (0, 8, 8))] == [None] * 3
    assert padded_listing('show map "a" raw format "%w"', (0, 8, 7)) is None


def test_an_unexpected_line_is_not_dropped_as_a_header() -> None:
    assert without_header("nonsense\n") == "nonsense\n"
