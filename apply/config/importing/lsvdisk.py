"""The output of `lsvdisk` on IBM's SAN Volume Controller, Storwize and FlashSystem.

The concise view has one volume per line. Its first columns are the same in all versions, so a row is recognized without the header.
Empty cells vanish between spaces, so the UID is found by its form. No other cell can have that form, because names cannot begin with a
digit. The detailed view has one attribute per line. Without its titles (`-nohdr`), it is not recognized.

A volume's SCSI WWID is its UID with the type digit 3. Over NVMe, the same volume has another identifier.

The concise view is also read with `-delim`, `-nohdr` and `-bytes`. Wrapped lines, and volumes with the protocol `nvme`, are skipped and
reported.
"""

import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from apply.config.importing.table_rows import SAMPLE_ROWS, SPACE, Row, sample_of, split_rows

_TITLES = ("id", "name", "io_group_id", "io_group_name", "status", "mdisk_grp_id")
_STATUSES = frozenset({"online", "offline", "degraded", "deleting"})
_TYPES = frozenset({"striped", "seq", "image", "many"})
_UID = re.compile(r"6[0-9a-f]{31}", re.IGNORECASE)
_ROW_START = re.compile(r'[| ]{0,8}"?(?:id|[0-9]{1,9})"? {0,8}(?P<delimiter>[^\w\s"]|\t)?', re.IGNORECASE)
_ATTRIBUTE = re.compile(r'"?(id|name|vdisk_UID|protocol)"?(?:\W(.*))?', re.IGNORECASE)
_PARENT_POOL_COLUMN = 7
"""The position of `parent_mdisk_grp_name` among the cells after the UID, none of which is empty up to there."""


class Volume(NamedTuple):
    """A listed volume. `uid` is empty if its line has no complete UID, and `name` if the listing does not determine it."""

    line: int
    name: str
    uid: str
    is_nvme: bool


def is_lsvdisk(text: str) -> bool:
    """Return whether a text begins with the output of `lsvdisk`. A table with added aliases is an ordinary table."""
    lines = sample_of(text.split("\n", SAMPLE_ROWS)[:SAMPLE_ROWS])
    rows = [_cells(line) for line in lines]
    if headers := [cells for cells in rows if _is_header(cells)]:
        return not any("alias" in title.lower() for title in headers[0])
    return any(_status_column(cells) and _has_type(cells) for cells in rows) or any(volume.uid for volume in _detailed(lines))


def read_volumes(text: str) -> list[Volume]:
    """Return the volumes of both views, in the order of their lines."""
    lines = text.split("\n")
    return sorted([*_concise(lines), *_detailed(lines)])


def is_nvme_row(header: Row, row: Row, wwid_column: int) -> bool:
    """Return whether a row is an NVMe volume, in a table that is made from some columns of `lsvdisk`."""
    titles = [title.lower() for title in header.cells]
    has_uids = header.cell(wwid_column).lower() == "vdisk_uid"
    return has_uids and "protocol" in titles and row.cell(titles.index("protocol")).lower() == "nvme"


def _cells(line: str) -> tuple[str, ...]:
    """Split a line that begins like the header or a row of the concise view. Return no cells for any other line."""
    line = line.strip().replace("\u00a0", " ")
    if (start := _ROW_START.match(line)) is None:
        return ()
    delimiter = "|" if line.startswith("|") else start["delimiter"] or SPACE
    return next((row.cells for row in split_rows([line], delimiter)), ())


def _is_header(cells: Sequence[str]) -> bool:
    return tuple(cell.lower() for cell in cells[: len(_TITLES)]) == _TITLES


def _status_column(cells: Sequence[str]) -> int | None:
    """Return the column of a row's status, or None if this is no row. It is the fifth column, unless the name contains spaces."""
    for column in range(4, len(cells) - 1):
        pool = cells[column + 1]
        if cells[column].lower() in _STATUSES and cells[0].isdigit() and cells[column - 2].isdigit() and (pool.isdigit() or pool == "many"):
            return column
    return None


def _has_type(cells: Sequence[str]) -> bool:
    return not _TYPES.isdisjoint(cells[8:])


def _concise(lines: Sequence[str]) -> Iterator[Volume]:
    rows = [_cells(line) for line in lines]
    for index, cells in enumerate(rows):
        status = _status_column(cells)
        if status is None:
            # A UID is never paired with the name on another line.
            line = lines[index].strip()
            if _UID.search(line) and not line.startswith("#") and not _ATTRIBUTE.fullmatch(line):
                yield Volume(index + 1, "", "", is_nvme=False)
            continue
        name = " ".join(cells[1 : status - 2])
        uids = [column for column in range(status, len(cells)) if _UID.fullmatch(cells[column])]
        if len(uids) != 1:
            yield Volume(index + 1, name, "", is_nvme=False)
            continue
        rest = list(cells[uids[0] + 1 :])
        if rest[_PARENT_POOL_COLUMN : _PARENT_POOL_COLUMN + 1] == [cells[status + 2]]:
            del rest[_PARENT_POOL_COLUMN]  # a pool may be named nvme
        if index + 1 < len(lines) and _status_column(rows[index + 1]) is None:
            rest += re.findall(r"(?<![\w.-])nvme(?![\w.-])", lines[index + 1])  # the terminal may have wrapped the row
        protocols = [cell for cell in rest if cell in ("scsi", "nvme")]
        yield Volume(index + 1, name, cells[uids[0]], is_nvme=protocols[-1:] == ["nvme"])


def _detailed(lines: Sequence[str]) -> list[Volume]:
    volumes: list[Volume] = []
    name, previous, is_open = "", "", False
    for number, line in enumerate(lines, start=1):
        match = _ATTRIBUTE.fullmatch(line.strip())
        key, value = (match[1].lower(), (match[2] or "").strip(' \t\u00a0",;:')) if match else ("", "")
        if key in ("id", "name"):
            # Without the ID, as after `grep`, the name could belong to the UID above it or to the one below.
            name, is_open = value if (previous, key) == ("id", "name") else "", False
        elif key == "vdisk_uid":
            volumes.append(Volume(number, name, value if _UID.fullmatch(value) else "", is_nvme=False))
            name, is_open = "", True
        elif key == "protocol" and is_open:
            volumes[-1] = volumes[-1]._replace(is_nvme=value == "nvme")
        if line.strip():
            previous = key
    return volumes
