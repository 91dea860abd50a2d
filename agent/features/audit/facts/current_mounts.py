"""The reader of the file systems for one host, the thin pools and the libvirt guests that this node has now.

`agent.features.audit.model.rival_mounts` and `mount_remainders` have the rules. It reads after a change of the mount table, when the scan
of the users has found a change, and when a peer's report calls for a confirmation.

A peer may refer to a token as soon as it is reported, so all facts are first written to a runtime file, which never waits for a disk.
The record has only what a new reading could not reproduce: confirmations, other writers, and the flag of a hidden read-only mount. It
applies after a boot, and under a unit that does not preserve the runtime file.
"""

import math
import secrets
from collections.abc import Sequence
from typing import cast

import msgspec

from agent.cluster.view.expiry.timers import boot_id
from agent.features.audit.facts.current_guests import CurrentGuests
from agent.features.audit.facts.kernel_mounts import active_pools, active_snapshots, current_mounts
from agent.features.audit.facts.mounts import shows_mounts
from agent.features.audit.model.cell_size import fit_into_cell
from agent.features.audit.model.mount_remainders import co_writers_of, ended_writers, proven_co_writers, with_co_writers
from agent.features.audit.model.rival_mounts import Compared, MountReports, Peers, after_reading
from agent.host.readers.source import AuditHost, Reader, Source, root_of
from apply.cells.audit.current_mounts import CurrentMount, CurrentMountFacts
from apply.volumes.unannounced_use import UnannouncedUse
from store.kv import decode_json
from store.threads import run_in_own_thread

RECORD_KIND, RECORD_ID = "current-mounts", "with-rivals"
RUNTIME_FILE = "current-mounts.json"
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
        self._pool_reports = MountReports(Compared.POOLS)
        self._guest_reports = MountReports(Compared.GUESTS)
        self._guests = CurrentGuests(root_of(host), self._boot_id, _new_token)
        self._mounts: Sequence[CurrentMount] = ()
        self._pools: Sequence[CurrentMount] = ()
        self._snapshots: Sequence[CurrentMount] = ()
        self._ended: Sequence[CurrentMount] = ()
        self._stored: bytes | None = None
        self._kept: CurrentMountFacts | None = None
        """The content of the runtime file."""
        self._use = UnannouncedUse()
        """The scan of the users at the start of the last reading."""
        self._compared: Peers | None = None
        """The input of the last call of `is_due`."""

    async def read(self, requested: bool) -> CurrentMountFacts:
        """Return the current facts."""
        if self._stored is None:
            await self._load()
        # The reports are taken before the reading, because a confirmation says that the mount has outlasted them.
        peers = self._peers(self._reports)
        pool_peers = self._peers(self._pool_reports)
        guest_peers = self._peers(self._guest_reports)
        self._use = self._host.unannounced_use()
        mounts, pools, self._snapshots = await run_in_own_thread(self._read_kernel)
        await self._guests.update(guest_peers, self._use.domains, requested=requested)
        before = self._mounts
        self._mounts = with_co_writers(before, after_reading(before, mounts, peers, _new_token), proven_co_writers(peers.reports))
        self._ended = ended_writers([*before, *self._ended], self._mounts, peers.reports)
        self._pools = after_reading(self._pools, pools, pool_peers, _new_token)
        self._compared = None
        self._keep()
        await self._store()
        return self._facts()

    def is_due(self) -> bool:
        """Return whether the scan of the users has changed, or the nodes' reports would change a confirmation."""
        if self._host.unannounced_use() != self._use:
            return True
        if self._guests.departed and self._guests.has_arrivals(self._peers(self._guest_reports)):
            return True
        if not self._mounts and not self._pools and not self._guests.guests:
            return False
        peers = self._peers(self._reports)
        if peers == self._compared:  # the pools and the guests are in the same cells
            return False
        self._compared = peers
        proven = proven_co_writers(peers.reports)
        if any(co_writers_of(mount, proven) != mount.co_writers for mount in self._mounts):
            return True
        if _has_other_rivals(self._guests.guests, self._peers(self._guest_reports)):
            return True
        return _has_other_rivals(self._mounts, peers) or _has_other_rivals(self._pools, self._peers(self._pool_reports))

    def interval(self) -> float:
        """Return the seconds until the next reading that looks for a remount, or for an end that no scan shows."""
        is_watched = any(mount.read_only or _is_contested(mount) for mount in (*self._mounts, *self._pools))
        return REMOUNT_SECONDS if is_watched or self._guests.is_watched else math.inf

    def _peers(self, reports: MountReports) -> Peers:
        return Peers(self._host.node, reports.read(self._host.cells), self._host.fresh_nodes())

    def _read_kernel(self) -> tuple[list[CurrentMount], list[CurrentMount], list[CurrentMount]]:
        """Return the mounts, the pools and the snapshots. This call blocks."""
        if not shows_mounts(self._host):
            return [], [], []
        root = root_of(self._host)
        mounts = current_mounts(root, self._boot_id, self._mounts, has_held_devices=bool(self._use.held))
        pools = active_pools(root, self._boot_id, self._pools, self._use.pools, self._host.devices)
        return mounts, pools, active_snapshots(root, self._boot_id, self._host.devices)

    def _facts(self) -> CurrentMountFacts:
        """Return as much as fits into the cell."""
        items = [*self._pools, *self._mounts, *self._snapshots, *self._ended, *self._guests.guests, *self._guests.departed]
        fitting = {item.token for item in fit_into_cell(items, _urgency, share=0.9, is_local=self._host.is_local)}
        mounts = [mount for mount in self._mounts if mount.token in fitting]
        pools = [pool for pool in self._pools if pool.token in fitting]
        ended = [mount for mount in self._ended if mount.token in fitting]
        guests = [guest for guest in self._guests.guests if guest.token in fitting]
        snapshots = [snapshot for snapshot in self._snapshots if snapshot.token in fitting]
        return CurrentMountFacts(
            mounts=mounts,
            omitted=len(self._mounts) - len(mounts),
            ended=ended,
            pools=pools,
            omitted_pools=len(self._pools) - len(pools),
            guests=guests,
            omitted_guests=len(self._guests.guests) - len(guests),
            guests_unknown=self._guests.unknown,
            snapshots=snapshots,
            omitted_snapshots=len(self._snapshots) - len(snapshots) or msgspec.UNSET,
            departed_guests=[guest for guest in self._guests.departed if guest.token in fitting],
        )

    async def _load(self) -> None:
        self._stored = (await self._host.records.load(RECORD_KIND)).get(RECORD_ID, b"")
        self._kept = decode_json(self._host.runtime_files.read(RUNTIME_FILE) or b"", CurrentMountFacts)
        facts = decode_mounts(self._stored) if self._kept is None else self._kept
        self._mounts = facts.mounts
        self._ended = facts.ended
        self._pools = () if facts.pools is msgspec.UNSET else facts.pools
        self._guests.guests = facts.guests or ()
        self._guests.departed = facts.departed_guests

    def _keep(self) -> None:
        facts = CurrentMountFacts(
            self._mounts, ended=self._ended, pools=self._pools, guests=self._guests.guests, departed_guests=self._guests.departed
        )
        if facts != self._kept:
            is_written = self._host.runtime_files.write(RUNTIME_FILE, msgspec.json.encode(facts))
            self._kept = facts if is_written else None

    async def _store(self) -> None:
        mounts = [mount for mount in self._mounts if _is_contested(mount) or (mount.is_hidden and mount.read_only)]
        pools = [pool for pool in self._pools if pool.rivals]
        guests = [guest for guest in self._guests.guests if _is_contested(guest) or guest.halted_on]
        facts = CurrentMountFacts(mounts, ended=self._ended, pools=pools, guests=guests, departed_guests=self._guests.departed)
        record = msgspec.json.encode(facts) if mounts or pools or guests or self._ended or facts.departed_guests else b""
        if record == self._stored:
            return
        await self._host.records.change(RECORD_KIND, {RECORD_ID: record} if record else {}, () if record else [RECORD_ID])
        self._stored = record


def decode_mounts(record: bytes) -> CurrentMountFacts:
    """Return the stored mounts and pools. A missing or damaged record has none."""
    return decode_json(record, CurrentMountFacts) or CurrentMountFacts()


def _new_token() -> str:
    return secrets.token_hex(6)


def _has_other_rivals(mounts: Sequence[CurrentMount], peers: Peers) -> bool:
    return any(peers.rivals_of(mount) != tuple(mount.rivals) for mount in mounts)


def _is_contested(mount: CurrentMount) -> bool:
    return bool(mount.rivals or mount.co_writers)


def _urgency(mount: CurrentMount) -> int:
    """Return the highest number for an item with a problem. A guest without one must not displace a mount."""
    if _is_contested(mount) or mount.halted_on:
        return 3 + (not mount.read_only)
    return 0 if mount.guest_uuid else 1 + (not mount.read_only)


def _own(reader: Reader) -> CurrentMountReader:
    return cast(CurrentMountReader, reader)


SOURCES = (
    Source(
        CurrentMountFacts,
        CurrentMountReader,
        interval=READ_SECONDS,
        follows_mounts=True,
        before_first_poll=True,
        is_due=lambda reader: _own(reader).is_due(),
        busy_interval=lambda reader: _own(reader).interval(),
    ),
)
