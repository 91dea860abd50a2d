"""The order in which this node's links went down. It decides between causes that share links, and so must outlast the agent.

when                                                        the order is
a link changes, and afterwards a changed link is down       stored
a link changes, and afterwards all changed links work       emptied
the paths are observed again in the same boot               resumed
the same, but a link that worked is down                    dropped, because nothing shows when that link failed
"""

from collections.abc import Mapping, Set

from msgspec import Struct

from agent.host.storage.saved_value import SavedValue
from store.kv import Records

Ends = tuple[str, str]
"""The host port and the array port of a link."""


class LinkOrder(Struct, frozen=True):
    """The stored order. The times are seconds since `boot`. The links that are not in `changed` last changed before `since`."""

    boot: str = ""
    since: float = 0.0
    changed: tuple[tuple[Ends, float], ...] = ()
    working: tuple[Ends, ...] = ()

    def resumed(self, boot: str, working: Set[Ends]) -> "LinkOrder":
        """Return the order that applies after a time without polls."""
        is_same_boot = bool(boot) and boot == self.boot
        return self if is_same_boot and working >= set(self.working) else LinkOrder()


def order_to_store(boot: str, since: float, changed_at: Mapping[Ends, float], working: Set[Ends]) -> LinkOrder:
    """Return the order of these changes. It includes the links that work, because some of their paths may be down."""
    if changed_at.keys() <= working:
        return LinkOrder()
    return LinkOrder(boot, since, tuple(sorted(changed_at.items())), tuple(sorted(working)))


def saved_link_order(records: Records) -> SavedValue[LinkOrder]:
    """Return the record of the order. Pass the deferred records, so that no poll waits for the disk."""
    return SavedValue(records, "link-order", "links", LinkOrder())
