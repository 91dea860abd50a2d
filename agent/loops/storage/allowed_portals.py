"""The iSCSI portals at which this node may log in, and their durable record.

Portals that an admin's edit names are recorded, because an editor may change the storage later and the admin's edit is then compacted away.

Portals that were configured before this node distinguished admins from editors are recorded too, so that an upgrade removes no LUN
from a host. They are imported twice: at the first start, because the host may boot while no peer is reachable, and when the node
first has the complete configuration.
"""

import asyncio
from collections.abc import Collection

import structlog

from agent.loops.debounce import AfterQuiet, woken
from agent.loops.removal_gate import Knowledge
from agent.view.cluster_view import Picture
from apply.config.login_portals import PORTAL_PREFIX, Allowed, login_portals
from apply.config.model import build
from gossip.engine import Engine
from gossip.events import Publish
from store.document import STORAGE_PREFIX
from store.errors import PathmeshError
from store.kv import Records
from store.limits import limit
from store.replica.auth.members import Role
from store.replica.auth.unconfirmed_revocations import CONFIRMED_KEY
from store.replica.clocks import Vector
from store.replica.edits import SignedEdit, decode_edit

AGAIN_SECONDS = 10.0
AT_REST_SECONDS = 60.0
RECORD_KIND = "iscsi.portals"
"""The record kind. It has one empty record per portal, and the two markers below for the two imports."""
_STARTED, _WHOLE = "started", "whole"

log = structlog.get_logger("host")


class AllowedPortals:
    """The allowed portals of one node. `networks` comes from its settings."""

    def __init__(self, networks: Collection[str], records: Records, picture: Picture, engine: Engine, removal_gate: Knowledge) -> None:
        self._networks = networks
        self._records = records
        self._picture = picture
        self._engine = engine
        self._knowledge = removal_gate
        self._noted: set[str] = set()
        self._stored: frozenset[str] | None = None
        self._read: Vector = {}
        """The vector clock of the edits that have been scanned."""
        self._decisions = {key for key in engine.replica.fold if key.startswith(PORTAL_PREFIX)}
        """The keys of explicit portal decisions, indexed so that a write need not scan all keys."""
        self._moved = asyncio.Event()
        self._note_soon = AfterQuiet(self._moved.set)
        self._one_at_a_time = asyncio.Lock()

    def news(self, change: Publish) -> None:
        """Scan new edits immediately, because they may soon be compacted."""
        self._decisions.update(key for key in change.keys if key.startswith(PORTAL_PREFIX))
        if any(key.startswith((STORAGE_PREFIX, CONFIRMED_KEY)) for key in change.keys):
            self._read_edits()
            self._note_soon.ask()
        elif change.settled and _WHOLE not in self._noted:
            self._note_soon.ask()

    def known(self) -> Allowed | None:
        """Return the allowed portals without I/O, or None if the records have not been loaded yet."""
        return self._allowed() if self._stored is not None else None

    async def current(self) -> Allowed:
        """Update the records and return the allowed portals. Raises PathmeshError if the records cannot be read."""
        async with self._one_at_a_time:
            await self._picture.ready()
            config = self._picture.config
            if self._stored is None:
                self._stored = frozenset(await self._records.load(RECORD_KIND))
                self._noted |= self._stored
            self._read_edits()
            named = login_portals(config.model.storages.values())
            if _STARTED not in self._noted:
                self._noted |= {_STARTED, *named}
            config = self._picture.config  # the completeness check must use the current configuration
            if _WHOLE not in self._noted and self._knowledge.held() is None and await self._knowledge.suffices(config):
                self._noted |= {_WHOLE, *login_portals(config.model.storages.values())}
            self._noted -= self._fallen() - named
            if len(self._noted) > limit("portals_noted"):
                self._noted &= {_STARTED, _WHOLE, *login_portals(self._picture.config.model.storages.values())}
            await self._store(self._stored)
            return self._allowed()

    async def run(self) -> None:
        """Keep the records up to date until cancelled, even on a host that never logs in."""
        while True:
            self._moved.clear()
            done = False
            try:
                await self.current()
                done = _WHOLE in self._noted and frozenset(self._noted) == self._stored
            except PathmeshError as error:
                log.error("allowed portals not read", code=error.code, why=error.message)
            await woken(self._moved, AT_REST_SECONDS if done else AGAIN_SECONDS)

    async def _store(self, stored: frozenset[str]) -> None:
        """Save the recorded portals. A failure is logged and retried later, so that a full disk does not block logins."""
        noted = frozenset(self._noted)
        if noted == stored:
            return
        try:
            await self._records.change(RECORD_KIND, dict.fromkeys(noted - stored, b""), stored - noted)
        except PathmeshError as error:
            log.error("allowed portals not noted", code=error.code, why=error.message)
        else:
            self._stored = noted

    def _allowed(self) -> Allowed:
        fold = self._engine.replica.fold
        values = {key.removeprefix(PORTAL_PREFIX): fold.value(key) for key in self._decisions}
        decided = {portal: value.get("login") == "yes" for portal, value in values.items() if value is not None}
        return Allowed(self._networks, decided, frozenset(self._noted))

    def _read_edits(self) -> None:
        replica = self._engine.replica
        raws = replica.raws() if replica.behind(self._read) else replica.since(self._read, replica.log_bytes)[0]
        for signed in (decode_edit(raw) for raw in raws if b"portals" in raw):  # few edits match, and decoding all is slow
            author = replica.author(signed)
            if author is not None and author.role is Role.ADMIN and not replica.is_void(signed):
                self._noted |= _named_by(signed)
        self._read = dict(replica.fold.clock)

    def _fallen(self) -> set[str]:
        """Return the portals named by revoked edits whose revocation is confirmed."""
        replica = self._engine.replica
        raws = (replica.raw(dot) or b"" for dot in replica.fallen if dot not in replica.unconfirmed)
        return {portal for raw in raws if b"portals" in raw for portal in _named_by(decode_edit(raw))}


def _named_by(signed: SignedEdit) -> frozenset[str]:
    sections = {key: value for key, value in signed.edit.changes.items() if value and key.startswith(STORAGE_PREFIX)}
    return login_portals(storage for storage in build(sections, {}).storages.values() if storage.enabled)
