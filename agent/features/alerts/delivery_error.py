"""The failure of a delivery, in words that reveal no secret."""

import os
import socket
import ssl


class DeliveryError(Exception):
    """A failed delivery attempt.

    `reason` is safe to show to anyone. `response` is the destination's own error text, shown only to the admin who requested a test.
    `refused` means that the same attempt will probably fail again.
    """

    def __init__(self, reason: str, response: str = "", *, refused: bool = False) -> None:
        super().__init__(reason)
        self.reason, self.response, self.refused = reason, response, refused


def describe_error(error: BaseException) -> str:
    """Describe an error without quoting its message, which may contain a secret."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return "the server's certificate is untrusted, has expired, or does not match the host name"
    if isinstance(error, ssl.SSLError):
        return "the TLS handshake failed"
    if isinstance(error, socket.gaierror):
        return "the server's host name cannot be resolved"
    if isinstance(error, TimeoutError):
        return "timed out waiting for a response"
    if isinstance(error, OSError) and error.errno:
        return os.strerror(error.errno).lower()
    return f"the connection was interrupted ({type(error).__name__})"


def response_text(response: bytes | str) -> str:
    """Return the beginning of a destination's own error text."""
    return (response if isinstance(response, str) else response.decode(errors="replace"))[:400]
