"""Fuzz targets for input from other nodes: gossip messages, join requests and replies, and join tokens."""

from contextlib import suppress
from pathlib import Path

import msgspec

from gossip.join.client import check_join_reply
from gossip.join.messages import JoinMember, JoinReply, JoinRequest, decode_request
from gossip.join.token_text import encode_token_text
from gossip.join.tokens import JoinToken
from gossip.wire.codec import HEADER_BYTES, BadMessage, UnknownClass, decode_message, encode_message
from gossip.wire.messages import SESSION_BYTES, Delta
from store.errors import PathmeshError
from store.replica.edits import EditError, decode_edit

_ENDPOINT = "tcp://127.0.0.1:7946"
_TOKEN = JoinToken((_ENDPOINT, "tcp://[::1]:7947", "tcp://localhost:7947"), "a" * 40, "0123456789", bytes(32), 1_800_000_000, "c" * 32)
_MEMBER = JoinMember(name="n1", actor=bytes(16), curve_key="a" * 40, signing_key=bytes(32), endpoint=_ENDPOINT)
_REQUEST = JoinRequest(version_min=1, version_max=1, token_id=_TOKEN.id, secret=_TOKEN.secret, **msgspec.structs.asdict(_MEMBER))
_REPLY = JoinReply(ok=True, code="ok", message="welcome", hint="none", cluster="c" * 32, sponsor="n1", members=(_MEMBER,))

MESSAGE_SAMPLES = tuple(path.read_bytes() for path in sorted(Path(__file__).parents[2].glob("tests/data/golden/frames-*/*.frames")))
JOIN_SAMPLES = (msgspec.msgpack.encode(_REQUEST), msgspec.msgpack.encode(_REPLY))
TOKEN_SAMPLES = (_TOKEN.text().encode(), msgspec.msgpack.encode(_TOKEN))


class MayRefuse:
    """A context manager that suppresses a `PathmeshError`, provided that its text is one line without control characters."""

    def __enter__(self) -> None:
        pass

    def __exit__(self, _kind: object, error: BaseException | None, _trace: object) -> bool:
        if not isinstance(error, PathmeshError):
            return False
        assert (error.message + error.hint).isprintable(), ascii(error.message + error.hint)
        return True


def fuzz_codec(data: bytes) -> bool:
    """Check that a header and body are either rejected or can be re-encoded. Also try them with a corrected length field."""
    header, body = data[:HEADER_BYTES], data[HEADER_BYTES:]
    with suppress(BadMessage, UnknownClass):
        decode_message(header, body)
    try:
        message = decode_message(header[: -SESSION_BYTES - 4] + len(body).to_bytes(4) + header[-SESSION_BYTES:], body)
    except (BadMessage, UnknownClass) as refusal:
        assert str(refusal).isprintable(), ascii(refusal)
        return False
    for raw in message.edits if isinstance(message, Delta) else ():
        with suppress(EditError):
            decode_edit(raw)
    try:
        frames = encode_message(message)
    except BadMessage:  # with its omitted fields filled in, the message exceeds the size limit
        return True
    assert encode_message(decode_message(*frames)) == frames
    return True


def fuzz_join(data: bytes) -> bool:
    """Check that a join request or reply is either rejected or survives a round trip."""
    with MayRefuse():
        request = decode_request(data)
        assert decode_request(msgspec.msgpack.encode(request)) == request
        return True
    with MayRefuse():
        reply = check_join_reply(_ENDPOINT, data)
        assert reply.ok and check_join_reply(_ENDPOINT, msgspec.msgpack.encode(reply)) == reply
        return True
    return False


def fuzz_token(data: bytes) -> bool:
    """Check that a token is either rejected or survives a round trip. Try the bytes as its text, and as a payload with a valid checksum."""
    for text in (data.decode(errors="surrogateescape"), encode_token_text(data)):
        with MayRefuse():
            parsed = JoinToken.parse(text)
            assert JoinToken.parse(parsed.text()) == parsed
            return True
    return False
