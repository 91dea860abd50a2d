"""The alert delivery state that a node gossips to its peers and stores across restarts.

This state never contains a URL, a password or a program name.
"""

from collections.abc import Mapping
from typing import Annotated

import msgspec

from store.health.cells import ALERT_DESTINATION
from store.health.detail import Detail
from store.kv import decode_json

DESTINATION_KIND = ALERT_DESTINATION
"""The kind of the cells that contain a `DeliveryReport` and of the records that contain a `SentAlert`. Both are keyed by destination id."""

Fingerprints = Mapping[str, str]
"""A summary of a set of problems: maps each key (`NODE CODE`) to a hash of the problems under that key."""
DownPorts = Mapping[str, str]
"""By node, the hashes of the ports of its down paths, separated by spaces."""
_Count = Annotated[int, msgspec.Meta(ge=0, le=2**53)]
_ShortText = Annotated[str, msgspec.Meta(max_length=112, pattern="^[ -~]*$")]


class SubjectMark(Detail, frozen=True):
    """The hash of an alert's subject, and the number with which that subject ends if it is a repetition."""

    hash: _ShortText = ""
    update: _Count = 0


class SentAlert(Detail, frozen=True):
    """The last alert that a destination received.

    `number` is its sequence number at that destination, `by` the sending node and `at` the sender's wall time. `marks` are the
    fingerprints of the problems at that time. Older versions record no `ports` and no `subject`.
    """

    number: _Count = 0
    by: _ShortText = ""
    at: _Count = 0
    marks: Mapping[str, _ShortText] = {}
    ports: DownPorts | msgspec.UnsetType = msgspec.UNSET
    subject: SubjectMark | msgspec.UnsetType = msgspec.UNSET


class DeliveryReport(Detail, frozen=True):
    """One node's delivery state for one destination.

    `failed` is 0 if the node's last attempt succeeded. Otherwise it is a failure number, higher than that of every earlier failure
    on any node. `cleared` means that the destination has accepted a message, from any node, since the failures up to that number.
    """

    sent: SentAlert = msgspec.field(default_factory=SentAlert)
    failed: _Count = 0
    cleared: _Count | msgspec.UnsetType = msgspec.UNSET


def decode_sent(record: bytes) -> SentAlert:
    """Decode a stored record. An unreadable record is treated as if no alert had been sent."""
    return decode_json(record, SentAlert) or SentAlert()
