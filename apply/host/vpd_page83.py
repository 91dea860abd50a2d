"""The parser for a disk's VPD page 0x83, which identifies the disk and the target port of a path.

The page (SPC-4, section 7.8.6, "Device Identification VPD page") is a list of designators for the disk, the target port or the
target. A port may have a name (NAA or SCSI name string), a relative number and a port group number.
"""

import re
from collections.abc import Iterator
from typing import NamedTuple

VPD_PAGE_CODE = 0x83
_HEADER = 4
_DISK_ASSOCIATION, _PORT_ASSOCIATION = 0, 1
_VENDOR_SPECIFIC, _T10, _EUI, _NAA, _RELATIVE_PORT, _PORT_GROUP, _NAME = 0, 1, 2, 3, 4, 5, 8
_BINARY = 1
_PREFERENCE = ("36", "35", "32", "2", "3", "8", "1", "0")
"""The beginnings of WWIDs, from the most to the least reliable kind of designator."""
NAME_PREFIXES = {"naa.": "3", "eui.": "2", "iqn.": "8"}
_MAX_DESIGNATORS = 64
"""The maximum number of designators that are examined. Real pages have fewer than ten."""


class _Designator(NamedTuple):
    association: int
    type: int
    body: bytes
    binary: bool


def target_port(page: bytes) -> str:
    """Return a stable identifier of the target port: its name, else its relative number, else its group, else "".

    A name is globally unique. The relative number is not added to it, because Linux targets increment that number each time a LUN
    is exported again. `page` is the content of `vpd_pg83`. Any other data yields "".
    """
    name = number = group = ""
    for designator in _designators(page):
        if designator.association != _PORT_ASSOCIATION:
            continue
        if designator.type == _NAA and len(designator.body) in (8, 16):
            name = name or f"naa.{designator.body.hex()}"
        elif designator.type == _NAME:
            name = name or designator.body.rstrip(b"\0").decode("ascii", "replace")
        elif designator.type == _RELATIVE_PORT and len(designator.body) == 4:
            number = number or str(int.from_bytes(designator.body[2:], "big"))
        elif designator.type == _PORT_GROUP and len(designator.body) == 4:
            group = group or f"group{int.from_bytes(designator.body[2:], 'big')}"
    return name or number or group


def port_group(page: bytes) -> int | None:
    """Return the number of the ALUA target port group, or None if the page has none."""
    groups = (entry.body for entry in _designators(page) if (entry.association, entry.type) == (_PORT_ASSOCIATION, _PORT_GROUP))
    return next((int.from_bytes(body[2:], "big") for body in groups if len(body) == 4), None)


def disk_wwids(page: bytes, vendor: str = "", product: str = "") -> tuple[str, ...]:
    """Return the WWIDs that udev or multipathd can derive from the disk's designators, the most reliable one first.

    The tools do not all choose the same designator, so test whether a WWID is among these. Two disks can have one of them in common,
    because some arrays give all LUNs the same vendor identifier. `vendor` and `product` are part of a vendor-specific WWID.
    """
    designators = (entry for entry in _designators(page) if entry.association == _DISK_ASSOCIATION and entry.body.strip(b"\0 "))
    wwids = dict.fromkeys(wwid for designator in designators for wwid in _wwids(designator, vendor, product))
    return tuple(sorted(wwids, key=lambda wwid: [wwid.startswith(prefix) for prefix in _PREFERENCE].index(True)))


def _wwids(designator: _Designator, vendor: str, product: str) -> Iterator[str]:
    text = designator.body.hex() if designator.binary else designator.body.decode("latin-1").replace("\0", " ").rstrip()
    if designator.type in (_T10, _EUI, _NAA):
        yield _udev_text(f"{designator.type}{text}")
    elif designator.type == _NAME and (prefix := NAME_PREFIXES.get(text[:4])):
        yield _udev_text(prefix + (text[4:] if prefix == "8" else text[4:].lower()))
        yield _udev_text(f"8{text}")
    elif designator.type == _VENDOR_SPECIFIC and vendor:
        yield _udev_text(f"0{vendor:8}{product:16}{text}")  # scsi_id
        yield _udev_text(f"0{vendor} {product} {text}")  # the rules of sg3_utils


def _udev_text(text: str) -> str:
    """Replace each run of spaces, and each character that udev does not allow, with an underscore."""
    return re.sub(r" +|[^0-9A-Za-z#+.:=@_-]", "_", text)


def _designators(page: bytes) -> Iterator[_Designator]:
    if len(page) < _HEADER or page[1] != VPD_PAGE_CODE:
        return
    rest = page[_HEADER : _HEADER + int.from_bytes(page[2:4], "big")]
    for _ in range(_MAX_DESIGNATORS):
        if len(rest) < _HEADER or len(rest) < _HEADER + rest[3]:
            return
        yield _Designator(rest[1] >> 4 & 3, rest[1] & 15, rest[_HEADER : _HEADER + rest[3]], rest[0] & 15 == _BINARY)
        rest = rest[_HEADER + rest[3] :]
