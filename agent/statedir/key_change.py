"""A change of this node's keys on the disk: one file beside them says how far it is, so a crash at any step leaves a node that starts.

1. The new keys wait in that file. Nothing uses them.
2. It is `decided`: the cluster has the new keys, or the old ones have leaked. The agent starts again.
3. A start puts them into the key files, and takes them out of this one.
4. Every start takes the actor from here, also if database and guard are older.
5. The old mesh key goes once every member knows the new one.
"""

import hashlib
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

import msgspec

from agent.statedir.node_identity import Birth
from agent.statedir.watermark import Guard
from gossip.wire.keys import JOIN_FILE, MESH_FILE, SIGNING_FILE, NodeKeys
from store import atomic_file
from store.codes.files import KEY_MALFORMED, KEY_UNREADABLE, KEYS_NOT_WRITTEN
from store.errors import UnavailableError, UsageError
from store.failpoints import reach
from store.replica.auth.key_rotation import successor_actor

FILE_NAME = "change.key"
KEY_FILES = (MESH_FILE, JOIN_FILE, SIGNING_FILE, FILE_NAME)
_KIND = "pathmesh-key-change-1"


class KeyChange(msgspec.Struct, frozen=True):
    """What the file holds. `files` are the new key files; `old_mesh` is the public and the secret half of the old mesh key."""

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
        """The actor that the node goes on as."""
        return successor_actor(self.name, self.signing_key, self.curve_key)


def prepared(birth: Birth, old: NodeKeys, *, leaked: bool) -> KeyChange:
    """New keys for this node. Of leaked ones nothing is kept, and there is no way back to them."""
    keys, proof = NodeKeys.succeeding(birth.name, birth.actor)
    kept = None if leaked else (old.mesh_public, old.mesh_secret)
    return KeyChange(
        birth.cluster_id, birth.name, birth.actor, keys.mesh_public, keys.signing_public, proof, leaked, leaked, keys.files(), kept
    )


def write_change(directory: Path, change: KeyChange) -> None:
    """On the disk when it returns; else UnavailableError, and the former file stands."""
    body = msgspec.msgpack.encode(change)
    _write(directory / FILE_NAME, msgspec.msgpack.encode((_KIND, body, hashlib.sha256(body).digest())))


def read_change(directory: Path) -> KeyChange | None:
    """The last change; None if there never was one. UsageError if the file cannot be used."""
    path = directory / FILE_NAME
    try:
        return _decode_change(path, path.read_bytes())
    except FileNotFoundError:
        return None
    except OSError as fault:
        raise UsageError(f"{path}: cannot be read: {fault.strerror}", code=KEY_UNREADABLE) from None


def keys_in(files: Mapping[str, bytes]) -> tuple[NodeKeys, KeyChange | None]:
    """Return the keys that an agent would use with these key files, and their last change, without writing them. Raises UsageError."""
    change = _decode_change(Path(FILE_NAME), files[FILE_NAME]) if FILE_NAME in files else None
    pending = change.files if change is not None and change.decided else {}
    return NodeKeys.from_files({**files, **pending}), change


def _decode_change(path: Path, content: bytes) -> KeyChange:
    with suppress(msgspec.MsgspecError, RecursionError, UnicodeDecodeError):
        kind, body, checksum = msgspec.msgpack.decode(content, type=tuple[str, bytes, bytes])
        if kind == _KIND and hashlib.sha256(body).digest() == checksum:
            return msgspec.msgpack.decode(body, type=KeyChange)
    raise UsageError(
        f"{path}: damaged", code=KEY_MALFORMED, hint="bring it back from a backup; if no change of keys is under way, remove it"
    )


def install(directory: Path) -> KeyChange | None:
    """Put new keys in place if that is decided; returns the last change."""
    change = read_change(directory)
    if change is not None and change.decided and change.files:
        for name, content in change.files.items():
            _write(directory / name, content)
            reach("keys.replaced")
        change = msgspec.structs.replace(change, files={})
        write_change(directory, change)
        reach("keys.installed")
    return change


def reborn(birth: Birth, change: KeyChange | None) -> Birth:
    """The node with the actor that belongs to its present keys."""
    if change is None or (change.cluster, change.name) != (birth.cluster_id, birth.name):
        return birth
    return msgspec.structs.replace(birth, actor=change.actor if change.decided else change.former)


def guarding(guard: Guard, change: KeyChange | None) -> Guard:
    """The same for the guard, whose numbers are those of one actor."""
    birth = reborn(guard.birth, change)
    return guard if birth == guard.birth else msgspec.structs.replace(guard, birth=birth, least=0, ceiling=0)


def _write(path: Path, content: bytes) -> None:
    try:
        atomic_file.write(path, content)
    except OSError as fault:
        raise UnavailableError(f"{path}: keys cannot be written: {fault.strerror}", code=KEYS_NOT_WRITTEN) from None
