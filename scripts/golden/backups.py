"""Golden backup of a node with one LUN. Its keys are generated for the file and belong to no real cluster."""

import asyncio
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from agent.base.settings.schema import Settings
from agent.base.statedir.backup import create_backup
from agent.base.statedir.backup_format import pack_backup, unpack_backup
from agent.base.statedir.bootstrap import init_cluster
from agent.base.statedir.clone_guard import COPY_MARKER
from agent.base.statedir.recovery import open_state
from agent.base.statedir.restore_swap import STAGED_KEYS
from store.replica.edits import Edit, encode_body, seal

_GOLDEN_BACKUP = Path(__file__).parents[2] / "tests/data/golden/backups-1/0002.backup"


def backup_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and content of the backup file."""
    with tempfile.TemporaryDirectory() as name:
        directory, plain = Path(name), Settings()
        node = replace(plain.node, state_dir=directory / "state", keys_dir=directory / "keys")
        settings = replace(plain, node=node, gossip=replace(plain.gossip, listen="tcp://127.0.0.1:7946"))
        init_cluster(settings, "n1", "golden")
        asyncio.run(_write(settings))
        label = create_backup(settings, directory / "backup")
        yield f"{label.revision}.backup", (directory / "backup").read_bytes()


def restore_files() -> Iterator[tuple[str, bytes]]:
    """Yield the marker of a restored copy and the keys of a committed restore, which are those of the golden backup."""
    yield COPY_MARKER, b""
    with _GOLDEN_BACKUP.open("rb") as file:
        label, keys, _ = unpack_backup(file)
    yield STAGED_KEYS, b"".join(pack_backup(label, keys, ()))


async def _write(settings: Settings) -> None:
    state = await open_state(settings)
    edit = Edit(state.identity.actor, 2, {state.identity.actor: 1}, 2, "n1", 1_700_000_000.0, {"wwid/3600a": {"alias": "vmpool"}}, "golden")
    body = encode_body(edit)
    await state.database.commit_edits([seal(edit, body, state.keys.sign(body))])
    await state.database.append_events([(1, 1_700_000_000.5, b"{}")])
    await state.database.close()
