"""The layers between each user of a LUN and the wire, with the evidence that the next boot restores each of them."""

from collections.abc import Sequence
from enum import StrEnum

from apply.cells.audit.facts import Facts
from apply.options.portals import DEFAULT_INTERFACE
from store.health.detail import Detail

RETURNS, DOES_NOT_RETURN, NOT_CHECKED = "returns", "does-not-return", "not-checked"
"""The results of a layer. Any other result, as of a later version, counts as not checked."""


class Kind(StrEnum):
    """The kinds of layer, from top to bottom. Reports contain them as plain text, because a later version may have more."""

    MOUNT = "mount"
    SWAP = "swap"
    GUEST = "guest"
    STORAGE = "storage"
    NAME = "device-name"
    POOL = "zfs-pool"
    VOLUME = "logical-volume"
    GROUP = "volume-group"
    LUKS = "luks"
    MD = "md"
    PARTITION = "partition"
    UNKNOWN = "unknown"
    MAP = "map"
    DISK = "disk"
    """A LUN that is used without a map."""
    SESSION = "iscsi-session"
    CONTROLLER = "nvme-controller"
    HOST_NQN = "host-nqn"
    """The host NQN, together with the host ID."""
    ADAPTER = "adapter"
    """A SCSI host whose driver finds its disks, as with Fibre Channel and SAS."""
    ROUTE = "route"
    ADDRESS = "address"
    INTERFACE = "interface"
    SERVICE = "service"
    SOFTWARE = "software"
    """The programs, udev rules and kernel modules that create the layer above."""


USERS = frozenset({Kind.MOUNT, Kind.SWAP, Kind.GUEST, Kind.STORAGE})


class Verdict(Detail, frozen=True, omit_defaults=True):
    """The result of a layer. The texts of a layer that returns do not name it, so that equal layers can be folded."""

    result: str = NOT_CHECKED
    evidence: str = ""
    cure: str = ""
    """The cure of a layer that does not return, or the step that would settle one that is not checked."""
    code: str = ""
    """The check that reports the layer, unless its own rules already do. The default is `layer-not-persistent`."""
    is_unreadable: bool = False
    """Whether the layer is not checked because a fact could not be read. An admin cannot accept that."""
    faults: str = ""
    """The tokens for the kinds of fault or doubt, separated by spaces. Acceptances store them."""
    role: str = ""
    """The `Role` of the cure (see `reported_cure`)."""


class LayerGroup(Detail, frozen=True, omit_defaults=True):
    """One layer, or `count` equal layers that return. The lists then have only their first entries."""

    kind: str = ""
    names: Sequence[str] = ()
    count: int = 1
    verdict: int = 0
    """A position in `LayerFacts.verdicts`."""
    below: Sequence[int] = ()
    """Earlier positions in `LayerFacts.layers`."""
    luns: Sequence[str] = ()
    keys: Sequence[str] = ()
    """The keys, other than its name, under which the rules of other checks warn of the layer."""


class LayerFacts(Facts, frozen=True):
    """The layers of one node. `unknown` is the reason why there may be more."""

    SUBJECT = "layers"

    layers: Sequence[LayerGroup] = ()
    verdicts: Sequence[Verdict] = ()
    unknown: str = ""


def session_name(target: str, portal: str, interface: str) -> str:
    """Return the name of an iSCSI session. Acceptances are stored under it."""
    through = "" if interface == DEFAULT_INTERFACE else f" through {interface}"
    return f"{target} at {portal}{through}"
