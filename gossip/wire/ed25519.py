"""Ed25519 (RFC 8032): libsodium signs and takes the ordinary signatures, OpenSSL judges all others.

All nodes must judge a signature alike, and the rule is OpenSSL's. libsodium is smaller and faster and checks the same equation, but also
refuses points of small order and keys that are not written canonically. So its yes counts, and after its no OpenSSL is loaded and asked.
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
"""Signatures of no bytes that OpenSSL refuses: one holds only when multiplied by the cofactor, one has an S beyond the group's order."""


class Signer:
    """A key pair, made of its 32 secret bytes."""

    def __init__(self, secret: bytes) -> None:
        self.secret = secret
        self.public, self._pair = crypto_sign_seed_keypair(secret)

    @classmethod
    def generate(cls) -> "Signer":
        """Make a new pair from the operating system's random source."""
        return cls(secrets.token_bytes(KEY_BYTES))

    def sign(self, data: bytes) -> bytes:
        """The signature of `data`; always the same."""
        return crypto_sign(data, self._pair)[:SIGNATURE_BYTES]


def verify(public: bytes, data: bytes, signature: bytes) -> bool:
    """Whether `signature` is `public`'s signature of `data`; any malformed argument is simply False."""
    if len(public) != KEY_BYTES or len(signature) != SIGNATURE_BYTES:
        return False
    return (_sodium_is_strict() and _sodium_takes(public, data, signature)) or _openssl_takes(public, data, signature)


@cache
def _sodium_is_strict() -> bool:
    """Whether this libsodium refuses what OpenSSL does: the RFC allows a laxer equation, and another version or build may use it."""
    return not any(_sodium_takes(bytes.fromhex(_PROBE_KEY), b"", bytes.fromhex(probe)) for probe in _PROBES)


def _sodium_takes(public: bytes, data: bytes, signature: bytes) -> bool:
    try:
        crypto_sign_open(signature + data, public)
    except BadSignatureError:
        return False
    return True


def _openssl_takes(public: bytes, data: bytes, signature: bytes) -> bool:
    from cryptography.exceptions import InvalidSignature
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey

    try:
        Ed25519PublicKey.from_public_bytes(public).verify(signature, data)
    except (InvalidSignature, ValueError):
        return False
    return True
