"""Fuzz targets for input from other nodes: gossip messages, join requests and replies, and join tokens."""

from contextlib import suppress
from pathlib import Path

import msgspec

from gossip.join.client import accepted
from gossip.join.messages import JoinMember, JoinReply, JoinRequest, decode_request
from gossip.join.token_text import wrap
from gossip.join.tokens import JoinToken
from gossip.wire.codec import HEADER_BYTES, BadMessage, UnknownClass, decode, encode
from gossip.wire.messages import SESSION_BYTES, Delta
from store.errors import PathmeshError
from store.replica.edits import EditError, decode_edit

_ENDPOINT = "tcp://127.0.0.1:7946"
_TOKEN = JoinToken((_ENDPOINT, "tcp://[::1]:7947", "tcp://localhost:7947"), "a" * 40, "0123456789", bytes(32), 1_800_000_000, "c" * 32)
_MEMBER = JoinMember(name="n1", actor=bytes(16), curve_key="a" * 40, signing_key=bytes(32), endpoint=_ENDPOINT)
_REQUEST = JoinRequest(version_min=1, version_max=1, token_id=_TOKEN.id, secret=_TOKEN.secret, **msgspec.structs.asdict(_MEMBER))
_REPLY = JoinReply(ok=True, code="ok", message="welcome", hint="none", cluster="c" * 32, sponsor="n1", members=(_MEMBER,))

MESSAGES = tuple(path.read_bytes() for path in sorted(Path(__file__).parents[2].glob("tests/data/golden/frames-*/*.frames")))
JOINS = (msgspec.msgpack.encode(_REQUEST), msgspec.msgpack.encode(_REPLY))
TOKENS = (_TOKEN.text().encode(), msgspec.msgpack.encode(_TOKEN))


class MayRefuse:
    """A context manager that suppresses a `PathmeshError`, provided that its text is one line without control characters."""

    def __enter__(self) -> None:
        pass

    def __exit__(self, _kind: object, error: BaseException | None, _trace: object) -> bool:
        if not isinstance(error, PathmeshError):
            return False
        assert (error.message + error.hint).isprintable(), ascii(error.message + error.hint)
        return True


def codec(data: bytes) -> bool:
    """Check that a header and body are either rejected or can be re-encoded. Also try them with a corrected length field."""
    header, body = data[:HEADER_BYTES], data[HEADER_BYTES:]
    with suppress(BadMessage, UnknownClass):
        decode(header, body)
    try:
        message = decode(header[: -SESSION_BYTES - 4] + len(body).to_bytes(4) + header[-SESSION_BYTES:], body)
    except (BadMessage, UnknownClass) as refusal:
        assert str(refusal).isprintable(), ascii(refusal)
        return False
    for raw in message.edits if isinstance(message, Delta) else ():
        with suppress(EditError):
            decode_edit(raw)
    try:
        frames = encode(message)
    except BadMessage:  # with its omitted fields filled in, the message exceeds the size limit
        return True
    assert encode(decode(*frames)) == frames
    return True


def join(data: bytes) -> bool:
    """Check that a join request or reply is either rejected or survives a round trip."""
    with MayRefuse():
        request = decode_request(data)
        assert decode_request(msgspec.msgpack.encode(request)) == request
        return True
    with MayRefuse():
        reply = accepted(_ENDPOINT, data)
        assert reply.ok and accepted(_ENDPOINT, msgspec.msgpack.encode(reply)) == reply
        return True
    return False


def token(data: bytes) -> bool:
    """Check that a token is either rejected or survives a round trip. Try the bytes as its text, and as a payload with a valid checksum."""
    for text in (data.decode(errors="surrogateescape"), wrap(data)):
        with MayRefuse():
            parsed = JoinToken.parse(text)
            assert JoinToken.parse(parsed.text()) == parsed
            return True
    return False
