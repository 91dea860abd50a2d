"""The list of existing LUNs that a write removes, disables or changes."""

from dataclasses import dataclass
from enum import Enum

from store.document import WWID_PREFIX, Document, Options


class LunChangeKind(Enum):
    """The effect of a write on an existing LUN."""

    REMOVED = "removed"
    """The LUN is no longer on the allow-list."""
    DISABLED = "disabled"
    """The LUN's section remains, but no host creates a map for it."""
    CHANGED = "changed"
    """The LUN's options change."""


@dataclass(frozen=True, slots=True)
class LunChange:
    """The effect of a write on one LUN. `alias` is the alias before the write."""

    wwid: str
    alias: str | None
    becomes: LunChangeKind

    def json(self) -> dict[str, str | None]:
        """Return the JSON form used in the response to a write."""
        return {"wwid": self.wwid, "alias": self.alias, "becomes": self.becomes.value}


def lun_changes(before: Document, after: Document) -> tuple[LunChange, ...]:
    """Return the changes to the LUNs in `before`, sorted by WWID. Unchanged and new LUNs are omitted."""
    return tuple(
        LunChange(key.removeprefix(WWID_PREFIX), before[key].get("alias"), _change_kind(before[key], after.get(key)))
        for key in sorted(before)
        if key.startswith(WWID_PREFIX) and after.get(key) != before[key]
    )


def _change_kind(before: Options, after: Options | None) -> LunChangeKind:
    if after is None:
        return LunChangeKind.REMOVED
    return LunChangeKind.DISABLED if "disable" in after and "disable" not in before else LunChangeKind.CHANGED
