"""The hints that replace a code's general hint when the view of the SAN shows where the fault is."""

from store.codes.advice import RETIRE_IF_REMOVED, Advice, Role, Step
from store.codes.maps import ALL_PATHS_FAILED, CHECK_FLAPPING_PATH, FLAPPING_ENDS, NO_PATHS, NOT_VISIBLE, PATH_FAILED, PATH_SUSPECT

PLANNED_HINT = Advice.of("No action is required during the maintenance. Run `pathmesh san ls` to see the state of the ports", key="planned")
BRING_BACK = "The quickest repair may be to bring back {parts} from maintenance, which should give a guest its disk back"
ARRIVING_HINT = Advice.of("The devices have returned, and udev and multipathd are adding them to their maps. Wait a few minutes")
SICK_HINT = Advice.of(
    "Check the part and its connections for errors and congestion. For the figures, run `pathmesh node maps` on each node", key="sick"
)
_CHECK_FLAPPING_PART = "Unless `pathmesh incidents` shows another reason, check this part of the SAN, its cables and its optics"
_CHECK_MTU = "For iSCSI, also check the MTU with `pathmesh audit`"
FLAPPING_HINT = Advice.of(_CHECK_FLAPPING_PART, FLAPPING_ENDS, key="flapping")
FLAPPING_IP_HINT = Advice.of(_CHECK_FLAPPING_PART, _CHECK_MTU, FLAPPING_ENDS, key="flapping.ip")
FLAPPING_IP_PATH_HINT = Advice.of(CHECK_FLAPPING_PATH, _CHECK_MTU, FLAPPING_ENDS, is_general=True)
REMOVED_ON_PURPOSE = Advice.of(Step("If the paths were removed on purpose, run `pathmesh accept ID --reason TEXT`", Role.ACCEPT))
STANDBY_BY_DESIGN = Advice.of(
    Step("If the target is active/standby by design, as Ceph's gateways are, run `pathmesh accept ID --reason TEXT`", Role.ACCEPT)
)
MAPPING_HINT = Advice.of("Unless the LUN was removed on purpose, check its state and its mapping on the array", key="lun")
REFUSED_HINT = Advice.of(
    "The NVMe controllers are connected. Check on the array that the namespaces are online and attached to all of them"
)
OTHER_LUNS_WORK = "Other LUNs work through the same ports"
CONNECTIONS_WORK = "The connections to the array work"

_MAPPING = "Check on the array that the LUN is online and mapped to the hosts"
_MAPPING_AND_RESCAN = f"{_MAPPING}, then run `pathmesh lun rescan`"
_SHOW_PATH = Step("`pathmesh node maps NODE` shows the failed path", Role.DETAILS)
# multipathd checks paths one by one, so the first failed path of a dead port looks the same, and so does the last one to recover.
_ONE_LUN = Advice.of(
    OTHER_LUNS_WORK,
    "If only this path stays down or fails again, the possible reasons are "
    "the LUN's mapping on the array, the device on the host, and errors that affect only large requests",
    _SHOW_PATH,
    is_general=True,
)
_PARTS = "Check the parts that `pathmesh status` reports as the cause"
_RESTORE = "Restore at least one path"

ON_WORKING_LINKS = {
    PATH_FAILED: _ONE_LUN,
    PATH_SUSPECT: _ONE_LUN,
    ALL_PATHS_FAILED: Advice.of(_MAPPING, RETIRE_IF_REMOVED, key="lun", is_general=True),
    NO_PATHS: Advice.of(_MAPPING_AND_RESCAN, RETIRE_IF_REMOVED, is_general=True),
    NOT_VISIBLE: Advice.of(_MAPPING_AND_RESCAN, is_general=True),
}
"""By code, for a LUN whose down paths lead through ports that work."""
BEHIND_FAILED_PART = {
    PATH_FAILED: Advice.of(_PARTS, _SHOW_PATH, is_general=True),
    PATH_SUSPECT: Advice.of(_PARTS, _SHOW_PATH, is_general=True),
    ALL_PATHS_FAILED: Advice.of(_RESTORE, _PARTS, RETIRE_IF_REMOVED, is_general=True),
}
"""By code, for a LUN whose down paths all belong to causes."""
