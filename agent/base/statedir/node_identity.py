"""The node's identity (name, cluster, and actor: its ID as an author of edits), its stored form, and hints on how to replace it."""

from pathlib import Path

import msgspec

from agent.base.settings.schema import NodeSettings, Settings
from store.codes.node_lifecycle import DATABASE_CORRUPT, NOT_A_MEMBER
from store.database.sqlite import DATABASE_FILE_NAME
from store.errors import UnavailableError, UsageError
from store.replica.auth.members import Member
from store.shell import shell_command


class NodeIdentity(msgspec.Struct, frozen=True):
    """The identity that a node receives at setup. It is stored in the database under the `meta` key `node`."""

    name: str
    actor: bytes
    cluster_id: str
    cluster_name: str
    bootstrap: tuple[Member, ...] = ()


def encode_node_identity(identity: NodeIdentity) -> bytes:
    """Encode the identity for storage."""
    return msgspec.msgpack.encode(identity)


def not_a_member_error(settings: Settings) -> UsageError:
    """Return the error for a node that has not been set up."""
    return UsageError(
        f"{settings.node.state_dir}: this node does not belong to a cluster yet",
        code=NOT_A_MEMBER,
        hint="Run `pathmesh init` on this host to create a cluster, or `pathmesh join -` to join an existing cluster",
    )


def decode_node_identity(data: bytes | None, settings: Settings) -> NodeIdentity:
    """Decode a stored identity. Raises UsageError `not-a-member` if there is none."""
    if data is None:
        raise not_a_member_error(settings)
    try:
        return msgspec.msgpack.decode(data, type=NodeIdentity)
    except msgspec.MsgspecError as error:
        raise UnavailableError(
            f"{settings.node.state_dir / DATABASE_FILE_NAME}: damaged node record: {error}", code=DATABASE_CORRUPT
        ) from None


def set_aside_command(node: NodeSettings) -> str:
    """Return a shell command, in backticks, that stops the agent and moves the node's state and keys into a new directory."""
    return _move_command([path for path in (node.state_dir, node.keys_dir) if path.exists()])


def _move_command(directories: list[Path]) -> str:
    return f'`systemctl stop pathmesh && {shell_command("mv", *directories)} "$(mktemp -d ~/pathmesh-old.XXXXXX)"`'


def rejoin_steps(node: NodeSettings, name: str, *, rename: bool = False) -> str:
    """Return the steps that let this host join again. With `rename`, the admin has to choose another name."""
    move = _move_command([node.state_dir, node.keys_dir])  # a running agent has both, and must not wait for the disk
    join = "`pathmesh join -` with another name in `--name`" if rename else f"`{shell_command('pathmesh', 'join', '-', '--name', name)}`"
    return f"run {move} on {name} (this host), then {join}, and paste a token from `pathmesh token create` on an admin node"
