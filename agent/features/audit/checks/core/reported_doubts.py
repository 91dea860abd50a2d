"""The meaning of the doubts that nodes report in their facts. The readers' constants are the values of those fields on the wire."""

from agent.features.audit.checks.core.objects import PATH_DOWN
from agent.features.audit.facts import hidden_groups, mounts, names, needed, usable
from agent.features.audit.model import steps
from agent.host.readers.subjects import REREADING, STILL_READING
from apply.cells.audit import facts
from apply.cells.audit.mounts import OMITS_EXCLUSIVE, STARTING
from apply.volumes.usable import failing_io, file_systems
from store.codes.precautions import RELEASE

NOT_COVERED = "not-covered"
"""The code of the doubts about objects that never get a warning."""
_JUST_STARTED, _TOO_SLOW = STILL_READING
_ACTIVATE = "Activate the device and repeat the audit, or remove the entry"
_WITH_IO = "Repeat the audit while programs read and write the LUN"
_STEPS = {
    facts.NOT_REPORTED: steps.UPGRADE,
    facts.MALFORMED: "Run the audit on that node, or upgrade Pathmesh on this one",
    facts.TOO_LARGE: steps.REMOVE_UNNEEDED,
    _JUST_STARTED: steps.WAIT,
    _TOO_SLOW: "Check whether a dead LUN or mount blocks programs on that node, and repeat the audit",
    REREADING: steps.WAIT,
    STARTING: steps.WAIT,
    OMITS_EXCLUSIVE: "Check that no other node mounts the file systems of this node",
    needed.IN_PROGRESS: steps.WAIT,
    needed.TOO_MANY: steps.FIX_WARNING,
    needed.TOO_MANY_FAULTS: steps.FIX_WARNING,
    mounts.NO_PATH: steps.RESTORE_PATHS,
    mounts.UNSEEN: (
        f"When the device is not needed, {RELEASE}. Then run `udevadm trigger --action=change` with that device as its argument, "
        "mount it again, and repeat the audit"
    ),
    mounts.TOO_MANY: steps.REMOVE_UNNEEDED,
    names.INACTIVE_VOLUME: _ACTIVATE,
    names.ON_DEMAND: _ACTIVATE,
    names.TOO_MANY: steps.REMOVE_UNNEEDED,
    hidden_groups.UNREADABLE: steps.RESTORE_PATHS,
    hidden_groups.UNLISTED: steps.CHECK_LVM,
    hidden_groups.TOO_MANY: steps.REMOVE_UNNEEDED,
    usable.NOT_WRITTEN: _WITH_IO,
    usable.NATIVE_NVME: steps.SEARCH_LOG,
    usable.TOO_MANY: steps.FIX_WARNING,
    failing_io.NO_COUNTERS: steps.SEARCH_LOG,
    failing_io.NO_PATHS: steps.RESTORE_PATHS,
    failing_io.SUSPECT: _WITH_IO,
    failing_io.STALE: _WITH_IO,
    file_systems.UNDATED: "Unmount the file system, check it with `e2fsck`, and mount it again",
    file_systems.UNREADABLE: steps.AS_ROOT,
}


def is_limit(doubt: str) -> bool:
    """Return whether no repair can settle a doubt. Only an audit without an agent reports that it has seen no write."""
    return doubt in (usable.NOT_WRITTEN, failing_io.NO_COUNTERS) or cause_of_doubt(doubt) == NOT_COVERED


def cause_of_doubt(doubt: str) -> str:
    """Return the code of a doubt, if a rule depends on it. That of a file system without a signal begins with its type."""
    if doubt == usable.NATIVE_NVME or doubt.endswith(file_systems.NO_SIGNAL):
        return NOT_COVERED
    return PATH_DOWN if doubt in (mounts.NO_PATH, hidden_groups.UNREADABLE, failing_io.NO_PATHS) else ""


def step_for_doubt(doubt: str, default: str = steps.REMOVE_CAUSE) -> str:
    """Return the step that would settle a doubt. Any other value than these constants is the text of an error."""
    return _STEPS.get(doubt, default)
