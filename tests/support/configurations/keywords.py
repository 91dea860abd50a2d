"""The keywords of multipath.conf and Pathmesh's options, with their places and with values that admins give them.

The places follow the parser of multipath-tools. Nothing here comes from Pathmesh's own tables.
"""

from typing import NamedTuple

OLD, NEW = "0.9.4", "0.11.1"
RELEASES = (OLD, NEW)

DEFAULTS, DEVICE, OVERRIDES, MULTIPATH, PROTOCOL = "defaults", "devices/device", "overrides", "multipaths/multipath", "overrides/protocol"
_HOST = (DEFAULTS,)
_MODEL = (DEFAULTS, DEVICE, OVERRIDES)
_MAP = (*_MODEL, MULTIPATH)
_PORT = (*_MODEL, PROTOCOL)
_ACCESS = (DEFAULTS, MULTIPATH)
_YES_NO = ("yes", "no")


class Keyword(NamedTuple):
    places: tuple[str, ...]
    values: tuple[str, ...]
    new_values: tuple[str, ...] = ()
    """Further values that only the newer release knows."""
    risky_values: tuple[str, ...] = ()
    """Valid values that the guests' kernel or disks may reject, or that contradict Pathmesh's fixed settings."""

    def values_in(self, release):
        return self.values + self.new_values if release == NEW else self.values


_CHECKER = Keyword(_MODEL, ("tur", "tur", "directio"), risky_values=("readsector0", "rdac", "emc_clariion", "hp_sw"))

KEYWORDS = {
    "alias_prefix": Keyword(_MODEL, ("mpath", "san")),
    "all_tg_pt": Keyword(_MODEL, _YES_NO),
    "allow_usb_devices": Keyword(_HOST, _YES_NO),
    "auto_resize": Keyword(_HOST, (), ("never", "grow_only", "grow_shrink")),
    "bindings_file": Keyword(_HOST, ("/etc/multipath/bindings",)),
    "checker": _CHECKER,
    "checker_timeout": Keyword(_HOST, ("15", "60")),
    "config_dir": Keyword(_HOST, ("/etc/multipath/conf.d",)),
    "deferred_remove": Keyword(_MAP, _YES_NO),
    "delay_wait_checks": Keyword(_MAP, ("no", "6")),
    "delay_watch_checks": Keyword(_MAP, ("no", "12")),
    "detect_checker": Keyword(_MODEL, _YES_NO),
    "detect_pgpolicy": Keyword(_MODEL, (), _YES_NO),
    "detect_pgpolicy_use_tpg": Keyword(_MODEL, (), _YES_NO),
    "detect_prio": Keyword(_MODEL, _YES_NO),
    "dev_loss_tmo": Keyword(_PORT, ("60", "120", "600", "infinity")),
    "disable_changed_wwids": Keyword(_HOST, _YES_NO),
    "eh_deadline": Keyword(_PORT, ("off", "0", "20")),
    "enable_foreign": Keyword(_HOST, ("NONE", "^$", "nvme")),
    "failback": Keyword(_MAP, ("immediate", "manual", "followover", "15")),
    "fast_io_fail_tmo": Keyword(_PORT, ("5", "10", "25", "off", "0")),
    "features": Keyword(
        _MAP,
        (
            "0",
            "1 queue_if_no_path",
            "2 pg_init_retries 30",
            "3 queue_if_no_path pg_init_retries 20",
            "4 pg_init_retries 10 pg_init_delay_msecs 500",
            "2 queue_mode mq",
        ),
        risky_values=("2 queue_mode bio", "2 queue_mode rq"),
    ),
    "find_multipaths": Keyword(_HOST, ("strict", "yes", "no", "smart", "greedy"), ("on", "off")),
    "find_multipaths_timeout": Keyword(_HOST, ("5", "20")),
    "flush_on_last_del": Keyword(_MAP, _YES_NO, ("always", "unused", "never")),
    "force_sync": Keyword(_HOST, _YES_NO),
    "getuid_callout": Keyword(_MODEL, ("/lib/udev/scsi_id -g -u -d /dev/%n",)),
    "ghost_delay": Keyword(_MAP, ("no", "10")),
    "gid": Keyword(_ACCESS, ("0", "6")),
    "hardware_handler": Keyword((DEVICE,), ("0", "1 alua"), risky_values=("1 rdac", "1 emc")),
    "log_checker_err": Keyword(_HOST, ("once", "always")),
    "marginal_path_double_failed_time": Keyword(_MAP, ("30", "60")),
    "marginal_path_err_rate_threshold": Keyword(_MAP, ("5", "50")),
    "marginal_path_err_recheck_gap_time": Keyword(_MAP, ("60", "300")),
    "marginal_path_err_sample_time": Keyword(_MAP, ("120", "180")),
    "marginal_pathgroups": Keyword(_HOST, ("on", "off"), risky_values=("fpin",)),
    "max_fds": Keyword(_HOST, ("max", "4096")),
    "max_polling_interval": Keyword(_HOST, ("20", "40", "60"), risky_values=("4",)),
    "max_retries": Keyword(_HOST, (), ("off", "0", "3")),
    "max_sectors_kb": Keyword(_MAP, ("256", "512", "1024")),
    "missing_uev_wait_timeout": Keyword(_HOST, ("30", "60")),
    "mode": Keyword(_ACCESS, ("0600", "0660")),
    "multipath_dir": Keyword(_HOST, ("/lib/multipath",)),
    "no_path_retry": Keyword(_MAP, ("fail", "queue", "5", "12", "18", "30")),
    "partition_delimiter": Keyword(_HOST, ("p", "-part")),
    "path_checker": _CHECKER,
    "path_grouping_policy": Keyword(
        _MAP, ("failover", "multibus", "group_by_prio", "group_by_serial", "group_by_node_name"), ("group_by_tpg",)
    ),
    "path_selector": Keyword(_MAP, ("round-robin 0", "queue-length 0", "service-time 0"), risky_values=("historical-service-time 0",)),
    "pg_timeout": Keyword((DEFAULTS, DEVICE, MULTIPATH), ("none",)),
    "polling_interval": Keyword(_HOST, ("2", "5", "10")),
    "prio": Keyword(_MAP, ("const", "alua", "alua", "sysfs"), risky_values=("ontap", "emc", "rdac")),
    "prio_args": Keyword(_MAP, ("exclusive_pref_bit",)),
    "prkeys_file": Keyword(_HOST, ("/etc/multipath/prkeys",)),
    "product_blacklist": Keyword((DEVICE,), ("LUNZ", "^Universal Xport"), risky_values=("^SPARE", "Flash")),
    "queue_without_daemon": Keyword(_HOST, _YES_NO),
    "reassign_maps": Keyword(_HOST, _YES_NO),
    "recheck_wwid": Keyword(_MODEL, _YES_NO),
    "remove_retries": Keyword(_HOST, ("0", "3")),
    "reservation_key": Keyword(_ACCESS, ("file", "file", "0x1a2b")),
    "retain_attached_hw_handler": Keyword(_MODEL, _YES_NO),
    "retrigger_delay": Keyword(_HOST, ("5", "10")),
    "retrigger_tries": Keyword(_HOST, ("0", "5")),
    "revision": Keyword((DEVICE,), (".*", "^4", "^9999")),
    "rr_min_io": Keyword(_MAP, ("100", "1000")),
    "rr_min_io_rq": Keyword(_MAP, ("1", "16")),
    "rr_weight": Keyword(_MAP, ("uniform", "priorities")),
    "san_path_err_forget_rate": Keyword(_MAP, ("20", "100")),
    "san_path_err_recovery_time": Keyword(_MAP, ("30", "600")),
    "san_path_err_threshold": Keyword(_MAP, ("3", "6")),
    "skip_kpartx": Keyword(_MAP, _YES_NO),
    "strict_timing": Keyword(_HOST, _YES_NO),
    "uid": Keyword(_ACCESS, ("0",)),
    "uid_attribute": Keyword(_MODEL, ("ID_SERIAL",)),
    "uid_attrs": Keyword(_HOST, ("sd:ID_SERIAL",)),
    "user_friendly_names": Keyword(_MAP, ("yes", "yes", "no")),
    "uxsock_timeout": Keyword(_HOST, ("8000", "30000")),
    "verbosity": Keyword(_HOST, ("1", "2")),
    "vpd_vendor": Keyword((DEVICE,), ("hp3par",)),
    "wwids_file": Keyword(_HOST, ("/etc/multipath/wwids",)),
}
SYNONYMS = {"checker": "path_checker"}

POPULAR = (
    "no_path_retry",
    "path_selector",
    "path_grouping_policy",
    "failback",
    "prio",
    "path_checker",
    "features",
    "fast_io_fail_tmo",
    "dev_loss_tmo",
    "user_friendly_names",
    "polling_interval",
    "detect_prio",
    "detect_checker",
)
"""The keywords that vendors' recommendations contain. They are drawn more often, so that sections compete for them."""

GROUPS = (
    tuple(keyword for keyword in KEYWORDS if keyword.startswith("marginal_path_")),
    tuple(keyword for keyword in KEYWORDS if keyword.startswith("san_path_err_")),
)
"""Keywords that work only together."""

FIXED_BY_PATHMESH = frozenset(
    {"uid_attribute", "uid_attrs", "getuid_callout", "find_multipaths", "user_friendly_names", "uid", "gid", "mode"}
    | {"bindings_file", "wwids_file", "prkeys_file", "config_dir", "multipath_dir"}
)
"""The keywords that the manual does not allow an admin to change through Pathmesh."""

_NO_OPTIONS = FIXED_BY_PATHMESH | {
    *("alias_prefix", "checker", "delay_wait_checks", "delay_watch_checks", "disable_changed_wwids", "pg_timeout"),
    *("retain_attached_hw_handler", "rr_min_io", "rr_min_io_rq", "rr_weight"),
}


def keywords_at(place, release) -> list[str]:
    """Return the keywords that a release knows at a place, without those that say what a section applies to."""
    return [name for name, keyword in KEYWORDS.items() if place in keyword.places and keyword.values_in(release)]


def option_keywords(place) -> list[str]:
    """Return the keywords that Pathmesh offers as options of the defaults or of a LUN. They do not depend on the host's release."""
    return [name for name in keywords_at(place, NEW) if name not in _NO_OPTIONS]


OWN_OPTIONS = {
    "comment": ("ticket 4711", 'the "fast" tier; see #12'),
    "min-paths": ("1", "2"),
    "expected-paths": ("auto", "2", "none"),
    "purge-disconnected": _YES_NO,
}
"""Further options of the defaults and of a LUN, which neither release has as a keyword."""
OWN_DEFAULTS = {"learn-window": ("0", "60"), "forget-after": ("0", "30")}
