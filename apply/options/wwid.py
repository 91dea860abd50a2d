"""WWIDs and aliases: what they may look like, and which WWID somebody means.

A WWID is the exact string that multipathd shows as a map's `uuid`, case included.
"""

import re
from dataclasses import dataclass
from functools import lru_cache

from apply.options.problems import shown
from apply.options.values import WWID
from apply.options.wwid_notations import meaning
from store.errors import UsageError

RESERVED = frozenset({"global", "defaults"})
DM_WWID_LIMIT = 122
"""Device-mapper uuids hold 128 characters, of which `mpath-` and the end take 6: a longer WWID never becomes a map."""

_BY_ID_PREFIXES = ("dm-uuid-mpath-", "scsi-", "nvme-", "ata-", "virtio-", "usb-")
_DEVICE = re.compile(r"sd[a-z]+\d*|dm-\d+|nvme\d+(c\d+)?n\d+(p\d+)?|vd[a-z]+\d*|dasd[a-z]+\d*")
_HCTL = re.compile(r"\d+:\d+:\d+:\d+")
_FRIENDLY = re.compile(r"mpath[a-z]+")
_ALIAS = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.:+@=-]{0,126}")
_NOT_IN_ALIAS = re.compile(r"[^A-Za-z0-9_.:+@=-]")
_ALIAS_OF_DEVICE = re.compile(r"dm-\d+|sd[a-z]+|nvme\d+.*|\d+:\d+")
_NAA = re.compile(r"(?:wwn-0x|naa\.|0x)([0-9a-fA-F]{16}|[0-9a-fA-F]{32})|([56][0-9a-fA-F]{15}|[56][0-9a-fA-F]{31})")
_HEX_WWID = re.compile(r"[23][0-9a-fA-F]{16,}")
_EMBEDDED = re.compile(r"(?<![0-9a-f])(?:36[0-9a-f]{31}|35[0-9a-f]{15})(?![0-9a-f])")
_UNSAFE_IN_DM_NAMES = re.compile(r"[^A-Za-z0-9#+.:=@_-]")


def read_wwid(text: str) -> str:
    """The WWID that a text means, in whatever notation (see `apply.options.wwid_notations`); UsageError `bad-wwid` says why it is none."""
    found = meaning(text)
    if found.fault or not found.wwids:
        raise _bad_wwid(text, found.fault, found.instead)
    return check_wwid(found.wwids[0])


@lru_cache(maxsize=256)
def check_wwid(text: str) -> str:
    """`text` itself if a section can have it as its WWID; raises UsageError, with the WWID that was probably meant as its hint.

    All nodes decide alike by this which stored sections are LUNs: what it takes changes only with the next cluster level.
    """
    why = _wwid_fault(text)
    if not why and not _is_other_notation(text):
        return text
    found = meaning(text)
    meant = found.instead if found.fault else found.wwids[:1]
    raise _bad_wwid(text, why or found.fault, tuple(wwid for wwid in meant if wwid != text and not _wwid_fault(wwid)))


def _bad_wwid(text: str, why: str, instead: tuple[str, ...]) -> UsageError:
    if not instead and (inside := _EMBEDDED.search(text.lower())) is not None and inside[0] != text:
        instead = (inside[0],)
    hint = (
        f"did you mean {' or '.join(instead)}?"
        if instead
        else "'multipathd show paths format \"%d %w\"' lists the WWIDs of a node's devices"
    )
    return UsageError(f"{shown(text)} is not a WWID{': ' if why else ' as multipathd shows it'}{why}", code="bad-wwid", hint=hint)


def _is_other_notation(text: str) -> bool:
    """Whether a text that could be a WWID is a notation that no section was ever stored under."""
    candidate = re.sub(r"-part\d+$", "", text) if "-part" in text else text
    for prefix in _BY_ID_PREFIXES:
        candidate = candidate.removeprefix(prefix)
    number = _NAA.fullmatch(candidate)
    if number is not None:
        candidate = "3" + (number[1] or number[2])
    if _HEX_WWID.fullmatch(candidate):
        candidate = candidate.lower()
    return candidate != text and not _wwid_fault(candidate)


def device_path(wwid: str) -> str:
    """The path of a map's device that neither its alias nor a path device can take away.

    udev makes this link from the device-mapper uuid, in which libdevmapper writes characters outside its own set as `\\xNN`.
    """
    mangled = _UNSAFE_IN_DM_NAMES.sub(lambda match: f"\\x{ord(match[0]):02x}", wwid)
    return f"/dev/disk/by-id/dm-uuid-mpath-{mangled}"


@dataclass(frozen=True)
class AliasType:
    """The name of a map. Another one is mangled by libdevmapper and sends multipathd into a loop, or costs the map."""

    @property
    def text(self) -> str:
        return "a name of 1 to 127 letters, digits and _ . : + @ = -, beginning with a letter, digit or _, and unlike sda, dm-0 and mpatha"

    def parse(self, value: str) -> str:
        fault = _alias_fault(value)
        if fault:
            raise ValueError(fault)
        return value


def _wwid_fault(text: str) -> str:
    """What is wrong with a WWID, or nothing."""
    if not text:
        return "it is empty"
    if text in RESERVED:
        return "the word is reserved"
    if _DEVICE.fullmatch(text) or text.startswith("/dev/"):
        return "it is the name of a device, which changes from boot to boot"
    if _HCTL.fullmatch(text):
        return "it is the address of a path, which changes from boot to boot"
    if _FRIENDLY.fullmatch(text) or text.startswith("dm-name-"):
        return "it is the name of a map, which every node may give differently"
    if len(text) > 127:
        return "it is longer than 127 characters"
    if not WWID.fullmatch(text):
        return "it may hold letters, digits and . _ : + = @ , - only, and begins with a letter or digit"
    return ""


def _alias_fault(text: str) -> str:
    """Why a text is no alias, or nothing."""
    if text == "control":
        return "device-mapper keeps this name for itself"
    if _FRIENDLY.fullmatch(text):
        return "multipathd gives such names by itself, and not the same on every node"
    if _ALIAS_OF_DEVICE.fullmatch(text):
        return "the kernel gives such names to devices"
    if len(text) > 127:
        return f"it has {len(text)} characters"
    if _ALIAS.fullmatch(text):
        return ""
    strange = _NOT_IN_ALIAS.search(text)
    if strange is None:
        return f"it begins with {text[0]!r}" if text else "it is empty"
    return f"it has {'a blank' if strange[0] == ' ' else repr(strange[0])} in it"
