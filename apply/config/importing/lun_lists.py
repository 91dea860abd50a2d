"""Import of LUN lists: a column of WWIDs, a table of names and WWNs, or the output of `multipath -ll` or `lsvdisk`.

Unlike multipathd's state files, such a list is current. Its LUNs are therefore added even if no node sees them yet. The
exception is a list without WWIDs (`apply.config.importing.volume_lists`).
"""

import re
from collections.abc import Collection, Sequence

from apply.config.host_facts import HostFacts
from apply.config.importing.lsvdisk import is_lsvdisk, is_nvme_row, read_volumes
from apply.config.importing.multipath_conf import ImportChanges, ImportedFile, Importer, plan_import
from apply.config.importing.table_columns import Columns, ambiguous_table, choose_columns, is_blank, is_header, is_quantity
from apply.config.importing.table_rows import GAP, SPACE, Row, find_separator, split_rows
from apply.config.importing.volume_lists import ListedLun, SerialIndex, VolumeList, find_volume_list
from apply.config.model import build_model
from apply.config.model_cache import ModelBuilder
from apply.config.uid_attribute import is_from_uid_attribute, uid_attribute_error
from apply.options.normalize import normalize_option_value
from apply.options.option import Scope
from apply.options.wwid import FRIENDLY_NAME, check_wwid, parse_wwid
from apply.options.wwid_notations import interpret_wwid, is_mistyped_naa, is_wwid_notation, resembles_wwid
from apply.syntax.reader import Statement
from store.codes.entry import Severity
from store.document import WWID_PREFIX, Document
from store.errors import UsageError, quote_for_message
from store.limits import limit
from store.shell import shell_command
from store.text_decoding import BadLine, InvalidText

_MAP_LINE = re.compile(r"(?:[a-z]+: )?(?:(\S+) \((\S+)\)|(\S+)) (?:dm-[0-9]+|undef)(?: .*)?")
"""The first line of a map: `NAME (WWID) dm-3 VENDOR,PRODUCT`, or `WWID dm-3 VENDOR,PRODUCT` if the map is named after its WWID."""
_NVME_LINE = re.compile(r"(?:(?:eui|uuid|nvme)\.\S+|(?:nvme-subsys|nqn\.).*) \[nvme\]:")
"""The first line of a namespace with native NVMe multipath, which `enable_foreign` adds to the listing."""
_SIZE = re.compile(r"(?:^| |\[)size=[0-9]")
"""A map's size. multipath prints it on the second line, but vendors' manuals and web pages join the two lines."""
_HEX = re.compile(r"[0-9a-f]+")
_HEX_WWID = re.compile(r"36[0-9a-f]{31}|3[235][0-9a-f]{15}|2[0-9a-f]{16}(?:[0-9a-f]{8}){0,2}")
_SERIAL = re.compile(r"[0-9a-f]{24}", re.IGNORECASE)
"""The serial number of a Pure or ONTAP volume. No hexadecimal WWID has this length."""


def is_topology(content: Sequence[str]) -> bool:
    """Return whether non-empty lines are the output of `multipath -ll`, or only the first lines of its maps."""
    lines = [" ".join(line.split()) for line in content]
    maps = [match for line in lines if (match := _MAP_LINE.fullmatch(line))]
    with_wwid = [match[0] for match in maps if resembles_wwid(match[2] or match[3])]
    if any(map(_NVME_LINE.match, lines)) or any(map(_SIZE.search, with_wwid)):
        return True
    if any(map(_SIZE.match, lines)):
        return bool(maps)
    return bool(maps) and len(with_wwid) == len(lines)


def is_table_not_bindings(content: Sequence[str]) -> bool:
    """Return whether lines of two words have a trait that multipathd's bindings file never has."""
    rows = [line.replace(" = ", " ").split() for line in content]
    return (
        all("\t" in line.strip() for line in content)
        or any(is_header(words) for words in rows if not any(map(resembles_wwid, words)))
        or any(is_quantity(words[0]) or is_wwid_notation(words[0]) for words in rows if len(words) > 1)
        or all(words[-1] not in interpret_wwid(words[-1]).wwids for words in rows if any(map(resembles_wwid, words)))
    )


def read_topology(text: str) -> Importer:
    """Return an importer that adds the LUN of each map, with the map's name as its alias."""
    parsed, luns, awaits_size = ImportedFile(), [], False
    for number, raw in enumerate(text.split("\n"), start=1):
        line = " ".join(raw.split())
        if line.startswith("#"):
            continue
        match = _MAP_LINE.fullmatch(line)
        if match and not (number == 1 and _is_cut_off(line.partition(" ")[0], has_alias=bool(match[1]))):
            luns.append(ListedLun(number, match[2] or match[3], match[1] or ""))
            awaits_size = True
        elif "[nvme]:" in line:
            _note(parsed, "import-row", number, "this device is skipped: it uses native NVMe multipath", severity=Severity.INFO)
            awaits_size = True
        for _ in _SIZE.finditer(line):
            if not awaits_size:
                _note(parsed, "import-row", number, "this map is skipped: the line with its WWID is missing or incomplete")
                break
            awaits_size = False
    _check_count(luns)
    return _importer(luns, parsed)


def _is_cut_off(word: str, *, has_alias: bool) -> bool:
    """Return whether the first word of a pasted listing is only the end of a WWID."""
    return not has_alias and _HEX.fullmatch(word) is not None and _HEX_WWID.fullmatch(word) is None


def _read_lsvdisk(text: str) -> Importer:
    volumes, parsed, luns = read_volumes(text), ImportedFile(), []
    hint = "Save the output of `lsvdisk -delim :` to a file, so that no line is wrapped or cut off"
    if not any(volume.uid for volume in volumes):
        raise InvalidText([BadLine(volumes[0].line if volumes else 1, "no row has a volume's name and its complete vdisk_UID")], hint=hint)
    for volume in volumes:
        if not volume.uid:
            _note(parsed, "import-row", volume.line, "this line is skipped: it is incomplete, or its vdisk_UID is not valid", hint)
        elif volume.is_nvme:
            _note_nvme_volume(parsed, volume.line, volume.name or volume.uid)
        else:
            if not volume.name:
                _note(parsed, "import-name", volume.line, "this LUN gets no alias: the volume's id or name is missing")
            luns.append(ListedLun(volume.line, f"3{volume.uid.lower()}", "" if is_quantity(volume.name) else volume.name))
    _check_count(luns)
    return _importer(luns, parsed)


def _note_nvme_volume(parsed: ImportedFile, line: int, name: str) -> None:
    message = f"the volume {quote_for_message(name)} is skipped: it is mapped over NVMe, so its vdisk_UID is not its WWID"
    _note(parsed, "import-row", line, message, severity=Severity.INFO)


def read_table(text: str) -> Importer:
    """Return an importer that adds the LUN of each row. Raise InvalidText if the table is ambiguous or too large."""
    if is_lsvdisk(text):
        return _read_lsvdisk(text)
    if (listed := find_volume_list(text)) is not None:
        return _read_volumes(listed)
    lines, separator = text.split("\n"), find_separator(text) or SPACE
    rows = list(split_rows(lines, separator))
    data = [row for row in rows if row.is_data]
    if not data:
        raise InvalidText([BadLine(1, "the table contains no WWID")])
    _check_count(data)
    if wide := next((row for row in data if len(row.cells) > limit("import_columns")), None):
        raise InvalidText([BadLine(wide.line, f"the row has more than {limit('import_columns')} columns")], hint="List one LUN per row")
    header = _find_header(lines[: data[0].line - 1], separator, data)
    columns = choose_columns(header, data)
    _check_alignment(columns, data, separator)
    parsed, luns = ImportedFile(), []
    _note(parsed, "import-columns", (header or data[0]).line, str(columns), severity=Severity.INFO)
    for row in rows:
        wwid, name = row.cell(columns.wwid), "" if columns.name is None else row.cell(columns.name)
        if row.is_comment:
            if any(map(resembles_wwid, row.cells)):
                _note(parsed, "import-row", row.line, "this row is skipped: it begins with #", severity=Severity.INFO)
        elif header is not None and is_nvme_row(header, row, columns.wwid):
            _note_nvme_volume(parsed, row.line, name or wwid)
        elif resembles_wwid(wwid):
            if is_quantity(name):
                _note(parsed, "import-name", row.line, f"the name {quote_for_message(name)} is skipped: it is a number or a size")
            luns.append(ListedLun(row.line, wwid, "" if is_blank(name) or is_quantity(name) else name))
        elif header is None or (row.line > header.line and row.cells != header.cells):
            is_title = row.line < data[0].line and header is None and (len(row.cells) != len(data[0].cells) or is_header(row.cells))
            message = (
                f"this row is skipped: column {columns.wwid + 1} contains {quote_for_message(wwid) if wwid else 'nothing'}, not a WWID"
            )
            _note(parsed, "import-row", row.line, message, severity=Severity.INFO if is_title else Severity.WARNING)
    return _importer(luns, parsed)


def _read_volumes(listed: VolumeList) -> Importer:
    _check_count(listed.volumes)
    parsed = ImportedFile()
    for line in listed.other_lines:
        _note(parsed, "import-row", line, "this row is skipped: it does not identify a LUN", severity=Severity.INFO)
    return _importer(listed.volumes, parsed, known_only=True)


def _check_count(rows: Sequence[Row] | Sequence[ListedLun]) -> None:
    if len(rows) > (max_luns := limit("wwid_sections")):
        issue = BadLine(rows[max_luns].line, f"the list exceeds the limit of {max_luns} LUNs")
        raise InvalidText([issue], code="too-many-luns", hint="Remove the LUNs that the hosts do not need from the list")


def _find_header(lines: Sequence[str], separator: str, data: Sequence[Row]) -> Row | None:
    """Return the last row above the data that has a known title and fits the table's columns."""
    width = max(len(row.cells) for row in data)
    if separator in (GAP, SPACE):
        uncommented = [line.replace("#", " ", 1) if line.startswith("#") else line for line in lines]
        splits = (split_rows(text, gap) for text in (lines, uncommented) for gap in (GAP, SPACE))
        rows = [row for split in splits for row in split if len(row.cells) == width]
    else:
        last_wwid = max(column for column, cell in enumerate(data[0].cells) if resembles_wwid(cell))
        rows = [row for row in split_rows(lines, separator) if len(row.cells) > last_wwid and sum(map(bool, row.cells)) >= min(width, 2)]
        rows = rows or [row for row in split_rows(lines, separator) if row.cell(last_wwid)]
    headers = [row for row in rows if is_header(row.cells) and not any(map(resembles_wwid, row.cells))]
    return max(headers, key=lambda row: row.line, default=None)


def _check_alignment(columns: Columns, data: Sequence[Row], separator: str) -> None:
    """Raise InvalidText if an empty cell or a separator inside a cell may have moved another value into the name column."""
    if separator in (GAP, SPACE):
        full = [row for row in data if len(row.cells) > 1]
        first = full[0] if full else data[0]
        shifted = [row for row in full if len(row.cells) != len(first.cells)]
    elif columns.header and columns.name is not None and columns.name > columns.wwid + 1:
        first = columns.header
        shifted = [row for row in data if any(row.cells[len(first.cells) :])]
    else:
        return
    if shifted:
        reason = f"this row has {len(shifted[0].cells)} columns, but line {first.line} has {len(first.cells)}"
        raise ambiguous_table(shifted[0].line, reason, "Separate the columns with tabs, or save the table as CSV")


def _importer(luns: Sequence[ListedLun], parsed: ImportedFile, *, known_only: bool = False) -> Importer:
    def importer(document: Document, hosts: HostFacts, models: ModelBuilder = build_model) -> ImportChanges:
        imported = ImportedFile(notes=list(parsed.notes))
        visible = set(hosts.visible_wwids() or ())
        known = {*visible, *(key.removeprefix(WWID_PREFIX) for key in document if key.startswith(WWID_PREFIX))}
        # Older versions added serial numbers to the configuration as if they were WWIDs.
        serials = SerialIndex(wwid for wwid in known if wwid in visible or not _SERIAL.fullmatch(wwid))
        resolved, errors = [], []
        for lun in luns:
            try:
                needs_match = known_only or _SERIAL.fullmatch(lun.wwid)
                resolved.append(lun._replace(wwid=_match(lun.wwid, serials) if needs_match else _resolve(lun.wwid, known)))
            except UsageError as error:
                errors.append(InvalidText([BadLine(lun.line, error.message)], code=error.code, hint=error.hint))
                _note(imported, error.code, lun.line, f"this LUN is skipped: {error.message}", error.hint)
        if errors and not resolved:
            raise errors[0]
        _check_names(resolved)
        for lun in resolved:
            _import_lun(imported, lun, document)
        return plan_import(imported, document, hosts, models)

    return importer


def _match(text: str, serials: SerialIndex) -> str:
    """Return the WWID of the only known LUN with this serial number or WWID. Raise UsageError `bad-wwid`."""
    matches = serials.matches(text)
    if len(matches) == 1:
        return check_wwid(matches[0])
    if matches:
        message = f"{quote_for_message(text)} matches more than one LUN: {matches[0]} and {matches[1]}"
        raise UsageError(message, code="bad-wwid", hint="Add the intended LUN by its WWID")
    hint = "Map the volume to the hosts and run `pathmesh lun rescan`, or import a list with the WWN of each LUN"
    raise UsageError(f"no node sees a LUN that matches {quote_for_message(text)}", code="bad-wwid", hint=hint)


def _resolve(text: str, known: Collection[str]) -> str:
    """Return the WWID that `text` denotes. A configured or visible LUN settles an ambiguous notation. Raise UsageError `bad-wwid`."""
    if "E+" in text.upper():
        message = f"{quote_for_message(text)} is not a WWID: a spreadsheet has rounded it to a number"
        raise UsageError(message, code="bad-wwid", hint="Format the column as text, and enter the WWIDs again")
    if is_from_uid_attribute(text, known):
        raise uid_attribute_error(text)
    matches = [wwid for wwid in dict.fromkeys((*interpret_wwid(text).wwids, text)) if wwid in known]
    if len(matches) == 1:
        return check_wwid(matches[0])
    wwid = parse_wwid(text)
    if not is_wwid_notation(wwid) and is_mistyped_naa(text):
        raise UsageError(f"{quote_for_message(text)} is not a WWID: it is incomplete or mistyped", code="bad-wwid")
    return wwid


def _check_names(luns: Sequence[ListedLun]) -> None:
    """Raise InvalidText if the list gives one LUN two names, or two LUNs one name."""
    by_wwid: dict[str, ListedLun] = {}
    by_name: dict[str, ListedLun] = {}
    for lun in luns:
        if not lun.name or FRIENDLY_NAME.fullmatch(lun.name):
            continue
        name = quote_for_message(lun.name)
        if (first := by_wwid.setdefault(lun.wwid, lun)).name != lun.name:
            reason = f"LUN {lun.wwid} is named {name} here, but {quote_for_message(first.name)} in line {first.line}"
            raise ambiguous_table(lun.line, reason, "Correct or remove one of the two lines")
        if (first := by_name.setdefault(lun.name, lun)).wwid != lun.wwid:
            reason = f"the name {name} belongs to a different LUN in line {first.line}"
            raise ambiguous_table(lun.line, reason, "Give each LUN its own name")


def _import_lun(imported: ImportedFile, lun: ListedLun, document: Document) -> None:
    key, position = WWID_PREFIX + lun.wwid, Statement("", None, lun.line)
    options, present = imported.sections.setdefault(key, {}), document.get(key, {}).get("alias")
    imported.positions.setdefault((key, ""), position)
    if lun.name in ("", present, lun.wwid):
        return
    hint = f"To set an alias, run `{shell_command('pathmesh', 'lun', 'set', present or lun.wwid, 'alias=NAME')}`"
    try:
        alias = normalize_option_value(Scope.WWID, "alias", lun.name)
    except UsageError as error:
        if FRIENDLY_NAME.fullmatch(lun.name):
            message = f"the name {lun.name} is skipped: multipathd generated it, so it may refer to a different LUN on each node"
            imported.note("import-name", key, position, message, hint, Severity.INFO)
        else:
            imported.note("import-name", key, position, f"the name is skipped: {error.message}", hint)
        return
    if present:
        hint = f"To rename the LUN, run `{shell_command('pathmesh', 'lun', 'set', present, f'alias={alias}')}`"
        imported.note("import-name", key, position, f"the LUN keeps its current alias {present}", hint)
    else:
        options["alias"], imported.positions[key, "alias"] = alias, position


def _note(imported: ImportedFile, code: str, line: int, message: str, hint: str = "", severity: Severity = Severity.WARNING) -> None:
    imported.note(code, "", Statement("", None, line), message, hint, severity)
