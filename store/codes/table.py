"""The one table of codes: doctor, command line, web page and documents take severity, words and advice from here. Pure."""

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
"""In the order of the document."""

TABLE: Mapping[Code, Entry] = {code: entry for chapter in CHAPTERS for code, entry in chapter.entries.items()}
assert len(TABLE) == sum(len(chapter.entries) for chapter in CHAPTERS), "a code is in two chapters"

_GRAVITY = {severity: rank for rank, severity in enumerate(Severity)}
_PLACES = {code: place for place, code in enumerate(TABLE)}


def explain(code: str) -> Entry | None:
    """What the table has of a code; None for one that another version says."""
    return TABLE.get(Code(code))


def matters(code: str) -> bool:
    """Whether somebody has to look at it; what another version says may want that too."""
    entry = explain(code)
    return entry is None or entry.severity is not Severity.INFO


def told(code: str) -> str:
    """A code with its words; one of another version as it is."""
    entry = explain(code)
    return f"{code}: {entry.words}" if entry is not None else code


def advice(code: str, **facts: str) -> str:
    """What to do about a code, with facts for words in capitals: `advice(VG_MISSING, ID="guests")`. Empty if nothing has to be done."""
    entry = explain(code)
    return fill(entry.hint, facts) if entry is not None else ""


def worst_first(code: str) -> tuple[int, int, str]:
    """Sorts codes: by severity, then as the table has them, those of other versions last."""
    entry = explain(code)
    return (_GRAVITY[entry.severity], _PLACES[Code(code)], code) if entry is not None else (len(_GRAVITY), 0, code)
