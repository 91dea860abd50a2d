"""Updates of this node's registered address. See `gossip.peers.address_changes` for how peers follow the change."""

import asyncio
import contextlib

import msgspec
import structlog

from agent.base.settings.advertised import OwnAddress
from agent.edits.writer import EditWriter
from gossip.events import Located, Publish
from gossip.runner import Runner
from store.errors import PathmeshError
from store.replica.auth.members import MEMBER_PREFIX, member_value
from store.threads import run_in_thread

_REFRESH_SECONDS = 5.0
_POLL_SECONDS = 0.5
_RETRY_SECONDS = 10.0

log = structlog.get_logger("address")


class AddressUpdater:
    """Keeps this node's member record in line with its address, and the address in line with the host."""

    def __init__(self, runner: Runner, writer: EditWriter, address: OwnAddress) -> None:
        self._runner = runner
        self._writer = writer
        self._address = address
        self._name = runner.engine.identity.name
        self._record_changed = asyncio.Event()

    def on_change(self, change: Publish) -> None:
        """Wake the loop if this node's member record changed."""
        if MEMBER_PREFIX + self._name in change.keys:
            self._record_changed.set()

    async def run(self) -> None:
        """Register the endpoint once a peer has reached this node there, or if there are no peers. Runs until cancelled."""
        engine = self._runner.engine
        if warning := self._address.loopback_warning():
            log.warning("advertising a loopback address", why=warning)
        self._runner.dispatch(Located(self._name, self._address.endpoint))
        while True:
            self._record_changed.clear()
            await self._follow_host()
            endpoint = self._address.endpoint
            me = engine.member
            if me is None or not me.active or self._runner.withdrawn or me.endpoint == endpoint:
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(_REFRESH_SECONDS if self._address.follows_host else None):
                        await self._record_changed.wait()
            elif (engine.reached_at_new_address and engine.caught_up) or not engine.mesh.other_members:
                value = member_value(msgspec.structs.replace(me, endpoint=endpoint))
                try:
                    await self._writer.record({MEMBER_PREFIX + me.name: value}, reason=f"moved to {endpoint}", over_conflict=True)
                except PathmeshError as error:
                    log.warning("failed to register the new address", why=error.message)
                self._runner.dispatch(Located(self._name, endpoint))  # a further edit needs a new confirmation from a peer
                await asyncio.sleep(_RETRY_SECONDS)
            else:
                await asyncio.sleep(_POLL_SECONDS)

    async def _follow_host(self) -> None:
        """Choose the address again, and announce it if it has changed."""
        if not self._address.follows_host:
            return
        engine = self._runner.engine
        previous = self._address.endpoint
        registered = previous if engine.member is None else engine.member.endpoint
        await run_in_thread(self._address.refresh, registered, has_peers=bool(engine.mesh.other_members))
        if self._address.endpoint != previous:
            log.info("own address changed", previous=previous, address=self._address.endpoint)
            self._runner.dispatch(Located(self._name, self._address.endpoint))
