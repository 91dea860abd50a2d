"""Ed25519 verification, which must agree with OpenSSL because nodes of earlier versions use only OpenSSL."""

import hashlib
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from itertools import product

import pytest
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey
from hypothesis import given
from hypothesis import strategies as st
from nacl.bindings import crypto_core_ed25519_add as add
from nacl.bindings import crypto_scalarmult_ed25519_base_noclamp as times_base

from gossip.wire import ed25519
from gossip.wire.ed25519 import Signer, verify_signature
from scripts.cluster.patience import patient

PRIME = 2**255 - 19
ORDER = 2**252 + 27742317777372353535851937790883648493
OF_ORDER_8 = bytes.fromhex("26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05")


def openssl_verifies(public: bytes, data: bytes, signature: bytes) -> bool:
    try:
        Ed25519PublicKey.from_public_bytes(public).verify(signature, data)
    except (InvalidSignature, ValueError):
        return False
    return True


def encoded(number: int) -> bytes:
    return number.to_bytes(32, "little")


def points(scalar: int) -> list[tuple[int, bytes]]:
    """Return (scalar, point) pairs: the 14 encodings of the 8 points of small order, and an ordinary point plus each of the 8."""
    small = [OF_ORDER_8]
    while len(small) < 8:
        small.append(add(small[-1], OF_ORDER_8))
    assert small.index(encoded(1)) == 7
    written = {*small, *(encoded(y | sign << 255) for y in (1, PRIME - 1, PRIME, PRIME + 1) for sign in (0, 1))}
    assert len(written) == 14
    return [(0, point) for point in sorted(written)] + [(scalar, add(times_base(encoded(scalar)), point)) for point in small]


def signed(key: tuple[int, bytes], nonce: tuple[int, bytes], data: bytes, more: int = 0) -> bytes:
    """Return a signature that is valid up to points of small order, with `more` added to its S."""
    challenge = int.from_bytes(hashlib.sha512(nonce[1] + key[1] + data).digest(), "little")
    return nonce[1] + encoded((nonce[0] + challenge * key[0]) % ORDER + more)


def odd_cases() -> Iterator[tuple[bytes, bytes, bytes]]:
    beyond = [(0, encoded(y)) for y in range(PRIME + 2, 2**255)]
    for key, nonce, data, more in product(points(5) + beyond, points(7), (b"", b"edit"), (0, ORDER)):
        yield key[1], data, signed(key, nonce, data, more)


@pytest.mark.slow
def test_odd_signatures_are_verified_as_openssl_does() -> None:
    verdicts: Counter[tuple[bool, bool]] = Counter()
    for case in odd_cases():
        before = openssl_verifies(*case)
        assert verify_signature(*case) == before, case
        verdicts[before, ed25519._sodium_accepts(*case)] += 1
    assert verdicts[True, True] and verdicts[False, False]
    assert verdicts[True, False], "the libraries do differ"


@given(st.binary(min_size=32, max_size=32), st.binary(), st.integers(0, 96 * 8 - 1))
def test_keys_and_signatures_are_the_same_and_damage_is_refused(secret: bytes, data: bytes, bit: int) -> None:
    signer, former = Signer(secret), Ed25519PrivateKey.from_private_bytes(secret)
    signature = signer.sign(data)
    assert (signer.public, signature) == (former.public_key().public_bytes_raw(), former.sign(data))
    assert verify_signature(signer.public, data, signature)
    damaged = (int.from_bytes(signer.public + signature) ^ 1 << bit).to_bytes(96)
    assert not verify_signature(damaged[:32], data, damaged[32:])


def test_no_byte_moves_between_signature_and_data() -> None:
    signer = Signer.generate()
    signature = signer.sign(b"edit")
    assert not verify_signature(signer.public, b"dit", signature + b"e")
    assert not verify_signature(signer.public, signature[63:] + b"edit", signature[:63])
    assert not verify_signature(signer.public + b"\0", b"edit", signature)


@pytest.mark.parametrize(("nonce", "more"), [(points(7)[14], 0), (points(7)[-1], ORDER)], ids=["cofactor", "large S"])
def test_a_more_permissive_libsodium_is_not_used(monkeypatch: pytest.MonkeyPatch, nonce: tuple[int, bytes], more: int) -> None:
    key = points(5)[-1]
    wrong = (key[1], b"", signed(key, nonce, b"", more))
    monkeypatch.setattr(ed25519, "_sodium_accepts", lambda *case: case == wrong)
    monkeypatch.setattr(ed25519, "_sodium_is_strict", ed25519._sodium_is_strict.__wrapped__)
    assert not verify_signature(*wrong)


def test_good_signatures_need_no_second_library() -> None:
    program = (
        "import sys\nfrom gossip.wire.keys import NodeKeys\nfrom gossip.wire.ed25519 import verify_signature\n"
        "keys = NodeKeys.generate()\n"
        "assert verify_signature(keys.signing_public, b'', keys.sign(b'')) and 'cryptography' not in sys.modules"
    )
    subprocess.run([sys.executable, "-c", program], check=True, timeout=patient(30))
