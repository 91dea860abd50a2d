"""The combined code table, from which the doctor, the command line, the web page and the docs get severities, descriptions and hints."""

from collections.abc import Mapping

from store.codes.cluster import ALARMS, MEMBERSHIP
from store.codes.entry import Code, Entry, Severity
from store.codes.files import IDENTITY, JOIN, SIMULATED, START
from store.codes.hints import fill
from store.codes.host import APPLY, DAEMON, NOTES
from store.codes.maps import ABSENT, FLAGS, MAPS, UNKNOWN
from store.codes.revocation import TRUST
from store.codes.settings import SETTINGS
from store.codes.storages import PROXMOX, REFUSED, SESSIONS, STORAGES

CHAPTERS = (
    MAPS,
    ABSENT,
    UNKNOWN,
    FLAGS,
    DAEMON,
    APPLY,
    NOTES,
    STORAGES,
    SESSIONS,
    PROXMOX,
    REFUSED,
    SETTINGS,
    MEMBERSHIP,
    ALARMS,
    TRUST,
    IDENTITY,
    START,
    JOIN,
    SIMULATED,
)
"""All chapters, in the order of the reference page."""

TABLE: Mapping[Code, Entry] = {code: entry for chapter in CHAPTERS for code, entry in chapter.entries.items()}
assert len(TABLE) == sum(len(chapter.entries) for chapter in CHAPTERS), "a code is in two chapters"

_GRAVITY = {severity: rank for rank, severity in enumerate(Severity)}
_PLACES = {code: place for place, code in enumerate(TABLE)}


def explain(code: str) -> Entry | None:
    """Return the table entry for a code, or None for a code that only another version knows."""
    return TABLE.get(Code(code))


def matters(code: str) -> bool:
    """Return whether the code needs an admin's attention. Codes from other versions are assumed to need it."""
    entry = explain(code)
    return entry is None or entry.severity is not Severity.INFO


def told(code: str) -> str:
    """Return the code followed by its description, or the code alone if it is from another version."""
    entry = explain(code)
    return f"{code}: {entry.words}" if entry is not None else code


def advice(code: str, **facts: str) -> str:
    """Return the code's hint with placeholders filled, as in `hint_for(VG_MISSING, ID="guests")`. Empty if no action is needed."""
    entry = explain(code)
    return fill(entry.hint, facts) if entry is not None else ""


def worst_first(code: str) -> tuple[int, int, str]:
    """Return a sort key that orders codes by severity and then by table order. Codes from other versions come last."""
    entry = explain(code)
    return (_GRAVITY[entry.severity], _PLACES[Code(code)], code) if entry is not None else (len(_GRAVITY), 0, code)
