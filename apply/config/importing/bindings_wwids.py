"""Import of multipathd's state files: the map names that it assigned (`bindings`) and its allow-list (`wwids`).

Both files keep entries for LUNs that were removed long ago. An unconfigured LUN is therefore imported only if a node sees it.
"""

import re
from collections.abc import Iterator

from apply.config.host_facts import Hosts
from apply.config.importing.multipath_conf import Imported, Settle, Settled, settle
from apply.config.model import build
from apply.config.model_cache import Build
from apply.config.wwid_digits import WwidDigits
from apply.options.normalize import option_value
from apply.options.option import Scope
from apply.options.problems import shown
from apply.options.wwid import read_wwid
from apply.syntax.reader import Statement
from store.codes.entry import Severity
from store.document import WWID_PREFIX, Document
from store.errors import UsageError

_LISTED = re.compile(r"/([^/\s]+)/")
_GIVEN = re.compile(r"mpath[a-z]+(?:-part\d+)?")


def read_bindings(text: str) -> Settle:
    """Return an importer that makes each name in the file the alias of its LUN. Existing aliases are kept."""
    parsed = Imported()
    rows = list(_named(text, parsed))

    def importer(document: Document, hosts: Hosts, models: Build = build) -> Settled:
        imported, digits = Imported(notes=list(parsed.notes)), WwidDigits(hosts.seen() or ())
        for name, wwid, position in rows:
            key = WWID_PREFIX + wwid
            command = f"lun set {wwid} alias=" if key in document else f"lun add {wwid} --alias "
            present = imported.sections.get(key, document.get(key, {})).get("alias")
            if present == name:
                continue
            if _GIVEN.fullmatch(name):
                message = f"{name} is a name that multipathd gives by itself, and each node may give it to another LUN (not taken)"
                imported.note("import-name", key, position, message, f"pathmesh {command}NAME", Severity.INFO)
            elif present:
                imported.note(
                    "import-name", key, position, f"the LUN is named {present} already, and that holds", f"pathmesh {command}{name}"
                )
            elif _is_there(key, document, hosts):
                imported.sections.setdefault(key, {})["alias"] = name
                imported.places[key, "alias"] = position
            else:
                _unseen(imported, wwid, position, f"pathmesh {command}{name}", digits)
        return settle(imported, document, hosts, models)

    return importer


def read_wwids(text: str) -> Settle:
    """Return an importer that adds each LUN in the file. Lines that multipath has disabled begin with `#` and are skipped."""
    parsed = Imported()
    rows = []
    for position, line in _lines(text):
        match = _LISTED.fullmatch(line)
        wwid = _wwid(parsed, position, match[1] if match else line)
        if wwid:
            rows.append((wwid, position))

    def importer(document: Document, hosts: Hosts, models: Build = build) -> Settled:
        imported, digits = Imported(notes=list(parsed.notes)), WwidDigits(hosts.seen() or ())
        for wwid, position in rows:
            key = WWID_PREFIX + wwid
            if key in document:
                continue
            if _is_there(key, document, hosts):
                imported.sections[key] = {}
                imported.places[key, ""] = position
            else:
                _unseen(imported, wwid, position, f"pathmesh lun add {wwid}", digits)
        return settle(imported, document, hosts, models)

    return importer


def _unseen(imported: Imported, wwid: str, at: Statement, command: str, digits: WwidDigits) -> None:
    """Add the note for a LUN that no node sees. `command` adds the LUN anyway."""
    suggestion = digits.contained_in(wwid)
    hint = f"did you mean {suggestion}?" if suggestion else command
    imported.note("import-unseen", WWID_PREFIX + wwid, at, f"no node sees the LUN {wwid} (not taken)", hint, Severity.INFO)


def _is_there(key: str, document: Document, hosts: Hosts) -> bool:
    return key in document or bool(hosts.sightings(key.removeprefix(WWID_PREFIX)))


def _named(text: str, imported: Imported) -> Iterator[tuple[str, str, Statement]]:
    for position, line in _lines(text):
        name, _, rest = line.replace(" = ", " ").partition(" ")
        wwid = _wwid(imported, position, rest.strip())
        if not wwid:
            continue
        try:
            yield (name if _GIVEN.fullmatch(name) else option_value(Scope.WWID, "alias", name)), wwid, position
        except UsageError as error:
            imported.note(error.code, WWID_PREFIX + wwid, position, f"the name is not taken: {error.message}", error.hint)


def _lines(text: str) -> Iterator[tuple[Statement, str]]:
    for number, line in enumerate(text.split("\n"), start=1):
        plain = " ".join(line.partition("#")[0].split())
        if plain:
            yield Statement("", None, number), plain


def _wwid(imported: Imported, at: Statement, text: str) -> str:
    """Return the WWID in `text`. If it is invalid, add a note and return ""."""
    try:
        return read_wwid(text)
    except UsageError as error:
        imported.note(error.code, "", at, f"not taken: {error.message if text else shown(text) + ' names no LUN'}", error.hint)
        return ""
