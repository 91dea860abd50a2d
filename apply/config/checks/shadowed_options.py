"""Checks for options that have no effect because an array's own settings or ALUA autodetection shadow them.

The hardware table's values for an array take precedence over `defaults`. On ALUA arrays, multipathd also ignores a LUN's own `prio`
and `path-grouping-policy` unless `detect_prio` and `detect_pgpolicy` are off, and those cannot be set per LUN (multipath.conf(5)).
Disabling them globally would change how the paths of all other LUNs are ranked, so the hint shows a section that disables them for
one array model.
"""

from collections.abc import Iterator, Mapping
from functools import lru_cache

from apply.config.backports import oldest_without_backport
from apply.config.defaults_placement import overridden_keywords
from apply.config.host_facts import ArrayModel, HostFacts, NodeTools
from apply.config.model import Lun, Model
from apply.options.multipath import Precedence, precedence_of
from apply.options.option import Scope
from apply.options.tables import OPTION_TABLES
from apply.syntax.effective_value import array_settings, same_value
from apply.syntax.lexer import quote
from apply.syntax.reader import read_conf
from store.codes.entry import Severity
from store.codes.finding import Finding, finding_at
from store.codes.multipath_options import ALL_PORTS, ARRAY_KEEPS_ITS_OWN, DETECTED_INSTEAD, DETECTED_ON_SOME
from store.document import DEFAULTS, WWID_PREFIX, Document
from store.errors import abbreviate_list
from store.replica.feature_level import DEFAULTS_PER_LUN_LEVEL
from store.shell import shell_command

_ALUA_PRIORITIZERS = ("alua", "sysfs")
_DETECT_KEYWORDS: Mapping[str, str] = {"prio": "detect_prio", "path_grouping_policy": "detect_pgpolicy"}
_POLICY_DETECTED_SINCE = (0, 9, 6)

_read_overrides = lru_cache(maxsize=2)(read_conf)
"""Cached, because each LUN with a detected option needs the same text."""

_BY_ALUA = "detected through ALUA"
_PER_LUN = {option.keyword for option in OPTION_TABLES[Scope.WWID].values()}


def check_ignored_options(model: Model, hosts: HostFacts) -> Iterator[Finding]:
    """Report the LUN options that have no effect on the arrays that this node knows."""
    luns = [lun for lun in model.luns.values() if lun.enabled and ("prio" in lun.options or "path_grouping_policy" in lun.options)]
    for lun in sorted(luns, key=lambda lun: lun.wwid):
        if (array := hosts.array_of(lun.wwid)) is None:
            continue
        for keyword, equivalents in _detected_values(model, array, lun.options).items():
            if keyword in lun.options and lun.options[keyword] not in equivalents:
                yield _autodetected_problem(lun, array, keyword, hosts)


def options_ignored_now(model: Model, hosts: HostFacts) -> Iterator[Finding]:
    """Report the ignored options, except those that work on all nodes until one gets a newer release."""
    for finding in check_ignored_options(model, hosts):
        if finding.code != DETECTED_ON_SOME or any(map(_may_detect_policy, hosts.node_tools())):
            yield finding


def _may_detect_policy(tools: NodeTools) -> bool:
    return tools.version is None or tools.version >= _POLICY_DETECTED_SINCE or "detect_pgpolicy" in (tools.backports or ())


def autodetected_keywords(model: Model, array: ArrayModel, options: Mapping[str, str]) -> frozenset[str]:
    """Return the keywords that multipathd autodetects for this array, regardless of the LUN's options."""
    return frozenset(_detected_values(model, array, options))


def _detected_values(model: Model, array: ArrayModel, options: Mapping[str, str]) -> dict[str, tuple[str, ...]]:
    """Return the autodetected keywords, each with the values that are equivalent to the result."""
    if not array.alua:
        return {}
    settings = _array_settings(model, array)
    detected: dict[str, tuple[str, ...]] = {}
    if settings.get("detect_prio") != "no":
        detected["prio"] = _ALUA_PRIORITIZERS
    ranks_by_alua = "prio" in detected or {**settings, **options}.get("prio") in _ALUA_PRIORITIZERS
    if ranks_by_alua and settings.get("detect_pgpolicy") != "no":
        detected["path_grouping_policy"] = ("group_by_tpg" if settings.get("detect_pgpolicy_use_tpg") == "yes" else "group_by_prio",)
    return detected


def _array_settings(model: Model, array: ArrayModel) -> dict[str, str]:
    """Return the values that an array gets from this configuration together with the host's files."""
    root = _read_overrides(model.overrides)
    defaults = {**array.loaded_defaults, **model.defaults, **root.merged("defaults")}
    of_devices = {**array.settings, **array_settings(root, array.vendor, array.product, array.revision)}
    return {**defaults, **of_devices, **array.loaded_overrides, **root.merged("overrides")}


def _node_without_detection(hosts: HostFacts, keyword: str) -> str:
    """Return a node whose multipath-tools is too old to autodetect this keyword, or "" if there is none."""
    oldest = oldest_without_backport(hosts, "detect_pgpolicy") if keyword == "path_grouping_policy" else None
    return oldest[1] if oldest is not None and oldest[0] < _POLICY_DETECTED_SINCE else ""


def _autodetected_problem(lun: Lun, array: ArrayModel, keyword: str, hosts: HostFacts) -> Finding:
    old_node = _node_without_detection(hosts, keyword)
    name, value = keyword.replace("_", "-"), lun.options[keyword]
    where = f" with multipath-tools 0.9.6 and later (node {old_node} has an older version)" if old_node else ""
    message = "{lun}: {setting} {value} has no effect{where}, because {array} controls path usage through ALUA"
    section = f"devices {{ device {{ vendor {quote(array.vendor)} product {quote(array.product)} {_DETECT_KEYWORDS[keyword]} no }} }}"
    hint = f"Remove the option, or disable the detection for all LUNs of this array model by adding this to the overrides: {section}"
    code, key = DETECTED_ON_SOME if old_node else DETECTED_INSTEAD, WWID_PREFIX + lun.wwid
    place = {"setting": name, "array": array.name, "where": where}
    return finding_at(code, key, message, name, hint, Severity.WARNING, lun=lun.alias or lun.wwid, value=value, **place)


def escalate_if_newly_set(problem: Finding, before: Document, after: Document) -> Finding:
    """Escalate the problem to an error if the edit itself sets the ineffective option. Otherwise return it unchanged."""
    old_value, new_value = (document.get(problem.key, {}).get(problem.option) for document in (before, after))
    return problem._replace(severity=Severity.ERROR) if problem.code == DETECTED_INSTEAD and old_value != new_value else problem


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
                yield _shadowed_problem(name, value, shadowing, _workaround_hint(keyword, value, detected=_BY_ALUA in shadowing.values()))
        elif precedence is Precedence.PORTS:
            message = "{setting} {value} applies to all remote ports of a host, including those of its boot disk"
            yield finding_at(ALL_PORTS, DEFAULTS, message, name, severity=Severity.INFO, setting=name, value=value)


def defaults_needing_level(model: Model, hosts: HostFacts) -> Iterator[Finding]:
    """Report the defaults that this node's arrays shadow only because the cluster is below feature level `DEFAULTS_PER_LUN_LEVEL`."""
    for problem in advise_defaults(model, hosts) if model.level < DEFAULTS_PER_LUN_LEVEL else ():
        if problem.severity is Severity.WARNING and precedence_of(problem.option.replace("-", "_")) is not Precedence.ARRAYS:
            yield problem


def ignores_default(model: Model, hosts: HostFacts, keyword: str, wwid: str) -> bool:
    """Return whether a LUN's array is known to keep its own value, whatever `defaults` sets for this keyword."""
    array = hosts.array_of(wwid) if precedence_of(keyword) is Precedence.ARRAYS else None
    if array is None:
        return False
    is_detected = keyword in autodetected_keywords(model, array, {}) and not _node_without_detection(hosts, keyword)
    return is_detected or keyword in array.settings


def _shadowing_value(model: Model, hosts: HostFacts, array: ArrayModel, keyword: str, value: str) -> str:
    """Return the value that an array uses instead of a default, or "" if it uses the default."""
    detected = _detected_values(model, array, {})
    if keyword in detected and not _node_without_detection(hosts, keyword):
        return "" if value in detected[keyword] else _BY_ALUA
    array_value = array.settings.get(keyword)
    return "" if array_value is None or same_value(keyword, value, array_value) else array_value


def _shadowed_problem(name: str, value: str, shadowing: Mapping[str, str], hint: str) -> Finding:
    if not shadowing:
        message = "{setting} {value} is only a default and does not apply to arrays for which multipath-tools has a built-in value"
        return finding_at(ARRAY_KEEPS_ITS_OWN, DEFAULTS, message, name, hint, Severity.INFO, setting=name, value=value)
    arrays = abbreviate_list([f"{array} ({array_value})" for array, array_value in shadowing.items()], 5)
    message = "{setting} {value} is only a default, and these arrays keep their own value: {arrays}"
    return finding_at(ARRAY_KEEPS_ITS_OWN, DEFAULTS, message, name, hint, Severity.WARNING, setting=name, value=value, arrays=arrays)


def _workaround_hint(keyword: str, value: str, *, detected: bool) -> str:
    """Return a hint on how to make the value take effect anyway."""
    if precedence_of(keyword) is not Precedence.ARRAYS:
        command = f"pathmesh cluster level --raise {DEFAULTS_PER_LUN_LEVEL}"
        return f"To apply the value to all LUNs, run `{command}`. `{command} --dry-run` previews the changes"
    if keyword in _PER_LUN and not detected:
        command = shell_command("pathmesh", "lun", "set", "LUN", keyword.replace("_", "-") + f"={value}")
        return f"To override the array's value, run `{command}`"
    section = "To override the array's value, set the option in a device section of the overrides"
    return f"{section}, and disable the detection there" if detected else section
