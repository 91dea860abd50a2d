"""The exact conditions of the codes about the paths of maps and of NVMe subsystems."""

from collections.abc import Mapping

DETAILS: Mapping[str, str] = {
    "path-lost": (
        "A path is expected after it has been usable for `learn-window` seconds outside a maintenance. A minute is enough for a path whose "
        "loss you had accepted. A path stops being expected if you accept its loss or run `pathmesh san forget PORT`, or if the "
        "node has "
        "checked for `forget-after` days without seeing it. A LUN's paths are also forgotten after a clean detach, and after a week "
        "outside the configuration unless its map is still tracked."
    ),
    "paths-not-learned": (
        "Until then, the node expects as many paths as most other nodes do. The paths of an unmanaged map are compared neither with other "
        "nodes nor with a number in `expected-paths`."
    ),
    "path-failed": (
        "When a port, a session or a controller is lost, the kernel first blocks its paths, until `fast_io_fail_tmo` or else "
        "`dev_loss_tmo` ends. A blocked path counts as failed after 20 seconds. Until then, it counts neither as working nor as dead. It "
        "gives no yes in `san ok-to-stop`, a migration check, the audit or a trial. It also prevents `lun retire --dead`, `accept`, the "
        "deletion of its device, and LVM commands that may wait for it. A `Marginal` port is not blocked."
    ),
    "host-starting": (
        "The period lasts 120 seconds, and covers paths, LUNs, iSCSI sessions and volume groups. The node learns no paths during it, and a "
        "retirement waits. A warning about too few paths that begins in this period triggers an alert only after `alerts.grace_seconds`, "
        "unless a path of that node has failed."
    ),
    **dict.fromkeys(
        ("path-sizes-differ", "map-not-resized", "sizes-differ"),
        "A LUN has 60 seconds to grow before this is reported. There is no delay if the sizes already differ when the agent starts, or if "
        "the paths may lead to different disks.",
    ),
    "single-failure-domain": (
        "A new, unconfigured map has 60 seconds to get its other paths, except after a boot or in a maintenance. This also applies to "
        "`single-point-of-failure`, but not to `san ok-to-stop`."
    ),
    "session-without-path": (
        "A session without any disk is reported after 60 seconds, because every attachment and detachment passes through that state. One "
        "that the agent finds at its start is reported immediately."
    ),
    "paths-settling": "A new device does not count as working until it is in its map, so an outage lasts until then.",
    "path-left-out": "A new device is reported if it is still outside its map 30 seconds after udev has handled it, or after ten minutes.",
    "path-transitioning": (
        "The agent reads the kernel's state of each path every 20 to 60 seconds. `san ok-to-stop` never counts a path in transition. After "
        "60 seconds, the audit gives no yes for failover either. That time starts again with the agent. A part in maintenance may stay in "
        "transition while other paths serve the I/O. No apply or task changes a path because of this state."
    ),
    "transition-hangs": "The map has a path with `path-transitioning` and requests in flight, and has completed none for 30 seconds.",
    "map-vanished": (
        "A detach is clean if the map was unused, its last working path was removed without failing, and neither the configuration nor a "
        "storage needs the LUN. Other paths may be down. The error also appears if the node cannot verify that: `multipath.storage_tools` "
        "is `off`, or a map in use disappeared while the agent or multipathd was stopped. It remains across restarts and reboots."
    ),
    "flapping": (
        "Failures are counted per path, so restarting each switch and each controller once is not flapping. A path that disappears has "
        "failed too. An NVMe controller has failed each time that a poll finds it reconnecting. A loss between two polls is not counted, "
        "which can happen with a short `reconnect_delay`."
    ),
    "path-marginal": (
        "Every reload of multipathd clears the mark. The report therefore continues for `marginal-path-err-recheck-gap-time` or "
        "`san-path-err-recovery-time`, or for ten minutes if neither is set."
    ),
    "path-slow": (
        "For a minute, the path's mean latency is above 20 ms and at least ten times that of the fastest path in its group. Reads and "
        "writes are compared separately. Idle, standby and failed paths are not compared. The warning ends after a minute with at most 10 "
        "ms or less than five times that latency, or after an hour without enough I/O. With more than 16 path groups on a node, it can "
        "come three polls later."
    ),
    "path-errors": (
        "Within ten minutes, the path has at least ten SCSI errors in at least three samples, and ten times as many as the best path in "
        "its group. A timeout counts as four errors. The warning ends when the path carries I/O and has had no error for ten minutes, or "
        "after an hour without enough I/O. With more than two path groups on a node, it can come ten minutes later, or twenty after the "
        "agent starts."
    ),
    "large-frames-lost": (
        "A node probes each session with packets above 1500 bytes: at the agent's start, after a login, every ten minutes, and for "
        "`pathmesh audit` and `pathmesh san ok-to-stop`. The probe needs `CAP_NET_RAW`, and fails if three rounds answer only the small "
        "ping. If another path to the array passes on any node, the status has the problem, and `san ok-to-stop` does not count the path, "
        "even if you accept the warning. Otherwise the array may ignore large pings, so only the audit warns, and `san ok-to-stop` counts "
        "and names the path. A path that answers no ping is not checked, and is counted and named too. A failure lasts until a probe "
        "succeeds, the session ends or stops using large packets, or the agent restarts."
    ),
    "link-errors-growing": (
        "Each node reads the counters every two minutes, so `pathmesh audit --local` cannot check them. "
        "For iSCSI, the warning needs 5 CRC errors "
        "or 6 carrier changes of a physical interface, or 50 TCP retransmissions, within an hour. Retransmissions count only while they "
        "are at least 1 % of the segments. For Fibre Channel, it needs one fabric notification of link errors, or three of congestion or "
        "of discarded frames. Slower growth is a note. Other Fibre Channel statistics and optical modules are not read, because that sends "
        "commands to the adapter's firmware."
    ),
    "path-used-directly": (
        "The check reads the kernel once in five polls, so it works without multipathd. `multipath.storage_tools` set to `off` turns it "
        "off. The same uses as for a map count, on the disk or a partition, but a volume group needs an active volume. An md array, a "
        "member of a Btrfs file system and an open /dev/sg device count too. Open files are checked every 1 to 10 minutes, and after a "
        "path has failed. A second reading must confirm a use, which can take two minutes. A device that is only mapped into memory, or "
        "was opened through a node outside /dev, is missed, because looking for these could hang. SATA, USB and PCIe disks, disks with one "
        "path and native NVMe namespaces are not problems. If the LUN is expected on the node, the error of its missing map names the use "
        "instead."
    ),
    "map-names-differ": (
        "The status lists this under `drift`. It changes no state or exit status, and sends no alert. Nodes that are offline or in "
        "maintenance are not compared."
    ),
    "queueing-differs": (
        "The nodes differ in whether queueing is unlimited, limited or off. Numbers of retries are not compared. Like `map-names-differ`, "
        "this is only drift."
    ),
    "merged-luns": (
        "One serial number per controller is recognized for NetApp E-Series and its rebranded models, NexentaStor and a few others. A "
        "different product name alone is only the warning `product-differs`."
    ),
    "wrong-disk": (
        "Each node compares the kernel's WWID of each path with that of its map, after an event of the device and at least every three "
        "minutes. If a path is suspect, the node sends a SCSI INQUIRY to the map's working paths, also in monitor mode. It also asks "
        "each path that works again after a failure, at most 32 per second. Only `recheck_wwid` stops the writes meanwhile. It asks again "
        "every 30 seconds, so the error ends when you restore the mapping. Without an answer, the kernel's WWID decides. Another notation "
        "or type of WWID, a WWID that udev assigns, and NVMe paths cause no error."
    ),
    "lun-shrunk": (
        "Each node remembers the size of every configured LUN, also across reboots. It uses an accepted size once, so a LUN that grows and "
        "shrinks again raises the error again."
    ),
    "map-read-only": "Native NVMe namespaces are compared too. For those, run `pathmesh lun rescan` instead of reloading a map.",
    "path-size-mismatch": (
        "The path stays live and keeps its ANA state, but carries no I/O. It is shown as `wrong-size`, and immediately stops counting for "
        "`san ok-to-stop`. The warning follows after 10 seconds. The same applies to a standby path, which could not take over."
    ),
    "ana-inaccessible": (
        "An acceptance covers the subsystem on all nodes, including later namespaces. It covers only `inaccessible` on a live controller, "
        "so `persistent-loss` and a lost standby controller remain problems. A namespace without an accessible path is an error, also "
        "until a standby gateway has taken over. Paths through a controller in maintenance may be inaccessible without an alert."
    ),
}
