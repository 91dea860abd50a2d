"""Ed25519 signatures (RFC 8032), using libsodium with a fallback to OpenSSL for verification.

All nodes must agree on whether a signature is valid, and OpenSSL's behaviour is the reference. libsodium is smaller and faster and
checks the same equation, but it also rejects small-order points and non-canonical keys. A signature that libsodium accepts is
therefore valid. OpenSSL is only loaded to decide the others.
"""

import secrets
from functools import cache

from nacl.bindings import crypto_sign, crypto_sign_open, crypto_sign_seed_keypair
from nacl.exceptions import BadSignatureError

KEY_BYTES = 32
SIGNATURE_BYTES = 64

_PROBE_KEY = "edc876d6831fd2105d0b4389ca2e283166469289146e2ce06faefe98b22548df"
_PROBES = (
    "16b981d0b88cdf3ab9fa87190822fe4905b475efda3aec7c34abfa92c19320f4e863ce731c49db18e7a816702f57aca1a419134bd71cca27f9b0e00acc3c7b06",
    "b862409fb5c4c4123df2abf7462b88f041ad36dd6864ce872fd5472be363c5b1ed638a7ffd44c1e56ab5cb8f72366c2be994c23273f5194d61da33db57f24d10",
)
"""Signatures of the empty message that OpenSSL rejects. The first only passes cofactored verification. The second has an S beyond
the group order.
"""


class Signer:
    """A key pair derived from a 32-byte secret."""

    def __init__(self, secret: bytes) -> None:
        self.secret = secret
        self.public, self._pair = crypto_sign_seed_keypair(secret)

    @classmethod
    def generate(cls) -> "Signer":
        """Generate a key pair from the operating system's random source."""
        return cls(secrets.token_bytes(KEY_BYTES))

    def sign(self, data: bytes) -> bytes:
        """Return the deterministic signature of `data`."""
        return crypto_sign(data, self._pair)[:SIGNATURE_BYTES]


def verify_signature(public: bytes, data: bytes, signature: bytes) -> bool:
    """Return whether `signature` is a valid signature of `data` by `public`. Malformed arguments give False."""
    if len(public) != KEY_BYTES or len(signature) != SIGNATURE_BYTES:
        return False
    return (_sodium_is_strict() and _sodium_accepts(public, data, signature)) or _openssl_accepts(public, data, signature)


@cache
def _sodium_is_strict() -> bool:
    """Return whether this libsodium rejects what OpenSSL rejects. The RFC allows a laxer equation, which another build may use."""
    return not any(_sodium_accepts(bytes.fromhex(_PROBE_KEY), b"", bytes.fromhex(probe)) for probe in _PROBES)


def _sodium_accepts(public: bytes, data: bytes, signature: bytes) -> bool:
    try:
        crypto_sign_open(signature + data, public)
    except BadSignatureError:
        return False
    return True


def _openssl_accepts(public: bytes, data: bytes, signature: bytes) -> bool:
    from cryptography.exceptions import InvalidSignature
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey

    try:
        Ed25519PublicKey.from_public_bytes(public).verify(signature, data)
    except (InvalidSignature, ValueError):
        return False
    return True
