"""The configuration's text format (Proxmox VE's SectionConfig): parser, canonical writer, and digests that identify a version.

This is the format of Proxmox VE's configuration files (PVE::SectionConfig). A file is a sequence of sections. A section consists of
a header `type: id` in column 0, one indented `key value` property per line, and an empty line. `key=value` and `key = value` are
accepted too. Lines whose first non-blank character is `#` are comments and are lost when the file is rewritten.

There is no quoting. Only the `comment` property is percent-encoded, so that it can contain newlines and any other character. It has
two encodings, which parse to the same value. The canonical text, on which digests are computed, encodes everything except plain
ASCII. The display text (`to_display_text`) encodes only characters that are invisible or would be misread.

`defaults` (ID `global`) and `wwid` are special section types. Every other type denotes a storage of that type. This module does not
interpret options, so unknown sections and properties are preserved.
"""

import hashlib
import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from urllib.parse import unquote_to_bytes

from store.document import DEFAULTS, FALSE_WORDS, STORAGE_PREFIX, TRUE_WORDS, WWID_PREFIX, Document, Options, config_keys, parse_bool
from store.errors import UsageError
from store.limits import limit
from store.text_decoding import BadLine, InvalidText, is_visible_char

DEFAULTS_ID = "global"
MAX_CONFIG_BYTES = limit("config_bytes")
"""Maximum size of the whole text in UTF-8. Larger texts are rejected without parsing."""
MAX_WWIDS = limit("wwid_sections")
"""Maximum number of `wwid` sections in one document."""
MAX_VALUE_BYTES = limit("value_bytes")
"""Maximum size of one value in UTF-8, after decoding."""
MAX_ISSUES = 100
"""Parsing stops after this many issues. Lenient parsing also keeps at most this many notes."""

# Required options of a storage type are written before the others. The digest depends on the text, and nodes of different versions
# must agree on it, so this table can never be extended.
_REQUIRED_FIRST: Mapping[str, tuple[str, ...]] = {"lvm": ("vgname",)}

_FLAGS = frozenset({"disable", "shared", "multipath"})
"""Options for which a missing value means 1. For any other option, that would invent a value, such as the alias `1`."""

_BLANKS = " \t"
_HEADER = re.compile(r"([a-z][a-z0-9-]*):[ \t]+([!-~]+)[ \t]*")
_HEADER_AS_PVE = re.compile(r"(?=\S++(?:(?<=:)\s++\S++)?\s*+\Z)(\S+):\s*+(\S++)\s*", re.ASCII)
"""The lookahead counts the words first. Without it, the match would scan to the end of the line from every colon of a non-header."""
_PROPERTY = re.compile(r"[ \t]+([^ \t]+)(?:[ \t]++(.*[^ \t]))?[ \t]*")
_ASSIGNED = re.compile(r"([A-Za-z][A-Za-z0-9_-]*)=(.*)")
_UNINDENTED = re.compile(r"(?!(?:wwid|defaults)\b)[A-Za-z][A-Za-z0-9_-]*(?:[ \t]+|=)[^ \t].*")
_INDENTED_HEADER = re.compile(r"[ \t]+(?:wwid|defaults):")
_TYPE = re.compile(r"[a-z][a-z0-9-]*")
_WORD = re.compile(r"[!-~]+")
_CONTROL = re.compile(r"[\x00-\x1f\x7f-\x9f\ud800-\udfff]")
_COMMENT_ASSIGNMENT = re.compile(r"\A([ \t]+comment)=(?=[^ \t])", re.IGNORECASE)
"""Matches `comment=` directly followed by text. This needs its own pattern because only comments can contain spaces."""
_DISABLES = re.compile(r"\s*disabled?(?![\w-])", re.IGNORECASE)
_MERGE_MARKER = re.compile(r"(?:<{7}|={7}|>{7})(?: .*)?")
_COMMENT_LINE = re.compile(r"^(\tcomment )(.*)$", re.MULTILINE)
_SECRET = re.compile(r"\A([\w-]*(?:password|secret|keyring|encryption-key))[\s:=]+\S.*", re.ASCII | re.IGNORECASE | re.DOTALL)
"""Matches a secret option from other SectionConfig files, such as Proxmox VE's storage.cfg."""
_COMMENT_SAFE = bytes(range(0x20, 0x7F)).replace(b":", b"")
_NEEDS_ENCODING = re.compile(r"%(?=[0-9A-Fa-f]{2})|\A[\s=]|\s\Z")
"""Characters that would not survive a round trip unless they are encoded."""


@dataclass(frozen=True)
class Section:
    """One parsed section, with its `comment` decoded and a bare `disable` read as "1".

    `line` is the 1-based line of the header, or 0 if the section was not parsed from text. `option_lines` has the line of each option.
    """

    type: str
    id: str
    options: dict[str, str]
    line: int = 0
    option_lines: dict[str, int] = field(default_factory=dict, compare=False)

    @property
    def key(self) -> str:
        """The document key of this section."""
        if self.type == "defaults":
            return DEFAULTS
        return (WWID_PREFIX if self.type == "wwid" else STORAGE_PREFIX) + self.id


@dataclass(frozen=True)
class ParsedConfig:
    """The result of parsing. Any `issues` make the text unusable. `notes` describe how lenient parsing handled irregularities."""

    sections: tuple[Section, ...]
    issues: tuple[BadLine, ...]
    notes: tuple[BadLine, ...] = ()


def parse(text: str, *, lenient: bool = False) -> ParsedConfig:
    """Parse text that `store.text_decoding` has decoded. Never raises.

    In strict mode, every deviation from the format is an issue. Lenient mode is for imported files and records in `notes` what was
    dropped or changed. It reports an issue only for an exceeded limit, or for ambiguity about a section's LUN or about whether a
    section is disabled.
    """
    reader = _Parser(lenient)
    lines = reader.split_lines(text)
    for number, line in enumerate(lines, start=1):
        reader.feed(number, line)
        if len(reader.issues) >= MAX_ISSUES:
            break
    parsed = ParsedConfig(tuple(reader.sections.values()), tuple(reader.issues), tuple(reader.notes))
    if reader.assigned_comments and not _is_canonical(parsed, lines):
        for section in reader.assigned_comments:
            section.options["comment"] = section.options["comment"][2:].lstrip(_BLANKS)
    return parsed


def _is_canonical(parsed: ParsedConfig, lines: Sequence[str]) -> bool:
    """Return whether the text is in canonical form. In that case, a leading `=` is part of a comment's value."""
    try:
        return not parsed.issues and format_document(to_document(parsed)) == "".join(f"{line}\n" for line in lines)
    except UsageError:
        return False


@dataclass
class _Parser:
    """Parser state for one pass over a text."""

    lenient: bool
    sections: dict[str, Section] = field(default_factory=dict)
    issues: list[BadLine] = field(default_factory=list)
    notes: list[BadLine] = field(default_factory=list)
    wwid_count: int = 0
    in_section: bool = False
    """True until an empty line ends the latest section."""
    current: Section | None = None
    """The section that receives properties. None while an open section is being skipped."""
    blank_line: int = 0
    """The first whitespace-only line since the last property, or 0. It ends the section if a header follows, else it is ambiguous."""
    assigned_comments: list[Section] = field(default_factory=list)
    """Sections with a line `comment = words`."""
    current_line: str = ""
    """The line that is being parsed."""

    def record_deviation(self, line: int, problem: str, handling: str = "ignored") -> None:
        """Record a deviation from the format. `handling` describes what lenient mode does with it.

        A line that disables a section is never ignored, because that would enable the section.
        """
        if not self.lenient or ("ignored" in handling and _DISABLES.match(self.current_line)):
            self.issues.append(BadLine(line, problem))
        elif len(self.notes) < MAX_ISSUES:
            self.notes.append(BadLine(line, f"{problem}: {handling}"))

    def split_lines(self, text: str) -> list[str]:
        """Split the text into lines without line ends. Return no lines if the text is too large."""
        if len(text) > MAX_CONFIG_BYTES or len(text.encode(errors="surrogatepass")) > MAX_CONFIG_BYTES:
            self.issues.append(BadLine(1, f"the text is larger than {MAX_CONFIG_BYTES} bytes"))
            return []
        lines = text.split("\n")
        return lines[:-1] if lines[-1] == "" else lines

    def feed(self, number: int, line: str) -> None:
        if "\xa0" in line:
            line = _replace_nbsp(line)
        self.current_line = line
        stripped = line.strip(_BLANKS)
        if line == "":
            self.in_section, self.current, self.blank_line = False, None, 0
        elif stripped.startswith("#"):
            pass
        elif line == "0" and self.lenient:
            self.record_deviation(number, "the line contains only 0", "treated as the end of a section")
            self.in_section, self.current = False, None
        elif stripped == "":
            self.blank_line = self.blank_line or number
        elif line[0] in _BLANKS:
            self.parse_property(number, line)
        else:
            self.parse_header(number, line)

    def parse_header(self, number: int, line: str) -> None:
        match = (_HEADER_AS_PVE if self.lenient else _HEADER).fullmatch(line)
        if match is None:
            self.reject_header(number, line)
            return
        if self.in_section and not self.blank_line:
            self.record_deviation(number, f"an empty line is missing before {_quote(line)}", "treated as the start of a section")
        self.blank_line = 0
        self.in_section, self.current = True, None
        kind, name = match[1].lower(), match[2]
        if not _TYPE.fullmatch(kind) or not _WORD.fullmatch(name):
            self.record_deviation(number, f"{_quote(line)}: invalid section type or ID", "section skipped")
            return
        if kind == "defaults" and name != DEFAULTS_ID:
            self.record_deviation(number, f"the defaults section must have the ID {DEFAULTS_ID!r}, not {_quote(name)}", "corrected")
            name = DEFAULTS_ID
        self.begin_section(number, Section(kind, name, {}, number))

    def reject_header(self, number: int, line: str) -> None:
        """Handle an unindented line that is not a header. The properties below it must not be added to the previous section."""
        problem = f"{_quote(line)} is neither a section header ('type: id') nor an indented option"
        if self.lenient and self.current is not None and _UNINDENTED.fullmatch(line):
            self.record_deviation(number, f"{_quote(line)} is not indented", "read as an option of the section above it")
            self.parse_property(number, f" {line}")
            return
        if _MERGE_MARKER.fullmatch(line):
            self.issues.append(BadLine(number, f"{_quote(line)}: unresolved merge conflict"))
        elif self.lenient and re.match(r"(?:wwid|defaults)\b", line):
            self.issues.append(BadLine(number, problem))
        else:
            self.record_deviation(number, problem, "ignored, including the indented lines below it")
        self.current = None

    def begin_section(self, number: int, section: Section) -> None:
        self.current = section
        previous = self.sections.get(section.key)
        if previous is not None:
            problem = "a second defaults section" if section.key == DEFAULTS else f"a second section {_quote(section.id)}"
            self.record_deviation(number, f"{problem} (the first is at line {previous.line})", "the first is replaced")
            if not self.lenient:
                return
            del self.sections[section.key]
        elif section.type == "wwid":
            self.wwid_count += 1
            if self.wwid_count == MAX_WWIDS + 1:
                self.issues.append(BadLine(number, f"more than {MAX_WWIDS} wwid sections"))
        self.sections[section.key] = section

    def parse_property(self, number: int, line: str) -> None:
        if _INDENTED_HEADER.match(line):
            self.record_deviation(
                number, f"{_quote(line.strip(_BLANKS))} is a section header and must not be indented", "treated as the start of a section"
            )
            if self.lenient:
                self.parse_header(number, line.strip(_BLANKS))
            else:
                self.current = None
            return
        if self.in_section and self.blank_line:
            self.record_deviation(
                self.blank_line, "the line contains only whitespace, but only an empty line ends a section", "the section continues"
            )
            self.blank_line = 0
        if not self.in_section:
            self.record_deviation(number, f"{_quote(line.strip(_BLANKS))} is outside of a section")
            return
        match = _PROPERTY.fullmatch(_COMMENT_ASSIGNMENT.sub(r"\1 ", line))
        if match is None or not _WORD.fullmatch(match[1]):
            self.record_deviation(number, f"{_quote(line.strip(_BLANKS))} is not an option ('name value')")
            return
        if self.current is None:
            if _DISABLES.match(line):
                self.issues.append(BadLine(number, f"{_quote(line.strip(_BLANKS))}: it is unclear which section this disables"))
            return
        key, value = _split_property(match[1], match[2])
        if key in self.current.option_lines:
            self.record_deviation(number, f"the option {_quote(key)} appears twice", "the second is ignored")
        elif key == "type" and self.current.key.startswith(STORAGE_PREFIX):
            self.record_deviation(number, "the type of a storage belongs in the section header, not in an option")
        else:
            self.current.option_lines[key] = number
            self.set_option(number, self.current.options, key, value)
            if key == "comment" and value and value.startswith("= ") and key in self.current.options:
                self.assigned_comments.append(self.current)

    def set_option(self, number: int, options: dict[str, str], key: str, value: str | None) -> None:
        if value is None:
            if key.lower() not in _FLAGS:
                self.record_deviation(number, f"the option {_quote(key)} has no value")
                return
            if key != "disable":
                self.record_deviation(number, f"the option {_quote(key)} has no value", "read as 1")
            value = "1"
        if _CONTROL.search(value):
            self.record_deviation(number, f"the value of {_quote(key)} contains a control character")
            return
        if key == "disable":
            disabled = parse_bool(value)
            if disabled is None:
                self.issues.append(BadLine(number, f"'disable' must have no value, 0 or 1, not {_quote(value)}"))
            if not disabled:
                return
            value = "1"
        elif key == "comment":
            try:
                value = unquote_to_bytes(value).decode()
            except UnicodeDecodeError:
                self.record_deviation(number, "the comment's percent-encoding is not valid UTF-8", "left encoded")
        if len(value.encode()) > MAX_VALUE_BYTES:
            self.issues.append(BadLine(number, f"the value of {_quote(key)} is larger than {MAX_VALUE_BYTES} bytes"))
            return
        options[key] = value


def format_document(document: Document) -> str:
    """Return the canonical, byte-stable text of the `config` document: defaults, LUNs, then storages, each sorted.

    The order within a section is `comment`, a bare `disable`, the options that the type requires, and then the rest, sorted. Empty
    values are omitted.

    Raises UsageError for data that the format cannot represent: control characters, leading or trailing whitespace, or a missing type.
    """
    return "".join(write_section(key, document[key]) for key in config_keys(document))


def write_section(key: str, options: Options) -> str:
    """Return the canonical text of one section of the `config` document, including its final empty line."""
    options = dict(options)
    kind, name = _header_of(key, options)
    if not _TYPE.fullmatch(kind) or not _WORD.fullmatch(name):
        raise _unwritable_error(key, f"invalid section type {_quote(kind)} or ID {_quote(name)}")
    lines = [_property_line(key, option, options[option]) for option in _ordered_options(kind, options) if options[option] != ""]
    return "".join([f"{kind}: {name}\n", *lines, "\n"])


def to_display_text(text: str) -> str:
    """Convert canonical text to display text, with comments as users wrote them. Both parse to the same values."""
    if "%" not in text and "=" not in text:
        return text
    return _COMMENT_LINE.sub(lambda line: line[1] + _display_comment(unquote_to_bytes(line[2]).decode()), text)


def to_document(parsed: ParsedConfig) -> dict[str, dict[str, str]]:
    """Convert parsed sections to a `config` document. Raises InvalidText with all issues, if there are any."""
    if parsed.issues:
        raise InvalidText(parsed.issues)
    document: dict[str, dict[str, str]] = {}
    for section in parsed.sections:
        document[section.key] = dict(section.options)
        if section.key.startswith(STORAGE_PREFIX):
            document[section.key]["type"] = section.type
    return document


def config_digest(document: Document) -> str:
    """Return the SHA-256 (hex) of the canonical text. An empty document has the digest of the empty string.

    This never fails. Local edits are always representable as text, but an edit from elsewhere may not be. Such a document is hashed
    as canonical JSON instead, so that equal documents still have equal digests.
    """
    try:
        text = format_document(document)
    except UsageError:
        text = json.dumps({key: dict(document[key]) for key in config_keys(document)}, sort_keys=True)
    return text_digest(text)


def text_digest(text: str) -> str:
    """Return the SHA-256 (hex) of the text in UTF-8."""
    return hashlib.sha256(text.encode(errors="surrogatepass")).hexdigest()


def apply_digest(config_digest: str, overrides_digest: str, rendering: int = 1) -> str:
    """Return the digest of everything that a node applies: the SHA-256 (hex) of both digests, joined by a newline.

    `rendering` is the feature level that introduced the rendering rules in use. If it is above 1, it is hashed as a third line.
    """
    return text_digest("\n".join([config_digest, overrides_digest, *([str(rendering)] if rendering > 1 else [])]))


def _header_of(key: str, options: dict[str, str]) -> tuple[str, str]:
    """Return the type and ID of a section. A storage's type is removed from `options`."""
    if key == DEFAULTS:
        return "defaults", DEFAULTS_ID
    if key.startswith(WWID_PREFIX):
        return "wwid", key.removeprefix(WWID_PREFIX)
    kind = options.pop("type", "")
    # These types would not be parsed back as storages.
    if kind in ("defaults", "wwid"):
        raise _unwritable_error(key, f"invalid storage type {kind!r}")
    return kind, key.removeprefix(STORAGE_PREFIX)


def _ordered_options(kind: str, options: Mapping[str, str]) -> list[str]:
    rank = {"comment": 0, "disable": 1} | dict.fromkeys(_REQUIRED_FIRST.get(kind, ()), 2)
    return sorted(options, key=lambda option: (rank.get(option, 3), option))


def _property_line(key: str, option: str, value: str) -> str:
    """Return one property line with its line end, or an empty string for `disable 0`."""
    if not _WORD.fullmatch(option) or option.startswith("#"):
        raise _unwritable_error(key, f"invalid option name {_quote(option)}")
    try:
        encoded = value.encode()
    except UnicodeEncodeError:
        raise _unwritable_error(key, f"the value of {option!r} is not Unicode text") from None
    if len(encoded) > MAX_VALUE_BYTES:
        raise _unwritable_error(key, f"the value of {option!r} is larger than {MAX_VALUE_BYTES} bytes")
    if option == "comment":
        return f"\tcomment {_canonical_comment(encoded)}\n"
    if option == "disable" and value in TRUE_WORDS:
        return "\tdisable\n"
    if option == "disable" and value in FALSE_WORDS:
        return ""
    if _CONTROL.search(value):
        raise _unwritable_error(key, f"the value of {option!r} contains a control character")
    if value != value.strip(_BLANKS):
        raise _unwritable_error(key, f"the value of {option!r} begins or ends with whitespace")
    return f"\t{option} {value}\n"


def _canonical_comment(raw: bytes) -> str:
    """Percent-encode a UTF-8 comment: everything except plain ASCII, and also `%`, `:` and a leading or trailing space."""
    for byte in (ord("%"), *{*raw.translate(None, _COMMENT_SAFE)}):
        raw = raw.replace(bytes([byte]), b"%%%02X" % byte)
    if raw.startswith(b" "):
        raw = b"%20" + raw[1:]
    return (raw[:-1] + b"%20" if raw.endswith(b" ") else raw).decode()


def _split_property(key: str, value: str | None) -> tuple[str, str | None]:
    """Return the key and value of a property, allowing a `=` between them.

    Only `comment` and `disable` are normalised further. The `apply` package knows the syntax of all other options.
    """
    if value is None and (match := _ASSIGNED.fullmatch(key)):
        return (match[1], match[2] or None) if match[1].lower() != "disable" else ("disable", match[2])
    name = key.removesuffix("=").removesuffix(":").lower()
    if name not in ("comment", "disable"):
        return key, value
    return name, value.removeprefix("= ").lstrip(_BLANKS) if value and name == "disable" else value


def _replace_nbsp(line: str) -> str:
    """Replace no-break spaces before and after an option's name with plain spaces. The value is not changed."""
    blanks = f"{_BLANKS}\xa0"
    rest = line.lstrip(blanks)
    name, nbsp, value = rest.partition("\xa0")
    if nbsp and _WORD.fullmatch(name):
        rest = f"{name} {value.lstrip(blanks)}"
    return line[: len(line) - len(line.lstrip(blanks))].replace("\xa0", " ") + rest


def _display_comment(comment: str) -> str:
    """Encode only the characters of a comment that would be misread or are invisible, such as line ends and direction marks."""
    comment = _NEEDS_ENCODING.sub(_percent_encode_match, comment)
    return comment if comment.isprintable() else "".join(char if is_visible_char(char) else _percent_encode(char) for char in comment)


def _percent_encode_match(match: re.Match[str]) -> str:
    return _percent_encode(match[0])


def _percent_encode(char: str) -> str:
    return "".join(f"%{byte:02X}" for byte in char.encode())


def _unwritable_error(key: str, reason: str) -> UsageError:
    return UsageError(f"{key}: {reason}", code="not-writable")


def _quote(text: str) -> str:
    """Quote input for a message: on one line, truncated to 60 characters, and with any password redacted."""
    text = _SECRET.sub(r"\1 ...", text)
    return repr(text if len(text) <= 60 else text[:57] + "...")
