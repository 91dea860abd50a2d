"""The on-disk state of a key rotation. One file in the keys directory records the progress, so the node can start after any crash.

1. The new keys are stored in that file and are not used yet.
2. The change becomes `decided` when the cluster has the new keys, or when the old keys have leaked. The agent restarts.
3. At startup, the new keys are written to the key files and removed from this file.
4. Every startup reads the actor from this file, even if the database and the watermark file are older.
5. The old mesh key is removed once every member knows the new key.
"""

import hashlib
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

import msgspec

from agent.base.statedir.node_identity import NodeIdentity
from agent.base.statedir.watermark import Watermark
from apply.host.sandbox import KEYS_DIRECTORY, RESTART_HINT, blocked_directories, describe_blocked
from gossip.wire.keys import JOIN_FILE, MESH_FILE, SIGNING_FILE, NodeKeys
from store import atomic_file
from store.codes.node_lifecycle import KEY_MALFORMED, KEY_UNREADABLE, KEYS_NOT_WRITTEN
from store.errors import UnavailableError, UsageError
from store.failpoints import failpoint
from store.replica.auth.key_rotation import successor_actor

KEY_CHANGE_FILE = "change.key"
KEY_FILES = (MESH_FILE, JOIN_FILE, SIGNING_FILE, KEY_CHANGE_FILE)
_MAGIC = "pathmesh-key-change-1"


class KeyChange(msgspec.Struct, frozen=True):
    """The content of the file. `files` contains the new key files. `old_mesh` is the old mesh key pair (public, secret)."""

    cluster: str
    name: str
    former: bytes
    curve_key: str
    signing_key: bytes
    proof: bytes
    leaked: bool
    decided: bool
    files: dict[str, bytes]
    old_mesh: tuple[str, str] | None

    def __repr__(self) -> str:
        return f"KeyChange({self.former.hex()} to {self.actor.hex()})"

    @property
    def actor(self) -> bytes:
        """The node's actor after the change."""
        return successor_actor(self.name, self.signing_key, self.curve_key)


def prepare_key_change(identity: NodeIdentity, old: NodeKeys, *, leaked: bool) -> KeyChange:
    """Generate new keys for this node. Leaked keys are not retained, and the change is then decided immediately."""
    keys, proof = NodeKeys.generate_for_rotation(identity.name, identity.actor)
    old_mesh = None if leaked else (old.mesh_public, old.mesh_secret)
    return KeyChange(
        identity.cluster_id,
        identity.name,
        identity.actor,
        keys.mesh_public,
        keys.signing_public,
        proof,
        leaked,
        leaked,
        keys.files(),
        old_mesh,
    )


def write_key_change(directory: Path, change: KeyChange) -> None:
    """Durably write the change. On failure, raises UnavailableError and leaves the previous file in place."""
    body = msgspec.msgpack.encode(change)
    _write(directory / KEY_CHANGE_FILE, msgspec.msgpack.encode((_MAGIC, body, hashlib.sha256(body).digest())))


def read_key_change(directory: Path) -> KeyChange | None:
    """Return the last key change, or None if there has been none. Raises UsageError if the file is unreadable or damaged."""
    path = directory / KEY_CHANGE_FILE
    try:
        return _decode_change(path, path.read_bytes())
    except FileNotFoundError:
        return None
    except OSError as error:
        raise UsageError(f"{path}: cannot be read: {error.strerror}", code=KEY_UNREADABLE) from None


def keys_from_files(files: Mapping[str, bytes]) -> tuple[NodeKeys, KeyChange | None]:
    """Return the keys that an agent would use with these key files, and their last change, without writing them. Raises UsageError."""
    change = _decode_change(Path(KEY_CHANGE_FILE), files[KEY_CHANGE_FILE]) if KEY_CHANGE_FILE in files else None
    pending = change.files if change is not None and change.decided else {}
    return NodeKeys.from_files({**files, **pending}), change


def _decode_change(path: Path, content: bytes) -> KeyChange:
    with suppress(msgspec.MsgspecError, RecursionError, UnicodeDecodeError):
        kind, body, checksum = msgspec.msgpack.decode(content, type=tuple[str, bytes, bytes])
        if kind == _MAGIC and hashlib.sha256(body).digest() == checksum:
            return msgspec.msgpack.decode(body, type=KeyChange)
    raise UsageError(
        f"{path}: damaged", code=KEY_MALFORMED, hint="Restore the file from a backup. If no key rotation is in progress, remove the file"
    )


def install_decided_keys(directory: Path) -> KeyChange | None:
    """Install the new keys if the change is decided. Returns the last change."""
    change = read_key_change(directory)
    if change is not None and change.decided and change.files:
        for name, content in change.files.items():
            _write(directory / name, content)
            failpoint("keys.replaced")
        change = msgspec.structs.replace(change, files={})
        write_key_change(directory, change)
        failpoint("keys.installed")
    return change


def identity_after_change(identity: NodeIdentity, change: KeyChange | None) -> NodeIdentity:
    """Return the node's identity with the actor that belongs to its current keys."""
    if change is None or (change.cluster, change.name) != (identity.cluster_id, identity.name):
        return identity
    return msgspec.structs.replace(identity, actor=change.actor if change.decided else change.former)


def watermark_after_change(watermark: Watermark, change: KeyChange | None) -> Watermark:
    """Return the watermark with the current actor. Its counters belong to one actor, so they are reset if the actor changed."""
    identity = identity_after_change(watermark.birth, change)
    return watermark if identity == watermark.birth else msgspec.structs.replace(watermark, birth=identity, least=0, ceiling=0)


def _write(path: Path, content: bytes) -> None:
    try:
        atomic_file.write(path, content)
    except OSError as error:
        message = f"{path}: keys cannot be written: {error.strerror}"
        if path.parent == Path(KEYS_DIRECTORY) and (blocked := blocked_directories([KEYS_DIRECTORY])):
            raise UnavailableError(f"{message} ({describe_blocked(blocked)})", code=KEYS_NOT_WRITTEN, hint=RESTART_HINT) from None
        raise UnavailableError(message, code=KEYS_NOT_WRITTEN) from None
