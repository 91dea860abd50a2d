"""Checks for multipath options that require or exclude each other within one section.

multipathd accepts such combinations and then ignores one of the options or defeats their purpose. An edit that creates one is
therefore rejected. If concurrent edits create one, the option named in the problem is omitted.
"""

from collections.abc import Iterator, Mapping

from apply.syntax.queueing import DEFAULT_POLLING_INTERVAL
from store.codes.entry import Severity
from store.codes.finding import Finding, finding_at
from store.document import DEFAULTS

MARGINAL = (
    "marginal-path-double-failed-time",
    "marginal-path-err-sample-time",
    "marginal-path-err-rate-threshold",
    "marginal-path-err-recheck-gap-time",
)
SAN_PATH_ERR = ("san-path-err-threshold", "san-path-err-forget-rate", "san-path-err-recovery-time")
_CONFLICTING = frozenset({"prio", "prio-args", *MARGINAL, *SAN_PATH_ERR})
"""The options of a LUN that can be part of a conflict."""
PRIO_NEEDS_ARGS = frozenset({"weightedpath", "path_latency", "datacore", "iet"})
DEV_LOSS_WITHOUT_FAST_FAIL = 600
"""The longest dev_loss_tmo, in seconds, that the kernel accepts while fast_io_fail_tmo is off."""


def check_option_conflicts(key: str, options: Mapping[str, str], defaults: Mapping[str, str]) -> list[Finding]:
    """Return the conflicts among a section's valid options. Each problem names one option to omit.

    `defaults` are the options that a LUN inherits. They are empty for the `defaults` section itself.
    """
    if key != DEFAULTS and _CONFLICTING.isdisjoint(options):
        return []
    problems = [*_check_prio(key, options), *_check_path_errors(key, options, defaults)]
    if key == DEFAULTS:
        problems += [*_check_polling(options), *_check_timeouts(options)]
    return problems


def enabled_options(options: Mapping[str, str], names: tuple[str, ...]) -> list[str]:
    """Return those of the named "no or number" options that are set to a number."""
    return [name for name in names if options.get(name, "no") != "no"]


def _check_prio(key: str, options: Mapping[str, str]) -> Iterator[Finding]:
    prio = options.get("prio")
    if prio is None and "prio-args" in options:
        message = "prio-args requires prio in the same section"
        yield finding_at("prio-args", key, message, "prio-args", "Set prio as well")
    if prio in PRIO_NEEDS_ARGS and "prio-args" not in options:
        message = "prio {prio} requires prio-args in the same section"
        yield finding_at("prio-args", key, message, "prio", "Set prio-args as well", prio=prio)


def _check_path_errors(key: str, options: Mapping[str, str], defaults: Mapping[str, str]) -> Iterator[Finding]:
    effective = {**defaults, **options}
    marginal = [name for name in MARGINAL if name in options]
    missing = [name for name in MARGINAL if name not in effective]
    if marginal and missing and enabled_options(effective, MARGINAL):
        message = f"the four marginal-path options must be set together (missing: {', '.join(missing)})"
        yield from _problem_per_option("marginal-path-incomplete", key, marginal, message)
        marginal = []
    legacy = enabled_options(options, SAN_PATH_ERR)
    if enabled_options(options, tuple(marginal)) and legacy:
        message = "the san-path-err and marginal-path options cannot be used together"
        yield from _problem_per_option("marginal-path-excludes", key, legacy, message)
        legacy = []
    if effective.get("marginal-pathgroups") == "fpin":
        message = "marginal-pathgroups fpin cannot be used with the marginal-path or san-path-err options"
        yield from _problem_per_option("marginal-path-excludes", key, [*enabled_options(options, tuple(marginal)), *legacy], message)


def _check_polling(options: Mapping[str, str]) -> Iterator[Finding]:
    interval = int(options.get("polling-interval", DEFAULT_POLLING_INTERVAL))
    longest = options.get("max-polling-interval")
    if longest is not None and int(longest) < interval:
        message = "max-polling-interval {value} is less than polling-interval {interval}"
        hint = "Increase or remove max-polling-interval"
        yield finding_at("polling-interval", DEFAULTS, message, "max-polling-interval", hint, value=longest, interval=interval)


def _check_timeouts(options: Mapping[str, str]) -> Iterator[Finding]:
    loss = options.get("dev-loss-tmo")
    if options.get("fast-io-fail-tmo") != "off" or loss is None:
        return
    if loss == "infinity" or int(loss) > DEV_LOSS_WITHOUT_FAST_FAIL:
        message = "dev-loss-tmo {value} exceeds {limit}, which is the maximum when fast-io-fail-tmo is off"
        hint = "Set fast-io-fail-tmo to a number"
        yield finding_at("dev-loss-tmo", DEFAULTS, message, "dev-loss-tmo", hint, value=loss, limit=DEV_LOSS_WITHOUT_FAST_FAIL)


def fast_io_fail_conflict(options: Mapping[str, str]) -> str:
    """Return why these multipath.conf options prevent fast I/O failure on a lost port, or "" if it works or is off on purpose.

    multipathd disables fast I/O failure unless it would occur strictly before the port's devices are removed.
    """
    loss, fail = options.get("dev_loss_tmo", "infinity"), options.get("fast_io_fail_tmo", "5")
    if not (loss.isdecimal() and fail.isdecimal()) or int(fail) < int(loss):
        return ""
    return f"fast-io-fail-tmo {fail} has no effect, because it is not less than dev-loss-tmo {loss}"


def _problem_per_option(code: str, key: str, names: list[str], message: str) -> Iterator[Finding]:
    for name in names:
        yield finding_at(code, key, message, name, severity=Severity.ERROR)
