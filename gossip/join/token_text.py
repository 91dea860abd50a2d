"""The text encoding of join tokens, which tolerates the changes that mail programs, chats and terminals make.

The text is `pmj1.` followed by the base64url encoding of the payload length (2 bytes, big-endian), the first 4 bytes of the
payload's SHA-256, and the payload. The parser can therefore strip surrounding and inserted characters, and still detect a truncated
or mistyped token. Error messages never include the token, because anyone who has it can join.
"""

import base64
import hashlib
import re
import unicodedata
from enum import StrEnum

from store.errors import UsageError

TOKEN_MAX_CHARS = 4096
"""Maximum length of a token. Eight endpoints of maximum length and the other fields fit."""
READ_CHARS = 4 * TOKEN_MAX_CHARS
"""Only this many characters of the input are examined."""

_PREFIX = "pmj1."
_START = re.compile(r"pmj[0-9]{1,6}\.")
_ID = re.compile(r"[0-9a-f]{10}")
_BASE64URL = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
_INSERTED = re.compile(r"""[\s>|=\\"'`*]+""")
"""Characters inserted at line breaks: whitespace, mail quote marks, and the line continuation marks of encodings and shells."""
_HEADER_BYTES = 6

NEW_TOKEN_HINT = "Run `pathmesh token create` on an admin node to get a new token"


class TokenCode(StrEnum):
    """The reason for rejecting a token, used as the `code` of a UsageError."""

    MALFORMED = "token-malformed"
    TRUNCATED = "token-truncated"
    CHECKSUM = "token-checksum"
    VERSION = "token-version"
    UNKNOWN = "token-unknown"
    """This node never issued the token, has purged it, or the secret is wrong."""
    EXPIRED = "token-expired"
    USED = "token-used"
    REVOKED = "token-revoked"


def encode_token_text(payload: bytes) -> str:
    """Encode a payload as token text."""
    raw = len(payload).to_bytes(2, "big") + _checksum(payload) + payload
    return _PREFIX + base64.urlsafe_b64encode(raw).rstrip(b"=").decode()


def decode_token_text(text: str) -> bytes:
    """Return the payload of the token in a text. Raises only UsageError with a `TokenCode`."""
    body = _body(text)
    if len(body) > 40 and body in (body.lower(), body.upper()):
        raise _damaged("it was converted to all upper or all lower case")
    # A single trailing character encodes no whole byte, so the text was truncated inside a group of four.
    cut = len(body) % 4 == 1
    raw = base64.urlsafe_b64decode(body[: len(body) - cut] + "=" * (-(len(body) - cut) % 4))
    payload, size = raw[_HEADER_BYTES:], int.from_bytes(raw[:2], "big")
    if len(raw) < _HEADER_BYTES or len(payload) < size:
        hint = "Copy the whole token, which may span several lines"
        raise UsageError("the end of the join token is missing", code=TokenCode.TRUNCATED, hint=hint)
    if (cut or len(payload) > size) and raw[2:_HEADER_BYTES] == _checksum(payload[:size]):
        hint = "Copy only the token. To set the node's name, use --name"
        raise UsageError("the join token is followed by extra characters", code=TokenCode.CHECKSUM, hint=hint)
    if cut or len(payload) != size or raw[2:_HEADER_BYTES] != _checksum(payload):
        raise _damaged("the checksum does not match")
    return payload


def is_truncated_token(text: str) -> bool:
    """Return whether the text contains the start of a token but not its end."""
    try:
        decode_token_text(text)
    except UsageError as error:
        return error.code == TokenCode.TRUNCATED
    return False


def malformed_token(reason: str) -> UsageError:
    """Return the error for a text that is not a token."""
    return UsageError(f"not a join token: {reason}", code=TokenCode.MALFORMED, hint=NEW_TOKEN_HINT)


def _damaged(reason: str) -> UsageError:
    return UsageError(
        f"the join token is damaged: {reason}", code=TokenCode.CHECKSUM, hint="Copy and paste the token again instead of typing it"
    )


def _body(text: str) -> str:
    """Return the base64url text after the prefix, without surrounding or inserted characters."""
    clean = "".join(c for c in text[:READ_CHARS] if unicodedata.category(c) != "Cf")  # soft hyphens, zero-width blanks, byte order marks
    text = _INSERTED.sub("", clean)
    start = _START.search(text)
    if start is None:
        raise _missing_prefix_error(text)
    if start[0] != _PREFIX:
        raise UsageError(
            f"the join token has format {start[0][:-1]}, but this version of Pathmesh supports only {_PREFIX[:-1]}",
            code=TokenCode.VERSION,
            hint="Install the same version of Pathmesh on both nodes",
        )
    body = text[start.end() :]
    while body and not body[-1].isalnum() and body[-1] not in _BASE64URL:
        body = body[:-1]  # trailing punctuation, such as a full stop, comma or bracket
    if len(body) > TOKEN_MAX_CHARS:
        raise malformed_token(f"it is longer than {TOKEN_MAX_CHARS} characters")
    invalid = body.strip(_BASE64URL)
    if invalid:
        raise malformed_token(f"it contains the invalid character {invalid[0]!r}")
    return body


def _missing_prefix_error(word: str) -> UsageError:
    if not word:
        return malformed_token("it is empty")
    if _ID.fullmatch(word):
        return malformed_token("this is a token ID, which cannot be used to join")
    if len(word) > len(_PREFIX) + 40 and not word.strip(_BASE64URL + "."):
        hint = f"Copy the whole token, starting with {_PREFIX!r}"
        return UsageError("the beginning of the join token is missing", code=TokenCode.MALFORMED, hint=hint)
    return malformed_token(f"it does not begin with {_PREFIX!r}")


def _checksum(payload: bytes) -> bytes:
    return hashlib.sha256(payload).digest()[: _HEADER_BYTES - 2]
