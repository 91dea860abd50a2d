"""Checks for options of `defaults` that an array's own settings shadow, or that affect more than the configured LUNs."""

from collections.abc import Iterator, Mapping

from apply.config.checks.alua_autodetect import autodetected_keywords, equals_autodetected, node_without_policy_detection
from apply.config.defaults_placement import overridden_keywords
from apply.config.host_facts import ArrayModel, HostFacts
from apply.config.model import Model
from apply.options.option import Scope
from apply.options.precedence import Precedence, precedence_of
from apply.options.tables import OPTION_TABLES
from apply.syntax.reader import read_conf
from apply.syntax.same_value import same_value
from store.codes.entry import Severity
from store.codes.finding import Finding, finding_at
from store.codes.settings import ALL_PORTS, ARRAY_KEEPS_ITS_OWN
from store.document import DEFAULTS
from store.errors import abbreviate_list
from store.replica.feature_level import DEFAULTS_PER_LUN_LEVEL

_BY_ALUA = "as it says by ALUA"
_PER_LUN = {option.keyword for option in OPTION_TABLES[Scope.WWID].values()}


def advise_defaults(model: Model, hosts: HostFacts) -> Iterator[Finding]:
    """Report the values of `defaults` that do not take effect, and those that apply beyond the configured LUNs."""
    root = read_conf(model.overrides)
    overridden = overridden_keywords(root).union(root.merged("defaults"))
    arrays = hosts.arrays() if model.defaults else ()
    for keyword, value in model.defaults.items():
        precedence, name = precedence_of(keyword), keyword.replace("_", "-")
        if keyword in overridden or precedence is Precedence.ALL:
            continue
        if precedence is Precedence.ARRAYS or model.level < DEFAULTS_PER_LUN_LEVEL:
            shadowing = {
                array.name: array_value for array in arrays if (array_value := _shadowing_value(model, hosts, array, keyword, value))
            }
            if shadowing or (not arrays and model.level >= DEFAULTS_PER_LUN_LEVEL):
                yield _shadowed_problem(name, value, shadowing, _workaround_hint(keyword, detected=_BY_ALUA in shadowing.values()))
        elif precedence is Precedence.PORTS:
            message = f"{name} {value} holds for all remote ports of a host, also for those of the disk that it boots from"
            yield finding_at(ALL_PORTS, DEFAULTS, message, name, severity=Severity.INFO)


def defaults_needing_level(model: Model, hosts: HostFacts) -> Iterator[Finding]:
    """Report the defaults that this node's arrays shadow only because the cluster is below feature level `DEFAULTS_PER_LUN_LEVEL`."""
    for problem in advise_defaults(model, hosts) if model.level < DEFAULTS_PER_LUN_LEVEL else ():
        if problem.severity is Severity.WARNING and precedence_of(problem.option.replace("-", "_")) is not Precedence.ARRAYS:
            yield problem


def _shadowing_value(model: Model, hosts: HostFacts, array: ArrayModel, keyword: str, value: str) -> str:
    """Return the value that an array uses instead of a default, or "" if it uses the default."""
    if keyword in autodetected_keywords(model, array, {}) and not (
        keyword == "path_grouping_policy" and node_without_policy_detection(hosts)
    ):
        return "" if equals_autodetected(keyword, value) else _BY_ALUA
    array_value = array.settings.get(keyword)
    return "" if array_value is None or same_value(keyword, value, array_value) else array_value


def _shadowed_problem(name: str, value: str, shadowing: Mapping[str, str], hint: str) -> Finding:
    if not shadowing:
        message = f"{name} {value} is only a default: an array for which multipath-tools have a value of its own keeps that"
        return finding_at(ARRAY_KEEPS_ITS_OWN, DEFAULTS, message, name, hint, Severity.INFO)
    arrays = abbreviate_list([f"{array} ({array_value})" for array, array_value in shadowing.items()], 5)
    message = f"{name} {value} is only a default, and these arrays keep their own value: {arrays}"
    return finding_at(ARRAY_KEEPS_ITS_OWN, DEFAULTS, message, name, hint, Severity.WARNING)


def _workaround_hint(keyword: str, *, detected: bool) -> str:
    """Return a hint on how to make the value take effect anyway."""
    if precedence_of(keyword) is not Precedence.ARRAYS:
        return (
            f"`pathmesh cluster level --raise {DEFAULTS_PER_LUN_LEVEL}` puts it into effect on all LUNs; --dry-run says what that changes"
        )
    if keyword in _PER_LUN and not detected:
        return f"where it must be another: pathmesh lun set LUN {keyword.replace('_', '-')}=…"
    section = "where it must be another, put it into a device section of the overrides"
    return f"{section}, and switch the detection off there" if detected else section
