"""The reasons why a connection to a peer fails. They are local observations, and are never sent to other nodes."""

from enum import StrEnum
from typing import NamedTuple


class FailureReason(StrEnum):
    """The observed failure, in the order of a connection's stages."""

    UNRESOLVED = "unresolved"
    NO_ANSWER = "no-answer"
    REFUSED = "refused"
    HANDSHAKE_TIMEOUT = "handshake-timeout"
    HANDSHAKE_FAILED = "handshake-failed"
    HANDSHAKE_REJECTED = "handshake-rejected"
    SILENT = "silent"
    REPEATED_SILENCE = "repeated-silence"


class ConnectionFailure(NamedTuple):
    """The last failure of the connection to one peer."""

    reason: FailureReason
    endpoint: str
    address: str = ""
    """The IP address that was tried, if the endpoint has a host name."""
    error: str = ""
    """The kernel's error for the TCP connection, if it adds to the reason."""
    lookup_error: str = ""
    """Why the host name did not resolve. `address` is then the last one that worked."""


class Connected(NamedTuple):
    """The circumstances of a successful handshake, which help to explain a later silence. See `ConnectionFailure` for the texts."""

    endpoint: str
    address: str = ""
    lookup_error: str = ""
    follows_stall: bool = False
    """Whether the previous connection lasted long enough for TCP's timeout, and was lost although the very next attempt succeeded."""


LinkReport = ConnectionFailure | Connected | None
"""A link's latest outcome. None means that the last failure no longer applies."""
