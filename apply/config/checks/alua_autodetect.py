"""Detection of a LUN's `prio` and `path-grouping-policy` that multipathd ignores because it autodetects them on ALUA arrays.

Autodetection applies unless `detect_prio` and `detect_pgpolicy` are off, and those cannot be set per LUN (multipath.conf(5)).
Disabling them globally would change how the paths of all other LUNs are ranked, so the hint shows a section that disables them for
one array model.
"""

from collections.abc import Iterator, Mapping

from apply.config.host_facts import ArrayModel, HostFacts
from apply.config.model import Lun, Model
from apply.memo import PerKeyCache, truthy_keys
from apply.syntax.effective_value import array_settings
from apply.syntax.lexer import quote
from apply.syntax.reader import read_conf
from store.codes.entry import Severity
from store.codes.finding import Finding, finding_at
from store.codes.settings import DETECTED_INSTEAD, DETECTED_ON_SOME
from store.document import WWID_PREFIX, Document

_DETECTED_VALUES: Mapping[str, frozenset[str]] = {
    "prio": frozenset({"alua", "sysfs"}),
    "path_grouping_policy": frozenset({"group_by_prio", "group_by_tpg"}),
}
"""The autodetected options, each with the values that are equivalent to autodetection."""
_DETECT_KEYWORDS: Mapping[str, str] = {"prio": "detect_prio", "path_grouping_policy": "detect_pgpolicy"}
_POLICY_DETECTED_SINCE = (0, 9, 6)


def check_ignored_options(model: Model, hosts: HostFacts) -> Iterator[Finding]:
    """Report the LUN options that have no effect, for the arrays that this node knows."""
    explicit = _explicit_keywords(model.luns)
    for wwid in sorted(truthy_keys(explicit)):
        lun, keywords, array = model.luns[wwid], explicit[wwid], hosts.array_of(wwid)
        if array is not None:
            detected = autodetected_keywords(model, array, lun.options)
            for keyword in keywords:
                if keyword in detected:
                    yield _problem(lun, array, keyword, node_without_policy_detection(hosts) if keyword == "path_grouping_policy" else "")


@PerKeyCache
def _explicit_keywords(lun: Lun) -> tuple[str, ...]:
    """Return the autodetected keywords for which an enabled LUN sets a different value."""
    keywords = (
        keyword for keyword in _DETECTED_VALUES if keyword in lun.options and not equals_autodetected(keyword, lun.options[keyword])
    )
    return tuple(keywords) if lun.enabled else ()


def equals_autodetected(keyword: str, value: str) -> bool:
    """Return whether a value equals what multipathd detects on ALUA arrays anyway."""
    return value in _DETECTED_VALUES.get(keyword, ())


def autodetected_keywords(model: Model, array: ArrayModel, options: Mapping[str, str]) -> frozenset[str]:
    """Return the keywords that multipathd autodetects for this array, regardless of the LUN's options."""
    if not array.alua:
        return frozenset()
    settings = {**model.defaults, **array.settings}
    if model.overrides:
        root = read_conf(model.overrides)
        settings |= {**array_settings(root, array.vendor, array.product), **root.merged("overrides")}
    by_alua = settings.get("detect_prio") != "no" or equals_autodetected("prio", {**settings, **options}.get("prio", ""))
    return frozenset(keyword for keyword, switch in _DETECT_KEYWORDS.items() if by_alua and settings.get(switch) != "no")


def node_without_policy_detection(hosts: HostFacts) -> str:
    """Return a node whose multipath-tools is too old to detect the grouping policy, or "" if there is none."""
    oldest = hosts.oldest_tools()
    return oldest[1] if oldest is not None and oldest[0] < _POLICY_DETECTED_SINCE else ""


def _problem(lun: Lun, array: ArrayModel, keyword: str, old_node: str) -> Finding:
    name, value = keyword.replace("_", "-"), lun.options[keyword]
    where = f" with multipath-tools 0.9.6 and later (node {old_node} has older ones)" if old_node else ""
    message = f"{lun.alias or lun.wwid}: {name} {value} has no effect{where}: {array.name} says by ALUA how its paths are used"
    section = f"devices {{ device {{ vendor {quote(array.vendor)} product {quote(array.product)} {_DETECT_KEYWORDS[keyword]} no }} }}"
    hint = f"leave it out; or switch that off for all LUNs of this kind of array, in the overrides: {section}"
    return finding_at(DETECTED_ON_SOME if old_node else DETECTED_INSTEAD, WWID_PREFIX + lun.wwid, message, name, hint, Severity.WARNING)


def escalate_if_newly_set(problem: Finding, before: Document, after: Document) -> Finding:
    """Escalate the problem to an error if the edit itself sets the ineffective option. Otherwise return it unchanged."""
    old_value, new_value = (document.get(problem.key, {}).get(problem.option) for document in (before, after))
    return problem._replace(severity=Severity.ERROR) if problem.code == DETECTED_INSTEAD and old_value != new_value else problem
