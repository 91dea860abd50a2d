"""Keeps this node's registration at the address where it is reached; `gossip.peers.address_changes` has how peers follow."""

import asyncio

import msgspec
import structlog

from agent.edits.writer import Writer
from gossip.events import Located, Publish
from gossip.runner import Runner
from store.errors import PathmeshError
from store.replica.auth.members import MEMBER_PREFIX, member_value

LOOK_SECONDS = 0.5
AGAIN_SECONDS = 10.0

log = structlog.get_logger("address")


class OwnAddress:
    """Where this node is set to be reached."""

    def __init__(self, runner: Runner, writer: Writer, endpoint: str) -> None:
        self._runner = runner
        self._writer = writer
        self._endpoint = endpoint
        self._name = runner.engine.identity.name
        self._registered = asyncio.Event()

    def news(self, change: Publish) -> None:
        """Take note of an own registration that changed."""
        if MEMBER_PREFIX + self._name in change.keys:
            self._registered.set()

    async def run(self) -> None:
        """Write the address into the registration once a peer has reached this node there, or there is no peer. Until cancelled."""
        engine = self._runner.engine
        self._runner.dispatch(Located(self._name, self._endpoint))
        while True:
            self._registered.clear()
            me = engine.member
            if me is None or not me.active or self._runner.withdrawn or me.endpoint == self._endpoint:
                await self._registered.wait()
            elif (engine.reached_anew and engine.caught_up) or not engine.mesh.watched:
                value = member_value(msgspec.structs.replace(me, endpoint=self._endpoint))
                try:
                    await self._writer.record({MEMBER_PREFIX + me.name: value}, reason=f"moved to {self._endpoint}", over_conflict=True)
                except PathmeshError as fault:
                    log.warning("the new address is not registered", why=fault.message)
                self._runner.dispatch(Located(self._name, self._endpoint))  # for another edit a peer has to say so again
                await asyncio.sleep(AGAIN_SECONDS)
            else:
                await asyncio.sleep(LOOK_SECONDS)
