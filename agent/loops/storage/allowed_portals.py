"""The iSCSI portals that this node may log in at, and its note of them.

Noted is what admins' edits name: an editor may change the storage afterwards, and the admin's edit is collected then. Noted is also what
the configuration named before this node told admins from editors, so that an upgrade takes no LUN from a host: what is stored at the first
start, for the host may boot while no peer answers, and what it names when this node first has all of it.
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
"""An empty record for each portal, and these two once the configuration's portals were taken:"""
_STARTED, _WHOLE = "started", "whole"

log = structlog.get_logger("host")


class AllowedPortals:
    """Those of one node; `networks` are from its settings."""

    def __init__(self, networks: Collection[str], records: Records, picture: Picture, engine: Engine, knowledge: Knowledge) -> None:
        self._networks = networks
        self._records = records
        self._picture = picture
        self._engine = engine
        self._knowledge = knowledge
        self._noted: set[str] = set()
        self._stored: frozenset[str] | None = None
        self._read: Vector = {}
        """The edits that were looked through."""
        self._decisions = {key for key in engine.replica.fold if key.startswith(PORTAL_PREFIX)}
        """Their keys: no write is to walk through all."""
        self._moved = asyncio.Event()
        self._note_soon = AfterQuiet(self._moved.set)
        self._one_at_a_time = asyncio.Lock()

    def news(self, change: Publish) -> None:
        """Look through new edits at once: they may be collected soon."""
        self._decisions.update(key for key in change.keys if key.startswith(PORTAL_PREFIX))
        if any(key.startswith((STORAGE_PREFIX, CONFIRMED_KEY)) for key in change.keys):
            self._read_edits()
            self._note_soon.ask()
        elif change.settled and _WHOLE not in self._noted:
            self._note_soon.ask()

    def known(self) -> Allowed | None:
        """What is allowed; None in the first moment, before the note is read."""
        return self._allowed() if self._stored is not None else None

    async def current(self) -> Allowed:
        """What is allowed, with the note brought up to date. Raises PathmeshError if that cannot be read."""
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
            config = self._picture.config  # whether this node has all is asked of this moment
            if _WHOLE not in self._noted and self._knowledge.held() is None and await self._knowledge.suffices(config):
                self._noted |= {_WHOLE, *login_portals(config.model.storages.values())}
            self._noted -= self._fallen() - named
            if len(self._noted) > limit("portals_noted"):
                self._noted &= {_STARTED, _WHOLE, *login_portals(self._picture.config.model.storages.values())}
            await self._store(self._stored)
            return self._allowed()

    async def run(self) -> None:
        """Keep the note until cancelled, also where nobody logs in."""
        while True:
            self._moved.clear()
            done = False
            try:
                await self.current()
                done = _WHOLE in self._noted and frozenset(self._noted) == self._stored
            except PathmeshError as fault:
                log.error("allowed portals not read", code=fault.code, why=fault.message)
            await woken(self._moved, AT_REST_SECONDS if done else AGAIN_SECONDS)

    async def _store(self, stored: frozenset[str]) -> None:
        """A full disk keeps no host from its LUNs: it is tried again."""
        noted = frozenset(self._noted)
        if noted == stored:
            return
        try:
            await self._records.change(RECORD_KIND, dict.fromkeys(noted - stored, b""), stored - noted)
        except PathmeshError as fault:
            log.error("allowed portals not noted", code=fault.code, why=fault.message)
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
        for signed in (decode_edit(raw) for raw in raws if b"portals" in raw):  # few have the word, and decoding all takes long
            author = replica.author(signed)
            if author is not None and author.role is Role.ADMIN and not replica.is_void(signed):
                self._noted |= _named_by(signed)
        self._read = dict(replica.fold.clock)

    def _fallen(self) -> set[str]:
        """What edits name that fell, once hosts follow."""
        replica = self._engine.replica
        raws = (replica.raw(dot) or b"" for dot in replica.fallen if dot not in replica.unconfirmed)
        return {portal for raw in raws if b"portals" in raw for portal in _named_by(decode_edit(raw))}


def _named_by(signed: SignedEdit) -> frozenset[str]:
    sections = {key: value for key, value in signed.edit.changes.items() if value and key.startswith(STORAGE_PREFIX)}
    return login_portals(storage for storage in build(sections, {}).storages.values() if storage.enabled)
