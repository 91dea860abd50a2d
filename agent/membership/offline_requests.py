"""Short texts that an operator carries from one node to another: a request for new keys, a vote. None of them is secret."""

import base64
import hashlib
import re

from store.errors import UsageError

REQUEST, VOTE = "pmk1", "pmv1"
_WORDS = {REQUEST: ("request for new keys", "pathmesh key status"), VOTE: ("vote", "pathmesh member vote")}
_CHECK_BYTES = 6


def slip(kind: str, cluster: str, content: bytes) -> str:
    """One word that holds the content."""
    return f"{kind}.{base64.urlsafe_b64encode(content + _check(kind, cluster, content)).decode().rstrip('=')}"


def read_slips(kind: str, cluster: str, text: str) -> list[bytes]:
    """The contents of all of this kind in a text. UsageError if there is none, or one is damaged or of another cluster."""
    what, command = _WORDS[kind]
    found = []
    for number, word in enumerate(re.findall(rf"{kind}\.([A-Za-z0-9_-]*)", text), 1):
        data = base64.urlsafe_b64decode(word + "==") if len(word) % 4 != 1 else b""
        content = data[:-_CHECK_BYTES]
        if data[-_CHECK_BYTES:] != _check(kind, cluster, content):
            raise UsageError(
                f"{what} {number} is cut short, mistyped, or of another cluster", code="bad-text", hint=f"`{command}` shows it"
            )
        found.append(content)
    if not found:
        raise UsageError(f"the text holds no {what}: one begins with `{kind}.`", code="bad-text", hint=f"`{command}` shows it")
    return found


def _check(kind: str, cluster: str, content: bytes) -> bytes:
    return hashlib.sha256(f"{kind} {cluster} ".encode() + content).digest()[:_CHECK_BYTES]
