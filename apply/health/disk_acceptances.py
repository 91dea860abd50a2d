"""The replicated keys in which admins confirm that a LUN is one disk, or accept its smaller size.

They apply to all nodes. No node name begins with an underscore, so they never collide with `ack/<node>/<wwid>`.
"""

from collections.abc import Mapping

from msgspec.structs import replace

from apply.health.disk_identity import DiskConfirmation
from apply.health.maps.disk_risks import NOTHING_ACCEPTED, DiskAcceptance
from store.document import Options

DISK_PREFIX = "ack/_disk/"
SIZE_PREFIX = "ack/_size/"
_MAX_DIGITS = 19
"""The digits of the largest size that a block device can have."""


def confirmation_options(confirmation: DiskConfirmation) -> dict[str, str]:
    """Return the value of a key under `DISK_PREFIX`."""
    return {"serials": "\n".join(sorted(confirmation.serials)), "products": "\n".join(sorted(confirmation.products))}


def size_options(size: int) -> dict[str, str]:
    """Return the value of a key under `SIZE_PREFIX`."""
    return {"bytes": str(size)}


def read_disk_acceptances(acks: Mapping[str, tuple[str, Options]]) -> dict[str, DiskAcceptance]:
    """Return the acceptances by WWID. `acks` maps each key to its edit and its value. An invalid value accepts nothing."""
    accepted: dict[str, DiskAcceptance] = {}
    for key, (edit, options) in acks.items():
        if key.startswith(DISK_PREFIX):
            wwid = key.removeprefix(DISK_PREFIX)
            confirmation = DiskConfirmation(_lines(options.get("serials", "")), _lines(options.get("products", "")))
            accepted[wwid] = replace(accepted.get(wwid, NOTHING_ACCEPTED), confirmation=confirmation)
        elif key.startswith(SIZE_PREFIX) and (size := options.get("bytes", "")).isdecimal() and len(size) <= _MAX_DIGITS:
            wwid = key.removeprefix(SIZE_PREFIX)
            accepted[wwid] = replace(accepted.get(wwid, NOTHING_ACCEPTED), size=int(size), size_edit=edit)
    return accepted


def _lines(text: str) -> frozenset[str]:
    return frozenset(filter(None, text.split("\n")))
