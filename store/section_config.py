"""The SectionConfig text format: reading, canonical writing, digests.

A file is a row of sections. A section is a header `type: id` in column 0, then one indented `key value` a line, then
one empty line. Lines whose first non-blank character is `#` are comments and are lost when the file is written again.
There is no quoting; only `comment` is percent-encoded, so that it can carry newlines and any character. The format is
that of Proxmox VE's configuration files (PVE::SectionConfig). People write `key=value` and `key = value` too, and mean the same.

A comment has two spellings, and both are read as the same value. The canonical text, which decides the digests, encodes all
that is not plain ASCII; the text for people (`for_people`) only what would not be read back or not be seen.

`defaults` (id `global`) and `wwid` are sections of their own kind; every other type is a storage of that type. What
options mean is not known here: sections and properties that nobody knows are kept and written again as they are.
"""

import hashlib
import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from urllib.parse import unquote_to_bytes

from store.booleans import FALSE_WORDS, TRUE_WORDS, truth
from store.document import DEFAULTS, STORAGE_PREFIX, WWID_PREFIX, Document, Options, config_keys
from store.errors import UsageError
from store.limits import limit
from store.text_decoding import InvalidText, Issue, remark, visible

DEFAULTS_ID = "global"
MAX_CONFIG_BYTES = limit("config_bytes")
"""Size of the whole text in UTF-8; more is refused unread."""
MAX_WWIDS = limit("wwid_sections")
"""Number of `wwid` sections in one document."""
MAX_VALUE_BYTES = limit("value_bytes")
"""Size of one value in UTF-8, after decoding."""
MAX_ISSUES = 100
"""A strict reading stops after so many issues; of a lenient one's notes, so many are kept."""

# Keys that a storage type cannot do without come before the others. The text decides the digest, and nodes of different
# versions must agree on it: this table can never be extended.
_REQUIRED_FIRST: Mapping[str, tuple[str, ...]] = {"lvm": ("vgname",)}

_FLAGS = frozenset({"disable", "shared", "multipath"})
"""What people write without a value where it is meant. Anything else would get a value that nobody gave it, as an alias `1`."""

_BLANKS = " \t"
_HEADER = re.compile(r"([a-z][a-z0-9-]*):[ \t]+([!-~]+)[ \t]*")
_HEADER_AS_PVE = re.compile(r"(?=\S++(?:(?<=:)\s++\S++)?\s*+\Z)(\S+):\s*+(\S++)\s*", re.ASCII)
"""The look ahead counts the words first: else each colon of a line that is no header would be tried, to the line's end."""
_PROPERTY = re.compile(r"[ \t]+([^ \t]+)(?:[ \t]++(.*[^ \t]))?[ \t]*")
_ASSIGNED = re.compile(r"([A-Za-z][A-Za-z0-9_-]*)=(.*)")
_UNINDENTED = re.compile(r"(?!(?:wwid|defaults)\b)[A-Za-z][A-Za-z0-9_-]*(?:[ \t]+|=)[^ \t].*")
_INDENTED_HEADER = re.compile(r"[ \t]+(?:wwid|defaults):")
_TYPE = re.compile(r"[a-z][a-z0-9-]*")
_WORD = re.compile(r"[!-~]+")
_CONTROL = re.compile(r"[\x00-\x1f\x7f-\x9f\ud800-\udfff]")
_COMMENT = re.compile(r"[ \t]*comment(?:[ \t]+|[:=])", re.IGNORECASE)
_IS_COMMENT = re.compile(r"\A([ \t]+comment)=(?=[^ \t])", re.IGNORECASE)
"""Words that stand at once behind the `=`; other values have no blanks in them."""
_DISABLES = re.compile(r"\s*disabled?(?![\w-])", re.IGNORECASE)
_MERGE = re.compile(r"(?:<{7}|={7}|>{7})(?: .*)?")
_COMMENT_LINE = re.compile(r"^(\tcomment )(.*)$", re.MULTILINE)
_SECRET = re.compile(r"\A([\w-]*(?:password|secret|keyring|encryption-key))[\s:=]+\S.*", re.ASCII | re.IGNORECASE | re.DOTALL)
"""An option of other SectionConfig files, such as Proxmox VE's storage.cfg."""
_COMMENT_SAFE = bytes(range(0x20, 0x7F)).replace(b":", b"")
_MISREAD = re.compile(r"%(?=[0-9A-Fa-f]{2})|\A[\s=]|\s\Z")
"""What would be read back as something else if it stood there as it is."""


@dataclass(frozen=True)
class Section:
    """One section as it stands in a text, its `comment` decoded and its bare `disable` read as "1".

    `line` is that of the header, from 1; 0 if the section comes from elsewhere. `places` are the lines of its options.
    """

    type: str
    id: str
    options: dict[str, str]
    line: int = 0
    places: dict[str, int] = field(default_factory=dict, compare=False)

    @property
    def key(self) -> str:
        """The document key of this section."""
        if self.type == "defaults":
            return DEFAULTS
        return (WWID_PREFIX if self.type == "wwid" else STORAGE_PREFIX) + self.id


@dataclass(frozen=True)
class Parsed:
    """What a text holds. `issues` make it unusable; `notes` tell what a lenient reading made of its quirks."""

    sections: tuple[Section, ...]
    issues: tuple[Issue, ...]
    notes: tuple[Issue, ...] = ()


def own_words(line: str) -> int:
    """Where in a line the words begin that people write as they like: a remark, or the value of `comment` (see `store.text_decoding`)."""
    found = _COMMENT.match(line)
    return found.end() if found else remark(line)


def parse(text: str, *, lenient: bool = False) -> Parsed:
    """Read a text as `store.text_decoding` gives it; never raises.

    Strictly, everything that is not the plain format is an issue. Leniently (for files that come from elsewhere) `notes` tell what was
    dropped or changed. An issue is then only what is over a limit, and what could be about another LUN or disable it or not.
    """
    reader = _Reader(lenient)
    lines = reader.lines(text)
    for number, line in enumerate(lines, start=1):
        reader.feed(number, line)
        if len(reader.issues) >= MAX_ISSUES:
            break
    parsed = Parsed(tuple(reader.sections.values()), tuple(reader.issues), tuple(reader.notes))
    if reader.assigned and not _is_canonical(parsed, lines):
        for section in reader.assigned:
            section.options["comment"] = section.options["comment"][2:].lstrip(_BLANKS)
    return parsed


def _is_canonical(parsed: Parsed, lines: Sequence[str]) -> bool:
    """Whether a text is exactly as it is written here: then a comment may begin with a `=` of its own."""
    try:
        return not parsed.issues and write(to_document(parsed)) == "".join(f"{line}\n" for line in lines)
    except UsageError:
        return False


@dataclass
class _Reader:
    """The state of one pass over a text."""

    lenient: bool
    sections: dict[str, Section] = field(default_factory=dict)
    issues: list[Issue] = field(default_factory=list)
    notes: list[Issue] = field(default_factory=list)
    wwids: int = 0
    open: bool = False
    """No empty line has ended the last section yet."""
    current: Section | None = None
    """Where properties go; None in an open section that is being skipped."""
    blank: int = 0
    """The first line of blanks alone since the section's last property: an end if a header follows, and else nobody can tell."""
    assigned: list[Section] = field(default_factory=list)
    """Sections with a line `comment = words`."""
    text: str = ""
    """The line that is being read."""

    def quirk(self, line: int, what: str, reading: str = "ignored") -> None:
        """Record a departure from the plain format; `reading` is what a lenient reader makes of it.

        A line that disables something is never ignored: that would enable it.
        """
        if not self.lenient or ("ignored" in reading and _DISABLES.match(self.text)):
            self.issues.append(Issue(line, what))
        elif len(self.notes) < MAX_ISSUES:
            self.notes.append(Issue(line, f"{what}: {reading}"))

    def lines(self, text: str) -> list[str]:
        """The lines of a text without their line ends; none if it is too large."""
        if len(text) > MAX_CONFIG_BYTES or len(text.encode(errors="surrogatepass")) > MAX_CONFIG_BYTES:
            self.issues.append(Issue(1, f"the text is larger than {MAX_CONFIG_BYTES} bytes"))
            return []
        lines = text.split("\n")
        return lines[:-1] if lines[-1] == "" else lines

    def feed(self, number: int, line: str) -> None:
        if "\xa0" in line:
            line = _soft_blanks(line)
        self.text = line
        stripped = line.strip(_BLANKS)
        if line == "":
            self.open, self.current, self.blank = False, None, 0
        elif stripped.startswith("#"):
            pass
        elif line == "0" and self.lenient:
            self.quirk(number, "a line of a single 0", "it ends a section")
            self.open, self.current = False, None
        elif stripped == "":
            self.blank = self.blank or number
        elif line[0] in _BLANKS:
            self.property(number, line)
        else:
            self.header(number, line)

    def header(self, number: int, line: str) -> None:
        match = (_HEADER_AS_PVE if self.lenient else _HEADER).fullmatch(line)
        if match is None:
            self.no_header(number, line)
            return
        if self.open and not self.blank:
            self.quirk(number, f"an empty line is missing before {_shown(line)}", "it begins a section all the same")
        self.blank = 0
        self.open, self.current = True, None
        kind, name = match[1].lower(), match[2]
        if not _TYPE.fullmatch(kind) or not _WORD.fullmatch(name):
            self.quirk(number, f"{_shown(line)}: no section can have this type and id", "section dropped")
            return
        if kind == "defaults" and name != DEFAULTS_ID:
            self.quirk(number, f"the defaults section has the id {_shown(name)}, and can only have {DEFAULTS_ID!r}", "changed")
            name = DEFAULTS_ID
        self.begin(number, Section(kind, name, {}, number))

    def no_header(self, number: int, line: str) -> None:
        """A line in column 0 that begins no section. What follows it belongs to nothing known, least of all to the section before."""
        what = f"{_shown(line)} is neither a section header ('type: id') nor an indented property"
        if self.lenient and self.current is not None and _UNINDENTED.fullmatch(line):
            self.quirk(number, f"{_shown(line)} is not indented", "read as an option of the section above it")
            self.property(number, f" {line}")
            return
        if _MERGE.fullmatch(line):
            self.issues.append(Issue(number, f"{_shown(line)}: two versions of the text were merged here, and nobody chose one"))
        elif self.lenient and re.match(r"(?:wwid|defaults)\b", line):
            self.issues.append(Issue(number, what))
        else:
            self.quirk(number, what, "ignored, with what is indented below it")
        self.current = None

    def begin(self, number: int, section: Section) -> None:
        self.current = section
        before = self.sections.get(section.key)
        if before is not None:
            what = "a second defaults section" if section.key == DEFAULTS else f"a second section {_shown(section.id)}"
            self.quirk(number, f"{what} (the first is at line {before.line})", "it replaces the first")
            if not self.lenient:
                return
            del self.sections[section.key]
        elif section.type == "wwid":
            self.wwids += 1
            if self.wwids == MAX_WWIDS + 1:
                self.issues.append(Issue(number, f"more than {MAX_WWIDS} wwid sections"))
        self.sections[section.key] = section

    def property(self, number: int, line: str) -> None:
        if _INDENTED_HEADER.match(line):
            self.quirk(number, f"{_shown(line.strip(_BLANKS))} is indented, and a section begins in column 0", "read as if it did")
            if self.lenient:
                self.header(number, line.strip(_BLANKS))
            else:
                self.current = None
            return
        if self.open and self.blank:
            self.quirk(self.blank, "the line holds only blanks; an empty line ends a section", "it ends none")
            self.blank = 0
        if not self.open:
            self.quirk(number, f"{_shown(line.strip(_BLANKS))} stands outside of a section")
            return
        match = _PROPERTY.fullmatch(_IS_COMMENT.sub(r"\1 ", line))
        if match is None or not _WORD.fullmatch(match[1]):
            self.quirk(number, f"{_shown(line.strip(_BLANKS))} is no property ('key value')")
            return
        if self.current is None:
            if _DISABLES.match(line):
                self.issues.append(Issue(number, f"{_shown(line.strip(_BLANKS))}: nobody can tell which section this disables"))
            return
        key, value = _pair(match[1], match[2])
        if key in self.current.places:
            self.quirk(number, f"the property {_shown(key)} stands twice", "the second is ignored")
        elif key == "type" and self.current.key.startswith(STORAGE_PREFIX):
            self.quirk(number, "the type of a storage stands in its header, not in a property")
        else:
            self.current.places[key] = number
            self.set(number, self.current.options, key, value)
            if key == "comment" and value and value.startswith("= ") and key in self.current.options:
                self.assigned.append(self.current)

    def set(self, number: int, options: dict[str, str], key: str, value: str | None) -> None:
        if value is None:
            if key.lower() not in _FLAGS:
                self.quirk(number, f"the property {_shown(key)} has no value")
                return
            if key != "disable":
                self.quirk(number, f"the property {_shown(key)} has no value", "read as 1")
            value = "1"
        if _CONTROL.search(value):
            self.quirk(number, f"the value of {_shown(key)} holds a control character")
            return
        if key == "disable":
            said = truth(value)
            if said is None:
                self.issues.append(Issue(number, f"'disable' has the value {_shown(value)}: it stands alone, or with 0 or 1"))
            if not said:
                return
            value = "1"
        elif key == "comment":
            try:
                value = unquote_to_bytes(value).decode()
            except UnicodeDecodeError:
                self.quirk(number, "the comment's %-codes are not UTF-8", "left encoded")
        if len(value.encode()) > MAX_VALUE_BYTES:
            self.issues.append(Issue(number, f"the value of {_shown(key)} is larger than {MAX_VALUE_BYTES} bytes"))
            return
        options[key] = value


def write(document: Document) -> str:
    """The canonical text of the config keys: defaults, then LUNs, then storages, sorted; byte-stable.

    Within a section: `comment`, a bare `disable`, what the type requires, then the rest, sorted. Empty values are left
    out. Raises UsageError for what the format cannot carry: control characters, blanks at either end, no type.
    """
    return "".join(write_section(key, document[key]) for key in config_keys(document))


def write_section(key: str, options: Options) -> str:
    """What `write` makes of one key of the `config` document, with the empty line that ends it."""
    options = dict(options)
    kind, name = _header_of(key, options)
    if not _TYPE.fullmatch(kind) or not _WORD.fullmatch(name):
        raise _unwritable(key, f"no section can have the type {_shown(kind)} and the id {_shown(name)}")
    lines = [_property_line(key, option, options[option]) for option in _ordered(kind, options) if options[option] != ""]
    return "".join([f"{kind}: {name}\n", *lines, "\n"])


def for_people(text: str) -> str:
    """A canonical text with its comments as people wrote them; `parse` reads the same values from it."""
    if "%" not in text and "=" not in text:
        return text
    return _COMMENT_LINE.sub(lambda line: line[1] + _written(unquote_to_bytes(line[2]).decode()), text)


def to_document(parsed: Parsed) -> dict[str, dict[str, str]]:
    """The config part of a document; raises InvalidText with all issues."""
    if parsed.issues:
        raise InvalidText(parsed.issues)
    document: dict[str, dict[str, str]] = {}
    for section in parsed.sections:
        document[section.key] = dict(section.options)
        if section.key.startswith(STORAGE_PREFIX):
            document[section.key]["type"] = section.type
    return document


def config_digest(document: Document) -> str:
    """SHA-256 (hex) of the canonical text; an empty document has the digest of the empty text.

    Total: a document that no text can carry (no edit made here is like that, but it may come from elsewhere) is hashed
    as canonical JSON instead, so that equal documents still have equal digests.
    """
    try:
        text = write(document)
    except UsageError:
        text = json.dumps({key: dict(document[key]) for key in config_keys(document)}, sort_keys=True)
    return text_digest(text)


def text_digest(text: str) -> str:
    """SHA-256 (hex) of a text in UTF-8."""
    return hashlib.sha256(text.encode(errors="surrogatepass")).hexdigest()


def apply_digest(config_digest: str, overrides_digest: str, rendering: int = 1) -> str:
    """The digest of all that a node applies: SHA-256 (hex) of both digests, joined by a newline.

    `rendering` is the feature level that brought the way in which they are rendered; above 1 it is a third line.
    """
    return text_digest("\n".join([config_digest, overrides_digest, *([str(rendering)] if rendering > 1 else [])]))


def _header_of(key: str, options: dict[str, str]) -> tuple[str, str]:
    """Type and id of a section; takes a storage's type out of its options."""
    if key == DEFAULTS:
        return "defaults", DEFAULTS_ID
    if key.startswith(WWID_PREFIX):
        return "wwid", key.removeprefix(WWID_PREFIX)
    kind = options.pop("type", "")
    # These would come back as sections of another kind.
    if kind in ("defaults", "wwid"):
        raise _unwritable(key, f"no storage can have the type {kind!r}")
    return kind, key.removeprefix(STORAGE_PREFIX)


def _ordered(kind: str, options: Mapping[str, str]) -> list[str]:
    rank = {"comment": 0, "disable": 1} | dict.fromkeys(_REQUIRED_FIRST.get(kind, ()), 2)
    return sorted(options, key=lambda option: (rank.get(option, 3), option))


def _property_line(key: str, option: str, value: str) -> str:
    """One line with its line end, or nothing for `disable 0`."""
    if not _WORD.fullmatch(option) or option.startswith("#"):
        raise _unwritable(key, f"no property can be named {_shown(option)}")
    try:
        encoded = value.encode()
    except UnicodeEncodeError:
        raise _unwritable(key, f"the value of {option!r} is not Unicode text") from None
    if len(encoded) > MAX_VALUE_BYTES:
        raise _unwritable(key, f"the value of {option!r} is larger than {MAX_VALUE_BYTES} bytes")
    if option == "comment":
        return f"\tcomment {_canonical_comment(encoded)}\n"
    if option == "disable" and value in TRUE_WORDS:
        return "\tdisable\n"
    if option == "disable" and value in FALSE_WORDS:
        return ""
    if _CONTROL.search(value):
        raise _unwritable(key, f"the value of {option!r} holds a control character")
    if value != value.strip(_BLANKS):
        raise _unwritable(key, f"the value of {option!r} begins or ends with a blank")
    return f"\t{option} {value}\n"


def _canonical_comment(raw: bytes) -> str:
    """A comment's UTF-8 with all encoded that is not plain ASCII, and `%`, `:` and a blank at either end."""
    for byte in (ord("%"), *{*raw.translate(None, _COMMENT_SAFE)}):
        raw = raw.replace(bytes([byte]), b"%%%02X" % byte)
    if raw.startswith(b" "):
        raw = b"%20" + raw[1:]
    return (raw[:-1] + b"%20" if raw.endswith(b" ") else raw).decode()


def _pair(key: str, value: str | None) -> tuple[str, str | None]:
    """Key and value of a property, also where people put a `=` between them. Of options other than these two apply knows what they take."""
    if value is None and (found := _ASSIGNED.fullmatch(key)):
        return (found[1], found[2] or None) if found[1].lower() != "disable" else ("disable", found[2])
    name = key.removesuffix("=").removesuffix(":").lower()
    if name not in ("comment", "disable"):
        return key, value
    return name, value.removeprefix("= ").lstrip(_BLANKS) if value and name == "disable" else value


def _soft_blanks(line: str) -> str:
    """The line with plain blanks before an option and behind its name, where they are others; the value keeps its own."""
    blanks = f"{_BLANKS}\xa0"
    rest = line.lstrip(blanks)
    name, hard, value = rest.partition("\xa0")
    if hard and _WORD.fullmatch(name):
        rest = f"{name} {value.lstrip(blanks)}"
    return line[: len(line) - len(line.lstrip(blanks))].replace("\xa0", " ") + rest


def _written(comment: str) -> str:
    """A comment as people write it; only what would be misread or is not seen (line ends, marks of direction) is encoded."""
    comment = _MISREAD.sub(_encoded, comment)
    return comment if comment.isprintable() else "".join(char if visible(char) else _percent(char) for char in comment)


def _encoded(found: re.Match[str]) -> str:
    return _percent(found[0])


def _percent(char: str) -> str:
    return "".join(f"%{byte:02X}" for byte in char.encode())


def _unwritable(key: str, why: str) -> UsageError:
    return UsageError(f"{key}: {why}", code="not-writable")


def _shown(text: str) -> str:
    """A piece of somebody's text for a message: one line, quoted, cut at 60 characters, and without a password that it assigns."""
    text = _SECRET.sub(r"\1 ...", text)
    return repr(text if len(text) <= 60 else text[:57] + "...")
