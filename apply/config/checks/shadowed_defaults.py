"""What becomes of the options of `defaults`: which of them arrays go before, and which hold for more than the LUNs."""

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
    """Where a value of `defaults` does not hold, and where it holds for more than the LUNs of the configuration."""
    text = read(model.overrides)
    taken = set_by(text).union(text.merged("defaults"))
    arrays = hosts.arrays() if model.defaults else ()
    for keyword, value in model.defaults.items():
        reach, name = reach_of(keyword), keyword.replace("_", "-")
        if keyword in taken or reach is Reach.ALL:
            continue
        if reach is Reach.ARRAYS or model.level < SETTINGS_REACH_LUNS:
            own = {array.name: kept for array in arrays if (kept := _kept(model, hosts, array, keyword, value))}
            if own or (not arrays and model.level >= SETTINGS_REACH_LUNS):
                yield _only_a_default(name, value, own, _instead(keyword, detected=_BY_ALUA in own.values()))
        elif reach is Reach.PORTS:
            message = f"{name} {value} holds for all remote ports of a host, also for those of the disk that it boots from"
            yield Problem(ALL_PORTS, DEFAULTS, message, name, severity=Severity.INFO)


def without_effect(model: Model, hosts: Hosts) -> Iterator[Problem]:
    """What `defaults` set for all LUNs and arrays here go before: so it is until the cluster is at the level that changes it."""
    for problem in remarks_on_defaults(model, hosts) if model.level < SETTINGS_REACH_LUNS else ():
        if problem.severity is Severity.WARNING and reach_of(problem.option.replace("-", "_")) is not Reach.ARRAYS:
            yield problem


def _kept(model: Model, hosts: Hosts, array: Array, keyword: str, value: str) -> str:
    """What an array has instead of a value of `defaults`; "" if it has that."""
    if keyword in detects(model, array, {}) and not (keyword == "path_grouping_policy" and holding_out(hosts)):
        return "" if means_detected(keyword, value) else _BY_ALUA
    kept = array.settings.get(keyword)
    return "" if kept is None or same_value(keyword, value, kept) else kept


def _only_a_default(name: str, value: str, own: Mapping[str, str], hint: str) -> Problem:
    if not own:
        message = f"{name} {value} is only a default: an array for which multipath-tools have a value of its own keeps that"
        return Problem(ARRAY_KEEPS_ITS_OWN, DEFAULTS, message, name, hint, Severity.INFO)
    kept = listed([f"{array} ({found})" for array, found in own.items()], 5)
    message = f"{name} {value} is only a default, and these arrays keep their own value: {kept}"
    return Problem(ARRAY_KEEPS_ITS_OWN, DEFAULTS, message, name, hint, Severity.WARNING)


def _instead(keyword: str, *, detected: bool) -> str:
    """How the value comes into effect all the same."""
    if reach_of(keyword) is not Reach.ARRAYS:
        return f"`pathmesh cluster level --raise {SETTINGS_REACH_LUNS}` puts it into effect on all LUNs; --dry-run says what that changes"
    if keyword in _PER_LUN and not detected:
        return f"where it must be another: pathmesh lun set LUN {keyword.replace('_', '-')}=…"
    section = "where it must be another, put it into a device section of the overrides"
    return f"{section}, and switch the detection off there" if detected else section
