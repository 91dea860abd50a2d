"""The first step of an import: checking a file's size, detecting its format, and calling the reader for that format.

The format is detected from the content, never from the file name. The size is checked first, so that rejecting a file is cheap.
"""

import re
from enum import Enum
from functools import partial

from apply.config.importing.bindings_wwids import read_bindings, read_wwids
from apply.config.importing.lsvdisk import is_lsvdisk
from apply.config.importing.lun_lists import is_table_not_bindings, is_topology, read_table, read_topology
from apply.config.importing.multipath_conf import Importer, is_multipath_conf, plan_import, read_multipath_conf
from apply.config.importing.own_format import ImportedSections, read_json, read_section_config
from apply.config.importing.proxmox import read_proxmox
from apply.config.importing.proxmox_luns import read_proxmox_luns
from apply.config.importing.table_rows import find_separator, sample_of
from apply.config.importing.volume_lists import find_volume_list
from apply.options.lookup import STORAGE_TYPES, storage_scope
from apply.options.normalize import normalize_option_name
from apply.options.option import Scope
from apply.options.tables import OPTION_TABLES
from apply.syntax.corrections import OLD_SECTIONS, PARENT_SECTIONS
from apply.syntax.keywords import FILE_GRAMMAR
from apply.syntax.multipath_cfg import LUN_PROPERTIES
from apply.syntax.reader import Statement, read_conf
from apply.syntax.storage_cfg import PROXMOX_TYPES as PROXMOX_TYPES
from store.errors import UsageError, quote_for_message
from store.limits import limit
from store.replica.feature_level import MAX_LEVEL
from store.shell import in_sentence
from store.text_decoding import BadLine, InvalidText, check_controls

_BLOCK = re.compile(r"^(?:[ \t]*multipath(?=[ \t{\r]|$)|wwid:)", re.MULTILINE)
_WWID = re.compile(r"^[ \t]*wwid:?[ \t]+\"?([^\s\"]+)", re.MULTILINE)


class FileFormat(Enum):
    """The supported formats, each with its code for API responses and its description for messages."""

    MULTIPATH_CONF = "multipath.conf", "a multipath.conf"
    SECTION_CONFIG = "section-config", "a SectionConfig file"
    JSON = "json", "a Pathmesh JSON export"
    BINDINGS = "bindings", "/etc/multipath/bindings"
    WWIDS = "wwids", "/etc/multipath/wwids"
    STORAGE_CFG = "storage.cfg", "a Proxmox VE storage.cfg"
    LUN_TABLE = "lun-table", "a list or table of LUNs"
    TOPOLOGY = "multipath-ll", "the output of `multipath -ll`"
    MULTIPATH_CFG = "multipath.cfg", "a Proxmox VE multipath.cfg"

    def __init__(self, code: str, words: str) -> None:
        self.code = code
        self.description = words


_TOP_LEVEL_SECTIONS = frozenset({*FILE_GRAMMAR.sections, *OLD_SECTIONS, *PARENT_SECTIONS})
_JSON = re.compile(r"\s*(?:\{|\[\s*[\[{\]])")
_HEADER = re.compile(r"[ \t]*([A-Za-z][A-Za-z0-9-]*):[ \t]*([^ \t:]\S*)[ \t]*")
_OWN_HEADER = re.compile(r"(wwid|defaults)(?:[:= \t]|$)")
"""Section types that only Pathmesh has. They identify the format even if the rest of the line is malformed."""
_WWID_TITLE = re.compile(r"wwid:?|wwid[ \t][^0-9]*")
"""The header row of a table, which is not a malformed `wwid:` section."""
_PROPERTY = re.compile(r"[ \t]+([^ \t=:]+)")
_PLUGIN_HEADER = re.compile(r"[a-z][a-z0-9_-]*: +[A-Za-z][\w.-]*")
_PROXMOX_PROPERTY = re.compile(r"[ \t]+(?:content +[a-z,]+|shared(?: +[01])?)")
"""Properties that storages of every type have. They identify a storage.cfg that contains only the storages of plugins."""
_PROXMOX_VOLUME = re.compile(r"\.(?:scsi|dm-uuid-mpath)-|:nvme-(?:eui|uuid|nvme)\.")
_PATHMESH_TYPES = frozenset(STORAGE_TYPES) | {"defaults", "wwid"}
_WWIDS_LINE = re.compile(r"#?/[^/\s]+/")
_BINDINGS_LINE = re.compile(r"[^\s{}:#!/][^\s{}]*[ \t]+(?:=[ \t]+)?(?![0-9.]+$)(?:[0-9]|eui\.|uuid\.|nvme\.)[!-~]{8,}")


def detect_file_format(text: str) -> FileFormat | None:
    """Return the format of a text, or None if the format is unknown or the text has no content."""
    if _JSON.match(text):
        return FileFormat.JSON
    rows = [line.rstrip() for line in text.split("\n")]
    content = [line for line in rows if line.strip() and not line.lstrip().startswith("#")]
    if any(_WWIDS_LINE.fullmatch(line) for line in rows) and all(_WWIDS_LINE.fullmatch(line) for line in content):
        return FileFormat.WWIDS
    if is_multipath_conf("\n".join(sample_of(content))):
        top = list(read_conf(text).sections())
        known_count = sum(section.keyword in _TOP_LEVEL_SECTIONS for section in top)
        return FileFormat.MULTIPATH_CONF if 2 * known_count >= len(top) and known_count else None  # lvm.conf has `devices`, too
    if is_topology(content):
        return FileFormat.TOPOLOGY
    if is_lsvdisk(text):
        return FileFormat.LUN_TABLE
    is_table = find_separator(text) is not None
    if (kind := _detect_section_format([row for row in rows if not (is_table and _WWID_TITLE.fullmatch(row))])) is not None:
        return kind
    if not text.startswith("# Multipath bindings") and find_volume_list(text) is not None:
        return FileFormat.LUN_TABLE
    is_bindings = 2 * sum(_BINDINGS_LINE.fullmatch(line.strip()) is not None for line in content) > len(content)
    if is_bindings and (text.startswith("# Multipath bindings") or not (is_table and is_table_not_bindings(content))):
        return FileFormat.BINDINGS
    return FileFormat.LUN_TABLE if is_table else None


def other_format_hint(text: str, wanted: FileFormat) -> str:
    """Return a hint for a text that is not in the `wanted` format but in another supported one, or else ""."""
    kind = detect_file_format(text)
    return "" if kind in (None, wanted) else f"This is {kind.description}. To import it, run `pathmesh config import FILE`"


def _detect_section_format(rows: list[str]) -> FileFormat | None:
    """Distinguish Pathmesh's SectionConfig from Proxmox VE's files, which have the same syntax, by the types and options that occur.

    A multipath.cfg without `paths-expected` is also a valid file of Pathmesh, with the same meaning.
    """
    types = {match[1].lower() for line in rows if (match := _HEADER.fullmatch(line) or _OWN_HEADER.match(line))}
    options = {normalize_option_name(match[1]) for line in rows if (match := _PROPERTY.match(line)) and not match[1].startswith("#")}
    if types == {"wwid"} and "paths-expected" in options and options.isdisjoint(OPTION_TABLES[Scope.WWID].keys() - LUN_PROPERTIES.keys()):
        return FileFormat.MULTIPATH_CFG
    if types & (_PATHMESH_TYPES - PROXMOX_TYPES):
        return FileFormat.SECTION_CONFIG
    if types - _PATHMESH_TYPES and types & PROXMOX_TYPES:
        return FileFormat.STORAGE_CFG
    if not types & _PATHMESH_TYPES:
        is_plugin = any(map(_PLUGIN_HEADER.fullmatch, rows)) and any(map(_PROXMOX_PROPERTY.fullmatch, rows))
        return FileFormat.STORAGE_CFG if is_plugin else None
    if types == {Scope.NVMEOF} and options.isdisjoint({"connect", "comment"}):  # both formats agree, and this one works at every level
        return FileFormat.STORAGE_CFG
    supported = {name for kind in types if (scope := storage_scope(kind)) for name in OPTION_TABLES[scope]}
    return FileFormat.STORAGE_CFG if options - supported or any(map(_PROXMOX_VOLUME.search, rows)) else FileFormat.SECTION_CONFIG


def read_import_file(kind: FileFormat, text: str, node_count: int = 1, level: int = MAX_LEVEL) -> Importer | ImportedSections:
    """Parse a file of the given format. Raise UsageError, listing all errors, if the file cannot be used."""
    if kind is not FileFormat.LUN_TABLE:  # a listing from a terminal may have colours or a pager's backspaces
        check_controls(text)
    match kind:
        case FileFormat.MULTIPATH_CONF:
            return _multipath_conf(text)
        case FileFormat.BINDINGS:
            return read_bindings(text)
        case FileFormat.WWIDS:
            return read_wwids(text)
        case FileFormat.LUN_TABLE:
            return read_table(text)
        case FileFormat.TOPOLOGY:
            return read_topology(text)
        case FileFormat.STORAGE_CFG:
            return read_proxmox(text, node_count, level)
        case FileFormat.MULTIPATH_CFG:
            return read_proxmox_luns(text)
        case FileFormat.JSON:
            parsed = read_json(text)
            if not isinstance(parsed, str):
                return parsed
            check_size(parsed)  # in JSON, the whole text was one line
            return _multipath_conf(parsed)
        case FileFormat.SECTION_CONFIG:
            return read_section_config(text)


def _multipath_conf(text: str) -> Importer:
    check_sections(text)
    return partial(plan_import, read_multipath_conf(text))


def check_size(text: str) -> None:
    """Raise UsageError `too-many-luns` or `file-too-long` if the file exceeds what a configuration can contain.

    Only LUNs with a section are counted. A host's state files may list many more LUNs that no longer exist.
    """
    max_luns = limit("wwid_sections")
    if sum(1 for _ in _BLOCK.finditer(text)) > max_luns:
        wwids: set[str] = set()
        for match in _WWID.finditer(text):
            wwids.add(match[1])
            if len(wwids) > max_luns:
                line = text.count("\n", 0, match.start(1)) + 1
                message = f"line {line}: the file exceeds the limit of {max_luns} LUNs at {quote_for_message(match[1])}"
                raise UsageError(
                    message, code="too-many-luns", hint="A host supports no more LUNs. Remove the LUNs that no longer exist from the file"
                )
    lines = text.count("\n")
    if lines > limit("import_lines"):
        message = f"the file has {lines:,} lines, but the limit is {limit('import_lines'):,}"
        raise UsageError(
            message, code="file-too-long", hint="Remove the lines that are unrelated to multipath, or import the file in parts"
        )
    if not _JSON.match(text):  # a program writes JSON as one line
        _check_line_lengths(text)


def _check_line_lengths(text: str) -> None:
    max_chars = limit("import_line_chars")
    for number, line in enumerate(text.split("\n"), start=1):
        if len(line) > max_chars:
            issue = BadLine(number, f"the line has {len(line):,} characters, but the limit is {max_chars:,}")
            raise InvalidText([issue], code="file-too-long", hint="Check that this is the right file, and that it has kept its line ends")


def check_sections(text: str) -> None:
    """Raise InvalidText for a multipath.conf whose sections are nested too deeply for the import, which recurses once per level."""
    max_depth = limit("nesting_depth")
    chains: list[tuple[Statement, ...]] = [(section,) for section in read_conf(text).sections()]
    for _ in range(max_depth):
        chains = [(*chain, section) for chain in chains for section in chain[-1].sections()]
    if chains:
        # A valid file has two levels, so the section on the second level is the first that should have been closed.
        unclosed, too_deep = chains[0][1], chains[0][-1]
        section = in_sentence(quote_for_message(unclosed.keyword))
        hint = f"Check whether the section {section} in line {unclosed.line} is missing its closing brace"
        raise InvalidText([BadLine(too_deep.line, f"sections are nested too deeply (more than {max_depth} levels)")], hint=hint)
