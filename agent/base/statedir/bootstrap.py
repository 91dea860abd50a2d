"""Node setup: `init_cluster` creates a cluster and `join_cluster` joins one.

Setup runs once per node, without an agent, and is rolled back completely if it fails.
"""

import asyncio
import contextlib
import secrets
import time
from enum import Enum
from pathlib import Path

from agent.base.settings.advertised import OwnAddress
from agent.base.settings.schema import Settings
from agent.base.statedir.clone_guard import COPY_MARKER
from agent.base.statedir.node_identity import NodeIdentity, encode_node_identity, set_aside_command
from agent.base.statedir.recovery import MODE_META_KEY
from agent.base.statedir.restore_swap import finish_if_interrupted
from agent.base.statedir.watermark import WATERMARK_FILE, Watermark, WatermarkDamaged, read_watermark, write_watermark
from gossip.join.client import build_join_request, request_join
from gossip.join.messages import JoinCode, JoinReply
from gossip.join.tokens import JoinToken
from gossip.wire.ed25519 import verify_signature
from gossip.wire.keys import JOIN_FILE, MESH_FILE, SIGNING_FILE, NodeKeys
from store import atomic_file
from store.codes.node_lifecycle import ALREADY_RUNNING, JOIN_FAILED, JOIN_TIMEOUT
from store.database.sqlite import DATABASE_FILE_NAME, Database, StoredState
from store.errors import PathmeshError, UnavailableError, UsageError
from store.failpoints import failpoint
from store.replica.auth.authorization import CLUSTER_KEY
from store.replica.auth.members import MEMBER_PREFIX, Member, MemberState, Role, is_node_name, member_value
from store.replica.clocks import ACTOR_BYTES
from store.replica.edits import Edit, SignedEdit, encode_body, seal
from store.replica.feature_level import LEVEL_KEY, MAX_LEVEL, level_value
from store.replica.replica import Replica

JOIN_TIMEOUT_SECONDS = 15.0
_BEGUN = "begun"
"""A `meta` key that is stored before the keys are written. It marks them as leftovers if the command is interrupted."""
_JOINING = "joining"
_KEY_FILES = (MESH_FILE, JOIN_FILE, SIGNING_FILE)
_UNANSWERED = frozenset({JOIN_TIMEOUT, JOIN_FAILED})
"""Error codes after which it is unknown whether the sponsor registered the node."""


class _Stage(Enum):
    """The progress of a node's setup."""

    NOTHING = "never initialized"
    BEGUN = "interrupted before any other node could learn of its keys"
    JOINING = "the join request was sent, but no response was received"
    MADE = "initialized as a cluster member"


def init_cluster(settings: Settings, name: str, cluster: str) -> None:
    """Create the keys, the database and a new cluster with this node as its first admin. Fails if the node is already set up."""
    check_names(name, cluster)
    check_not_set_up(settings, None)
    asyncio.run(_init(settings, name, cluster))


def join_cluster(settings: Settings, token_text: str, name: str) -> JoinReply:
    """Create the keys, join the token's cluster, and store and return the sponsor's reply.

    If the reply is lost, the node may already be registered. The keys and the actor are then kept, and the next attempt reuses them.
    """
    check_names(name, "x")
    token = JoinToken.parse(token_text)
    check_not_set_up(settings, token_text)
    return asyncio.run(_join(settings, token, name))


def check_not_set_up(settings: Settings, token_text: str | None) -> None:
    """Raise the error that setup would raise for an invalid token or an existing node. Pass no token to check for `init`."""
    token = None if token_text is None else JoinToken.parse(token_text)
    stage = asyncio.run(_read_stage(settings))
    if stage is _Stage.JOINING and token is None:
        hint = f"Repeat the join command on this host. To create a cluster instead, first run {set_aside_command(settings.node)}"
        raise UsageError(f"{settings.node.state_dir}: a join was interrupted; nothing was changed", code="already-member", hint=hint)
    if stage not in (_Stage.BEGUN, _Stage.JOINING):
        _refuse_if_set_up(settings, stage, token)


def check_names(name: str, cluster: str) -> None:
    """Raise UsageError if the node name or the cluster name is invalid."""
    if not is_node_name(name):
        message = f"{name!r} is not a valid node name (at most 63 letters, digits and '-')"
        raise UsageError(message, code="bad-name", hint="Specify a name with `--name`")
    if not cluster or len(cluster) > 63 or not cluster.isprintable():
        raise UsageError(f"{cluster!r} is not a valid cluster name (1 to 63 printable characters)", code="bad-name")


def _refuse_if_set_up(settings: Settings, stage: _Stage, token: JoinToken | None = None) -> None:
    directory = settings.node.state_dir
    traces = (directory / WATERMARK_FILE, *(settings.node.keys_dir / name for name in _KEY_FILES))
    existing = directory / DATABASE_FILE_NAME if stage is not _Stage.NOTHING else next((path for path in traces if path.exists()), None)
    if existing is not None:
        raise UsageError(
            f"{existing}: this node is already set up{_describe_cluster(directory, token)}; nothing was changed",
            code="already-member",
            hint=f"Run `systemctl enable --now pathmesh` on this host to use it. To start over, run {set_aside_command(settings.node)}",
        )


def _describe_cluster(state_dir: Path, token: JoinToken | None) -> str:
    """Return a message suffix that names this node's cluster, if known, and notes if the token is for another cluster."""
    with contextlib.suppress(WatermarkDamaged, PathmeshError):
        watermark = read_watermark(state_dir)
        if watermark is not None:
            other = ", and the token is for another cluster" if token is not None and token.cluster != watermark.birth.cluster_id else ""
            return f" in cluster {watermark.birth.cluster_name!r}{other}"
    return ""


def _undo(settings: Settings) -> None:
    """Remove the files that setup created. The keys are removed first, because only the database marks them as leftovers."""
    _remove_keys(settings)
    _remove_files(settings.node.state_dir, [WATERMARK_FILE, *(f"{DATABASE_FILE_NAME}{suffix}" for suffix in ("", "-wal", "-shm")), "lock"])


def _remove_keys(settings: Settings) -> None:
    _remove_files(settings.node.keys_dir, [name + suffix for name in _KEY_FILES for suffix in ("", atomic_file.TEMPORARY_SUFFIX)])


def _remove_files(directory: Path, names: "list[str] | tuple[str, ...]") -> None:
    for name in names:
        with contextlib.suppress(OSError):
            (directory / name).unlink(missing_ok=True)


async def _open_new(settings: Settings) -> Database:
    """Open the database of a node that is being set up. Its lock keeps a second `init` or `join` away from the keys."""
    with contextlib.suppress(OSError):  # Saving the keys reports the error.
        atomic_file.make_directory(settings.node.keys_dir, 0o700)
    existed = (settings.node.state_dir / DATABASE_FILE_NAME).exists()
    try:
        database = await Database.open(settings.node.state_dir)
    except PathmeshError as error:
        if not existed and error.code != ALREADY_RUNNING:
            _remove_files(settings.node.state_dir, [*(f"{DATABASE_FILE_NAME}{suffix}" for suffix in ("", "-wal", "-shm")), "lock"])
        raise
    try:
        if _stage_of(settings, await database.load()) is _Stage.MADE:  # Another command has finished since the first check.
            _refuse_if_set_up(settings, _Stage.MADE)
    except BaseException:
        await database.close()
        raise
    return database


async def _new_keys(settings: Settings, database: Database) -> NodeKeys:
    """Replace whatever an interrupted `init` or `join` has left with new keys."""
    await database.reset_for_new_cluster({_BEGUN: b""}, (), ())
    _remove_files(settings.node.state_dir, [COPY_MARKER])
    _remove_keys(settings)
    keys = NodeKeys.generate()
    keys.save(settings.node.keys_dir)
    failpoint("setup.keys")
    return keys


async def _init(settings: Settings, name: str, cluster: str) -> None:
    database = await _open_new(settings)
    try:
        try:
            await _write_first_node(settings, database, name, cluster)
        finally:
            await database.close()
    except BaseException:
        _undo(settings)
        raise


def found_cluster(endpoint: str, keys: NodeKeys, name: str, cluster: str, level: int) -> tuple[NodeIdentity, Member, SignedEdit]:
    """Return the identity, the member record and the first edit of a new cluster with this node as its admin."""
    actor, cluster_id = secrets.token_bytes(ACTOR_BYTES), secrets.token_hex(16)
    member = Member(
        name,
        actor,
        keys.mesh_public,
        keys.signing_public,
        endpoint,
        Role.ADMIN,
        MemberState.JOINED,
    )
    edit = Edit(
        actor=actor,
        counter=1,
        context={},
        lamport=1,
        author=name,
        wall=time.time(),
        changes={
            CLUSTER_KEY: {"id": cluster_id, "name": cluster},
            LEVEL_KEY: level_value(level),
            MEMBER_PREFIX + name: member_value(member),
        },
        reason="init",
    )
    body = encode_body(edit)
    signed = seal(edit, body, keys.sign(body))
    Replica(cluster_id, verify_signature).commit(signed)
    return NodeIdentity(name, actor, cluster_id, cluster), member, signed


async def _write_first_node(settings: Settings, database: Database, name: str, cluster: str) -> None:
    keys = await _new_keys(settings, database)
    endpoint = OwnAddress(settings.gossip).endpoint
    identity, member, signed = found_cluster(endpoint, keys, name, cluster, MAX_LEVEL)
    await database.reset_for_new_cluster(_first_meta(settings, identity), [signed], ())
    write_watermark(settings.node.state_dir, Watermark(identity, least=1, ceiling=1, members=(member,)))


def _first_meta(settings: Settings, identity: NodeIdentity) -> dict[str, bytes]:
    mode = settings.multipath.mode or "manage"
    return {"node": encode_node_identity(identity), MODE_META_KEY: mode.encode()}


async def _read_stage(settings: Settings) -> _Stage:
    """Return the setup stage recorded in the database. An empty database counts as no database."""
    finish_if_interrupted(settings)  # Otherwise the agent would finish that restore later, and replace the new node.
    if not (settings.node.state_dir / DATABASE_FILE_NAME).exists():
        return _Stage.NOTHING
    try:
        database = await Database.open(settings.node.state_dir)
    except UnavailableError as error:
        if error.code == ALREADY_RUNNING:
            return _Stage.MADE
        raise
    try:
        return _stage_of(settings, await database.load())
    finally:
        await database.close()


def _stage_of(settings: Settings, loaded: StoredState) -> _Stage:
    # The watermark file is the last thing that a join writes, and the epoch is the first thing that an agent writes.
    complete = "node" in loaded.meta and ("epoch" in loaded.meta or (settings.node.state_dir / WATERMARK_FILE).exists())
    if _JOINING in loaded.meta and not complete and not loaded.log:
        return _Stage.JOINING
    if "node" in loaded.meta or loaded.log:
        return _Stage.MADE
    return _Stage.BEGUN if _BEGUN in loaded.meta else _Stage.NOTHING


async def _join(settings: Settings, token: JoinToken, name: str) -> JoinReply:
    """Send the join request to the sponsor.

    After a failure, setup is rolled back only if it is certain that no attempt registered this node, or that the node was retired.
    """
    database, can_undo = await _open_new(settings), False
    try:
        try:
            earlier = (await database.load()).meta.get(_JOINING)
            if not all((settings.node.keys_dir / file).exists() for file in _KEY_FILES):
                earlier = None  # The rollback of a refused join was interrupted.
            can_undo = earlier is None
            keys = await _new_keys(settings, database) if earlier is None else NodeKeys.load(settings.node.keys_dir)
            actor = earlier or secrets.token_bytes(ACTOR_BYTES)
            await database.put_meta({_JOINING: actor})
            can_undo = False
            try:
                endpoint = OwnAddress(settings.gossip).endpoint
                reply = await request_join(token, build_join_request(token, name, actor, keys, endpoint), JOIN_TIMEOUT_SECONDS)
            except PathmeshError as error:
                can_undo = error.code == JoinCode.RETIRED or (earlier is None and error.code not in _UNANSWERED)
                raise
            failpoint("setup.admitted")
            identity = NodeIdentity(name, actor, reply.cluster, reply.cluster_name, _bootstrap_members(reply))
            await database.put_meta(_first_meta(settings, identity))
            failpoint("setup.stored")
            write_watermark(settings.node.state_dir, Watermark(identity, members=identity.bootstrap))
        finally:
            await database.close()
    except BaseException:
        if can_undo:
            _undo(settings)
        raise
    return reply


def _bootstrap_members(reply: JoinReply) -> tuple[Member, ...]:
    """Return the members that the sponsor listed. They are trusted until this node has received the registry."""
    return tuple(Member(m.name, m.actor, m.curve_key, m.signing_key, m.endpoint, Role.OBSERVER, MemberState.JOINED) for m in reply.members)
