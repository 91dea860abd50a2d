"""Validation of WWIDs and aliases.

A WWID is the exact, case-sensitive string that multipathd shows as a map's `uuid`.
"""

import re
from dataclasses import dataclass
from functools import lru_cache

from apply.options.values import WWID_PATTERN
from apply.options.wwid_notations import interpret_wwid
from store.errors import UsageError, quote_for_message

RESERVED = frozenset({"global", "defaults"})
DM_WWID_LIMIT = 122
"""A device-mapper UUID has 128 characters, of which `mpath-` and the terminator use 6. A longer WWID never gets a map."""

_BY_ID_PREFIXES = ("dm-uuid-mpath-", "scsi-", "nvme-", "ata-", "virtio-", "usb-")
_DEVICE = re.compile(r"sd[a-z]+\d*|dm-\d+|nvme\d+(c\d+)?n\d+(p\d+)?|vd[a-z]+\d*|dasd[a-z]+\d*")
_HCTL = re.compile(r"\d+:\d+:\d+:\d+")
FRIENDLY_NAME = re.compile(r"mpath[a-z]+")
ALIAS_PATTERN = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.:+@=-]{0,126}")
_NOT_IN_ALIAS = re.compile(r"[^A-Za-z0-9_.:+@=-]")
_ALIAS_OF_DEVICE = re.compile(r"dm-\d+|sd[a-z]+|nvme\d.*|\d+:\d+")
_NAA = re.compile(r"(?:wwn-0x|naa\.|0x)([0-9a-fA-F]{16}|[0-9a-fA-F]{32})|([56][0-9a-fA-F]{15}|[56][0-9a-fA-F]{31})")
_HEX_WWID = re.compile(r"[23][0-9a-fA-F]{16,}")
_EMBEDDED = re.compile(r"(?<![0-9a-f])(?:36[0-9a-f]{31}|35[0-9a-f]{15})(?![0-9a-f])")
_UNSAFE_IN_DM_NAMES = re.compile(r"[^A-Za-z0-9#+.:=@_-]")


def parse_wwid(text: str) -> str:
    """Return the WWID that `text` denotes in any notation (see `apply.options.wwid_notations`), or raise UsageError `bad-wwid`."""
    parsed = interpret_wwid(text)
    if parsed.error or not parsed.wwids:
        raise _bad_wwid(text, parsed.error, parsed.suggestions)
    return check_wwid(parsed.wwids[0])


def is_namespace_wwid(wwid: str) -> bool:
    """Return whether a WWID has one of the forms that the kernel gives an NVMe namespace."""
    return wwid.startswith(("uuid.", "eui.", "nvme."))


@lru_cache(maxsize=256)
def check_wwid(text: str) -> str:
    """Return `text` if it is valid as the WWID of a section. Otherwise raise UsageError, with the likely WWID as its hint.

    All nodes use this function to decide which stored sections are LUNs, so its rules may change only with a new feature level.
    """
    error = _wwid_error(text)
    if not error and not _is_other_notation(text):
        return text
    parsed = interpret_wwid(text)
    candidates = parsed.suggestions if parsed.error else parsed.wwids[:1]
    raise _bad_wwid(text, error or parsed.error, tuple(wwid for wwid in candidates if wwid != text and not _wwid_error(wwid)))


def _bad_wwid(text: str, reason: str, suggestions: tuple[str, ...]) -> UsageError:
    if not suggestions and (embedded := _EMBEDDED.search(text.lower())) is not None and embedded[0] != text:
        suggestions = (embedded[0],)
    hint = 'To list the WWIDs of a node\'s devices, run `multipathd show paths format "%d %w"`'
    message = f"{quote_for_message(text)} is not a WWID{': ' if reason else ' as multipathd shows it'}{reason}"
    return UsageError(message, code="bad-wwid", hint=f"Did you mean {' or '.join(suggestions)}?" if suggestions else hint)


def _is_other_notation(text: str) -> bool:
    """Return whether a syntactically valid WWID is really another notation, under which no section has ever been stored."""
    candidate = re.sub(r"-part\d+$", "", text) if "-part" in text else text
    for prefix in _BY_ID_PREFIXES:
        candidate = candidate.removeprefix(prefix)
    number = _NAA.fullmatch(candidate)
    if number is not None:
        candidate = "3" + (number[1] or number[2])
    if _HEX_WWID.fullmatch(candidate):
        candidate = candidate.lower()
    return candidate != text and not _wwid_error(candidate)


def is_device_name(text: str) -> bool:
    """Return whether a text is a host's name for a device, such as `sdb`, `mpatha` or a path below /dev."""
    return text.startswith("/dev/") or bool(_DEVICE.fullmatch(text) or FRIENDLY_NAME.fullmatch(text))


def device_path(wwid: str) -> str:
    """Return the stable device path of a map, which neither its alias nor a path device can displace.

    udev creates this link from the device-mapper UUID, in which libdevmapper escapes characters outside its safe set as `\\xNN`.
    """
    mangled = _UNSAFE_IN_DM_NAMES.sub(lambda match: f"\\x{ord(match[0]):02x}", wwid)
    return f"/dev/disk/by-id/dm-uuid-mpath-{mangled}"


def namespace_path(wwid: str) -> str:
    """Return the stable device path of a native NVMe namespace (60-persistent-storage.rules of systemd)."""
    return f"/dev/disk/by-id/nvme-{wwid}"


@dataclass(frozen=True)
class AliasType:
    """The name of a map. libdevmapper mangles an invalid name, which sends multipathd into a loop or causes the loss of the map."""

    @property
    def text(self) -> str:
        return (
            "a name of 1 to 127 letters, digits and _ . : + @ = -, beginning with a letter, "
            "digit or _, and not of the form sda, dm-0 or mpatha"
        )

    def parse(self, value: str) -> str:
        if error := _alias_error(value):
            raise ValueError(error)
        return value


def _wwid_error(text: str) -> str:
    """Return why `text` is not a valid WWID, or "" if it is valid."""
    if not text:
        return "it is empty"
    if text in RESERVED:
        return "the word is reserved"
    if _DEVICE.fullmatch(text) or text.startswith("/dev/"):
        return "it is a device name, which can change at every boot"
    if _HCTL.fullmatch(text):
        return "it is a path address, which can change at every boot"
    if FRIENDLY_NAME.fullmatch(text) or text.startswith("dm-name-"):
        return "it is a map name, which can differ between nodes"
    if len(text) > 127:
        return "it is longer than 127 characters"
    if not WWID_PATTERN.fullmatch(text):
        return "it must contain only letters, digits and . _ : + = @ , - and begin with a letter or digit"
    return ""


def _alias_error(text: str) -> str:
    """Return why `text` is not a valid alias, or "" if it is valid."""
    if text == "control":
        return "device-mapper reserves this name"
    if FRIENDLY_NAME.fullmatch(text):
        return "multipathd generates such names, and they differ between nodes"
    if _ALIAS_OF_DEVICE.fullmatch(text):
        return "the kernel uses such names for devices"
    if len(text) > 127:
        return f"it has {len(text)} characters"
    if ALIAS_PATTERN.fullmatch(text):
        return ""
    bad_char = _NOT_IN_ALIAS.search(text)
    if bad_char is None:
        return f"it begins with {text[0]!r}" if text else "it is empty"
    return f"it contains {'a space' if bad_char[0] == ' ' else repr(bad_char[0])}"
