"""Checks for SCSI persistent reservation keys. Each node needs its own key, but the configuration is the same on all nodes."""

from collections.abc import Iterator

from apply.config.model import Model
from apply.syntax.reader import read_conf
from store.codes.entry import Severity
from store.codes.finding import Finding, finding_at
from store.codes.settings import SHARED_KEY
from store.codes.table import hint_for
from store.document import DEFAULTS, WWID_PREFIX
from store.errors import abbreviate_list

SHARED_KEY_REASON = "each node needs its own; with one for all, who fences one node takes the LUN from all"
KEY_PER_NODE_HINT = hint_for(SHARED_KEY)
_PER_NODE_VALUES = (None, "file")


def keyed_luns(model: Model) -> list[str]:
    """Return the names of the LUNs whose sections contain a reservation key."""
    return [lun.alias or lun.wwid for lun in model.luns.values() if lun.options.get("reservation_key") not in _PER_NODE_VALUES]


def check_shared_keys(model: Model) -> Iterator[Finding]:
    """Warn about a stored key, which all nodes would share. The key stays in effect because maps may be registered with it."""
    keyed = keyed_luns(model)
    sections = (model.defaults, read_conf(model.overrides).merged("defaults"))
    in_defaults = any(section.get("reservation_key") not in _PER_NODE_VALUES for section in sections)
    if keyed or in_defaults:
        where = "defaults" if in_defaults else f"LUN {abbreviate_list(keyed, 5)}"
        key = DEFAULTS if in_defaults else WWID_PREFIX + next(w for w, lun in model.luns.items() if (lun.alias or w) == keyed[0])
        message = f"{where}: reservation-key is the same on all nodes, so who fences one of them takes the LUN from all"
        hint = KEY_PER_NODE_HINT if in_defaults else hint_for(SHARED_KEY, LUN=keyed[0], MAP=keyed[0])
        yield finding_at(SHARED_KEY, key, message, "reservation-key", hint, Severity.WARNING)
