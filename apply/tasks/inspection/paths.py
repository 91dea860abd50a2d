"""The interpretation of a path device's answer to the question which disk it is. This module does no I/O."""

import re
from enum import Enum, auto

from apply.host.scsi.devices import Answer, Identity, ScsiDevice

_DESIGNATOR_WWID = re.compile(r"[23][0-9a-f]{16,32}")
"""An EUI-64 or NAA designator. A disk that has such a WWID always includes it in its answer."""
_FORM_CHARS = 4
"""The beginning of a WWID that has the designator's type and the start of the vendor's name, as in `1IET`."""


class PathVerdict(Enum):
    """Where a device that was a path of a LUN leads now."""

    THIS_LUN = auto()
    OTHER_DISK = auto()
    UNMAPPED = auto()
    SILENT = auto()
    UNVERIFIABLE = auto()
    """The device answers as it did before, but the LUN's WWID is not derived from that answer, for example because udev assigned it."""


STALE = frozenset({PathVerdict.UNMAPPED, PathVerdict.OTHER_DISK})
"""The verdicts of a device that no longer leads to its LUN."""
ANSWERING = frozenset({PathVerdict.THIS_LUN, PathVerdict.UNVERIFIABLE})
"""The verdicts of a device that leads to its LUN, as far as that can be known."""
NON_SCSI_PREFIXES = ("nvme", "dasd")
"""The beginnings of the names of path devices that cannot be asked."""
USABLE_CHECKER_STATES = frozenset({"ready", "ghost"})


def verdict(wwid: str, device: ScsiDevice, identity: Identity) -> PathVerdict:
    """Return where a device leads, given its answer."""
    if identity.answer is not Answer.IDENTIFIED:
        return PathVerdict.UNMAPPED if identity.answer is Answer.UNMAPPED else PathVerdict.SILENT
    if wwid in identity.wwids:
        return PathVerdict.THIS_LUN
    if not identity.wwids or (identity.wwids <= device.wwids and not _DESIGNATOR_WWID.fullmatch(wwid)):
        return PathVerdict.UNVERIFIABLE
    return PathVerdict.OTHER_DISK


def verdict_before_change(wwid: str, device: ScsiDevice, identity: Identity) -> PathVerdict:
    """Return where a device leads, for a caller that would damage another disk. Only a WWID that udev has assigned is unverifiable.

    After a rescan, the kernel has cached the other disk's answer, so an unchanged answer proves nothing.
    """
    result = verdict(wwid, device, identity)
    has_same_form = any(other[:_FORM_CHARS] == wwid[:_FORM_CHARS] for other in identity.wwids)
    is_derived_from_answer = has_same_form or _DESIGNATOR_WWID.fullmatch(wwid)
    return PathVerdict.OTHER_DISK if result is PathVerdict.UNVERIFIABLE and is_derived_from_answer else result


def map_uuid(wwid: str) -> str:
    """Return the device-mapper UUID of a LUN's map."""
    return f"mpath-{wwid}"


def is_listed_as_path(wwid: str, device: ScsiDevice) -> bool:
    """Return whether the kernel takes a device for a path of the LUN, because of its cached WWID or because it is in the LUN's map."""
    return wwid in device.wwids or map_uuid(wwid) in device.holders
