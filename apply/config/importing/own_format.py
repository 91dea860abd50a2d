"""Import of Pathmesh's own configuration, as text or JSON. Each section of the file is merged into the existing entry."""

import json
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from itertools import islice
from typing import Any

from apply.options.lookup import storage_scope
from apply.options.normalize import normalize_option_name, normalize_option_value, option_texts
from apply.options.option import Scope
from store.codes.entry import Severity
from store.codes.finding import Finding, finding_at
from store.document import DEFAULTS, STORAGE_PREFIX, WWID_PREFIX, Changes, Document, Options, config_keys
from store.errors import UsageError, abbreviate_list, quote_for_message
from store.section_config import DEFAULTS_ID, MAX_ISSUES, ParsedConfig, Section, parse, to_document
from store.text_decoding import BadLine, InvalidText


@dataclass(frozen=True)
class ImportedSections:
    """The sections of a file. `positions` gives the lines of sections (option "") and of options, if the format has lines."""

    sections: Mapping[str, Mapping[str, str]]
    notes: tuple[Finding, ...] = ()
    positions: Mapping[tuple[str, str], int] = field(default_factory=dict)

    def unmentioned_notes(self, changes: Changes, document: Document) -> Iterator[Finding]:
        """Yield a note on the sections of the document that the file does not mention."""
        rest = [key.removeprefix(WWID_PREFIX) for key in config_keys(document) if key not in changes]
        if rest:
            message = "sections that the file does not mention are kept: {sections}"
            yield finding_at(
                "import-stays",
                "",
                message,
                hint="To replace the whole configuration, run `pathmesh config apply FILE`",
                severity=Severity.INFO,
                sections=abbreviate_list(rest, 3),
            )


def merge_into_document(sections: Document, document: Document) -> tuple[Changes, list[Finding]]:
    """Return the changes that add the file's options to the existing entries, and notes on the options that the file does not mention.

    `sections` are a file's sections with each LUN under its WWID. A storage that changes its type is replaced, because the options
    of one type do not apply to another.
    """
    changes: dict[str, Options] = {}
    preserved, notes = [], []
    for key, options in sections.items():
        existing, mentioned = document.get(key, {}), set(map(normalize_option_name, options))
        others = {name: value for name, value in existing.items() if name not in mentioned}
        if others and key.startswith(STORAGE_PREFIX) and options.get("type") != existing.get("type"):
            message = "storage {storage} changes its type and loses these options: {options}"
            storage, lost = key.removeprefix(STORAGE_PREFIX), ", ".join(sorted(others))
            notes.append(finding_at("import-replaces", key, message, severity=Severity.WARNING, storage=storage, options=lost))
            others = {}
        elif others:
            preserved.append(f"{key.removeprefix(WWID_PREFIX)} ({', '.join(sorted(others))})")
        changes[key] = {**others, **options}
    if preserved:
        message = "options that the file does not mention are kept: {options}"
        hint = "To remove options, run `pathmesh config edit` on this node"
        notes.append(finding_at("import-keeps", "", message, hint=hint, severity=Severity.INFO, options=abbreviate_list(preserved, 3)))
    return changes, notes


def read_section_config(text: str) -> ImportedSections:
    """Parse a SectionConfig text leniently. Raise InvalidText with every line that cannot be parsed."""
    parsed = parse(text, lenient=True)
    if parsed.issues:
        raise InvalidText(all_issues(parsed))
    notes = tuple(finding_at("import-syntax", "", n.message, severity=Severity.WARNING).at(n.line) for n in parsed.notes)
    # The parser drops `disable 0`, which in an import must enable an entry that is disabled.
    mention_disable = {section.key for section in parsed.sections if "disable" in section.option_lines}
    sections = {key: {"disable": "0", **options} if key in mention_disable else options for key, options in to_document(parsed).items()}
    return ImportedSections(sections, notes, section_positions(parsed.sections))


def all_issues(parsed: ParsedConfig) -> list[BadLine]:
    """Return all issues of a rejected text: its syntax errors, and the invalid values that would be reported next."""
    return [*parsed.issues, *islice(_bad_values(parsed.sections), MAX_ISSUES - len(parsed.issues))]


def _bad_values(sections: tuple[Section, ...]) -> Iterator[BadLine]:
    for section in sections:
        scope = Scope(section.type) if section.type in (Scope.DEFAULTS, Scope.WWID) else storage_scope(section.type)
        if scope is None:
            continue
        for name, value in section.options.items():
            try:
                normalize_option_value(scope, normalize_option_name(name), value)
            except UsageError as error:
                yield BadLine(section.option_lines.get(name, section.line), error.message)


def section_positions(sections: tuple[Section, ...]) -> dict[tuple[str, str], int]:
    """Return the line numbers of sections and options, for use in messages."""
    positions = {}
    for section in sections:
        positions[section.key, ""] = section.line
        positions |= {(section.key, normalize_option_name(name)): line for name, line in section.option_lines.items()}
    return positions


def read_json(text: str) -> ImportedSections | str:
    """Parse the JSON of `config export --json`, of other commands with --json, or of the API. For overrides, return their text.

    Raise UsageError for any other input.
    """
    try:
        value = json.loads(text, object_pairs_hook=_unique_members)
    except json.JSONDecodeError as error:
        raise _invalid_json(f"line {error.lineno}, column {error.colno}: invalid JSON") from None
    except RecursionError:
        raise _invalid_json("values are nested too deeply") from None
    except ValueError:
        raise _invalid_json("a number has too many digits") from None
    if isinstance(value, dict) and isinstance(value.get("text"), str):
        return str(value["text"])
    sections: dict[str, Mapping[str, str]] = {}
    for location, section in _json_sections(value):
        key = _key(location, section)
        if key in sections:
            raise _invalid_json(f"{location}: {key} appears twice")
        if "options" not in section:
            raise _invalid_json(f"{location}: `options` is missing")
        options = section["options"]
        if not isinstance(options, dict) or not all(isinstance(item, str | int) for item in options.values()):
            raise _invalid_json(f"{location}.options: expected an object of strings and numbers")
        kind = {"type": str(section["type"]).strip().lower()} if key.startswith(STORAGE_PREFIX) else {}
        sections[key] = kind | option_texts(options)
    return ImportedSections(sections)


def _unique_members(members: list[tuple[str, Any]]) -> dict[str, Any]:
    """Build a JSON object and reject duplicate names, of which the `json` module would silently keep the last."""
    result = dict(members)
    if len(result) < len(members):
        counts = Counter(name for name, _ in members)
        raise _invalid_json(f"{quote_for_message(next(name for name, count in counts.items() if count > 1))} appears twice in one object")
    return result


def _json_sections(value: Any) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield the sections in a JSON body, each with its location for messages."""
    lists = [name for name in ("sections", "wwids", "storages") if isinstance(value, dict) and isinstance(value.get(name), list)]
    if lists:
        for name in lists:
            for number, section in enumerate(value[name]):
                if not isinstance(section, dict):
                    raise _invalid_json(f"{name}[{number}]: expected an object")
                yield f"{name}[{number}]", section
    elif isinstance(value, dict) and "options" in value:
        yield "the body", value
    else:
        raise _invalid_json("the file is JSON, but not a Pathmesh configuration")


def _key(location: str, section: Mapping[str, Any]) -> str:
    kind, name = section.get("type"), section.get("id")
    kind = kind.strip().lower() if isinstance(kind, str) else kind
    if isinstance(section.get("wwid"), str):
        return WWID_PREFIX + str(section["wwid"])
    if kind == DEFAULTS or (kind is None and name is None and "digest" in section):
        return DEFAULTS
    if not isinstance(kind, str) or not isinstance(name, str) or not name or name == DEFAULTS_ID:
        raise _invalid_json(f"{location}: expected the `type` and `id` of a section, not {_describe(kind)} and {_describe(name)}")
    return (WWID_PREFIX if kind == "wwid" else STORAGE_PREFIX) + name


def _describe(value: Any) -> str:
    """Quote a value for a message. A list or an object could be nested too deeply to print."""
    return "a nested value" if isinstance(value, list | dict) else quote_for_message(str(value))


def _invalid_json(message: str) -> UsageError:
    return UsageError(message, code="invalid-text", hint="To see the expected format, run `pathmesh config export --json`")
