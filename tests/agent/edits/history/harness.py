"""The history of an in-memory node."""

from typing import Any

import msgspec

from agent.edits.history.log import EditHistory
from agent.edits.writer import ExpectedDigests
from store.document import WWID_PREFIX
from store.replica.edits import SignedEdit

A = "3624a9370e92ace0b12e941bf000cb4d5"
B = "360014050000000100004000800000000"
KEY = WWID_PREFIX + A


class MemoryArchive:
    """An in-memory archive. Each row is `(position, raw)`."""

    def __init__(self) -> None:
        self.rows: list[tuple[int, bytes]] = []

    def keep(self, *edits: SignedEdit) -> None:
        self.rows += [(len(self.rows) + n, signed.raw) for n, signed in enumerate(edits, 1)]

    async def history(self, before: int | None, limit: int) -> list[tuple[int, bytes]]:
        return [row for row in reversed(self.rows) if before is None or row[0] < before][:limit]


def history_of(node: Any, archive: MemoryArchive | None = None) -> EditHistory:
    return EditHistory(node.engine, node.view, node.writer, archive or MemoryArchive())


async def write(node: Any, changes: Any, reason: str = "") -> str:
    written = await node.writer.change(changes, ExpectedDigests(), reason=reason)
    assert written.edit is not None
    return str(written.edit)


async def listed(history: EditHistory, key: str | None = None, most: int = 50, cursor: str | None = None) -> list[dict[str, Any]]:
    page = await history.page(key, most, cursor)
    return [msgspec.json.decode(bytes(entry)) for entry in page["edits"]]
