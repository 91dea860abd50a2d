"""The faults in a host's multipath files. The host finds them itself, so the files are never sent."""

from collections.abc import Mapping, Sequence

from msgspec import UNSET, UnsetType

from apply.cells.audit.facts import Facts
from store.health.detail import Detail


class FileFault(Detail, frozen=True):
    """One fault. `key` identifies it without a line number, so that an acceptance survives other changes of the file.

    Acceptances store the key, which has the fault's description. To show other words, change only `evidence`.
    """

    key: str = ""
    evidence: str = ""
    cure: str = ""
    role: str | UnsetType = UNSET
    """The `Role` of the cure (see `reported_cure`)."""


class FileFacts(Facts, frozen=True):
    """The faults of one host, by check."""

    SUBJECT = "files"

    errors: Sequence[FileFault] = ()
    missed_settings: Sequence[FileFault] = ()
    claimed_disks: Sequence[FileFault] = ()
    unread: Sequence[str] = ()
    """The reasons why files were not checked."""
    daemon_error: str = ""
    """The reason why multipathd's version, settings and LUNs are unknown."""
    owners: Mapping[str, str] | UnsetType = UNSET
    """The programs that may overwrite a file that a step may edit, by path. It is UNSET if none is known."""
