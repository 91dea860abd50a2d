"""Import of an existing multipath.conf.

`defaults` and the `multipath` sections become options, and the other sections become overrides. A setting is skipped if multipathd
would ignore or change it, if Pathmesh pins it, or if no option or rule can express it. Each skipped setting gets a note with its
line and the reason. A setting that takes effect only through the import gets a warning (`apply.config.importing.activated`).
"""

import re
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field

from msgspec.structs import replace

from apply.config.checks.lint import KEY_PER_NODE_HINT, SHARED_KEY_REASON
from apply.config.checks.validate import check_edit
from apply.config.host_facts import HostFacts
from apply.config.importing.activated import Imported, activated_statements
from apply.config.importing.merging import merge_sections, missing_statements, render_statements
from apply.config.model import build_model
from apply.config.model_cache import ModelBuilder
from apply.config.uid_attribute import with_uid_attribute
from apply.options.lookup import find_option
from apply.options.normalize import normalize_option_name, normalize_option_value
from apply.options.option import Scope
from apply.options.tables import INEFFECTIVE_OPTIONS, OPTION_TABLES, PINNED
from apply.options.wwid import check_wwid, parse_wwid
from apply.syntax.corrections import OLD_SECTIONS, PARENT_SECTIONS, corrected_keyword, corrected_value, placement_hint
from apply.syntax.keywords import FILE_GRAMMAR, SectionGrammar, ValueEffect, closest_keyword
from apply.syntax.lexer import is_brace, split_conf_lines, tokenise
from apply.syntax.overrides import check_overrides_text, limit_problems
from apply.syntax.reader import EMPTY_CONF, ConfSyntaxError, Statement, parse_conf
from store.codes.entry import Severity
from store.codes.finding import Finding, finding_at
from store.document import DEFAULTS, OVERRIDES, WWID_PREFIX, Document, Options, parse_bool
from store.errors import UsageError
from store.shell import shell_command

OVERRIDE_SECTIONS = ("devices", "overrides", "blacklist", "blacklist_exceptions")
"""Sections that become overrides."""

_SECTION_CONFIG = re.compile(r"[a-z][a-z0-9-]*:")
_TOLERATED_CODES = frozenset({"overrides-queueing", "overrides-duplicate", "overrides-more"})
_MAX_ROUNDS = 20
_MAX_HINTS = 1000
"""The number of notes after which unknown options get no suggestions. The search is slow, and fewer notes are shown anyway."""
_FRIENDLY_NAMES_HINT = "Maps are named by their WWID or alias, so give the LUNs aliases. The current names are in /etc/multipath/bindings"
_FIND_MULTIPATHS_HINT = (
    "A node keeps `no` or `greedy` if its own files set that value when Pathmesh first writes there. Other nodes get `strict`, so a new "
    "LUN has no map until you run `pathmesh lun add WWID`. If a storage plugin or CSI driver needs the host's value, keep the line in "
    'the host\'s file and set multipath.find_multipaths = "host" on that node'
)
_ACTIVATED_HINT = "If you do not want that, remove it from the file before the import, or undo the import with `pathmesh config revert`"
_PINNED_HINTS = {"user-friendly-names": _FRIENDLY_NAMES_HINT, "find-multipaths": _FIND_MULTIPATHS_HINT}


ImportChanges = tuple[dict[str, Options | None], tuple[Finding, ...]]
Importer = Callable[[Document, HostFacts, ModelBuilder], ImportChanges]
"""A function that returns the changes that import a file into a document, and notes on the skipped parts."""


@dataclass
class ImportedFile:
    """The parsed contents of a file. `positions` gives the source statement of each option, by section key and option name."""

    sections: dict[str, dict[str, str]] = field(default_factory=dict)
    override_sections: list[Statement] = field(default_factory=list)
    """The sections that become overrides, one for each name."""
    notes: list[Finding] = field(default_factory=list)
    positions: dict[tuple[str, str], Statement] = field(default_factory=dict)
    wwid_lines: list[tuple[str, Statement]] = field(default_factory=list)
    """The `wwid` statements, each with the key of its section."""
    root: Statement = EMPTY_CONF
    """The file as it was written."""

    @property
    def overrides(self) -> str:
        """The text of the overrides, rendered with quotes and indentation and without comments."""
        return "".join(f"{line}\n" for line, _ in render_statements(self.override_sections, ""))

    def note(
        self,
        code: str,
        key: str,
        position: Statement | ConfSyntaxError,
        message: str,
        hint: str = "",
        severity: Severity = Severity.WARNING,
    ) -> None:
        """Add a note about a position in the file."""
        self.notes.append(finding_at(code, key, message, hint=hint, severity=severity).at(position.line, position.column))


def is_multipath_conf(text: str) -> bool:
    """Return whether a text is in multipath.conf syntax rather than SectionConfig. The first conclusive line decides."""
    for line in split_conf_lines(text):
        tokens = tokenise(line)
        if not tokens:
            continue
        if _SECTION_CONFIG.match(line.text):
            return False
        if (len(tokens) > 1 and is_brace(tokens[1], "{")) or (len(tokens) == 1 and tokens[0].text in FILE_GRAMMAR.sections):
            return True
    return False


def read_multipath_conf(text: str) -> ImportedFile:
    """Parse the parts of a multipath.conf that Pathmesh can represent. This never raises."""
    root, errors = parse_conf(text)
    imported = ImportedFile(root=root)
    for error in errors:
        imported.note("overrides-syntax", "", error, error.message)
    override_sections: dict[str, list[Statement]] = {}
    for statement in root.children:
        statement = replace(statement, keyword=OLD_SECTIONS.get(statement.keyword, statement.keyword))
        if statement.value is not None:
            message = f"{statement.keyword[:60]} is outside of a section"
            imported.note("import-syntax", "", statement, message, placement_hint(corrected_keyword(statement.keyword)))
        elif statement.keyword == "defaults":
            _import_options(imported, Scope.DEFAULTS, DEFAULTS, statement.children)
        elif statement.keyword == "multipaths":
            for block in statement.children:
                _import_lun(imported, block)
        elif statement.keyword in PARENT_SECTIONS:
            outer = PARENT_SECTIONS[statement.keyword]
            message = f"{statement.keyword} belongs in {outer} {{ }}, and is imported as if it were there"
            imported.note("import-loose", "", statement, message, severity=Severity.INFO)
            if outer == "multipaths":
                _import_lun(imported, statement)
            else:
                override_sections.setdefault(outer, []).append(replace(statement, keyword=outer, children=[statement]))
        elif statement.keyword in OVERRIDE_SECTIONS:
            override_sections.setdefault(statement.keyword, []).append(statement)
        else:
            similar = closest_keyword(statement.keyword, tuple(FILE_GRAMMAR.sections))
            hint = f"Did you mean {similar}?" if similar else ""
            message = f"section {statement.keyword[:60]!r} is skipped: multipathd has no such section"
            imported.note("import-unknown", "", statement, message, hint)
    imported.override_sections = [
        replace(parts[0], children=[_fix_spelling(child, FILE_GRAMMAR.sections[name]) for part in parts for child in part.children])
        for name, parts in override_sections.items()
    ]
    _drop_invalid_overrides(imported)
    _note_exceptions(imported)
    imported.notes.sort(key=lambda note: (note.line, note.column))
    return imported


def plan_import(imported: ImportedFile, document: Document, hosts: HostFacts, models: ModelBuilder = build_model) -> ImportChanges:
    """Return the changes that import a file into a document, and notes on the skipped parts.

    The rest of the document is kept. Imported settings that conflict with the document or with each other are skipped. Existing
    overrides are extended and never replaced.
    """
    sections = {key: dict(options) for key, options in imported.sections.items()}
    draft = ImportedFile(sections, imported.override_sections, list(imported.notes), imported.positions, imported.wwid_lines, imported.root)
    present = document.get(OVERRIDES, {}).get("text", "")
    if draft.override_sections and parse_conf(present)[1]:
        message = "the overrides in the file are skipped, because the existing overrides have errors"
        draft.note(
            "import-overrides", OVERRIDES, draft.override_sections[0], message, "Run `pathmesh overrides show | pathmesh overrides check -`"
        )
        draft.override_sections = []
    draft.override_sections, conflicts = missing_statements(draft.override_sections, present)
    for statement, reason in conflicts:
        draft.note(
            "import-overrides",
            OVERRIDES,
            statement,
            f"{reason} (skipped)",
            "To change the overrides, edit the output of `pathmesh overrides show`, and save it with `pathmesh overrides set`",
        )
    for _ in range(_MAX_ROUNDS):
        changes = _changes(draft, document)
        after = {**document, **{key: value for key, value in changes.items() if value is not None}}
        errors = [problem for problem in check_edit(document, after, hosts, models) if problem.severity is Severity.ERROR]
        if not [problem for problem in errors if _drop_cause(draft, document, problem)]:
            break
    # These warnings come first, so that many other notes cannot displace them.
    return changes, limit_problems([*_activation_notes(draft, hosts), *with_uid_attribute(draft.notes, hosts)])


def _activation_notes(draft: ImportedFile, hosts: HostFacts) -> list[Finding]:
    """Return a warning for each part of the draft that multipathd does not apply when it reads the file itself."""
    statements = [statement for _, statement in render_statements(draft.override_sections, "") if statement and statement.value is not None]
    statements += [statement for (key, name), statement in draft.positions.items() if name in draft.sections.get(key, {})]
    statements += [statement for key, statement in draft.wwid_lines if key in draft.sections]
    positions = {(statement.line, statement.column) for statement in statements}
    versions = {tools.version for tools in hosts.node_tools() if tools.version is not None}
    warnings = ImportedFile()
    for statement, reason in activated_statements(draft.root, Imported(positions, versions)):
        warnings.note("import-activates", "", statement, f"{reason}. The import puts it into effect on all nodes", _ACTIVATED_HINT)
    return warnings.notes


def _changes(draft: ImportedFile, document: Document) -> dict[str, Options | None]:
    changes: dict[str, Options | None] = {
        key: {**document.get(key, {}), **options} for key, options in draft.sections.items() if options or key != DEFAULTS
    }
    if draft.override_sections:
        text = document.get(OVERRIDES, {}).get("text", "")
        changes[OVERRIDES] = {"text": "".join(f"{line}\n" for line, _ in merge_sections(draft.override_sections, text))}
    return changes


# -- sections that become options -------------------------------------------------------------------------------------


def _import_lun(imported: ImportedFile, block: Statement) -> None:
    if block.value is not None or block.keyword != "multipath":
        imported.note("import-unknown", "", block, f"{block.keyword[:60]} does not belong in multipaths")
        return
    wwid_statements = {child.value: child for child in block.children if child.keyword == "wwid"}
    if len(wwid_statements) > 1:
        message = "this section is skipped: it specifies two LUNs, so its options could belong to either"
        imported.note("import-duplicate", "", list(wwid_statements.values())[1], message)
        return
    wwid = next(iter(wwid_statements), None)
    if wwid is None:
        imported.note("import-no-wwid", "", block, "this multipath section is skipped: it has no wwid, so multipathd ignores it too")
        return
    try:
        key = WWID_PREFIX + parse_wwid(wwid)
    except UsageError as error:
        imported.note(
            error.code, WWID_PREFIX + wwid if wwid.startswith("0x") else "", block, f"the LUN is skipped: {error.message}", error.hint
        )
        return
    if key in imported.sections:
        message = f"LUN {wwid} appears more than once, so the last value of a repeated option applies"
        imported.note("import-duplicate", key, block, message, severity=Severity.INFO)
    imported.wwid_lines.append((key, wwid_statements[wwid]))
    _import_options(imported, Scope.WWID, key, [child for child in block.children if child.keyword != "wwid"])


def _import_options(imported: ImportedFile, scope: Scope, key: str, settings: Sequence[Statement]) -> None:
    options = imported.sections.setdefault(key, {})
    for setting in settings:
        unknown = len(imported.notes) > _MAX_HINTS and normalize_option_name(setting.keyword) not in OPTION_TABLES[scope]
        refusal = ("unknown-option", "this section has no such option", "") if unknown else _refusal(scope, setting)
        if refusal is not None:
            code, message, hint = refusal
            imported.note(code, key, setting, f"{setting.keyword[:60]} is skipped: {message}", hint, _skip_severity(setting))
            continue
        name, value = normalize_option_name(setting.keyword), setting.value or ""
        if name in PINNED:
            continue
        options[name] = normalize_option_value(scope, name, value)
        imported.positions[key, name] = setting


def _skip_severity(setting: Statement) -> Severity:
    """Return the severity of skipping a setting. Nothing is lost with a setting that has no effect."""
    return Severity.INFO if normalize_option_name(setting.keyword) in INEFFECTIVE_OPTIONS else Severity.WARNING


def _refusal(scope: Scope, setting: Statement) -> tuple[str, str, str] | None:
    """Return the code, reason and hint if a setting cannot become an option, or else None."""
    keyword, value = setting.keyword, setting.value
    if value is None:
        return "import-unknown", "no such section is allowed here (a '}' may be missing before it)", ""
    name = normalize_option_name(keyword)
    if name in PINNED and PINNED[name] in (value, "no" if parse_bool(value) is False else ""):
        return None
    grammar = FILE_GRAMMAR.sections["defaults"] if scope is Scope.DEFAULTS else FILE_GRAMMAR.sections["multipaths"].sections["multipath"]
    spec = grammar.keywords.get(name.replace("-", "_"))
    if name == "reservation-key" and value != "file":
        return "import-reservation-key", SHARED_KEY_REASON, KEY_PER_NODE_HINT
    try:
        find_option(scope, name)
        outcome = spec.reader.read(value) if spec else None
        if outcome is not None and outcome.effect in (ValueEffect.UNSET, ValueEffect.CHANGED):
            return "bad-value", f"{keyword} {outcome.reason}", ""
        normalize_option_value(scope, name, value)
    except UsageError as error:
        place = placement_hint(corrected_keyword(keyword)) if error.code == "unknown-option" and spec is None else ""
        return error.code, error.message, place or _PINNED_HINTS.get(name, error.hint)
    if spec is None:
        return "import-unknown", "multipathd has no such keyword in this section", ""
    return None


# -- sections that become overrides -----------------------------------------------------------------------------------


def _fix_spelling(statement: Statement, grammar: SectionGrammar) -> Statement:
    """Correct the spelling of values that multipathd would not accept as written, for example because of a capital letter."""
    if statement.value is None:
        subgrammar = grammar.sections.get(statement.keyword)
        return replace(statement, children=[_fix_spelling(child, subgrammar) for child in statement.children]) if subgrammar else statement
    spec = grammar.keywords.get(statement.keyword)
    return replace(statement, value=corrected_value(spec, statement.keyword, statement.value)) if spec else statement


def _drop_invalid_overrides(imported: ImportedFile) -> None:
    """Remove the statements that would make the overrides invalid or that multipathd would ignore."""
    imported.override_sections = [_keep_last(imported, section) for section in imported.override_sections]
    for _ in range(_MAX_ROUNDS):
        origin = [statement for _, statement in render_statements(imported.override_sections, "") if statement]
        bad = [problem for problem in check_overrides_text(imported.overrides) if problem.line and problem.code not in _TOLERATED_CODES]
        to_drop = {id(origin[problem.line - 1]): problem for problem in bad}
        if not to_drop:
            break
        widening = _limits_of_kept_rules(imported.override_sections, to_drop)
        for statement in origin:
            problem = to_drop.pop(id(statement), None)
            if problem is not None:
                effect = f", so the entry matches any {statement.keyword}" if id(statement) in widening else ""
                message = f"{_reason(problem)} (skipped{effect})"
                imported.note(problem.code, OVERRIDES, statement, message, problem.hint, _skip_severity(statement))
        imported.override_sections = _without(imported.override_sections, {id(origin[problem.line - 1]) for problem in bad})
    else:
        message = "these sections are skipped, because they contain too many errors"
        imported.note("overrides-more", OVERRIDES, imported.override_sections[0], message)
        imported.override_sections = []
    imported.override_sections = [section for section in imported.override_sections if section.children]


def _limits_of_kept_rules(sections: Sequence[Statement], dropped_ids: Collection[int]) -> set[int]:
    """Return the IDs of the vendors and products in those entries of a blacklist or its exceptions that keep another pattern."""
    limits = set()
    for section in sections:
        for device in section.sections("device") if section.keyword.startswith("blacklist") else ():
            patterns = {id(child) for child in device.children if child.keyword in ("vendor", "product")}
            if id(device) not in dropped_ids and patterns.difference(dropped_ids):
                limits |= patterns
    return limits


def _keep_last(imported: ImportedFile, section: Statement) -> Statement:
    """Return the section without the settings that a later line in it replaces."""
    repeats = FILE_GRAMMAR.sections[section.keyword].repeats
    last = {child.keyword: child for child in section.children}
    children = []
    for child in section.children:
        if child.keyword not in repeats and child.value is not None and last[child.keyword] is not child:
            message = f"{child.keyword} is set again in line {last[child.keyword].line}, which takes precedence"
            imported.note("import-duplicate", OVERRIDES, child, message, severity=Severity.INFO)
        else:
            children.append(child)
    return replace(section, children=children)


def _without(statements: Sequence[Statement], dropped_ids: set[int]) -> list[Statement]:
    return [
        statement if statement.value is not None else replace(statement, children=_without(statement.children, dropped_ids))
        for statement in statements
        if id(statement) not in dropped_ids
    ]


def _reason(problem: Finding) -> str:
    """Return a problem's message without its position, which refers to the rendered overrides and not to the file."""
    return problem.unlocated_message or problem.message


def _note_exceptions(imported: ImportedFile) -> None:
    """Add a note for each LUN that has a blacklist exception but no section. Such exceptions are an old form of allow-list."""
    for section in imported.override_sections:
        if section.keyword != "blacklist_exceptions":
            continue
        for rule in section.children:
            wwid = re.sub(r"\\(.)", r"\1", (rule.value or "").removeprefix("^").removesuffix("$"))
            if rule.keyword != "wwid" or WWID_PREFIX + wwid in imported.sections:
                continue
            try:
                check_wwid(wwid)
            except UsageError:
                continue
            message = f"LUN {wwid} has a blacklist exception but no multipath section, so the import does not add it to the configuration"
            command = shell_command("pathmesh", "lun", "add", wwid)
            imported.note("import-exception", OVERRIDES, rule, message, f"To add the LUN, run `{command}`", Severity.INFO)


# -- conflicts with the document --------------------------------------------------------------------------------------


def _drop_cause(draft: ImportedFile, document: Mapping[str, Options], problem: Finding) -> bool:
    """Drop the imported item that causes `problem` and add a note. Return False if the file did not cause the problem."""
    key, option = problem.key, problem.option
    if key == OVERRIDES and problem.line and draft.override_sections:
        statement = merge_sections(draft.override_sections, document.get(OVERRIDES, {}).get("text", ""))[problem.line - 1][1]
        if statement is None:
            return False
        draft.note(problem.code, key, statement, f"{_reason(problem)} (skipped)", problem.hint)
        draft.override_sections = [section for section in _without(draft.override_sections, {id(statement)}) if section.children]
        return True
    if option in draft.sections.get(key, {}):
        del draft.sections[key][option]
        draft.note(problem.code, key, draft.positions[key, option], f"{option} is skipped: {problem.message}", problem.hint)
        return True
    if key in draft.sections and key not in document:
        position = next((source for (section, _), source in draft.positions.items() if section == key), Statement("", None, 1))
        del draft.sections[key]
        draft.note(problem.code, key, position, f"{key} is skipped: {problem.message}", problem.hint)
        return True
    return False
