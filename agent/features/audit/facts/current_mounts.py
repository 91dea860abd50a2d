"""The reader of the file systems for one host that this node has mounted now. `agent.features.audit.model.rival_mounts` has the rules.

It reads after a change of the mount table, and when a peer's report calls for a confirmation. Only mounts with a rival are stored, so
that a restart of the agent does not end a double mount while the other node is offline.
"""

import math
import secrets
from typing import cast

import msgspec

from agent.cluster.view.expiry.timers import boot_id
from agent.features.audit.facts.exclusive_mounts import current_mounts
from agent.features.audit.facts.mounts import shows_mounts
from agent.features.audit.model.cell_size import fit_into_cell
from agent.features.audit.model.rival_mounts import MountReports, Peers, after_reading
from agent.host.readers.source import AuditHost, Reader, Source, root_of
from apply.cells.audit.current_mounts import CurrentMount, CurrentMountFacts
from store.threads import run_in_own_thread

RECORD_KIND, RECORD_ID = "current-mounts", "with-rivals"
READ_SECONDS = 3600.0
"""The interval matters only on a host whose mount table cannot be watched."""
REMOUNT_SECONDS = 30.0
"""The interval while a remount would change the verdict, because the agent is not told of a remount."""


class CurrentMountReader:
    """The reader of the mounts, and the keeper of their tokens and confirmations."""

    def __init__(self, host: AuditHost) -> None:
        self._host = host
        self._boot_id = boot_id()
        self._reports = MountReports()
        self._mounts: list[CurrentMount] = []
        self._stored: bytes | None = None
        self._compared: Peers | None = None
        """The input of the last call of `is_due`."""

    async def read(self, requested: bool) -> CurrentMountFacts:
        """Return the current facts."""
        host = self._host
        if self._stored is None:
            self._stored = (await host.records.load(RECORD_KIND)).get(RECORD_ID, b"")
            self._mounts = decode_mounts(self._stored)
        peers = self._peers()  # before the reading, because a confirmation says that the mount has outlasted these reports
        found = await run_in_own_thread(current_mounts, root_of(host), self._boot_id) if shows_mounts(host) else []
        self._mounts, self._compared = after_reading(self._mounts, found, peers, lambda: secrets.token_hex(6)), None
        await self._store()
        listed = fit_into_cell(self._mounts, _urgency, share=0.9, is_local=host.is_local)
        return CurrentMountFacts(listed, len(self._mounts) - len(listed))

    def is_due(self) -> bool:
        """Return whether the nodes' reports would change a confirmation."""
        if not self._mounts:
            return False
        before, peers = self._compared, self._peers()
        self._compared = peers
        return peers != before and any(peers.rivals_of(mount) != tuple(mount.rivals) for mount in self._mounts)

    def interval(self) -> float:
        """Return the seconds until the next reading that looks for a remount."""
        return REMOUNT_SECONDS if any(mount.read_only or mount.rivals for mount in self._mounts) else math.inf

    def _peers(self) -> Peers:
        return Peers(self._host.node, self._reports.read(self._host.cells), self._host.fresh_nodes())

    async def _store(self) -> None:
        """Store the mounts with rivals."""
        with_rivals = [mount for mount in self._mounts if mount.rivals]
        record = msgspec.json.encode(CurrentMountFacts(with_rivals)) if with_rivals else b""
        if record == self._stored:
            return
        await self._host.records.change(RECORD_KIND, {RECORD_ID: record} if record else {}, () if record else [RECORD_ID])
        self._stored = record


def decode_mounts(record: bytes) -> list[CurrentMount]:
    """Return the stored mounts. A missing or damaged record has none."""
    try:
        return list(msgspec.json.decode(record, type=CurrentMountFacts).mounts)
    except msgspec.MsgspecError:
        return []


def _urgency(mount: CurrentMount) -> int:
    return 2 * bool(mount.rivals) + (not mount.read_only)


def _own(reader: Reader) -> CurrentMountReader:
    return cast(CurrentMountReader, reader)


SOURCES = (
    Source(
        CurrentMountFacts,
        CurrentMountReader,
        interval=READ_SECONDS,
        follows_mounts=True,
        is_due=lambda reader: _own(reader).is_due(),
        busy_interval=lambda reader: _own(reader).interval(),
    ),
)
