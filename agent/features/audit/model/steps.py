"""The steps that would settle a "not checked", as far as several checks share them."""

from agent.cluster.san.gaps import REMEDIES, ReportGap

REMOVE_CAUSE = "Remove this cause on that node, and repeat the audit as root"
"""For an error of the system or of a program, whose text names the cause."""
AS_ROOT = "Run Pathmesh as root on the host itself, and check that root can read this"
SHOW_USERS = "Run Pathmesh as root on that node, with `multipath.storage_tools` on, and repeat the audit"
USE_CLUSTER = "Run `pathmesh audit` without `--local` on a node of a cluster"
START_NODE = "Start the node and its agent, or run `pathmesh audit --local` <place:there>"
UPGRADE = "Upgrade Pathmesh on that node, and restart its agent"
REMOVE_UNNEEDED = "Remove the LUNs and entries that the node does not need"
FIX_WARNING = "Fix the reported faults, and repeat the audit"

WAIT = "Repeat the audit in a few minutes"
WAIT_FOR_STATE = f"{WAIT}. If the state remains, run `pathmesh doctor` <place:on that node>"
AFTER_MAINTENANCE = "Repeat the audit after the node's maintenance"
WITH_ALL_PATHS = "Repeat the audit while all paths are up"
TRACE_PATHS = "If a path is down, repeat the audit when it is up. Otherwise, check by hand that the paths share no adapter or port"
RESTORE_PATHS = "Restore the LUN's paths, or remove the LUN"
ADD_PATHS = "Add the missing paths to the map, and repeat the audit"
FEWER_PORTS = "Check the paths with `multipathd show topology`, or present the LUN through fewer ports"
CHECK_LVM = "Check the group's LUNs and LVM's filters, until `lvs` lists the volumes"

LABEL_CONTROLLERS = "Name the controller of each array port with `pathmesh san label`"
LABEL_FABRICS = "Name the fabric of each port with `pathmesh san label`"
CHECK_CARDS = "Check that the host ports use different cards and cables"
BEYOND_THE_AUDIT = "The audit cannot check this"
SEARCH_LOG = f"{BEYOND_THE_AUDIT}. Search the node's kernel log for I/O errors"

OF_GAPS = {gap: step if isinstance(step, str) else WAIT_FOR_STATE for gap, step in REMEDIES.items()} | {ReportGap.UNKNOWN_USERS: SHOW_USERS}
"""The steps of `pathmesh san ok-to-stop`, except those that need its option --wait."""
