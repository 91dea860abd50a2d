"""The grammar for checking any multipath.conf text: its sections, their keywords, and how multipathd treats each value.

The subset that users can set as Pathmesh options is in `apply.options.multipath`. The simulator has its own table in
`apply.simulated.conf.keywords`.

multipathd never rejects a value. It accepts the value, replaces it with a valid one, ignores it, or accepts it and then breaks (it
stops checking paths, or loses maps). Sources: multipath.conf(5), and the keyword tables of releases 0.7.9 to 0.14.3.
"""

import difflib
import enum
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from functools import lru_cache
from typing import Protocol

from apply.options.multipath import DEFAULTS_ONLY, PER_MAP
from apply.options.option import Option, ToolsVersion
from apply.options.posix_regex import compile_regex
from apply.options.posix_regex_parser import ExpressionError
from apply.options.tables import OPTIONS_BY_KEYWORD, REFUSED_OPTIONS
from apply.options.values import Choice, Features, Selector, ValueType
from store.errors import describe_bad_value, quote_for_message

INT_MAX = 2**31 - 1
UINT_MAX = 2**32 - 1
ULONG_MAX = 2**64 - 1
MAX_OPEN_FILES = 2**20
"""The default Linux limit on open files per process (fs.nr_open)."""


class ValueEffect(enum.Enum):
    """The way in which multipathd handles a value."""

    ACCEPTED = "taken"
    CHANGED = "changed"
    """multipathd substitutes another value and logs a warning that is easy to miss."""
    IGNORED = "ignored"
    UNSET = "unset"
    """multipathd treats the keyword as not set, and discards any earlier value."""
    BREAKS = "breaks"
    """multipathd accepts the value and then malfunctions."""


@dataclass(frozen=True, slots=True)
class ValueOutcome:
    """The effect of one value, with an explanation that follows the keyword in a message."""

    effect: ValueEffect
    reason: str = ""


VALUE_ACCEPTED = ValueOutcome(ValueEffect.ACCEPTED)


def _ignored(value: str, rule: str) -> ValueOutcome:
    return ValueOutcome(ValueEffect.IGNORED, f"{describe_bad_value(value, rule)}, so multipathd ignores it")


class ValueReader(Protocol):
    """A model of how multipathd parses the values of a keyword."""

    def read(self, value: str) -> ValueOutcome:
        """Return what multipathd does with `value`."""


@dataclass(frozen=True)
class Words:
    """One of a fixed set of words."""

    words: tuple[str, ...]

    def read(self, value: str) -> ValueOutcome:
        return VALUE_ACCEPTED if value in self.words else _ignored(value, "one of " + ", ".join(self.words))


@dataclass(frozen=True)
class Number:
    """An integer that is clamped to its range, or one of `words`. With `unset`, 0 means that the keyword is not set."""

    low: int
    high: int = INT_MAX
    words: tuple[str, ...] = ()
    unset: bool = False

    def read(self, value: str) -> ValueOutcome:
        if value in self.words:
            return VALUE_ACCEPTED
        if re.fullmatch(r"\s*[+-]?[0-9]{1,40}\s*", value) is None:
            kinds = [*self.words, f"a whole number from {max(self.low, int(self.unset))} to {self.high}"]
            return _ignored(value, " or ".join(kinds))
        number = int(value)
        capped = min(max(number, self.low), self.high)
        if self.unset and capped == 0:
            return ValueOutcome(ValueEffect.UNSET, f"{number} is treated as unset by multipathd")
        if capped != number:
            return ValueOutcome(ValueEffect.CHANGED, f"{number} is capped at {capped} by multipathd")
        return VALUE_ACCEPTED


@dataclass(frozen=True)
class LossTimeout:
    """`infinity` or a number. multipathd parses the longest numeric prefix and keeps the lower 32 bits. 0 means not set."""

    def read(self, value: str) -> ValueOutcome:
        if value == "infinity":
            return VALUE_ACCEPTED
        match = re.match(r"\s*([+-]?[0-9]{1,40})", value)
        if match is None:
            return _ignored(value, "infinity or a number of seconds")
        number = int(match[1])
        effective = number & UINT_MAX if abs(number) <= ULONG_MAX else UINT_MAX
        if not effective:
            return ValueOutcome(ValueEffect.UNSET, f"{quote_for_message(value)} is treated as unset by multipathd")
        if effective == number and not value[match.end() :].strip():
            return VALUE_ACCEPTED
        displayed = "infinity" if effective == UINT_MAX else effective
        return ValueOutcome(ValueEffect.CHANGED, f"{quote_for_message(value)} is misread as {displayed} by multipathd")


@dataclass(frozen=True)
class Octal:
    """An octal file mode."""

    def read(self, value: str) -> ValueOutcome:
        is_valid = re.fullmatch("[0-7]{1,5}", value) is not None and int(value, 8) <= 0o777
        return VALUE_ACCEPTED if is_valid else _ignored(value, "an octal mode up to 0777")


@dataclass(frozen=True)
class AnyText:
    """Any text. multipathd ignores a value that contains the `forbidden` character."""

    forbidden: str = ""

    def read(self, value: str) -> ValueOutcome:
        if self.forbidden and self.forbidden in value:
            return ValueOutcome(ValueEffect.IGNORED, f"must not contain {self.forbidden!r}, so multipathd ignores it")
        return VALUE_ACCEPTED


@dataclass(frozen=True)
class Expression:
    """A regular expression. multipathd drops a rule with an invalid one, so the rule no longer excludes its devices."""

    invertible: bool = False

    def read(self, value: str) -> ValueOutcome:
        try:
            compile_regex(value, invertible=self.invertible)
        except ExpressionError as error:
            return ValueOutcome(ValueEffect.BREAKS, f"is not a valid regular expression: {error}")
        return VALUE_ACCEPTED


@dataclass(frozen=True)
class TypedValue:
    """A value that must be valid for `type`. With any other value, multipathd breaks or ignores it, as `otherwise` specifies."""

    type: ValueType
    otherwise: ValueEffect = ValueEffect.BREAKS

    def read(self, value: str) -> ValueOutcome:
        try:
            self.type.parse(value)
        except ValueError as error:
            consequence = ", so multipathd ignores it" if self.otherwise is ValueEffect.IGNORED else ""
            return ValueOutcome(self.otherwise, f"{describe_bad_value(value, self.type.text, error)}{consequence}")
        return VALUE_ACCEPTED


@dataclass(frozen=True)
class _NativeSelector:
    """A path selector in multipath.conf syntax: the name, the number of arguments, and the arguments."""

    text: str = "a kernel path selector followed by its number of arguments, such as 'service-time 0'"

    def parse(self, value: str) -> str:
        name, count, *arguments = [*value.split(), "", ""][: max(2, len(value.split()))]
        if name not in Selector().words or count != str(len(arguments)):
            raise ValueError
        return value


@dataclass(frozen=True)
class Keyword:
    """One keyword. `since` is the first release that supports it. `obsolete` is the reason not to use it, or empty."""

    reader: ValueReader
    since: ToolsVersion = (0, 0, 0)
    obsolete: str = ""


@dataclass(frozen=True)
class SectionGrammar:
    """The keywords and subsections that a section may contain. `repeats` names those that may occur more than once."""

    keywords: Mapping[str, Keyword]
    sections: Mapping[str, "SectionGrammar"]
    repeats: frozenset[str] = frozenset()
    since: ToolsVersion = (0, 0, 0)


# -- the keywords -----------------------------------------------------------------------------------------------------

_YES_NO = Words(("yes", "no", "1", "0"))
_NO_OR_NUMBER = Number(1, words=("no", "0"))
_OFF_OR_NUMBER = Number(1, words=("off", "0"))
_ANY_NUMBER = Number(0)
_POSITIVE = Number(0, unset=True)


def _as_option(keyword: str) -> TypedValue:
    """Return a reader that accepts the values of the option with that keyword. No other values work."""
    return TypedValue(OPTIONS_BY_KEYWORD[keyword].type)


def _as_options(table: Mapping[str, Option], excluded: Collection[str]) -> dict[str, ValueReader]:
    """Apply `_as_option` to a whole table. This covers the keywords about which only the option's type is known."""
    return {option.keyword: _as_option(option.keyword) for option in table.values() if option.keyword not in excluded}


_ON_OFF = ("off", "no", "0", "on", "yes", "1")
_HANDLERS = Choice(("0", "1 alua", "1 emc", "1 rdac", "1 hp_sw"))

_RESERVATION_KEY = TypedValue(OPTIONS_BY_KEYWORD["reservation_key"].type, ValueEffect.IGNORED)
_ACCESS: Mapping[str, ValueReader] = {"mode": Octal(), "uid": AnyText(), "gid": AnyText(), "reservation_key": _RESERVATION_KEY}

_PER_MAP: Mapping[str, ValueReader] = _as_options(PER_MAP, _ACCESS) | {
    "path_grouping_policy": Words(("failover", "multibus", "group_by_serial", "group_by_prio", "group_by_node_name", "group_by_tpg")),
    "path_selector": TypedValue(_NativeSelector()),
    "prio": _as_option("prio"),
    "prio_args": AnyText(),
    "failback": Number(0, words=("manual", "immediate", "followover"), unset=True),
    "rr_weight": Words(("priorities", "uniform")),
    "no_path_retry": Number(1, words=("fail", "queue", "0")),
    "rr_min_io": _POSITIVE,
    "rr_min_io_rq": _POSITIVE,
    "flush_on_last_del": Words(("yes", "no", "1", "0", "always", "unused", "never")),
    "features": TypedValue(Features(flags=("queue_if_no_path", "retain_attached_hw_handler"))),
    "user_friendly_names": _YES_NO,
    "deferred_remove": _YES_NO,
    **dict.fromkeys(("delay_watch_checks", "delay_wait_checks", "ghost_delay"), _NO_OR_NUMBER),
    **dict.fromkeys(("san_path_err_threshold", "san_path_err_forget_rate", "san_path_err_recovery_time"), _NO_OR_NUMBER),
    **dict.fromkeys(("marginal_path_err_sample_time", "marginal_path_err_rate_threshold"), _NO_OR_NUMBER),
    **dict.fromkeys(("marginal_path_err_recheck_gap_time", "marginal_path_double_failed_time"), _NO_OR_NUMBER),
    "skip_kpartx": _YES_NO,
    "max_sectors_kb": _POSITIVE,
    "purge_disconnected": _YES_NO,
}
"""Keywords common to `defaults`, `device`, `overrides` and `multipath`."""

SYNONYMS: Mapping[str, str] = {"checker": "path_checker"}
"""Alternative keywords that multipathd accepts, mapped to the keyword that it prints."""

_PER_PATH: Mapping[str, ValueReader] = {
    "uid_attribute": AnyText(),
    "getuid_callout": AnyText(),
    "path_checker": _as_option("path_checker"),
    **{word: _as_option(keyword) for word, keyword in SYNONYMS.items()},
    "alias_prefix": AnyText(forbidden="/"),
    "fast_io_fail_tmo": _OFF_OR_NUMBER,
    "dev_loss_tmo": LossTimeout(),
    "eh_deadline": _OFF_OR_NUMBER,
    **dict.fromkeys(("retain_attached_hw_handler", "detect_prio", "detect_checker", "all_tg_pt", "recheck_wwid"), _YES_NO),
    **dict.fromkeys(("detect_pgpolicy", "detect_pgpolicy_use_tpg"), _YES_NO),
}
"""Further keywords common to `defaults`, `device` and `overrides`."""

_DEFAULTS: Mapping[str, ValueReader] = _as_options(DEFAULTS_ONLY, _PER_PATH) | {
    "verbosity": Number(0, 4),
    "polling_interval": _as_option("polling_interval"),
    "max_polling_interval": _as_option("max_polling_interval"),
    **dict.fromkeys(("reassign_maps", "queue_without_daemon", "allow_usb_devices", "force_sync", "strict_timing"), _YES_NO),
    **dict.fromkeys(("multipath_dir", "pg_timeout", "config_dir", "disable_changed_wwids", "uid_attrs"), AnyText()),
    **dict.fromkeys(("bindings_file", "wwids_file", "prkeys_file"), AnyText()),
    "max_fds": Number(0, MAX_OPEN_FILES, ("max",), unset=True),
    "checker_timeout": _POSITIVE,
    **dict.fromkeys(("retrigger_tries", "retrigger_delay"), _ANY_NUMBER),
    **dict.fromkeys(("missing_uev_wait_timeout", "remove_retries"), _ANY_NUMBER),
    "log_checker_err": Words(("once", "always")),
    "partition_delimiter": _as_option("partition_delimiter"),
    "find_multipaths": Words((*_ON_OFF, "strict", "greedy", "smart")),
    "find_multipaths_timeout": Number(-INT_MAX - 1, unset=True),
    "uxsock_timeout": Number(4000),
    "enable_foreign": Expression(),
    "marginal_pathgroups": Words((*_ON_OFF, "fpin")),
    "auto_resize": Words(("never", "grow_only", "grow_shrink")),
    "max_retries": Number(0, 5, ("off",)),
}

_SINCE: Mapping[str, ToolsVersion] = {option.keyword: option.since for option in OPTIONS_BY_KEYWORD.values()} | {"vpd_vendor": (0, 8, 4)}
_VALUES_SINCE: Mapping[str, Mapping[str, ToolsVersion]] = {
    **{option.keyword: option.values_since for option in OPTIONS_BY_KEYWORD.values() if option.values_since},
    "flush_on_last_del": dict.fromkeys(("always", "unused", "never"), (0, 9, 9)),
}
_OBSOLETE = (
    *("pg-timeout", "disable-changed-wwids", "rr-min-io", "rr-min-io-rq", "rr-weight", "delay-watch-checks", "delay-wait-checks"),
    *("retain-attached-hw-handler", "alias-prefix", "mode", "uid", "gid"),
)


def _keywords(*groups: Mapping[str, ValueReader]) -> dict[str, Keyword]:
    readers = {name: reader for group in groups for name, reader in group.items()}
    obsolete = {name.replace("-", "_"): REFUSED_OPTIONS[name].reason for name in _OBSOLETE}
    return {name: Keyword(reader, _SINCE.get(name, (0, 0, 0)), obsolete.get(name, "")) for name, reader in readers.items()}


_RULE, _PATTERN = Expression(invertible=True), Expression()
_FILTER = SectionGrammar(
    _keywords(dict.fromkeys(("devnode", "wwid", "property", "protocol"), _RULE)),
    {"device": SectionGrammar(_keywords({"vendor": _RULE, "product": _RULE}), {})},
    frozenset({"devnode", "wwid", "property", "protocol", "device"}),
)
_DEVICE = SectionGrammar(
    _keywords(
        _PER_MAP,
        _PER_PATH,
        dict.fromkeys(("vendor", "product", "revision", "product_blacklist"), _PATTERN),
        {"hardware_handler": TypedValue(_HANDLERS), "vpd_vendor": Words(("undef", "hp3par")), "pg_timeout": AnyText()},
    ),
    {},
)
_PROTOCOLS = (
    "undef", "ccw", "cciss", "scsi:fcp", "scsi:spi", "scsi:ssa", "scsi:sbp", "scsi:srp", "scsi:iscsi", "scsi:sas", "scsi:adt", "scsi:ata",
    "scsi:usb", "scsi:unspec", "nvme:pcie", "nvme:rdma", "nvme:fc", "nvme:tcp", "nvme:loop", "nvme:apple-nvme", "nvme:unspec",
)  # fmt: skip
_PROTOCOL = SectionGrammar(
    _keywords({"type": Words(_PROTOCOLS), **{name: _PER_PATH[name] for name in ("fast_io_fail_tmo", "dev_loss_tmo", "eh_deadline")}}),
    {},
    since=(0, 9, 0),
)
_MULTIPATH = SectionGrammar(_keywords(_PER_MAP, _ACCESS, {"wwid": AnyText(), "alias": AnyText(forbidden="/"), "pg_timeout": AnyText()}), {})

FILE_GRAMMAR = SectionGrammar(
    {},
    {
        "defaults": SectionGrammar(_keywords(_PER_MAP, _PER_PATH, _ACCESS, _DEFAULTS), {}),
        "devices": SectionGrammar({}, {"device": _DEVICE}, frozenset({"device"})),
        "overrides": SectionGrammar(_keywords(_PER_MAP, _PER_PATH), {"protocol": _PROTOCOL}, frozenset({"protocol"})),
        "blacklist": _FILTER,
        "blacklist_exceptions": _FILTER,
        "multipaths": SectionGrammar({}, {"multipath": _MULTIPATH}, frozenset({"multipath"})),
    },
)
"""The grammar of the whole file."""


def first_release(keyword: str, value: str, spec: Keyword) -> ToolsVersion:
    """Return the first release that supports a keyword with this value."""
    return max(spec.since, _VALUES_SINCE.get(keyword, {}).get(value, (0, 0, 0)))


@lru_cache(maxsize=256)
def closest_keyword(keyword: str, candidates: tuple[str, ...]) -> str | None:
    """Return the candidate that is most similar to the misspelled `keyword`, if any."""
    matches = difflib.get_close_matches(keyword.lower()[:64].replace("-", "_"), candidates, n=1, cutoff=0.7)
    return matches[0] if matches else None
