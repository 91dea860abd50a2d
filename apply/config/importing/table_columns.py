"""Selection of a table's WWID column and name column, by the header if there is one, and otherwise by the content.

- The WWID column is the column that contains WWIDs. If there are several, a title such as `WWN`, `WWID`, `NAA` or `UID` decides.
  A column with a title such as `WWPN`, `Port` or `Host` is never used.
- The name column has the title `Alias`, or else one such as `Name` or `Volume name`, or else one such as `Volume` or `LUN`.
  Without such a title, it is the only column that contains text and repeats no value. Columns such as `Host`, `Pool` and `Comment`
  are ignored. A number, a size or a date never becomes an alias.

A table is ambiguous in these cases:

- More than one column could contain the WWIDs or the names.
- One LUN has two names, or two LUNs have the same name.
- The rows have different numbers of columns, so that a value may be in the wrong column.
"""

import re
from collections.abc import Sequence
from typing import NamedTuple

from apply.config.importing.table_rows import Row
from apply.options.wwid_notations import interpret_wwid, is_wwid_notation, resembles_wwid
from store.errors import abbreviate_list, quote_for_message
from store.text_decoding import BadLine, InvalidText

_WWID_TITLE = re.compile(r"wwn|wwid|naa|eui|nguid|uid|worldwide")
_PORT_TITLE = re.compile(r"wwpn|wwnn|pwwn|nwwn|port|host|initiator|target|hba")
_SERIAL_TITLE = re.compile(r"(?:lun|vol|volume)?(?:serial(?:hex|number|no|numberhex)?|sn)|seriennummer")
_NAME_TITLES = (
    re.compile(r"(?:multipath|map|lun)?alias(?:es)?"),
    re.compile(r"(?:lun|vol|volume|vv|v?disk|map|device|ldev|display)?name|bezeichnung"),
    re.compile(r"(?:lun|volume|v?disk|map|label|datastore)s?"),
)
"""The titles of a name column, the most specific first."""
_OTHER_TITLE = re.compile(
    r"host|node|server|cluster|pool|group|array|vendor|product|model|serial|owner|type|tier|raid|stat(?:e|us)|size|capacity|"
    r"comment|descr|note|remark|date|created|path|device|größe|kommentar|beschreibung|bemerkung|^(?:lun)?(?:id|no|nr|number)$|^row$"
)
_UNIT = r"(?:[kmgtpe]i?[bo]?|b|(?:[kmgtp]|kilo|mega|giga|tera)?bytes?|(?:meg|gig|ter)a?s?|blocks|sectors|%|\))"
_QUANTITY = re.compile(
    rf"(?:#|(?:no|nr)\.? ?)?[-+]?[0-9.,][0-9.,:/'\s-]*+(?:e[-+]?[0-9]+)?(?:{_UNIT}(?: ?/ ?[0-9.,]++ ?{_UNIT})?)?"
    r"|0x[0-9a-f]{1,4}|[0-9-]{10}[t ][0-9:.+z-]+",
    re.IGNORECASE,
)
_PLACEHOLDERS = frozenset({"", "-", "--", "n/a", "na", "none", "null"})
_STATES = frozenset({"online", "offline", "ok", "yes", "no", "true", "false", "thin", "thick", "mapped", "unmapped", "normal", "ready"})
_MAX_LISTED = 4


class Columns(NamedTuple):
    """The 0-based columns that are imported."""

    header: Row | None
    wwid: int
    name: int | None

    def __str__(self) -> str:
        names = "no column contains names" if self.name is None else f"the aliases from column {_label(self.header, self.name)}"
        return f"the WWIDs are read from column {_label(self.header, self.wwid)}, and {names}"


def is_quantity(cell: str) -> bool:
    """Return whether a cell is a number, a size or a date."""
    return _QUANTITY.fullmatch(cell) is not None


def is_blank(cell: str) -> bool:
    """Return whether a cell is empty or says that it has no value."""
    return cell.lower() in _PLACEHOLDERS


def has_wwid_title(line: str) -> bool:
    """Return whether a line has a cell with the title WWN or WWID, whatever the separator is."""
    return any(_title(cell) in ("wwn", "wwid") for cell in re.split(r"[,;|\t]", line))


def is_header(cells: Sequence[str]) -> bool:
    """Return whether a row has the title of a WWID, port or name column."""
    return any(_WWID_TITLE.search(title) or _PORT_TITLE.match(title) or _name_rank(title) is not None for title in map(_title, cells))


def serial_column(header: Row) -> int | None:
    """Return the first column whose title announces the volumes' serial numbers."""
    return next((column for column, cell in enumerate(header.cells) if _SERIAL_TITLE.fullmatch(_title(cell))), None)


def titled_name_column(header: Row) -> int | None:
    """Return the only column with a title such as Alias, or else the only one with a title such as Name."""
    for rank in (0, 1):
        if columns := [column for column, cell in enumerate(header.cells) if _name_rank(_title(cell)) == rank]:
            return columns[0] if len(columns) == 1 else None
    return None


def has_other_wwid_column(header: Row, row: Row, serial: str) -> bool:
    """Return whether a row has a LUN's WWID in addition to its serial number."""
    for column, cell in enumerate(row.cells):
        title = _title(header.cell(column))
        if not is_wwid_notation(cell) or _SERIAL_TITLE.fullmatch(title) or _PORT_TITLE.search(title.replace("export", "")):
            continue
        if _WWID_TITLE.search(title) or (serial and cell != serial):
            return True
    return False


def choose_columns(header: Row | None, data: Sequence[Row]) -> Columns:
    """Return the columns to import. Raise InvalidText `ambiguous-table` if the table does not determine them."""
    titles = [_title(header.cell(column)) if header else "" for column in range(max(len(row.cells) for row in data))]
    wwid = _wwid_column(header, titles, data)
    return Columns(header, wwid, _name_column(header, titles, data, wwid))


def ambiguous_table(line: int, reason: str, hint: str) -> InvalidText:
    """Return the error for a table that can be read in more than one way."""
    return InvalidText([BadLine(line, reason)], code="ambiguous-table", hint=hint)


def _wwid_column(header: Row | None, titles: Sequence[str], data: Sequence[Row]) -> int:
    found = [column for column in range(len(titles)) if any(resembles_wwid(row.cell(column)) for row in data)]
    columns = [column for column in found if not _PORT_TITLE.search(titles[column].replace("export", ""))]
    if not columns:
        reason = f"column {_labels(header, found)} identifies ports or hosts, not LUNs"
        raise ambiguous_table((header or data[0]).line, reason, "Use a list with the WWN of each LUN, in a column with the title WWN")
    columns = [column for column in columns if _WWID_TITLE.search(titles[column])] or columns
    columns = [column for column in columns if any(is_wwid_notation(row.cell(column)) for row in data)] or columns
    for row in data:
        if len({interpret_wwid(row.cell(column)).wwids for column in columns}) > 1:
            reason = f"more than one column contains WWIDs: {_labels(header, columns)}"
            raise ambiguous_table(row.line, reason, "List one LUN per row, with all WWIDs in the same column")
    return columns[0]


def _name_column(header: Row | None, titles: Sequence[str], data: Sequence[Row], wwid: int) -> int | None:
    rows = list({row.cell(wwid): row for row in data}.values())  # a mapping report repeats a LUN for each host
    values = {column: [row.cell(column) for row in rows if not is_blank(row.cell(column))] for column in range(len(titles))}
    texts = [column for column, cells in values.items() if column != wwid and any(map(_is_text, cells))]
    ranks = {column: rank for column in texts if (rank := _name_rank(titles[column])) is not None}
    if ranks:
        columns = [column for column, rank in ranks.items() if rank == min(ranks.values())]
    elif any(_name_rank(title) in (0, 1) for title in titles):
        columns = []
    else:
        columns = [column for column in texts if not _OTHER_TITLE.search(titles[column]) and _may_be_names(values[column])]
    if len(columns) > 1:
        reason = f"more than one column could contain the names: {_labels(header, columns)}"
        hint = "Add a header row in which only the column with the names has the title Alias, or remove the other columns"
        raise ambiguous_table((header or data[0]).line, reason, hint)
    return columns[0] if columns else None


def _may_be_names(cells: Sequence[str]) -> bool:
    """Return whether a column without a known title is mostly text and, unlike a pool or a state, repeats no value."""
    return len(set(cells)) == len(cells) and 2 * sum(_is_text(cell) and cell.lower() not in _STATES for cell in cells) > len(cells)


def _is_text(cell: str) -> bool:
    return any(map(str.isalpha, cell)) and not is_quantity(cell) and not resembles_wwid(cell)


def _title(cell: str) -> str:
    return "".join(filter(str.isalpha, cell.lower()))


def _name_rank(title: str) -> int | None:
    return next((rank for rank, pattern in enumerate(_NAME_TITLES) if pattern.fullmatch(title)), None)


def _label(header: Row | None, column: int) -> str:
    return f"{column + 1} ({quote_for_message(header.cell(column))})" if header and header.cell(column) else str(column + 1)


def _labels(header: Row | None, columns: Sequence[int]) -> str:
    return abbreviate_list([_label(header, column) for column in columns], _MAX_LISTED)
