"""The libvirt guests that a node starts at boot."""

from collections.abc import Sequence

from apply.cells.audit.facts import Facts
from store.health.detail import Detail


class AutostartGuest(Detail, frozen=True, omit_defaults=True):
    """One guest with the disks on shared LUNs that only it may write to. `volumes` is as in `CurrentMount`."""

    name: str = ""
    uuid: str = ""
    volumes: Sequence[tuple[str, str]] = ()
    lacks_device: bool = False
    """Whether a device in its definition does not exist now, such as an inactive logical volume. It may be on a LUN."""


class AutostartFacts(Facts, frozen=True):
    """The guests of one node. `unknown` is the reason why there may be more."""

    SUBJECT = "autostart-guests"

    guests: Sequence[AutostartGuest] = ()
    unknown: str = ""
