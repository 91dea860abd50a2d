"""What a node tells the others of its alerts, and keeps for its next start. It holds no URL, password or program's name. Pure."""

from collections.abc import Mapping, Sequence
from typing import Annotated

import msgspec

from store.codes.entry import Code
from store.health.detail import Detail

DESTINATION = "alerts.destination"
"""The kind of the cells with a `Report`, and of the records with a `Sent`; the id is the destination's."""
AGENT = ("alerts.agent", "agent")
"""Kind and id of the cell with `OwnFindings`."""

Marks = Mapping[str, str]
"""What is wrong, in short: by `NODE CODE`, a hash of what it is about."""
_Count = Annotated[int, msgspec.Meta(ge=0, le=2**53)]
_Short = Annotated[str, msgspec.Meta(max_length=112, pattern="^[ -~]*$")]


class Sent(Detail, frozen=True):
    """The last message that a destination got: its number there, its sender, the sender's wall time, and what stood then."""

    number: _Count = 0
    by: _Short = ""
    at: _Count = 0
    marks: Mapping[str, _Short] = {}


class Report(Detail, frozen=True):
    """One destination on one node. `failed` is 0 if its last try worked; else higher than that of all who failed before.

    `cleared` says that the destination has accepted a message, from any node, since the failures up to that number.
    """

    sent: Sent = msgspec.field(default_factory=Sent)
    failed: _Count = 0
    cleared: _Count | msgspec.UnsetType = msgspec.UNSET


class OwnFindings(Detail, frozen=True):
    """What an agent alone knows of itself, so that it does not matter who sends."""

    codes: Sequence[Code] = []


def decode_sent(record: bytes) -> Sent:
    """A record; one that cannot be read says that nothing was sent."""
    try:
        return msgspec.json.decode(record, type=Sent)
    except (msgspec.DecodeError, UnicodeDecodeError):
        return Sent()
