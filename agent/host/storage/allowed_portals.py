"""The iSCSI portals at which this node may log in, and their durable record.

An admin node stores an approval with each edit that names a new portal (`agent.edits.decision`). For edits without one, each node records
the portals that an admin has named, because an editor may change the storage later and the admin's edit is then compacted away.

Portals that were configured before this node distinguished admins from editors are recorded too, so that an upgrade removes no LUN
from a host. They are imported twice: at the first start, because the host may boot while no peer is reachable, and when the node
first has the complete configuration. A node with a new database skips both imports.
"""

import asyncio
from collections.abc import Collection

import structlog

from agent.base.debounce import EDIT_DEBOUNCE_SECONDS, Debouncer, wait_for_event
from agent.cluster.view.cluster_view import ClusterView
from agent.host.removal_gate import RemovalGate
from apply.config.login_portals import IMPORT_COMPLETE, IMPORT_STARTED, PORTAL_PREFIX, PORTAL_RECORD_KIND, PortalPolicy, login_portals
from apply.config.model import build_model
from gossip.engine import Engine
from gossip.events import Publish
from store.document import STORAGE_PREFIX, TRIAL_KEY, Changes
from store.errors import PathmeshError
from store.kv import Records
from store.limits import limit
from store.replica.auth.members import Role
from store.replica.auth.unconfirmed_revocations import CONFIRMATION_KEY
from store.replica.clocks import Vector
from store.replica.edits import decode_edit

PORTAL_RETRY_SECONDS = 10.0
PORTAL_IDLE_SECONDS = 60.0

log = structlog.get_logger("host")


class AllowedPortals:
    """The allowed portals of one node. `networks` comes from its settings."""

    def __init__(self, networks: Collection[str], records: Records, view: ClusterView, engine: Engine, removal_gate: RemovalGate) -> None:
        self._networks = networks
        self._records = records
        self._view = view
        self._engine = engine
        self._removal_gate = removal_gate
        self._recorded: set[str] = set()
        self._stored: frozenset[str] | None = None
        self._scanned: Vector = {}
        """The vector clock of the edits that have been scanned."""
        self._decision_keys = {key for key in engine.replica.registers if key.startswith(PORTAL_PREFIX)}
        """The keys of explicit portal decisions, indexed so that a write need not scan all keys."""
        self._wake = asyncio.Event()
        self._wake_soon = Debouncer(EDIT_DEBOUNCE_SECONDS, self._wake.set)
        self._lock = asyncio.Lock()

    def on_change(self, change: Publish) -> None:
        """Scan new edits immediately, because they may soon be compacted."""
        self._decision_keys.update(key for key in change.keys if key.startswith(PORTAL_PREFIX))
        if any(key.startswith((STORAGE_PREFIX, CONFIRMATION_KEY)) for key in change.keys):
            self._scan_edits()
            self._wake_soon.trigger()
        elif change.settled and IMPORT_COMPLETE not in self._recorded:
            self._wake_soon.trigger()

    def cached(self) -> PortalPolicy | None:
        """Return the allowed portals without I/O, or None if the records have not been loaded yet."""
        return self._allowed() if self._stored is not None else None

    async def current(self) -> PortalPolicy:
        """Update the records and return the allowed portals. Raises PathmeshError if the records cannot be read."""
        async with self._lock:
            await self._view.prepare_config()
            config = self._view.config
            if self._stored is None:
                self._stored = frozenset(await self._records.load(PORTAL_RECORD_KIND))
                self._recorded |= self._stored
            self._scan_edits()
            named = login_portals(config.model.storages.values())
            if IMPORT_STARTED not in self._recorded:
                self._recorded |= {IMPORT_STARTED, *named}
            config = self._view.config  # the completeness check must use the current configuration
            if (
                IMPORT_COMPLETE not in self._recorded
                and self._removal_gate.hold_reason() is None
                and await self._removal_gate.may_remove(config)
            ):
                self._recorded |= {IMPORT_COMPLETE, *login_portals(config.model.storages.values())}
            self._recorded -= self._revoked_portals() - named
            if len(self._recorded) > limit("portals_noted"):
                self._recorded &= {IMPORT_STARTED, IMPORT_COMPLETE, *login_portals(self._view.config.model.storages.values())}
            await self._store(self._stored)
            return self._allowed()

    def revoked(self) -> set[str]:
        """Return the portals that an admin has revoked, and those whose only approval was revoked by its author's eviction."""
        replica = self._engine.replica
        decided = self._allowed().decided
        raws = (replica.raw(dot) or b"" for dot in replica.revoked)
        keys = {key for raw in raws if PORTAL_PREFIX.encode() in raw for key in decode_edit(raw).edit.changes}
        named = {key.removeprefix(PORTAL_PREFIX) for key in keys if key.startswith(PORTAL_PREFIX)}
        return {portal for portal in (*named, *decided) if not decided.get(portal)}

    async def run(self) -> None:
        """Keep the records up to date until cancelled, even on a host that never logs in."""
        while True:
            self._wake.clear()
            done = False
            try:
                await self.current()
                done = IMPORT_COMPLETE in self._recorded and frozenset(self._recorded) == self._stored
            except PathmeshError as error:
                log.error("failed to load the allowed portals", code=error.code, why=error.message)
            await wait_for_event(self._wake, PORTAL_IDLE_SECONDS if done else PORTAL_RETRY_SECONDS)

    async def _store(self, stored: frozenset[str]) -> None:
        """Save the recorded portals. A failure is logged and retried later, so that a full disk does not block logins."""
        noted = frozenset(self._recorded)
        if noted == stored:
            return
        try:
            await self._records.change(PORTAL_RECORD_KIND, dict.fromkeys(noted - stored, b""), stored - noted)
        except PathmeshError as error:
            log.error("failed to save the allowed portals", code=error.code, why=error.message)
        else:
            self._stored = noted

    def _allowed(self) -> PortalPolicy:
        registers = self._engine.replica.registers
        decided = {}
        for key in self._decision_keys:
            values = [sibling.value for sibling in registers.siblings(key) if sibling.value is not None]
            if values:  # in a conflict, the revocation wins
                decided[key.removeprefix(PORTAL_PREFIX)] = all(value.get("login") == "yes" for value in values)
        return PortalPolicy(self._networks, decided, frozenset(self._recorded))

    def _scan_edits(self) -> None:
        replica = self._engine.replica
        is_behind_log = replica.needs_snapshot(self._scanned)
        if is_behind_log:
            self._recorded |= _enabled_portals(self._storages_written_by_admins())
        raws = replica.raw_edits() if is_behind_log else replica.edits_since(self._scanned, replica.log_bytes)[0]
        for signed in (decode_edit(raw) for raw in raws if b"portals" in raw):  # few edits match, and decoding all is slow
            author = replica.author(signed)
            is_by_admin = author is not None and author.role is Role.ADMIN and not replica.is_void(signed)
            # The abort of a trial writes the earlier values again, whoever has chosen them.
            if is_by_admin and TRIAL_KEY not in signed.edit.changes:
                self._recorded |= _enabled_portals(signed.edit.changes)
        self._scanned = dict(replica.registers.clock)

    def _storages_written_by_admins(self) -> Changes:
        """Return the storages whose current value is an admin's. Its edit may have been compacted before this node could scan it."""
        replica = self._engine.replica
        storages = {}
        for key in replica.registers:
            winner = replica.registers.winner(key) if key.startswith(STORAGE_PREFIX) else None
            if winner is None or winner.of_trial:
                continue
            roles = {author.role for author in replica.authors.get(winner.dot.actor, ())}
            if roles == {Role.ADMIN}:
                storages[key] = winner.value
        return storages

    def _revoked_portals(self) -> set[str]:
        """Return the portals named by revoked edits whose revocation is confirmed."""
        replica = self._engine.replica
        raws = (replica.raw(dot) or b"" for dot in replica.revoked if dot not in replica.unconfirmed)
        return {portal for raw in raws if b"portals" in raw for portal in _enabled_portals(decode_edit(raw).edit.changes)}


def _enabled_portals(changes: Changes) -> frozenset[str]:
    sections = {key: value for key, value in changes.items() if value and key.startswith(STORAGE_PREFIX)}
    return login_portals(storage for storage in build_model(sections, {}).storages.values() if storage.enabled)
