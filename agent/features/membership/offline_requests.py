"""Key-rotation requests and votes, encoded as one-line strings that an operator copies between nodes. They are not secret."""

import base64
import hashlib
import re

from store.errors import UsageError

KEY_REQUEST_PREFIX, VOTE_PREFIX = "pmk1", "pmv1"
_NOUN_AND_COMMAND = {KEY_REQUEST_PREFIX: ("request for new keys", "pathmesh key status"), VOTE_PREFIX: ("vote", "pathmesh node vote")}
_CHECKSUM_BYTES = 6


def encode_offline_request(kind: str, cluster: str, content: bytes) -> str:
    """Encode a request or a vote as a single word, with a checksum that ties it to the cluster."""
    return f"{kind}.{base64.urlsafe_b64encode(content + _checksum(kind, cluster, content)).decode().rstrip('=')}"


def decode_offline_requests(kind: str, cluster: str, text: str) -> list[bytes]:
    """Decode all requests of this kind in a text. Raises UsageError if there is none, or if one is damaged or from another cluster."""
    noun, command = _NOUN_AND_COMMAND[kind]
    contents = []
    for number, word in enumerate(re.findall(rf"{kind}\.([A-Za-z0-9_-]*)", text), 1):
        data = base64.urlsafe_b64decode(word + "==") if len(word) % 4 != 1 else b""
        content = data[:-_CHECKSUM_BYTES]
        if data[-_CHECKSUM_BYTES:] != _checksum(kind, cluster, content):
            raise UsageError(
                f"{noun} {number} is truncated, mistyped, or from another cluster", code="bad-text", hint=f"Copy it again from `{command}`"
            )
        contents.append(content)
    if not contents:
        raise UsageError(f"the text contains no {noun} (expected `{kind}.…`)", code="bad-text", hint=f"Copy the {noun} from `{command}`")
    return contents


def _checksum(kind: str, cluster: str, content: bytes) -> bytes:
    return hashlib.sha256(f"{kind} {cluster} ".encode() + content).digest()[:_CHECKSUM_BYTES]
