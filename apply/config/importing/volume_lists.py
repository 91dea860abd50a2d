"""Lists that do not state WWIDs: an array's table of serial numbers, and the output of `pvesm list`.

Their entries are only matched to known LUNs. A WWID is never constructed from a serial number.
"""

import re
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from apply.config.importing.table_columns import has_other_wwid_column, is_blank, is_quantity, serial_column, titled_name_column
from apply.config.importing.table_rows import GAP, SAMPLE_ROWS, SEPARATORS, SPACE, Row, sample_of, split_rows
from apply.syntax.storage_cfg import lun_link, namespace_in_base
from store.grouping import group_by

_HEX_SERIAL = re.compile(r"[0-9a-f]{16,33}", re.IGNORECASE)
_ONTAP_SERIAL = re.compile(r"[!-~]{12}")
"""ONTAP's `serial`. Its `serial-hex` is the same text in hexadecimal digits."""
_SHORTEST_SERIAL = 16
"""In digits. A shorter number could match the end of another array's WWID by chance."""
_NAA_WWID = re.compile(r"36[0-9a-f]{31}|35[0-9a-f]{15}")


class ListedLun(NamedTuple):
    """A LUN as the list spells it. `name` is empty if the list has none."""

    line: int
    wwid: str
    name: str


class VolumeList(NamedTuple):
    """The volumes of a list, and the lines below its header that identify no LUN."""

    volumes: list[ListedLun]
    other_lines: list[int]


class SerialIndex:
    """Known WWIDs, indexed by their last digits. Many arrays form a WWID from the vendor's prefix and the volume's serial number."""

    def __init__(self, wwids: Iterable[str]) -> None:
        self._by_end = group_by(sorted(wwids), lambda wwid: wwid[-_SHORTEST_SERIAL:])

    def matches(self, serial: str) -> list[str]:
        """Return the WWIDs that end with a serial number."""
        if _ONTAP_SERIAL.fullmatch(serial):
            serial = serial.encode().hex()
        elif _HEX_SERIAL.fullmatch(serial):
            serial = serial.lower()
        return [wwid for wwid in self._by_end.get(serial[-_SHORTEST_SERIAL:], ()) if wwid.endswith(serial)]


def find_volume_list(text: str) -> VolumeList | None:
    """Return the volumes, or None if the text is not such a list."""
    lines = text.split("\n")
    sample = sample_of(lines[:SAMPLE_ROWS])
    if _pvesm_list(sample).volumes:
        return _pvesm_list(lines)
    best, best_score = None, (0, 0)
    for separator in SEPARATORS:
        volumes = _serial_table(sample, separator).volumes
        score = (len(volumes), sum(bool(volume.name) for volume in volumes))
        if score > best_score:
            best, best_score = separator, score
    return None if best is None else _serial_table(lines, best)


def _pvesm_list(lines: Sequence[str]) -> VolumeList:
    listed = VolumeList([], [])
    for row in split_rows(lines, SPACE):
        if row.is_comment or row.cell(0) == "Volid":
            continue
        if (link := lun_link(row.cell(0))) and not namespace_in_base(row.cell(0)):  # a namespace gets no map
            listed.volumes.append(ListedLun(row.line, link.removeprefix("scsi-").removeprefix("dm-uuid-mpath-"), ""))
        elif listed.volumes:
            listed.other_lines.append(row.line)
    return listed


def _serial_table(lines: Sequence[str], separator: str) -> VolumeList:
    rows = list(split_rows(lines, separator))
    # A pasted command such as `lun show -fields serial` may precede the header, and a long list repeats its header.
    header, column, name_column = None, 0, None
    listed = VolumeList([], [])
    for row in rows:
        if not listed.volumes and (found := serial_column(row)) is not None:
            header, column, name_column = row, found, titled_name_column(row)
            listed.other_lines.clear()
        if header is None or row.cells == header.cells or row.is_comment:
            continue
        volume = _volume(row, header, column, name_column, separator)
        if row.line <= SAMPLE_ROWS and (_NAA_WWID.fullmatch(volume.wwid) or has_other_wwid_column(header, row, volume.wwid)):
            return VolumeList([], [])  # an ordinary table of WWIDs
        if _HEX_SERIAL.fullmatch(volume.wwid) or _ONTAP_SERIAL.fullmatch(volume.wwid):
            listed.volumes.append(volume)
        else:
            listed.other_lines.append(row.line)
    return listed


def _volume(row: Row, header: Row, column: int, name_column: int | None, separator: str) -> ListedLun:
    if len(row.cells) != len(header.cells):
        # An empty cell or a wrapped line has shifted the columns. In aligned text, the last column can still be identified.
        is_last = separator in (GAP, SPACE) and column == len(header.cells) - 1
        return ListedLun(row.line, row.cells[-1] if is_last else "", "")
    name = "" if name_column is None else row.cell(name_column)
    return ListedLun(row.line, row.cell(column), "" if is_blank(name) or is_quantity(name) else name)
