"""The facts that show whether a node can use the LUNs whose paths are up."""

from collections.abc import Mapping, Sequence

from msgspec import UNSET, UnsetType

from apply.cells.audit.facts import Facts
from store.health.detail import Detail

READS, WRITES = "reads", "writes"
UNMAPPED, OTHER_DISK, UNKNOWN_CAUSE = "unmapped", "other-disk", "unknown"
MAX_IDLE_LUNS = 200
"""How many idle LUNs are listed, so that the facts fit into one cell."""


class FailedFileSystem(Detail, frozen=True):
    """An ext4 file system that has had errors since it was mounted."""

    device: str = ""
    """The path of its device node."""
    mount_points: Sequence[str] = ()
    """Empty if it is mounted only in other namespaces."""
    luns: Sequence[str] = ()


class UsableFacts(Facts, frozen=True):
    """One node's failing I/O and failed file systems."""

    SUBJECT = "usable"

    failing_io: Mapping[str, Sequence[str]] = {}
    """The WWIDs whose `READS` or `WRITES` fail."""
    failed_file_systems: Sequence[FailedFileSystem] = ()
    unchecked_io: Mapping[str, Sequence[str]] = {}
    unchecked_file_systems: Mapping[str, Sequence[str]] = {}
    """The WWIDs by the reason why they are not checked. A reason that concerns the whole node, or very many LUNs, has none."""
    idle_luns: Sequence[str] | UnsetType = UNSET
    """Of a canary: the first WWIDs without I/O between the first and the latest requested reading of its trial."""
    io_causes: Mapping[str, Sequence[str]] | UnsetType = UNSET
    """The WWIDs in `failing_io` that their path has not confirmed, by `UNMAPPED`, `OTHER_DISK` or `UNKNOWN_CAUSE`."""
