"""The simulated daemon's own table of `multipath.conf` keywords, by section and in the daemon's order, with their value parsers.

Only the simulator uses it. It is separate from `apply.syntax.keywords` and `apply.options.multipath`, so that the simulator does
not share the mistakes of the code that it tests.

The tables have the keywords of all simulated releases, and the values of 0.9.4. `dialect` adapts them to a release.

Source: multipath.conf(5) and the parsers of multipath-tools 0.9.4 and 0.11.1.
"""

import pwd
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from apply.options.posix_regex import try_compile_regex

C_INT_MAX = 2**31 - 1
C_UINT_MAX = 2**32 - 1
INVALID_POLLING_INTERVAL = C_UINT_MAX - 1
"""The value in seconds that an invalid `polling_interval` gets. It effectively stops path checks."""
MAX_OPEN_FILES = 2**20
"""The simulated kernel's `fs.nr_open`, which is Linux's default."""
GROUPING_POLICIES = ("failover", "multibus", "group_by_serial", "group_by_prio", "group_by_node_name")


@dataclass(frozen=True, slots=True)
class ConfValue:
    """A value that the daemon accepted. Keywords and strings are printed in quotes, and numbers without."""

    text: str
    quoted: bool = True

    def __str__(self) -> str:
        return '"' + self.text.replace('"', '""') + '"' if self.quoted else self.text


@dataclass(frozen=True, slots=True)
class ValueResult:
    """The result of parsing a raw value. A rejected value is None and has a `warning`. A capped value has a `warning` too."""

    value: ConfValue | None
    warning: str = ""
    unsets: bool = False
    """Whether the daemon stores the value as "not set", which also undoes an earlier value in the same place."""


ValueParser = Callable[[str, str], ValueResult]
"""A function that parses a value, given the keyword and the raw value."""


def _invalid_value(keyword: str, raw: str) -> ValueResult:
    return ValueResult(None, f'invalid value for {keyword}: "{raw}"')


def text(keyword: str, raw: str) -> ValueResult:
    return ValueResult(ConfValue(raw))


def text_without_slash(keyword: str, raw: str) -> ValueResult:
    return ValueResult(None, f"{keyword} cannot contain a slash. Ignoring") if "/" in raw else ValueResult(ConfValue(raw))


def deprecated(keyword: str, raw: str) -> ValueResult:
    return ValueResult(None, f'ignoring deprecated option "{keyword}"')


def ignored_value(keyword: str, raw: str) -> ValueResult:
    return ValueResult(ConfValue("ignored"))


def state_file(keyword: str, raw: str) -> ValueResult:
    if not raw.startswith("/"):
        return ValueResult(None, f"{keyword}: {raw} is not an absolute path. Ignoring")
    return ValueResult(ConfValue(raw), f'"{keyword}" is deprecated and will be disabled in a future release')


def regex(keyword: str, raw: str) -> ValueResult:
    return ValueResult(ConfValue(raw)) if try_compile_regex(raw) else ValueResult(None, "parsing failed")


def counted_words(position: int) -> ValueParser:
    """Return a parser for a string whose word at index `position` must be the number of words that follow it."""

    def read(keyword: str, raw: str) -> ValueResult:
        words = raw.split()
        if len(words) <= position or not re.fullmatch(r"\d{1,9}", words[position]):
            return ValueResult(None, f"missing argument count for {keyword}")
        got, expected = int(words[position]), len(words) - position - 1
        if got != expected:
            return ValueResult(None, f"invalid argument count for {keyword}:, got '{got}' expected '{expected}'")
        return ValueResult(ConfValue(raw))

    return read


def one_of(words: Mapping[str, str]) -> ValueParser:
    """Return a parser for an enumeration. `words` maps each accepted spelling to its canonical form."""

    def read(keyword: str, raw: str) -> ValueResult:
        return ValueResult(ConfValue(words[raw])) if raw in words else _invalid_value(keyword, raw)

    return read


def number(low: int, high: int = C_INT_MAX, words: Mapping[str, ConfValue] | None = None) -> ValueParser:
    """Return a parser for an integer that is clamped to its range, or for one of the given `words`."""

    def read(keyword: str, raw: str) -> ValueResult:
        if words and raw in words:
            return ValueResult(words[raw])
        match = re.fullmatch(r"\s*([+-]?\d{1,40})\s*", raw)
        if match is None:
            return _invalid_value(keyword, raw)
        value = int(match[1])
        capped = min(max(value, low), high)
        size = "small" if capped > value else "large"
        return ValueResult(
            ConfValue(str(capped), quoted=False), f"value for {keyword} too {size}, capping at {capped}" if capped != value else ""
        )

    return read


def unsigned(high: int) -> ValueParser:
    """Return a parser for an unsigned integer that is rejected, not clamped, if it is out of range."""

    def read(keyword: str, raw: str) -> ValueResult:
        if re.fullmatch(r"\s*\d{1,40}\s*", raw) is None or int(raw) > high:
            return _invalid_value(keyword, raw)
        return ValueResult(ConfValue(str(int(raw)), quoted=False))

    return read


def unless_zero(parser: ValueParser) -> ValueParser:
    """Return a parser for a number that the daemon stores as "not set" if it is 0."""

    def read(keyword: str, raw: str) -> ValueResult:
        result = parser(keyword, raw)
        is_zero = result.value is not None and result.value.text == "0"
        return ValueResult(None, result.warning, unsets=True) if is_zero else result

    return read


def loss_timeout(keyword: str, raw: str) -> ValueResult:
    """Parse `dev_loss_tmo` as scanf does: ignore the text after the number, and wrap around. The largest value means infinity."""
    match = re.match(r"\s*([+-]?\d{1,40})", str(C_UINT_MAX) if raw == "infinity" else raw)
    if match is None:
        return _invalid_value(keyword, raw)
    seconds = min(int(match[1]), 2**64 - 1) & C_UINT_MAX
    return ValueResult(ConfValue("infinity") if seconds == C_UINT_MAX else ConfValue(str(seconds), quoted=False))


def open_files(keyword: str, raw: str) -> ValueResult:
    """Parse `max_fds`. The kernel's limit is printed as `max`."""
    result = number(0, MAX_OPEN_FILES)(keyword, str(MAX_OPEN_FILES) if raw == "max" else raw)
    is_limit = result.value is not None and result.value.text == str(MAX_OPEN_FILES)
    return ValueResult(ConfValue("max"), result.warning) if is_limit else result


def uid_attributes(keyword: str, raw: str) -> ValueResult:
    """Parse `uid_attrs`. Only words such as `sd:ID_SERIAL` are kept, and they are printed without quotes."""
    records = [word for word in raw.split() if ":" in word]
    return ValueResult(ConfValue(" ".join(records), quoted=False)) if records else ValueResult(None, unsets=True)


def vendor_page(keyword: str, raw: str) -> ValueResult:
    if raw == "undef":
        return ValueResult(None, unsets=True)
    return ValueResult(ConfValue(raw)) if raw == "hp3par" else _invalid_value(keyword, raw)


def octal_mode(keyword: str, raw: str) -> ValueResult:
    match = re.match(r"\s*([0-7]{1,40})", raw)
    if match is None or int(match[1], 8) > 0o777:
        return _invalid_value(keyword, raw)
    return ValueResult(ConfValue(f"0{int(match[1], 8):o}", quoted=False))


def user(keyword: str, raw: str) -> ValueResult:
    """Parse a user name or number. Like the real daemon, this also looks up a `gid` name in the user database."""
    if re.fullmatch(r"\d{1,9}", raw):
        return ValueResult(ConfValue(f"0{int(raw):o}", quoted=False))
    try:
        entry = pwd.getpwnam(raw)
    except (KeyError, ValueError):
        return _invalid_value(keyword, raw)
    return ValueResult(ConfValue(f"0{entry.pw_uid if keyword == 'uid' else entry.pw_gid:o}", quoted=False))


def reservation_key(keyword: str, raw: str) -> ValueResult:
    if raw == "file":
        return ValueResult(ConfValue(raw))
    match = re.fullmatch(r"[xX]?([0-9a-fA-F]{1,16})(:aptpl)?", raw.removeprefix("0"))
    return (
        ValueResult(ConfValue(f"0x{int(match[1], 16):x}{match[2] or ''}", quoted=False)) if match else ValueResult(None, "parsing failed")
    )


def _words(*names: str, **also: str) -> Mapping[str, str]:
    return {name: name for name in names} | also


_YES_NO: Mapping[str, str] = {"yes": "yes", "1": "yes", "no": "no", "0": "no"}
_ON_OFF: Mapping[str, str] = {"off": "off", "no": "off", "0": "off", "on": "on", "yes": "on", "1": "on"}
yes_no = one_of(_YES_NO)
no_or_number = number(1, words={"no": ConfValue("no"), "0": ConfValue("no")})
_OFF_OR_ZERO = {word: ConfValue(word, quoted=False) for word in ("off", "0")}
off_or_number = number(1, words=_OFF_OR_ZERO)

DEFAULTS_KEYWORDS: Mapping[str, ValueParser] = {
    "verbosity": number(0, 4),
    "polling_interval": unsigned(INVALID_POLLING_INTERVAL),
    "max_polling_interval": unless_zero(unsigned(C_UINT_MAX)),
    "reassign_maps": yes_no,
    "multipath_dir": deprecated,
    "path_selector": counted_words(1),
    "path_grouping_policy": one_of(_words(*GROUPING_POLICIES)),
    "uid_attrs": uid_attributes,
    "uid_attribute": text,
    "getuid_callout": deprecated,
    "prio": text,
    "prio_args": text,
    "features": counted_words(0),
    "path_checker": text,
    "checker": text,
    "alias_prefix": text_without_slash,
    "failback": unless_zero(number(0, words={w: ConfValue(w) for w in ("manual", "immediate", "followover")})),
    "rr_min_io": unless_zero(number(0)),
    "rr_min_io_rq": unless_zero(number(0)),
    "max_fds": open_files,
    "rr_weight": one_of(_words("priorities", "uniform")),
    "no_path_retry": number(1, words={"fail": ConfValue("fail"), "0": ConfValue("fail"), "queue": ConfValue("queue")}),
    "queue_without_daemon": yes_no,
    "checker_timeout": unless_zero(number(0)),
    "allow_usb_devices": yes_no,
    "pg_timeout": deprecated,
    "flush_on_last_del": yes_no,
    "user_friendly_names": yes_no,
    "mode": octal_mode,
    "uid": user,
    "gid": user,
    "fast_io_fail_tmo": off_or_number,
    "dev_loss_tmo": unless_zero(loss_timeout),
    "eh_deadline": off_or_number,
    "max_retries": number(1, 5, _OFF_OR_ZERO),
    "bindings_file": state_file,
    "wwids_file": state_file,
    "prkeys_file": state_file,
    "log_checker_err": one_of(_words("once", "always")),
    "reservation_key": reservation_key,
    "all_tg_pt": yes_no,
    "retain_attached_hw_handler": yes_no,
    "detect_prio": yes_no,
    "detect_checker": yes_no,
    "detect_pgpolicy": yes_no,
    "detect_pgpolicy_use_tpg": yes_no,
    "force_sync": yes_no,
    "strict_timing": yes_no,
    "deferred_remove": yes_no,
    "partition_delimiter": text_without_slash,
    "config_dir": deprecated,
    "delay_watch_checks": no_or_number,
    "delay_wait_checks": no_or_number,
    "san_path_err_threshold": no_or_number,
    "san_path_err_forget_rate": no_or_number,
    "san_path_err_recovery_time": no_or_number,
    "marginal_path_err_sample_time": no_or_number,
    "marginal_path_err_rate_threshold": no_or_number,
    "marginal_path_err_recheck_gap_time": no_or_number,
    "marginal_path_double_failed_time": no_or_number,
    "find_multipaths": one_of({**_ON_OFF, "strict": "strict", "greedy": "greedy", "smart": "smart"}),
    "uxsock_timeout": number(4000),
    "retrigger_tries": number(0),
    "retrigger_delay": number(0),
    "missing_uev_wait_timeout": number(0),
    "skip_kpartx": yes_no,
    "disable_changed_wwids": ignored_value,
    "remove_retries": number(0),
    "max_sectors_kb": unless_zero(number(0)),
    "ghost_delay": no_or_number,
    "auto_resize": one_of(_words("never", "grow_only", "grow_shrink")),
    "find_multipaths_timeout": unless_zero(number(-C_INT_MAX - 1)),
    "enable_foreign": text,
    "marginal_pathgroups": one_of({**_ON_OFF, "fpin": "fpin"}),
    "recheck_wwid": yes_no,
}
"""The keywords of `defaults`, which most sections share, in printing order."""

_SHARED_TAIL = (
    "delay_watch_checks delay_wait_checks san_path_err_threshold san_path_err_forget_rate san_path_err_recovery_time"
    " marginal_path_err_sample_time marginal_path_err_rate_threshold marginal_path_err_recheck_gap_time"
    " marginal_path_double_failed_time skip_kpartx max_sectors_kb ghost_delay"
)


def _parsers(names: str, **special: ValueParser) -> Mapping[str, ValueParser]:
    return {name: special.get(name) or DEFAULTS_KEYWORDS[name] for name in names.split()}


DEVICE_KEYWORDS = _parsers(
    "vendor product revision product_blacklist path_grouping_policy uid_attribute getuid_callout path_selector path_checker checker"
    " alias_prefix features hardware_handler prio prio_args failback rr_weight no_path_retry rr_min_io rr_min_io_rq pg_timeout"
    " flush_on_last_del fast_io_fail_tmo dev_loss_tmo eh_deadline user_friendly_names retain_attached_hw_handler detect_prio"
    " detect_checker detect_pgpolicy detect_pgpolicy_use_tpg deferred_remove " + _SHARED_TAIL + " all_tg_pt vpd_vendor recheck_wwid",
    vendor=text,
    product=text,
    revision=text,
    product_blacklist=regex,
    hardware_handler=counted_words(0),
    vpd_vendor=vendor_page,
)
OVERRIDES_KEYWORDS = _parsers(
    "path_grouping_policy uid_attribute getuid_callout path_selector path_checker checker alias_prefix features prio prio_args failback"
    " rr_weight no_path_retry rr_min_io rr_min_io_rq flush_on_last_del fast_io_fail_tmo dev_loss_tmo eh_deadline user_friendly_names"
    " retain_attached_hw_handler detect_prio detect_checker detect_pgpolicy detect_pgpolicy_use_tpg deferred_remove"
    f" {_SHARED_TAIL} all_tg_pt recheck_wwid"
)
PROTOCOLS = (
    "undef", "ccw", "cciss", "scsi:fcp", "scsi:spi", "scsi:ssa", "scsi:sbp", "scsi:srp", "scsi:iscsi", "scsi:sas", "scsi:adt", "scsi:ata",
    "scsi:usb", "scsi:unspec", "nvme:pcie", "nvme:rdma", "nvme:fc", "nvme:tcp", "nvme:loop", "nvme:apple-nvme", "nvme:unspec",
)  # fmt: skip
PROTOCOL_KEYWORDS = _parsers("type fast_io_fail_tmo dev_loss_tmo eh_deadline", type=one_of(_words(*PROTOCOLS)))
MULTIPATH_KEYWORDS = _parsers(
    "wwid alias path_grouping_policy path_selector prio prio_args failback rr_weight no_path_retry rr_min_io rr_min_io_rq pg_timeout"
    " flush_on_last_del features mode uid gid reservation_key user_friendly_names deferred_remove " + _SHARED_TAIL,
    wwid=text,
    alias=text_without_slash,
)
FILTER_DEVICE_KEYWORDS: Mapping[str, ValueParser] = {"vendor": regex, "product": regex}
FILTER_KEYWORDS: Mapping[str, ValueParser] = {"devnode": regex, "wwid": regex, "property": regex, "protocol": regex}

INITIAL_DEFAULTS: Mapping[str, ConfValue] = {
    "verbosity": ConfValue("2", quoted=False),
    "reassign_maps": ConfValue("no"),
    "path_selector": ConfValue("service-time 0"),
    "path_grouping_policy": ConfValue("failover"),
    "uid_attribute": ConfValue("ID_SERIAL"),
    "prio": ConfValue("const"),
    "prio_args": ConfValue(""),
    "features": ConfValue("0"),
    "path_checker": ConfValue("tur"),
    "alias_prefix": ConfValue("mpath"),
    "failback": ConfValue("manual"),
    "rr_min_io": ConfValue("1000", quoted=False),
    "rr_min_io_rq": ConfValue("1", quoted=False),
    "max_fds": ConfValue("max"),
    "rr_weight": ConfValue("uniform"),
    "queue_without_daemon": ConfValue("no"),
    "allow_usb_devices": ConfValue("no"),
    "flush_on_last_del": ConfValue("no"),
    "user_friendly_names": ConfValue("no"),
    "fast_io_fail_tmo": ConfValue("5", quoted=False),
    "bindings_file": ConfValue("/etc/multipath/bindings"),
    "wwids_file": ConfValue("/etc/multipath/wwids"),
    "prkeys_file": ConfValue("/etc/multipath/prkeys"),
    "log_checker_err": ConfValue("always"),
    "all_tg_pt": ConfValue("no"),
    "retain_attached_hw_handler": ConfValue("yes"),
    "detect_prio": ConfValue("yes"),
    "detect_checker": ConfValue("yes"),
    "detect_pgpolicy": ConfValue("yes"),
    "detect_pgpolicy_use_tpg": ConfValue("no"),
    "force_sync": ConfValue("no"),
    "strict_timing": ConfValue("no"),
    "deferred_remove": ConfValue("no"),
    **{name: ConfValue("no") for name in _SHARED_TAIL.split()[:9]},
    "find_multipaths": ConfValue("strict"),
    "uxsock_timeout": ConfValue("4000", quoted=False),
    "retrigger_tries": ConfValue("3", quoted=False),
    "retrigger_delay": ConfValue("10", quoted=False),
    "missing_uev_wait_timeout": ConfValue("30", quoted=False),
    "skip_kpartx": ConfValue("no"),
    "disable_changed_wwids": ConfValue("ignored"),
    "remove_retries": ConfValue("0", quoted=False),
    "ghost_delay": ConfValue("no"),
    "auto_resize": ConfValue("never"),
    "find_multipaths_timeout": ConfValue("-10", quoted=False),
    "enable_foreign": ConfValue("NONE"),
    "marginal_pathgroups": ConfValue("off"),
    "recheck_wwid": ConfValue("no"),
}
"""The built-in `defaults`. Keywords that are missing here have no value until a file sets one."""


@dataclass(frozen=True, slots=True)
class ConfSectionGrammar:
    """A section's grammar: its keywords, its subsections, and the names that may repeat without a warning."""

    keywords: Mapping[str, ValueParser]
    sections: Mapping[str, "ConfSectionGrammar"] = field(default_factory=dict)
    repeatable: frozenset[str] = frozenset()


_FILTER = ConfSectionGrammar(
    FILTER_KEYWORDS, {"device": ConfSectionGrammar(FILTER_DEVICE_KEYWORDS)}, frozenset({*FILTER_KEYWORDS, "device"})
)
GRAMMAR = ConfSectionGrammar(
    {},
    {
        "defaults": ConfSectionGrammar(DEFAULTS_KEYWORDS),
        "blacklist": _FILTER,
        "blacklist_exceptions": _FILTER,
        "devices": ConfSectionGrammar({}, {"device": ConfSectionGrammar(DEVICE_KEYWORDS)}, frozenset({"device"})),
        "overrides": ConfSectionGrammar(OVERRIDES_KEYWORDS, {"protocol": ConfSectionGrammar(PROTOCOL_KEYWORDS)}, frozenset({"protocol"})),
        "multipaths": ConfSectionGrammar({}, {"multipath": ConfSectionGrammar(MULTIPATH_KEYWORDS)}, frozenset({"multipath"})),
    },
)
