"""The step that would settle each reason why something was not checked.

Most reasons reach the report as text in a node's facts, also from older versions, so the table recognizes them by a phrase.
A check that knows a better step sets `NotChecked.settle`. The command line uses the table for the report of an older agent.
"""

import re

_WAIT = "Repeat the audit in a few minutes"
_CHECK_YOURSELF = "The audit cannot check this"
_LABEL = "`pathmesh san label`"
_NEEDS_CLUSTER = "needs the agents"

_STEPS = (
    # The node as a whole.
    (f"{_NEEDS_CLUSTER}|only `pathmesh audit` without", "Run `pathmesh audit` without `--local` on a node of a cluster"),
    ("is in maintenance", "End the node's maintenance, or run `pathmesh audit --strict` on that node"),
    ("no current report|is unreachable|has not reported", "Start the node and its agent, or run `pathmesh audit --local` there"),
    ("did not read its facts again", "Repeat the audit. If the node is late again, run `pathmesh doctor` there, and check its version"),
    ("older version of Pathmesh", "Upgrade Pathmesh on that node, and restart its agent"),
    ("newer version of Pathmesh|this version of Pathmesh cannot", "Run the audit on that node, or upgrade Pathmesh on this one"),
    (r"\((joining|catching-up|left|retired|name-taken|key-replaced)\)", "Run the audit on another node, and `pathmesh doctor` on this one"),
    ("internal error", "Report this bug with the traceback from the log"),
    ("no LUN, multipath map or iSCSI session", "Attach the LUNs, and repeat the audit as root"),
    ("may have no agent|has no agent", "Install Pathmesh on that node, and let it join. Upgrade the agents that lack a Proxmox VE name"),
    ("storage_tools|storage tools are disabled", "Turn on `multipath.storage_tools` in the node's settings, and restart its agent"),
    ("multipath-tools is not installed", "If the host has SCSI LUNs, install multipath-tools"),
    ("multipathd is not running", "Start multipathd, unless it was stopped on purpose"),
    ("multipathd does not answer|maps from multipathd", "Check `systemctl status multipathd` on that node, and run Pathmesh as root"),
    ("does not understand the replies", "Upgrade multipath-tools, or report its version as a bug of Pathmesh"),
    ("takes too long|timed out", "Check whether a dead LUN or mount blocks programs on that node, and repeat the audit"),
    ("does not report all disks", "Run Pathmesh as root on that node, with `multipath.storage_tools` on, and repeat the audit"),
    ("more paths than a report", "Check the paths with `multipath -ll`, or present the LUN through fewer ports"),
    ("more (LUNs are|mounts are|failures)", "Fix the reported faults, and repeat the audit"),
    ("than (it|the node) can report|not report all of its maps|do not fit", "Remove the LUNs and entries that the node does not need"),
    # Facts that time or a repair provides.
    ("queueing time yet", "Repeat the audit while the LUN has a working path"),
    ("just started|still starting|has not read .*yet|just blocked|being checked or mounted|attaching or detaching", _WAIT),
    ("^the state of |paths are unknown", f"{_WAIT}. If the state remains, run `pathmesh doctor` on that node"),
    ("the warning |no map has the name .*; .*cannot be read", "Fix that cause, and repeat the audit"),
    ("has no (working )?path|a working path|no path is known|not come back|may block I/O", "Restore the LUN's paths, or remove the LUN"),
    ("a path is down", "Restore the path. If it is up, check the array's `prio` in `multipathd show config`"),
    ("no connection|is not connected|port is unknown|interface of the session|unknown origin", "Repeat the audit while all paths are up"),
    ("further paths|outside their map", "Add the missing paths to the map, and repeat the audit"),
    ("lead to (different|another) disk|leads to another disk", "Follow the next step that `pathmesh status` shows for the LUN"),
    # The SAN.
    ("controllers? (is|are) unknown", f"Name the controller of each array port with {_LABEL}"),
    ("fabrics that are unknown", f"Name the fabric of each port with {_LABEL}"),
    (
        "adapters? .*unknown|physical (link|port|interface)|network interface with",
        "Check that the host ports use different cards and cables",
    ),
    ("may be local|may be a volume of", "If the disk is on the SAN, add a second path. Otherwise set its `min-paths` to 1"),
    ("whether it is (in use|used)", "Run Pathmesh as root on that node, with `multipath.storage_tools` on, and repeat the audit"),
    # Probes and counters.
    ("mtu_probe", "Turn on `multipath.mtu_probe` in the node's settings, and restart its agent"),
    ("pings are not|ping was not", "Allow root on the host to ping the portal, and the array to answer"),
    ("be probed|are not probed|segment size", f"{_CHECK_YOURSELF}. Test each path over IP with `ping -M do` and full-size packets"),
    ("read only once", "Let an agent run for a few minutes, and repeat the audit without `--local`"),
    ("(no|lacks) counters", f"{_CHECK_YOURSELF}. Read the error counters of the switch port"),
    ("no write was seen|not conclusive|a day ago", "Repeat the audit while programs read and write the LUN"),
    ("ext4 has recorded errors", "Unmount the file system, check it with `e2fsck`, and mount it again"),
    ("whether it has stopped|SCSI counters|native NVMe", f"{_CHECK_YOURSELF}. Search the node's kernel log for I/O errors"),
    # The boot.
    ("inactive logical volume|option noauto", "Activate the device and repeat the audit, or remove the entry"),
    ("source does not exist", "Attach or activate the source and repeat the audit, or remove the entry"),
    ("udev has not read", "Run `udevadm trigger --action=change` with the mounted device, and repeat the audit"),
    ("LVM does not (find|list)", "Check the group's LUNs and LVM's filters, until `lvs` lists the volumes"),
    ("no initramfs with multipath", "Build the initramfs of the running kernel with multipath. See docs/how-to/boot-from-san.md"),
    ("no systemd unit|may log in", "Check that the service starts and the sessions are logged in at boot"),
    ("ifupdown|/etc/default/networking", "Upgrade Pathmesh on that node, or check that the boot starts the interface"),
    ("run in a container", "Check that the platform starts open-iscsi and logs in at boot"),
    ("cannot be read|cannot read|only to root|are hidden", "Run Pathmesh as root on the host itself, and check that root can read this"),
)
"""The first pattern that a reason contains decides."""
ANY_OTHER_STEP = "Remove this cause on that node, and repeat the audit as root"
"""The step for an error of the system or of a program, whose text names the cause."""


def needs_cluster(reason: str) -> bool:
    """Return whether the reason is that the check compares nodes, which `pathmesh audit --local` cannot do."""
    return _NEEDS_CLUSTER in reason


def step_for(reason: str) -> str:
    """Return the step that would settle a reason."""
    return next((step for pattern, step in _STEPS if re.search(pattern, reason)), ANY_OTHER_STEP)
