"""The hints that replace a code's general hint when the view of the SAN shows where the fault is."""

from store.codes.maps import ALL_PATHS_FAILED, FLAPPING, NO_PATHS, NOT_VISIBLE, PATH_FAILED, PATH_SUSPECT
from store.codes.table import hint_for

PLANNED_HINT = "No action is required during the maintenance. Run `pathmesh san ls` to see the state of the ports"
ARRIVING_HINT = "The devices have returned, and udev and multipathd are adding them to their maps. Wait a few minutes"
SICK_HINT = "Check the part and its connections for errors and congestion. For the figures, run `pathmesh node maps` on each node"
_ENDS = "The warning ends after ten minutes without a failure"
_MTU_AND_END = f"For iSCSI, also check the MTU with `pathmesh audit`. {_ENDS}"
FLAPPING_HINT = f"Unless `pathmesh incidents` shows another reason, check this part of the SAN, its cables and its optics. {_ENDS}"
FLAPPING_IP_HINT = FLAPPING_HINT.replace(_ENDS, _MTU_AND_END)
FLAPPING_IP_PATH_HINT = hint_for(FLAPPING).replace(_ENDS, _MTU_AND_END)
REMOVED_ON_PURPOSE = "If the paths were removed on purpose, run `pathmesh accept ID --reason TEXT`"
STANDBY_BY_DESIGN = "If the target is active/standby by design, as Ceph's gateways are, run `pathmesh accept ID --reason TEXT`"
MAPPING_HINT = "Unless the LUN was removed on purpose, check its state and its mapping on the array"
REFUSED_HINT = "The NVMe controllers are connected. Check on the array that the namespaces are online and attached to all of them"

_MAPPING = "Check on the array that the LUN is online and mapped to the hosts"
_RETIRE = "If the array has removed the LUN, run `pathmesh lun retire LUN --dead`"
_SHOW_PATH = "`pathmesh node maps NODE` shows the failed path"
# multipathd checks paths one by one, so the first failed path of a dead port looks the same, and so does the last one to recover.
_ONE_LUN = (
    "Other LUNs work through the same ports. If only this path stays down or fails again, the possible reasons are "
    f"the LUN's mapping on the array, the device on the host, and errors that affect only large requests. {_SHOW_PATH}"
)
_PARTS = "Check the parts that `pathmesh status` reports as the cause"

ON_WORKING_LINKS = {
    PATH_FAILED: _ONE_LUN,
    PATH_SUSPECT: _ONE_LUN,
    ALL_PATHS_FAILED: f"{_MAPPING}. {_RETIRE}",
    NO_PATHS: f"{_MAPPING}, then run `pathmesh lun rescan`. {_RETIRE}",
    NOT_VISIBLE: f"{_MAPPING}, then run `pathmesh lun rescan`",
}
"""By code, for a LUN whose down paths lead through ports that work."""
BEHIND_FAILED_PART = {
    PATH_FAILED: f"{_PARTS}. {_SHOW_PATH}",
    PATH_SUSPECT: f"{_PARTS}. {_SHOW_PATH}",
    ALL_PATHS_FAILED: f"Restore at least one path. {_PARTS}. {_RETIRE}",
}
"""By code, for a LUN whose down paths all belong to causes."""
WITH_REASON = {
    PATH_FAILED: _SHOW_PATH,
    PATH_SUSPECT: _SHOW_PATH,
    ALL_PATHS_FAILED: f"Restore at least one path. {_RETIRE}",
}
"""By code, for a symptom of a problem whose next step names the reason."""
