"""Import of multipathd's state files: the map names that it assigned (`bindings`) and its allow-list (`wwids`).

Both files keep entries for LUNs that were removed long ago. An unconfigured LUN is therefore imported only if a node sees it.
"""

import re
from collections.abc import Iterator, Sequence

from apply.config.host_facts import HostFacts
from apply.config.importing.multipath_conf import ImportChanges, ImportedFile, Importer, plan_import
from apply.config.lun_names import WwidDigits
from apply.config.model import build_model
from apply.config.model_cache import ModelBuilder
from apply.options.normalize import normalize_option_value
from apply.options.option import Scope
from apply.options.wwid import FRIENDLY_NAME, parse_wwid
from apply.syntax.reader import Statement
from store.codes.entry import Severity
from store.codes.finding import Finding, finding_at
from store.document import WWID_PREFIX, Document
from store.errors import UsageError, quote_for_message
from store.shell import shell_command

_WWIDS_LINE = re.compile(r"/([^/\s]+)/")
_GENERATED_NAME = re.compile(FRIENDLY_NAME.pattern + r"(?:-part\d+)?")


def read_bindings(text: str) -> Importer:
    """Return an importer that makes each name in the file the alias of its LUN. Existing aliases are kept."""
    parsed = ImportedFile()
    rows = list(_parse_bindings(text, parsed))

    def importer(document: Document, hosts: HostFacts, models: ModelBuilder = build_model) -> ImportChanges:
        imported, digits = ImportedFile(notes=list(parsed.notes)), WwidDigits(hosts.visible_wwids() or ())
        for name, wwid, position in rows:
            key = WWID_PREFIX + wwid
            present = imported.sections.get(key, document.get(key, {})).get("alias")
            if present == name:
                continue
            if _GENERATED_NAME.fullmatch(name):
                message = f"the name {name} is skipped: multipathd generated it, so it may refer to a different LUN on each node"
                command = _alias_command(wwid, "NAME", is_configured=key in document)
                imported.note("import-name", key, position, message, f"To set an alias, run `{command}`", Severity.INFO)
            elif present:
                message = f"the LUN keeps its current alias {present}"
                command = _alias_command(wwid, name, is_configured=key in document)
                imported.note("import-name", key, position, message, f"To rename the LUN, run `{command}`")
            elif key in document or hosts.lun_reports(wwid):
                imported.sections.setdefault(key, {})["alias"] = name
                imported.positions[key, "alias"] = position
            else:
                _note_unseen(imported, wwid, position, _alias_command(wwid, name, is_configured=False), digits)
        return plan_import(imported, document, hosts, models)

    return importer


def read_wwids(text: str) -> Importer:
    """Return an importer that adds each LUN in the file. Lines that multipath has disabled begin with `#` and are skipped."""
    parsed = ImportedFile()
    rows = []
    for position, line in _lines(text):
        match = _WWIDS_LINE.fullmatch(line)
        wwid = _parse_wwid(parsed, position, match[1] if match else line)
        if wwid:
            rows.append((wwid, position))

    def importer(document: Document, hosts: HostFacts, models: ModelBuilder = build_model) -> ImportChanges:
        imported, digits = ImportedFile(notes=list(parsed.notes)), WwidDigits(hosts.visible_wwids() or ())
        for wwid, position in rows:
            key = WWID_PREFIX + wwid
            if key in document:
                continue
            if hosts.lun_reports(wwid):
                imported.sections[key] = {}
                imported.positions[key, ""] = position
            else:
                _note_unseen(imported, wwid, position, shell_command("pathmesh", "lun", "add", wwid), digits)
        return plan_import(imported, document, hosts, models)

    return importer


def nothing_to_import(notes: Sequence[Finding]) -> list[Finding]:
    """Return the errors for a file that changes nothing, given its notes. Lines that are skipped for the usual reasons share one error."""
    if len(notes) == 1 or any(note.severity is not Severity.INFO for note in notes):
        return [note._replace(severity=Severity.ERROR) for note in notes]
    codes = {note.code for note in notes}
    reasons = []
    steps = []
    if "import-name" in codes:
        reasons.append("names that multipathd generated (such as mpatha, which may be a different LUN on each node)")
        steps.append("To name the LUNs, import a table of your own names and their WWIDs")
    if "import-unseen" in codes:
        reasons.append("LUNs that no node sees")
        steps.append("Run `pathmesh lun scan` to list the LUNs that you can add")
    message = "there is nothing to import: the only new entries are {entries}"
    return [finding_at(notes[0].code, "", message, hint=". ".join(steps), entries=" and ".join(reasons))]


def _note_unseen(imported: ImportedFile, wwid: str, position: Statement, command: str, digits: WwidDigits) -> None:
    """Add the note for a LUN that no node sees. `command` adds the LUN anyway."""
    suggestion = digits.contained_in(wwid)
    hint = f"Did you mean {suggestion}?" if suggestion else f"To add the LUN anyway, run `{command}`"
    imported.note(
        "import-unseen", WWID_PREFIX + wwid, position, f"LUN {wwid} is skipped: it is not visible on any node", hint, Severity.INFO
    )


def _parse_bindings(text: str, imported: ImportedFile) -> Iterator[tuple[str, str, Statement]]:
    for position, line in _lines(text):
        name, _, rest = line.replace(" = ", " ").partition(" ")
        wwid = _parse_wwid(imported, position, rest.strip())
        if not wwid:
            continue
        try:
            yield (name if _GENERATED_NAME.fullmatch(name) else normalize_option_value(Scope.WWID, "alias", name)), wwid, position
        except UsageError as error:
            imported.note(error.code, WWID_PREFIX + wwid, position, f"the name is skipped: {error.message}", error.hint)


def _lines(text: str) -> Iterator[tuple[Statement, str]]:
    for number, line in enumerate(text.split("\n"), start=1):
        plain = " ".join(line.partition("#")[0].split())
        if plain:
            yield Statement("", None, number), plain


def _parse_wwid(imported: ImportedFile, position: Statement, text: str) -> str:
    """Return the WWID in `text`. If it is invalid, add a note and return ""."""
    try:
        return parse_wwid(text)
    except UsageError as error:
        reason = error.message if text else f"{quote_for_message(text)} does not specify a LUN"
        imported.note(
            error.code, WWID_PREFIX + text if text.startswith("0x") else "", position, f"this line is skipped: {reason}", error.hint
        )
        return ""


def _alias_command(wwid: str, alias: str, *, is_configured: bool) -> str:
    if is_configured:
        return shell_command("pathmesh", "lun", "set", wwid, f"alias={alias}")
    return shell_command("pathmesh", "lun", "add", wwid, "--alias", alias)
