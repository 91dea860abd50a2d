"""The node's identity (name, actor and cluster) and its stored form."""

import msgspec

from agent.settings.schema import Settings
from store.codes.files import DATABASE_CORRUPT, NOT_A_MEMBER
from store.database.sqlite import DATABASE_FILE_NAME
from store.errors import UnavailableError, UsageError
from store.replica.auth.members import Member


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
        f"{settings.node.state_dir}: this node belongs to no cluster yet",
        code=NOT_A_MEMBER,
        hint="start one with `pathmesh init` on this host, or enter one with `pathmesh join -`",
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
