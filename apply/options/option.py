"""The definition of an option: its scope, group and value type, and the releases of multipath-tools that support it."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum

from apply.options.values import ValueType
from store.replica.feature_level import FIRST_LEVEL

ToolsVersion = tuple[int, int, int]


class Scope(StrEnum):
    """The kind of section that contains an option."""

    DEFAULTS = "defaults"
    WWID = "wwid"
    MULTIPATH = "multipath"
    """A storage whose volumes are multipath maps."""
    LVM = "lvm"
    """A storage that is a volume group. With a `base`, the volume group is on a map."""
    ISCSI = "iscsi"
    """An iSCSI target. With `multipath 1`, its volumes are multipath maps."""
    FC = "fc"
    """Fibre Channel LUNs. The volumes are multipath maps."""
    NVME = "nvme"
    """NVMe namespaces whose paths multipathd combines. The volumes are multipath maps."""
    NVMEOF = "nvmeof"
    """An NVMe/TCP subsystem, whose namespaces use the kernel's native multipath."""


class OptionGroup(StrEnum):
    """The topic of an option. Manuals and forms show the groups in this order. Each value is a title with `-` for spaces."""

    EXPECTATIONS = "names-and-expectations"
    """Options that Pathmesh itself interprets."""
    FAILOVER = "paths-and-failover"
    """Which paths carry the I/O."""
    QUEUEING = "loss-of-paths-and-queueing"
    """What happens to I/O and to the paths when paths are lost."""
    CHECKING = "checking-and-timing"
    """How paths are tested, and how often."""
    MARGINAL = "marginal-paths"
    """How paths that fail intermittently are handled."""
    MAPS = "maps-and-devices"
    """How maps are created, resized and removed, and which devices may be paths."""
    DAEMON = "daemon"
    """Settings of the multipathd process."""
    STORAGE = "storage"
    """The definition of a storage and the nodes that have it."""

    @property
    def heading(self) -> str:
        """The title that is shown above the group."""
        return self.value.replace("-", " ").capitalize()


@dataclass(frozen=True)
class Option:
    """One option of one scope.

    `default` applies if the option is not set. It is "" if there is no default or the default varies. `note` describes the option's
    purpose.
    """

    name: str
    type: ValueType
    default: str = ""
    note: str = ""
    since: ToolsVersion = (0, 0, 0)
    rendered: bool = True
    """Whether the option is written to multipath.conf. Other options are interpreted only by Pathmesh."""
    required: bool = False
    suffix: str = ""
    """Text that multipath.conf requires after the value."""
    values_since: Mapping[str, ToolsVersion] = field(default_factory=dict)
    """The first supporting release of each value that is newer than the option."""
    legacy_spellings: tuple[ToolsVersion, ToolsVersion, Mapping[str, str]] | None = None
    """Two releases, and how the values are spelled from the first up to, but not including, the second."""
    group: OptionGroup = OptionGroup.STORAGE

    @property
    def keyword(self) -> str:
        """The name in multipath.conf."""
        return self.name.replace("-", "_")


@dataclass(frozen=True)
class StorageType:
    """The properties of a storage type other than its options."""

    description: str
    """Text for the manual: what the storage type is and how to add such a storage."""
    offers_maps: bool = False
    """Whether its volumes are always multipath maps."""
    level: int = FIRST_LEVEL
    """The feature level that a cluster needs for such a storage."""


@dataclass(frozen=True)
class Omitted:
    """The reason why Pathmesh does not offer an option of multipath.conf, and what to do instead."""

    code: str
    reason: str
    hint: str = ""


def format_release(version: ToolsVersion) -> str:
    """Return a release of multipath-tools as text, such as 0.9.4."""
    return ".".join(map(str, version))
