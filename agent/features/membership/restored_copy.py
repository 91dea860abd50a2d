"""Handling of a node that was cloned or restored from a backup, and has found its original running.

Such a copy is read-only and only announces itself. If it opened a session, its peers would follow it to its address during the next
reboot of the original. A marker file keeps the copy in this state until an admin runs `pathmesh node take-over`.
"""

from collections.abc import Callable
from functools import partial

from agent.base.settings.schema import Settings
from agent.base.statedir.clone_guard import COPY_MARKER, describe_copy
from agent.base.statedir.node_identity import rejoin_steps
from agent.base.statedir.recovery import OpenedState, open_state
from gossip.engine import Engine
from gossip.peers.peer import COPY_SESSION
from gossip.wire import codec
from gossip.wire.keys import NodeKeys
from gossip.wire.link import send_with_old_key
from gossip.wire.messages import Ping
from store import atomic_file
from store.codes.cluster import CLONE
from store.codes.node_lifecycle import ALREADY_RUNNING, CLONED, STATE_DIR
from store.errors import PathmeshError, UnavailableError, UsageError

TAKE_OVER_COMMAND = "systemctl stop pathmesh && pathmesh node take-over && systemctl start pathmesh"
ANNOUNCE_SECONDS = 3.0
_MAX_ANNOUNCE_PEERS = 16


def copy_refusal(settings: Settings, state: OpenedState) -> Callable[[], PathmeshError]:
    """Return a factory of the error with which a copy refuses every write."""
    name = state.identity.name
    message = f"{describe_copy(settings, state.watermark_file.watermark)}, so it is read-only and stays disconnected"
    rejoin = rejoin_steps(settings.node, "the copy", rename=True)  # the node's name would point to the original
    hint = (
        f"Make changes on {name}'s original host. If that host is permanently gone, run `{TAKE_OVER_COMMAND}` on this host. "
        f"To keep both hosts, remove the original's addresses from this host's settings, {rejoin}"
    )
    return partial(PathmeshError, message, code=CLONED, hint=hint)


def is_original_running(state: OpenedState) -> bool:
    """Return whether the original answered when this state was opened."""
    return any(notice.code == CLONE for notice in state.notices)


async def announce_clone(engine: Engine, keys: NodeKeys) -> None:
    """Ping the peers until cancelled, so that they report `clone` for as long as both this copy and its original run."""
    me = engine.identity
    members = engine.replica.registry.active
    peers = [member for member in members if member.name != me.name] or [m for m in me.bootstrap if m.name != me.name]
    peers.sort(key=lambda member: member.name not in engine.mesh.view.peers)  # only these are connected to the original
    ping = codec.encode_message(Ping(0), COPY_SESSION)
    await send_with_old_key(keys, peers[:_MAX_ANNOUNCE_PEERS], [ping], ANNOUNCE_SECONDS, repeat=True)


async def replace_original(settings: Settings) -> tuple[str, bool]:
    """Let this copy replace its original. Return the node's name, and whether it was a read-only copy.

    Raises PathmeshError while the agent of this host is running, or while the original answers.
    """
    try:
        state = await open_state(settings)
    except UnavailableError as error:
        if error.code == ALREADY_RUNNING:
            error.hint = f"The agent must be stopped first. Run `{TAKE_OVER_COMMAND}` on this host"
        raise
    name, directory = state.identity.name, settings.node.state_dir
    try:
        if is_original_running(state):
            hint = f"Run `systemctl disable --now pathmesh` on the original {name}, then repeat this command"
            raise UsageError(f"the original {name} is still running; nothing was changed", code=CLONE, hint=hint)
        if state.is_copy:
            (directory / COPY_MARKER).unlink()
            atomic_file.sync_directory(directory)
    except OSError as error:
        raise UnavailableError(f"{directory / COPY_MARKER}: cannot be removed: {error.strerror}", code=STATE_DIR) from None
    finally:
        await state.database.close()
    return name, state.is_copy
