"""A node's key pairs for authentication and signing, and the private files that store them.

One directory contains three short text files: `mesh.key` and `join.key` (CURVE, in Z85) and `signing.key` (Ed25519, in hex). Each
file stores the public key next to the secret one, so that an administrator can read it and corruption is detected.
"""

import hashlib
import stat
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

import zmq
from zmq.utils import z85

from gossip.wire.addresses import is_curve_key
from gossip.wire.ed25519 import Signer
from store import atomic_file
from store.codes.node_lifecycle import KEY_MALFORMED, KEY_MISMATCH, KEY_MISSING, KEY_MODE, KEY_UNREADABLE, KEYS_NOT_WRITTEN
from store.errors import UnavailableError, UsageError
from store.replica.auth.key_rotation import possession_message, successor_actor
from store.shell import shell_command

MESH_FILE = "mesh.key"
JOIN_FILE = "join.key"
SIGNING_FILE = "signing.key"

_PURPOSE = {
    MESH_FILE: "authenticates this node to its peers (CURVE)",
    JOIN_FILE: "authenticates this node's join socket (CURVE)",
    SIGNING_FILE: "signs this node's edits and health (Ed25519)",
}
_FILE_MAX_BYTES = 4096


@dataclass(frozen=True, slots=True)
class NodeKeys:
    """One node's key pairs. CURVE keys are Z85 text of 40 characters, signing keys 32 raw bytes. Secrets stay out of `repr`."""

    mesh_public: str
    mesh_secret: str = field(repr=False)
    join_public: str
    join_secret: str = field(repr=False)
    signing_public: bytes
    signing_secret: bytes = field(repr=False)
    _signer: Signer = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        object.__setattr__(self, "_signer", Signer(self.signing_secret))

    @classmethod
    def generate(cls) -> "NodeKeys":
        """Generate new keys from the operating system's random source."""
        mesh_public, mesh_secret = zmq.curve_keypair()
        join_public, join_secret = zmq.curve_keypair()
        signer = Signer.generate()
        return cls(mesh_public.decode(), mesh_secret.decode(), join_public.decode(), join_secret.decode(), signer.public, signer.secret)

    @classmethod
    def generate_for_rotation(cls, name: str, former: bytes) -> tuple["NodeKeys", bytes]:
        """Generate the keys for a member's key rotation, and a proof of possession of the new mesh key.

        `former` is the member's current actor. See `store.replica.auth.key_rotation`.
        """
        prover = Signer.generate()
        secret = z85.encode(hashlib.sha512(prover.secret).digest()[:32])  # RFC 8032, 5.1.5
        keys = replace(cls.generate(), mesh_public=zmq.curve_public(secret).decode(), mesh_secret=secret.decode())
        claim = possession_message(former, successor_actor(name, keys.signing_public, keys.mesh_public))
        return keys, prover.public + prover.sign(claim)

    def files(self) -> dict[str, bytes]:
        """Return the contents of the three key files, by file name."""
        pairs = {
            MESH_FILE: (self.mesh_public, self.mesh_secret),
            JOIN_FILE: (self.join_public, self.join_secret),
            SIGNING_FILE: (self.signing_public.hex(), self.signing_secret.hex()),
        }
        return {name: _render(name, *pair) for name, pair in pairs.items()}

    def save(self, directory: Path) -> None:
        """Write the three files (0600) durably into `directory` (0700).

        Raises UsageError (`keys-exist`) if any of them exists, or UnavailableError (`keys-not-written`) if writing fails. In both
        cases, the files written so far are removed.
        """
        written: list[Path] = []
        try:
            directory.mkdir(mode=0o700, parents=True, exist_ok=True)
            directory.chmod(0o700)
            for name, content in self.files().items():
                atomic_file.create(directory / name, content)
                written.append(directory / name)
            atomic_file.sync_directory(directory.parent)
        except OSError as error:
            for path in written:
                with suppress(OSError):
                    path.unlink()
            if isinstance(error, FileExistsError):
                raise UsageError(
                    f"{error.filename} already exists, and keys are never overwritten",
                    code="keys-exist",
                    hint="To give this node a new identity, move its existing keys to another directory first",
                ) from None
            raise UnavailableError(
                f"{error.filename or directory}: cannot write the keys: {error.strerror}", code=KEYS_NOT_WRITTEN
            ) from None

    @classmethod
    def load(cls, directory: Path) -> "NodeKeys":
        """Read what `save` wrote.

        Raises UsageError naming the file: `key-missing`, `key-unreadable`, `key-mode` (group or others have access),
        `key-malformed`, `key-mismatch` (the public half does not belong to the secret one).
        """
        _check_mode(directory, 0o700)
        return cls._parse(directory, _read_file)

    @classmethod
    def from_files(cls, files: Mapping[str, bytes]) -> "NodeKeys":
        """Parse the contents of the key files, given by file name. Raises UsageError as `load` does."""

        def read(path: Path) -> bytes:
            if path.name not in files:
                raise _missing(path)
            return files[path.name]

        return cls._parse(Path(), read)

    @classmethod
    def _parse(cls, directory: Path, read: Callable[[Path], bytes]) -> "NodeKeys":
        mesh, join, signing = (directory / name for name in (MESH_FILE, JOIN_FILE, SIGNING_FILE))
        mesh_public, mesh_secret = _parse_curve(mesh, read(mesh))
        join_public, join_secret = _parse_curve(join, read(join))
        signing_public, signing_secret = _parse_signing(signing, read(signing))
        return cls(mesh_public, mesh_secret, join_public, join_secret, signing_public, signing_secret)

    def sign(self, data: bytes) -> bytes:
        """Return the 64-byte Ed25519 signature of `data`, which is deterministic (RFC 8032)."""
        return self._signer.sign(data)


def _render(name: str, public: str, secret: str) -> bytes:
    return (f"# Pathmesh key: {_PURPOSE[name]}. Secret: never copy it to another node.\npublic = {public}\nsecret = {secret}\n").encode()


def _check_mode(path: Path, wanted: int) -> None:
    try:
        mode = stat.S_IMODE(path.stat().st_mode)
    except FileNotFoundError:
        raise _missing(path) from None
    except OSError as error:
        raise _unreadable(path, error) from None
    if mode & 0o077:
        raise UsageError(
            f"{path}: mode {mode:04o} gives other users access to secret keys",
            code=KEY_MODE,
            hint=f"Run `{shell_command('chmod', f'{wanted:o}', path)}`",
        )


def _read_file(path: Path) -> bytes:
    _check_mode(path, 0o600)
    try:
        with path.open("rb") as file:
            return file.read(_FILE_MAX_BYTES + 1)
    except OSError as error:
        raise _unreadable(path, error) from None


def _parse_pair(path: Path, content: bytes) -> tuple[str, str]:
    fields: dict[str, str] = {}
    for number, line in enumerate(content.decode("ascii", "replace").splitlines(), 1):
        if not line.strip() or line.startswith("#"):
            continue
        name, separator, value = line.partition(" = ")
        if not separator or name not in ("public", "secret") or name in fields:
            raise _malformed(path, f"line {number} is neither 'public = …' nor 'secret = …'")
        fields[name] = value.strip()
    if len(content) > _FILE_MAX_BYTES or fields.keys() != {"public", "secret"}:
        raise _malformed(path, "it must contain one line 'public = …' and one line 'secret = …'")
    return fields["public"], fields["secret"]


def _parse_curve(path: Path, content: bytes) -> tuple[str, str]:
    public, secret = _parse_pair(path, content)
    if not (is_curve_key(public) and is_curve_key(secret)):
        raise _malformed(path, "a CURVE key must have 40 Z85 characters")
    if zmq.curve_public(secret.encode()).decode() != public:
        raise _mismatch(path)
    return public, secret


def _parse_signing(path: Path, content: bytes) -> tuple[bytes, bytes]:
    public_text, secret_text = _parse_pair(path, content)
    try:
        public, secret = bytes.fromhex(public_text), bytes.fromhex(secret_text)
    except ValueError:
        public = secret = b""
    if len(public) != 32 or len(secret) != 32:
        raise _malformed(path, "an Ed25519 key must have 64 hexadecimal digits")
    if Signer(secret).public != public:
        raise _mismatch(path)
    return public, secret


def _missing(path: Path) -> UsageError:
    return UsageError(f"{path} is missing", code=KEY_MISSING, hint="Run `pathmesh init` or `pathmesh join -` on this host first")


def _unreadable(path: Path, error: OSError) -> UsageError:
    return UsageError(f"{path}: cannot be read: {error.strerror}", code=KEY_UNREADABLE)


def _malformed(path: Path, reason: str) -> UsageError:
    return UsageError(f"{path}: malformed key file: {reason}", code=KEY_MALFORMED)


def _mismatch(path: Path) -> UsageError:
    return UsageError(f"{path}: the public key does not match the secret key", code=KEY_MISMATCH)
