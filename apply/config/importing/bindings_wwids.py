"""What multipathd notes on a host: the names that it gave to maps (`bindings`), and the LUNs that it may make maps of (`wwids`).

Both keep what is long gone. So a LUN that nobody configured is taken only if a node sees it.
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
    """Each name of the file as the alias of its LUN; an alias that a LUN has stays."""
    found = Imported()
    rows = list(_named(text, found))

    def taken(document: Document, hosts: Hosts, models: Build = build) -> Settled:
        work, digits = Imported(notes=list(found.notes)), WwidDigits(hosts.seen() or ())
        for name, wwid, at in rows:
            key = WWID_PREFIX + wwid
            command = f"lun set {wwid} alias=" if key in document else f"lun add {wwid} --alias "
            present = work.sections.get(key, document.get(key, {})).get("alias")
            if present == name:
                continue
            if _GIVEN.fullmatch(name):
                message = f"{name} is a name that multipathd gives by itself, and each node may give it to another LUN (not taken)"
                work.note("import-name", key, at, message, f"pathmesh {command}NAME", Severity.INFO)
            elif present:
                work.note("import-name", key, at, f"the LUN is named {present} already, and that holds", f"pathmesh {command}{name}")
            elif _is_there(key, document, hosts):
                work.sections.setdefault(key, {})["alias"] = name
                work.places[key, "alias"] = at
            else:
                _unseen(work, wwid, at, f"pathmesh {command}{name}", digits)
        return settle(work, document, hosts, models)

    return taken


def read_wwids(text: str) -> Settle:
    """Each LUN of the file; lines that multipath struck out begin with `#`."""
    found = Imported()
    rows = []
    for at, line in _lines(text):
        match = _LISTED.fullmatch(line)
        wwid = _wwid(found, at, match[1] if match else line)
        if wwid:
            rows.append((wwid, at))

    def taken(document: Document, hosts: Hosts, models: Build = build) -> Settled:
        work, digits = Imported(notes=list(found.notes)), WwidDigits(hosts.seen() or ())
        for wwid, at in rows:
            key = WWID_PREFIX + wwid
            if key in document:
                continue
            if _is_there(key, document, hosts):
                work.sections[key] = {}
                work.places[key, ""] = at
            else:
                _unseen(work, wwid, at, f"pathmesh lun add {wwid}", digits)
        return settle(work, document, hosts, models)

    return taken


def _unseen(work: Imported, wwid: str, at: Statement, command: str, digits: WwidDigits) -> None:
    """Add the note for a LUN that no node sees. `command` adds the LUN anyway."""
    meant = digits.contained_in(wwid)
    hint = f"did you mean {meant}?" if meant else command
    work.note("import-unseen", WWID_PREFIX + wwid, at, f"no node sees the LUN {wwid} (not taken)", hint, Severity.INFO)


def _is_there(key: str, document: Document, hosts: Hosts) -> bool:
    return key in document or bool(hosts.sightings(key.removeprefix(WWID_PREFIX)))


def _named(text: str, found: Imported) -> Iterator[tuple[str, str, Statement]]:
    for at, line in _lines(text):
        name, _, rest = line.replace(" = ", " ").partition(" ")
        wwid = _wwid(found, at, rest.strip())
        if not wwid:
            continue
        try:
            yield (name if _GIVEN.fullmatch(name) else option_value(Scope.WWID, "alias", name)), wwid, at
        except UsageError as error:
            found.note(error.code, WWID_PREFIX + wwid, at, f"the name is not taken: {error.message}", error.hint)


def _lines(text: str) -> Iterator[tuple[Statement, str]]:
    for number, line in enumerate(text.split("\n"), start=1):
        plain = " ".join(line.partition("#")[0].split())
        if plain:
            yield Statement("", None, number), plain


def _wwid(found: Imported, at: Statement, text: str) -> str:
    """The WWID of a line; none, and a note, if there is none."""
    try:
        return read_wwid(text)
    except UsageError as error:
        found.note(error.code, "", at, f"not taken: {error.message if text else shown(text) + ' names no LUN'}", error.hint)
        return ""
