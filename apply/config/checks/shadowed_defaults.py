"""Checks for options of `defaults` that an array's own settings shadow, or that affect more than the configured LUNs."""

from collections.abc import Iterator, Mapping

from apply.config.checks.alua_autodetect import detects, holding_out, means_detected
from apply.config.defaults_placement import set_by
from apply.config.host_facts import Array, Hosts
from apply.config.model import Model
from apply.options.option import Scope
from apply.options.precedence import Reach, reach_of
from apply.options.problems import Problem
from apply.options.tables import TABLES
from apply.syntax.reader import read
from apply.syntax.same_value import same_value
from store.codes.entry import Severity
from store.codes.settings import ALL_PORTS, ARRAY_KEEPS_ITS_OWN
from store.document import DEFAULTS
from store.errors import listed
from store.replica.feature_level import SETTINGS_REACH_LUNS

_BY_ALUA = "as it says by ALUA"
_PER_LUN = {option.keyword for option in TABLES[Scope.WWID].values()}


def remarks_on_defaults(model: Model, hosts: Hosts) -> Iterator[Problem]:
    """Report the values of `defaults` that do not take effect, and those that apply beyond the configured LUNs."""
    root = read(model.overrides)
    overridden = set_by(root).union(root.merged("defaults"))
    arrays = hosts.arrays() if model.defaults else ()
    for keyword, value in model.defaults.items():
        precedence, name = reach_of(keyword), keyword.replace("_", "-")
        if keyword in overridden or precedence is Reach.ALL:
            continue
        if precedence is Reach.ARRAYS or model.level < SETTINGS_REACH_LUNS:
            shadowing = {array.name: array_value for array in arrays if (array_value := _kept(model, hosts, array, keyword, value))}
            if shadowing or (not arrays and model.level >= SETTINGS_REACH_LUNS):
                yield _only_a_default(name, value, shadowing, _instead(keyword, detected=_BY_ALUA in shadowing.values()))
        elif precedence is Reach.PORTS:
            message = f"{name} {value} holds for all remote ports of a host, also for those of the disk that it boots from"
            yield Problem(ALL_PORTS, DEFAULTS, message, name, severity=Severity.INFO)


def without_effect(model: Model, hosts: Hosts) -> Iterator[Problem]:
    """Report the defaults that this node's arrays shadow only because the cluster is below feature level `SETTINGS_REACH_LUNS`."""
    for problem in remarks_on_defaults(model, hosts) if model.level < SETTINGS_REACH_LUNS else ():
        if problem.severity is Severity.WARNING and reach_of(problem.option.replace("-", "_")) is not Reach.ARRAYS:
            yield problem


def _kept(model: Model, hosts: Hosts, array: Array, keyword: str, value: str) -> str:
    """Return the value that an array uses instead of a default, or "" if it uses the default."""
    if keyword in detects(model, array, {}) and not (keyword == "path_grouping_policy" and holding_out(hosts)):
        return "" if means_detected(keyword, value) else _BY_ALUA
    array_value = array.settings.get(keyword)
    return "" if array_value is None or same_value(keyword, value, array_value) else array_value


def _only_a_default(name: str, value: str, own: Mapping[str, str], hint: str) -> Problem:
    if not own:
        message = f"{name} {value} is only a default: an array for which multipath-tools have a value of its own keeps that"
        return Problem(ARRAY_KEEPS_ITS_OWN, DEFAULTS, message, name, hint, Severity.INFO)
    arrays = listed([f"{array} ({array_value})" for array, array_value in own.items()], 5)
    message = f"{name} {value} is only a default, and these arrays keep their own value: {arrays}"
    return Problem(ARRAY_KEEPS_ITS_OWN, DEFAULTS, message, name, hint, Severity.WARNING)


def _instead(keyword: str, *, detected: bool) -> str:
    """Return a hint on how to make the value take effect anyway."""
    if reach_of(keyword) is not Reach.ARRAYS:
        return f"`pathmesh cluster level --raise {SETTINGS_REACH_LUNS}` puts it into effect on all LUNs; --dry-run says what that changes"
    if keyword in _PER_LUN and not detected:
        return f"where it must be another: pathmesh lun set LUN {keyword.replace('_', '-')}=…"
    section = "where it must be another, put it into a device section of the overrides"
    return f"{section}, and switch the detection off there" if detected else section
