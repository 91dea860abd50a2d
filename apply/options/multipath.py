"""Tables of the multipath.conf options that users can set in Pathmesh, for all maps or for one, and their precedence.

These tables validate user input, and `apply.files.render` writes the result. For every keyword that multipathd itself accepts, see
`apply.syntax.keywords`.

Options have the names from multipath.conf(5), with `-` instead of `_`. A range is narrower than multipathd's own if the full range
would let you make a host unusable. `since` is the first release of multipath-tools that supports an option.
"""

from collections.abc import Mapping
from dataclasses import replace
from enum import Enum

from apply.options.option import Option, OptionGroup
from apply.options.values import Choice, Features, Integer, Printable, ReservationKey, Selector, YesNo


def option_table(group: OptionGroup, *options: Option) -> dict[str, Option]:
    """Assign the options to `group` and index them by name."""
    return {option.name: replace(option, group=group) for option in options}


_OFF = {"0": "no", "off": "no", "false": "no"}
_PATH_ERROR = Integer(1, 2147483647, ("no",), _OFF)
_QUEUEING = "with queueing, I/O blocks indefinitely while no path is usable"
_SUPERSEDED = "superseded by marginal-path-*"
_ALL_FOUR = "set all four marginal-path-* options or none"

PER_MAP: Mapping[str, Option] = (
    option_table(
        OptionGroup.FAILOVER,
        Option(
            "path-grouping-policy",
            Choice(("failover", "multibus", "group_by_serial", "group_by_prio", "group_by_node_name", "group_by_tpg")),
            "failover",
            "how paths are grouped to carry I/O together; group_by_tpg requires prio alua",
            values_since={"group_by_tpg": (0, 9, 6)},
        ),
        Option(
            "path-selector",
            Selector(),
            "service-time",
            "how I/O is spread over the paths of a group; historical-service-time requires kernel 5.8",
            suffix=" 0",
        ),
        Option(
            "prio",
            Choice(
                (
                    *("const", "sysfs", "alua", "ana", "emc", "rdac", "ontap", "hp_sw", "hds", "random", "weightedpath"),
                    *("path_latency", "datacore", "iet", "none"),
                )
            ),
            "const",
            "the prioritizer that ranks the paths; weightedpath, path_latency, datacore and iet require prio-args",
        ),
        Option("prio-args", Printable(255), note="the arguments for the prioritizer; requires prio in the same section"),
        Option(
            "failback",
            Integer(1, 86400, ("immediate", "manual", "followover"), unit="seconds"),
            "manual",
            "when I/O returns to the best path group; followover stops nodes from moving a LUN back and forth on an active/passive array",
        ),
    )
    | option_table(
        OptionGroup.QUEUEING,
        Option(
            "no-path-retry",
            Integer(1, 100000, ("fail", "queue"), {"0": "fail"}, "checks"),
            "fail",
            f"how long I/O is queued after all paths have failed; {_QUEUEING}",
        ),
        Option("features", Features(), "0", f"device-mapper features of the map; prefer no-path-retry to queue_if_no_path: {_QUEUEING}"),
        Option(
            "flush-on-last-del",
            Choice(("always", "unused", "never"), {"yes": "always", "no": "unused", "1": "always", "0": "unused"}),
            "unused",
            "when to disable queueing for a map whose last path was deleted; written as yes or no for releases before 0.9.9",
            legacy_spellings=((0, 0, 0), (0, 9, 9), {"always": "yes", "unused": "no", "never": "no"}),
        ),
        Option("deferred-remove", YesNo(), "no", "if a map is in use when its last path is deleted, remove the map when it is closed"),
        Option("purge-disconnected", YesNo(), "no", "delete paths to LUNs that the array has unmapped", since=(0, 14, 0)),
    )
    | option_table(
        OptionGroup.MARGINAL,
        Option(
            "marginal-path-double-failed-time",
            Integer(1, 86400, ("no",), _OFF, "seconds"),
            "no",
            f"a path that fails twice within this time is tested for errors; {_ALL_FOUR}",
        ),
        Option(
            "marginal-path-err-sample-time",
            Integer(120, 86400, ("no",), _OFF, "seconds"),
            "no",
            f"how long a path that failed twice is tested with reads; {_ALL_FOUR}",
        ),
        Option(
            "marginal-path-err-rate-threshold",
            Integer(1, 1000, ("no",), _OFF, "per mille"),
            "no",
            f"a path with a higher read error rate is marginal; {_ALL_FOUR}",
        ),
        Option(
            "marginal-path-err-recheck-gap-time",
            Integer(1, 86400, ("no",), _OFF, "seconds"),
            "no",
            f"how long a marginal path waits for its next test; {_ALL_FOUR}",
        ),
        Option(
            "san-path-err-threshold",
            _PATH_ERROR,
            "no",
            f"the number of failures after which a path is kept out of use; {_SUPERSEDED}",
            since=(0, 7, 0),
        ),
        Option(
            "san-path-err-forget-rate",
            _PATH_ERROR,
            "no",
            f"the number of checks within which failures count towards the threshold; {_SUPERSEDED}",
            since=(0, 7, 0),
        ),
        Option(
            "san-path-err-recovery-time", _PATH_ERROR, "no", f"how many seconds the path is kept out of use; {_SUPERSEDED}", since=(0, 7, 0)
        ),
    )
    | option_table(
        OptionGroup.MAPS,
        Option("skip-kpartx", YesNo(), "no", "do not create partition mappings on maps"),
        Option(
            "max-sectors-kb",
            Integer(4, 65536),
            note="the largest single I/O, in KiB; takes effect only when a map is created (0.9.9 and later)",
        ),
        Option(
            "ghost-delay",
            Integer(1, 3600, ("no",), _OFF, "seconds"),
            "no",
            "how long a new map with only standby paths waits for an active path before it is marked as ready",
        ),
        Option(
            "reservation-key",
            ReservationKey(),
            note="the key for persistent reservations with mpathpersist; if it is set, only root can read the generated file",
        ),
    )
)
"""Options that multipathd accepts both for all maps and for a single map."""

DEFAULTS_ONLY: Mapping[str, Option] = (
    option_table(
        OptionGroup.FAILOVER,
        Option("detect-prio", YesNo(), "yes", "for ALUA arrays, the prioritizer is selected from the array's reported capabilities"),
        Option(
            "detect-pgpolicy",
            YesNo(),
            "yes",
            "for ALUA arrays, group paths by priority, regardless of path-grouping-policy",
            since=(0, 9, 6),
        ),
        Option(
            "detect-pgpolicy-use-tpg",
            YesNo(),
            "no",
            "make detect-pgpolicy group paths by target port group instead of by priority",
            since=(0, 9, 6),
        ),
    )
    | option_table(
        OptionGroup.QUEUEING,
        Option(
            "queue-without-daemon", YesNo(), "no", "keep queueing I/O while multipathd is stopped; queueing cannot end until it runs again"
        ),
        Option(
            "fast-io-fail-tmo",
            Integer(0, 600, ("off",), unit="seconds"),
            "5",
            "how soon I/O fails after a remote port is lost, so that it is retried on another path; must be below dev-loss-tmo",
        ),
        Option(
            "dev-loss-tmo",
            Integer(1, 4294967295, ("infinity",), {"4294967295": "infinity"}, "seconds"),
            note="how long the devices of a lost Fibre Channel or SAS remote port are kept; at most 600 if fast-io-fail-tmo is off",
        ),
        Option(
            "eh-deadline",
            Integer(0, 3600, ("off",), unit="seconds"),
            note="how long the kernel tries to recover a device before it resets the adapter, which affects all of its paths",
            since=(0, 8, 6),
        ),
        Option(
            "max-retries",
            Integer(0, 5, ("off",)),
            note="how many times the kernel retries a failed SCSI command; a lower value makes failover faster",
            since=(0, 9, 7),
        ),
    )
    | option_table(
        OptionGroup.CHECKING,
        Option(
            "path-checker",
            Choice(("tur", "directio", "readsector0", "rdac", "emc_clariion", "hp_sw", "cciss_tur", "none")),
            "tur",
            "how a path is tested; readsector0 is deprecated",
        ),
        Option("detect-checker", YesNo(), "yes", "for ALUA arrays, use the tur checker, regardless of path-checker"),
        Option(
            "checker-timeout",
            Integer(1, 3600, unit="seconds"),
            note="the timeout of a path check; the default is the device's timeout",
        ),
        Option(
            "polling-interval",
            Integer(1, 600, unit="seconds"),
            "5",
            "the initial interval between path checks, and the interval for failed paths",
        ),
        Option(
            "max-polling-interval",
            Integer(1, 3600, unit="seconds"),
            note="the longest interval between checks of a working path; at least polling-interval, and by default 4 times that value",
        ),
        Option("strict-timing", YesNo(), "no", "start a round of checks exactly every second, and warn if a round takes too long"),
        Option("force-sync", YesNo(), "no", "check one path at a time; this reduces load, but a slow path delays all other checks"),
        Option(
            "recheck-wwid",
            YesNo(),
            "",
            "verify the WWID of a failed path before it is used again, on the whole host; the default is yes from feature level 4 on",
            since=(0, 8, 6),
        ),
        Option("log-checker-err", Choice(("once", "always")), "always", "whether to log every failed check of a path or only the first"),
    )
    | option_table(
        OptionGroup.MARGINAL,
        Option(
            "marginal-pathgroups",
            Choice(("off", "on", "fpin"), {"no": "off", "yes": "on", "0": "off", "1": "on"}),
            "off",
            "on uses marginal paths only if no other path is left; fpin cannot be combined with marginal-path-* or san-path-err-*; "
            "restart multipathd after you switch to or from fpin",
            since=(0, 8, 3),
            values_since={"fpin": (0, 9, 0)},
            # Every release accepts yes and no, but another spelling changes a host's file and makes it reconfigure. Only 0.8.8 gets
            # them, because it rejects on and off. Distributions have back-ported on and off to earlier releases.
            legacy_spellings=((0, 8, 8), (0, 8, 9), {"on": "yes", "off": "no"}),
        ),
    )
    | option_table(
        OptionGroup.MAPS,
        Option(
            "auto-resize",
            Choice(("never", "grow_only", "grow_shrink")),
            "never",
            "whether to resize a map automatically when all of its paths have changed size",
            since=(0, 9, 7),
        ),
        Option("reassign-maps", YesNo(), "no", "make device-mapper devices that use a path directly use the map instead"),
        Option("partition-delimiter", Printable(8, forbidden="/"), note="the separator before the number in partition names"),
        Option("all-tg-pt", YesNo(), "no", "reservation keys are registered for all target ports of the array together"),
        Option("allow-usb-devices", YesNo(), "no", "allow USB disks as paths", since=(0, 8, 5)),
        Option(
            "enable-foreign",
            Printable(255, regex=True),
            note="the foreign libraries to load; affects only which devices are listed",
            since=(0, 8, 3),
        ),
        Option("find-multipaths-timeout", Integer(1, 3600, unit="seconds"), note="applies only on hosts that keep find_multipaths smart"),
        Option(
            "missing-uev-wait-timeout",
            Integer(1, 600, unit="seconds"),
            "30",
            "how long multipathd waits for the udev event of a new map before it allows reloads anyway",
        ),
        Option("retrigger-tries", Integer(0, 1000), "3", "how many times multipathd retriggers udev for a device that has no WWID"),
        Option("retrigger-delay", Integer(0, 3600, unit="seconds"), "10", "the delay between the attempts of retrigger-tries"),
        Option("remove-retries", Integer(0, 1000), "0", "how many times to retry the removal of a map that is in use, once per second"),
    )
    | option_table(
        OptionGroup.DAEMON,
        Option(
            "uxsock-timeout",
            Integer(4000, 600000, unit="milliseconds"),
            "4000",
            "the timeout of multipathd commands, including the agent's; increase it if you have many LUNs",
        ),
        Option(
            "max-fds",
            Integer(1024, 1048576, ("max",)),
            "max",
            "the maximum number of open files; multipathd needs a few more than the number of paths",
        ),
        Option("verbosity", Integer(0, 4), "2", "the log level of multipathd; use values above 2 for debugging"),
    )
)
"""Options that multipathd accepts only for all maps."""


class Precedence(Enum):
    """Where a value from `defaults` is written, which determines the maps that it applies to.

    The built-in hardware table takes precedence over `defaults` (multipath.conf(5)) and has settings for nearly all arrays. From feature
    level `DEFAULTS_PER_LUN_LEVEL` on, a value is therefore written where it takes effect: for the configured LUNs, and for no other map.
    """

    LUNS = "written to the section of each LUN that does not set the option"
    PORTS = "takes precedence over all array settings and applies to every remote port, because ports do not belong to one map"
    ARRAYS = "written as a default, so the array's value takes precedence: the option describes how the array works"
    ALL = "written as a default, which no other setting overrides"


_PRECEDENCE = {
    **dict.fromkeys((option.keyword for option in PER_MAP.values()), Precedence.LUNS),
    **dict.fromkeys(("fast_io_fail_tmo", "dev_loss_tmo", "eh_deadline"), Precedence.PORTS),
    **dict.fromkeys(("path_grouping_policy", "prio", "prio_args", "path_checker", "detect_prio", "detect_checker"), Precedence.ARRAYS),
    **dict.fromkeys(("detect_pgpolicy", "detect_pgpolicy_use_tpg", "all_tg_pt"), Precedence.ARRAYS),
    "features": Precedence.ARRAYS,  # includes what the array's handler needs, such as pg_init_retries, and can only be replaced as a whole
    "reservation_key": Precedence.ALL,  # no array sets a key, and moving it elsewhere would remove it from maps that are registered with it
}


def precedence_of(keyword: str) -> Precedence:
    """Return the precedence of the option with this multipath.conf keyword."""
    return _PRECEDENCE.get(keyword, Precedence.ALL)
