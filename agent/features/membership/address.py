"""Updates of this node's registered address. See `gossip.peers.address_changes` for how peers follow the change."""

import asyncio

import msgspec
import structlog

from agent.edits.writer import EditWriter
from gossip.events import Located, Publish
from gossip.runner import Runner
from store.errors import PathmeshError
from store.replica.auth.members import MEMBER_PREFIX, member_value

_POLL_SECONDS = 0.5
_RETRY_SECONDS = 10.0

log = structlog.get_logger("address")


class AddressUpdater:
    """Keeps this node's member record in line with its configured endpoint."""

    def __init__(self, runner: Runner, writer: EditWriter, endpoint: str) -> None:
        self._runner = runner
        self._writer = writer
        self._endpoint = endpoint
        self._name = runner.engine.identity.name
        self._record_changed = asyncio.Event()

    def on_change(self, change: Publish) -> None:
        """Wake the loop if this node's member record changed."""
        if MEMBER_PREFIX + self._name in change.keys:
            self._record_changed.set()

    async def run(self) -> None:
        """Register the configured endpoint once a peer has reached this node there, or if there are no peers. Runs until cancelled."""
        engine = self._runner.engine
        self._runner.dispatch(Located(self._name, self._endpoint))
        while True:
            self._record_changed.clear()
            me = engine.member
            if me is None or not me.active or self._runner.withdrawn or me.endpoint == self._endpoint:
                await self._record_changed.wait()
            elif (engine.reached_at_new_address and engine.caught_up) or not engine.mesh.other_members:
                value = member_value(msgspec.structs.replace(me, endpoint=self._endpoint))
                try:
                    await self._writer.record({MEMBER_PREFIX + me.name: value}, reason=f"moved to {self._endpoint}", over_conflict=True)
                except PathmeshError as error:
                    log.warning("failed to register the new address", why=error.message)
                self._runner.dispatch(Located(self._name, self._endpoint))  # a further edit needs a new confirmation from a peer
                await asyncio.sleep(_RETRY_SECONDS)
            else:
                await asyncio.sleep(_POLL_SECONDS)
